#include "storage/rocks/ballast.h"

#include <fcntl.h>
#include <glog/logging.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <utility>

namespace flotilla::storage {
namespace {

// The ballast grows by a quarter of the need at a time, up to this.
constexpr uint64_t kHeadroomShare = 4;
constexpr uint64_t kHeadroomBytesMax = 8 * limits::kMiB;
// Under load the need rises and falls with every flush. The ballast follows its peak over this time.
constexpr std::chrono::seconds kShrinkEvery{10};
// A start writes a new manifest, which takes less than one byte per this many bytes of SST files.
constexpr uint64_t kTableBytesPerManifestByte = 64 * limits::kKiB;
// And for each column family, a section of the options file and a table.
constexpr uint64_t kBytesPerFamily = 16 * limits::kKiB;

uint64_t WithHeadroom(uint64_t needed) { return needed + std::min(needed / kHeadroomShare, kHeadroomBytesMax); }

}  // namespace

uint64_t BallastBytes(const std::string& path) {
  struct stat found{};
  if (::stat(path.c_str(), &found) != 0) return 0;
  // A copy of the directory may have made the file sparse.
  return std::min(static_cast<uint64_t>(found.st_size), static_cast<uint64_t>(found.st_blocks) * S_BLKSIZE);
}

uint64_t ReleaseBallast(const std::string& path) {
  const uint64_t bytes = BallastBytes(path);
  const Result<FileHandle> file = OpenFile(path, O_WRONLY | O_TRUNC);
  if (!file.ok()) return 0;
  ::fsync(file->get());  // some file systems reuse blocks only after a commit
  return bytes;
}

void RestoreBallast(const std::string& path, uint64_t bytes) {
  if (const Result<FileHandle> file = OpenFile(path, O_WRONLY); file.ok()) ::fallocate(file->get(), 0, 0, static_cast<off_t>(bytes));
}

Ballast::Ballast(Engine& engine, Options options) : engine_(engine), options_(std::move(options)), bytes_(BallastBytes(options_.path)) {
  Adjust(/*scarce=*/false);
  missing_ = false;  // RocksDB is still deleting the recovered WAL
}

void Ballast::Cover(uint64_t batch_bytes) {
  in_flight_bytes_ = batch_bytes + last_batch_bytes_.exchange(batch_bytes);
  const auto bytes = static_cast<int64_t>(batch_bytes);
  if (spare_bytes_.fetch_sub(bytes) >= bytes) return;
  const MutexLock lock(mutex_);
  GrowFor(NeededBytes());
}

void Ballast::Adjust(bool scarce) {
  const uint64_t table_bytes = engine_.TableBytes();
  const MutexLock lock(mutex_);
  if (!file_.valid()) {
    if (Result<FileHandle> opened = OpenFile(options_.path, O_WRONLY | O_CREAT); opened.ok()) file_ = *std::move(opened);
  }
  metadata_bytes_ = table_bytes / kTableBytesPerManifestByte + engine_.pins().size() * kBytesPerFamily;
  const uint64_t needed = NeededBytes();
  if (scarce || Time::now() >= shrink_at_) {
    const uint64_t wanted = WithHeadroom(scarce ? needed : std::max(needed, peak_bytes_));
    if (bytes_ > WithHeadroom(wanted)) ShrinkTo(wanted);
    peak_bytes_ = 0;
    shrink_at_ = Time::now() + kShrinkEvery;
  }
  GrowFor(needed);
  missing_ = supported_ && bytes_ < needed;
}

void Ballast::LendToFlush(uint64_t bytes) {
  const MutexLock lock(mutex_);
  lent_bytes_ = bytes;
  const uint64_t needed = NeededBytes();
  if (bytes != 0) ShrinkTo(needed);
  GrowFor(needed);
}

uint64_t Ballast::NeededBytes() const {
  const uint64_t unflushed = engine_.UnflushedBytes();
  return options_.base_bytes + metadata_bytes_ + in_flight_bytes_ + unflushed - std::min(unflushed, lent_bytes_);
}

void Ballast::GrowFor(uint64_t needed) {
  peak_bytes_ = std::max(peak_bytes_, needed);
  const uint64_t headroom = WithHeadroom(needed) - needed;
  if (lent_bytes_ == 0 && bytes_ < needed + headroom / 2) Allocate(std::min(needed + headroom, engine_.FreeBytes() / 2 + bytes_ / 2));
  // If the ballast cannot grow, do not retry on every batch.
  spare_bytes_ = static_cast<int64_t>(bytes_ > needed ? bytes_ - needed : headroom);
  // As of the next call.
  const uint64_t start_bytes = needed + lent_bytes_ + static_cast<uint64_t>(std::max<int64_t>(spare_bytes_, 0));
  shortfall_bytes_ = start_bytes - std::min(start_bytes, bytes_);
}

void Ballast::ShrinkTo(uint64_t wanted) {
  if (!file_.valid() || bytes_ <= wanted) return;
  const uint64_t kept = options_.shrinks_in_place ? wanted : 0;
  if (::ftruncate(file_.get(), static_cast<off_t>(kept)) != 0) return;
  bytes_ = kept;
  spare_bytes_ = 0;
  Allocate(wanted);
}

void Ballast::Allocate(uint64_t bytes) {
  if (!supported_ || !file_.valid() || bytes <= bytes_) return;
  // Only the new part: some file systems demand free space for the whole range, allocated or not.
  const bool allocated = ::fallocate(file_.get(), 0, static_cast<off_t>(bytes_), static_cast<off_t>(bytes - bytes_)) == 0;
  const bool transient = !allocated && (errno == ENOSPC || errno == EDQUOT || errno == EINTR);
  bytes_ = BallastBytes(options_.path);
  if (transient || (allocated && bytes_ >= bytes / 2)) return;  // ZFS reports success and reserves nothing
  supported_ = false;
  LOG(WARNING) << "no ballast: the file system cannot preallocate, so a start on a full disk may fail path=" << options_.path;
}

}  // namespace flotilla::storage
