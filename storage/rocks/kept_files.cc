#include "storage/rocks/kept_files.h"

#include <fcntl.h>
#include <glog/logging.h>
#include <sys/stat.h>
#include <sys/uio.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <charconv>
#include <climits>
#include <iterator>
#include <memory>
#include <system_error>

#include "storage/base/limits.h"

namespace flotilla::storage {
namespace {

// Not ".log": people and their scripts delete such files.
constexpr std::string_view kKeptSuffix = ".payloads";

static_assert(2 * (limits::kEntryPayloadBytesMax / (kWalBlockBytes - kWalHeaderBytes) + 2) <= IOV_MAX, "one call reads a payload");

std::string NumberedPath(const std::string& directory, uint64_t file, std::string_view suffix) {
  constexpr size_t kDigitsMin = 6;  // as RocksDB writes them
  const std::string digits = std::to_string(file);
  return directory + "/" + std::string(kDigitsMin - std::min(kDigitsMin, digits.size()), '0') + digits + std::string(suffix);
}

}  // namespace

std::optional<uint64_t> NumberOfFile(std::string_view path, std::string_view suffix) {
  const std::string_view name = path.substr(path.rfind('/') + 1);
  uint64_t number = 0;
  const auto [end, error] = std::from_chars(name.begin(), name.end(), number);
  if (error != std::errc() || std::string_view(end, name.end()) != suffix) return std::nullopt;
  return number;
}

std::string KeptFiles::PathOf(uint64_t file) const { return NumberedPath(directory(), file, kKeptSuffix); }

bool KeptFiles::Keep(uint64_t file) {
  {
    const MutexLock lock(mutex_);
    if (linked_.contains(file)) return true;
  }
  const std::string wal = NumberedPath(database_, file, kWalSuffix);
  rocksdb::Status status = env_.LinkFile(wal, PathOf(file));
  bool same = false;  // another flush has just created the link
  if (status.ok() || (env_.AreFilesSame(wal, PathOf(file), &same).ok() && same)) status = Sync(directory());
  if (!status.ok()) {
    LOG_FIRST_N(WARNING, 3) << "payloads are written twice file=" << wal << " error=" << status.ToString();
    return false;
  }
  const MutexLock lock(mutex_);
  linked_.insert(file);
  return true;
}

Result<std::vector<uint64_t>> KeptFiles::Retired() {
  std::vector<uint64_t> retired;
  if (!PathExists(directory())) return retired;
  // In this order: a file that is made and kept between the two lists must not look deleted.
  FLOTILLA_ASSIGN_OR_RETURN(const std::set<uint64_t> kept, List(directory(), kKeptSuffix));
  FLOTILLA_ASSIGN_OR_RETURN(const std::set<uint64_t> live, List(database_, kWalSuffix));
  std::set_difference(kept.begin(), kept.end(), live.begin(), live.end(), std::back_inserter(retired));
  if (retired.empty()) return retired;
  // Make RocksDB's deletion durable first: after a power failure it must not replay a WAL file with punched holes.
  if (const rocksdb::Status synced = Sync(database_); !synced.ok()) return Status(Reason::kDirectoryUnusable, synced.ToString());
  const MutexLock lock(mutex_);
  linked_.erase(linked_.begin(), linked_.upper_bound(retired.back()));
  return retired;
}

uint64_t KeptFiles::AllocatedBytes(uint64_t file) const {
  struct stat found{};
  return ::stat(PathOf(file).c_str(), &found) == 0 ? static_cast<uint64_t>(found.st_blocks) * S_BLKSIZE : 0;
}

Status KeptFiles::Remove(uint64_t file) {
  const rocksdb::Status status = env_.DeleteFile(PathOf(file));
  return status.ok() ? Status() : Status(Reason::kDirectoryUnusable, status.ToString());
}

Status KeptFiles::Thin(uint64_t file, std::vector<Extent> needed) const {
  const std::string path = PathOf(file);
  FLOTILLA_ASSIGN_OR_RETURN(const FileHandle opened, OpenFile(path, O_WRONLY));
  struct stat found{};
  if (::fstat(opened.get(), &found) != 0) return FileError("stat", path, errno);
  if (found.st_nlink > 1) return Status(Reason::kDirectoryUnusable, path + " has a hard link elsewhere, which holes would damage");
  const auto page_down = [](uint64_t offset) { return static_cast<off_t>(offset / kPageBytes * kPageBytes); };
  std::sort(needed.begin(), needed.end());
  needed.push_back({.begin = static_cast<uint64_t>(found.st_size) + kPageBytes - 1});
  off_t from = 0;
  for (const Extent& extent : needed) {
    const off_t to = page_down(extent.begin);
    if (from < to && ::fallocate(opened.get(), FALLOC_FL_PUNCH_HOLE | FALLOC_FL_KEEP_SIZE, from, to - from) != 0) {
      return FileError("punch a hole in", path, errno);
    }
    from = std::max(from, page_down(extent.end + kPageBytes - 1));
  }
  return {};
}

rocksdb::Status KeptFiles::Sync(const std::string& path) const {
  std::unique_ptr<rocksdb::Directory> opened;
  const rocksdb::Status status = env_.NewDirectory(path, &opened);
  return status.ok() ? opened->Fsync() : status;
}

Result<std::set<uint64_t>> KeptFiles::List(const std::string& path, std::string_view suffix) const {
  std::vector<std::string> names;
  const rocksdb::Status status = env_.GetChildren(path, &names);
  if (!status.ok()) return Status(Reason::kDirectoryUnusable, "cannot list " + path + ": " + status.ToString());
  std::set<uint64_t> numbers;
  for (const std::string& name : names) {
    if (const std::optional<uint64_t> number = NumberOfFile(name, suffix)) numbers.insert(*number);
  }
  return numbers;
}

void PayloadReader::Prefetch(const WalPosition& position, size_t bytes) {
  if (!Open(position.file).ok()) return;
  const uint64_t length = WalEnd(position.offset, bytes) - position.offset;
  ::posix_fadvise(file_.get(), static_cast<off_t>(position.offset), static_cast<off_t>(length), POSIX_FADV_WILLNEED);
}

Status PayloadReader::Read(const WalPosition& position, size_t bytes, char* out) {
  FLOTILLA_RETURN_IF_ERROR(Open(position.file));
  std::array<char, kWalHeaderBytes> skipped{};
  std::vector<iovec> pieces;
  for (size_t done = 0; done < bytes; done += pieces.back().iov_len) {
    if (done != 0) pieces.push_back({skipped.data(), skipped.size()});
    char* const to = out + done;
    pieces.push_back({to, std::min<size_t>(bytes - done, LeftInWalBlock(WalAdvance(position.offset, done)))});
  }
  ssize_t got = 0;
  do {
    got = ::preadv(file_.get(), pieces.data(), static_cast<int>(pieces.size()), static_cast<off_t>(position.offset));
  } while (got < 0 && errno == EINTR);
  if (got < 0) return Unreadable(errno);
  return position.offset + static_cast<uint64_t>(got) == WalEnd(position.offset, bytes) ? Status() : Unreadable(ENODATA);
}

Status PayloadReader::Open(uint64_t file) {
  if (file_.valid() && number_ == file) return {};
  number_ = file;
  file_ = FileHandle();
  const std::string path = files_.PathOf(file);
  const int descriptor = ::open(path.c_str(), O_RDONLY | O_CLOEXEC);
  if (descriptor < 0) return Unreadable(errno);
  file_ = FileHandle(descriptor);
  // What follows a payload is most often another group's.
  ::posix_fadvise(descriptor, 0, 0, POSIX_FADV_RANDOM);
  return {};
}

Status PayloadReader::Unreadable(int error_number) const {
  const bool passing = error_number == EMFILE || error_number == ENFILE || error_number == ENOMEM;
  return Status(passing ? Reason::kOverloaded : Reason::kDataLoss,
                "a payload in " + files_.PathOf(number_) + " cannot be read: " + std::generic_category().message(error_number));
}

}  // namespace flotilla::storage
