// A Store in a directory. A file is written under a temporary name, synced and renamed. Only the owner has access.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <utility>

#include "storage/base/text.h"
#include "storage/objects/stores.h"
#include "storage/tls/digests.h"

namespace flotilla::objects {
namespace {

class StoreDescriptor {
 public:
  StoreDescriptor(const std::filesystem::path& path, int flags) : descriptor_(open(path.c_str(), flags | O_CLOEXEC, 0600)) {}
  ~StoreDescriptor() {
    if (descriptor_ >= 0) close(descriptor_);
  }
  StoreDescriptor(const StoreDescriptor&) = delete;
  StoreDescriptor& operator=(const StoreDescriptor&) = delete;

  // Negative: opening failed, and errno says why.
  int get() const { return descriptor_; }

 private:
  const int descriptor_;
};

Status StoreFileError(const char* action, const std::filesystem::path& path, int number = errno) {
  Failure failure = Failure::kUnavailable;
  if (number == ENOENT) failure = Failure::kNotFound;
  if (number == EACCES || number == EPERM) failure = Failure::kDenied;
  return StoreError(failure, std::string("cannot ") + action + " " + path.string() + ": " + std::generic_category().message(number));
}

Status SyncStoreFolder(const std::filesystem::path& path) {
  const StoreDescriptor folder(path, O_RDONLY | O_DIRECTORY);
  // EINVAL: some network file systems cannot sync a directory.
  if (folder.get() < 0 || (fsync(folder.get()) != 0 && errno != EINVAL)) return StoreFileError("sync", path);
  return {};
}

// Creates the folders of `path` below `parent`, which must exist.
Status MakeStoreFolders(std::filesystem::path parent, const std::filesystem::path& path) {
  for (const std::filesystem::path& part : path) {
    const std::filesystem::path folder = parent / part;
    if (access(folder.c_str(), F_OK) != 0) {
      if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return StoreFileError("create", folder);
      FLOTILLA_RETURN_IF_ERROR(SyncStoreFolder(parent / "."));
    }
    parent = folder;
  }
  return {};
}

Status WriteStoreFile(const std::filesystem::path& path, std::string_view content) {
  const StoreDescriptor file(path, O_WRONLY | O_CREAT | O_EXCL);
  if (file.get() < 0) return StoreFileError("create", path);
  while (!content.empty()) {
    const ssize_t written = write(file.get(), content.data(), content.size());
    if (written < 0 && errno != EINTR) return StoreFileError("write", path);
    if (written > 0) content.remove_prefix(static_cast<size_t>(written));
  }
  if (fsync(file.get()) != 0) return StoreFileError("sync", path);
  // A verification then reads the medium, and not this machine's page cache.
  posix_fadvise(file.get(), 0, 0, POSIX_FADV_DONTNEED);
  return {};
}

Result<Bytes> ReadStoreFile(const StoreDescriptor& file, const std::filesystem::path& path, ByteRange range) {
  const std::shared_ptr<char[]> content = std::make_shared_for_overwrite<char[]>(range.bytes);
  size_t done = 0;
  while (done < range.bytes) {
    const ssize_t count = pread(file.get(), content.get() + done, range.bytes - done, static_cast<off_t>(range.position + done));
    if (count < 0 && errno != EINTR) return StoreFileError("read", path);
    if (count == 0) break;
    if (count > 0) done += static_cast<size_t>(count);
  }
  return Bytes(content, {content.get(), done});
}

class DirectoryStore final : public Store {
 public:
  DirectoryStore(std::string directory, bool shared_mount) : root_(std::move(directory)), shared_mount_(shared_mount) {}

  Status Put(const std::string& name, const Bytes& content) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    const std::filesystem::path path = root_ / name;
    const std::filesystem::path top = shared_mount_ ? root_ / name.substr(0, name.find('/')) : "";
    FLOTILLA_RETURN_IF_ERROR(MakeStoreFolders(top, shared_mount_ ? path.parent_path().lexically_relative(top) : path.parent_path()));
    const std::filesystem::path temporary = path.string() + "." + ToHex(tls::SecretBytes(4)) + ".tmp";
    Status error = WriteStoreFile(temporary, content.view());
    if (error.ok() && std::rename(temporary.c_str(), path.c_str()) != 0) error = StoreFileError("rename", temporary);
    if (error.ok()) return SyncStoreFolder(path.parent_path());
    unlink(temporary.c_str());
    return error;
  }

  Result<Bytes> Get(const std::string& name, size_t bytes_max) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    const std::filesystem::path path = root_ / name;
    const StoreDescriptor file(path, O_RDONLY | O_NONBLOCK);
    struct stat status = {};
    if (file.get() < 0 || fstat(file.get(), &status) != 0) return StoreFileError("read", path);
    if (static_cast<uint64_t>(status.st_size) > bytes_max) return ObjectTooLarge(name, bytes_max);
    return ReadStoreFile(file, path, {.position = 0, .bytes = static_cast<uint64_t>(status.st_size)});
  }

  Result<Bytes> GetRange(const std::string& name, ByteRange range) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    const std::filesystem::path path = root_ / name;
    const StoreDescriptor file(path, O_RDONLY | O_NONBLOCK);
    if (file.get() < 0) return StoreFileError("read", path);
    return ReadStoreFile(file, path, range);
  }

  Result<std::vector<ObjectInfo>> List(const std::string& folder, size_t count_max) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(folder + "x"));
    if (const StoreDescriptor root(root_, O_RDONLY | O_DIRECTORY); root.get() < 0) return StoreFileError("read", root_);
    std::vector<ObjectInfo> objects;
    FLOTILLA_RETURN_IF_ERROR(ListBelow(folder, &objects));
    std::sort(objects.begin(), objects.end(), [](const ObjectInfo& a, const ObjectInfo& b) { return a.name < b.name; });
    objects.resize(std::min(objects.size(), count_max));
    return objects;
  }

  Status Delete(const std::string& name) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    const std::filesystem::path path = root_ / name;
    if (unlink(path.c_str()) != 0) return errno == ENOENT ? Status() : StoreFileError("delete", path);
    // Durably: a pruned manifest must not come back after a crash, when its data files are gone.
    Status error = SyncStoreFolder(path.parent_path());
    // Only succeeds for an empty folder. The top folders stay, because another process may be about to write there.
    std::filesystem::path folder = path.parent_path();
    for (auto depth = std::ranges::count(name, '/'); depth > 1 && rmdir(folder.c_str()) == 0; --depth) folder = folder.parent_path();
    return error;
  }

  Status MakeTopFolder(const std::string& name) override {
    FLOTILLA_RETURN_IF_ERROR(CheckObjectName(name));
    return MakeStoreFolders("", root_ / name);
  }

 private:
  // What is deleted meanwhile is no error.
  Status ListBelow(const std::string& folder, std::vector<ObjectInfo>* objects) const {
    std::error_code failure;
    for (std::filesystem::directory_iterator entry(root_ / folder, failure), end; !failure && entry != end; entry.increment(failure)) {
      const std::string name = folder + entry->path().filename().string();
      if (!CheckObjectName(name).ok()) continue;
      struct stat status = {};
      if (stat(entry->path().c_str(), &status) != 0 && errno != ENOENT) return StoreFileError("read", entry->path());
      if (S_ISREG(status.st_mode)) {
        const int64_t time_ms = status.st_mtim.tv_sec * 1000 + status.st_mtim.tv_nsec / 1'000'000;
        objects->push_back({.name = name, .size_bytes = static_cast<uint64_t>(status.st_size), .modified_time_ms = time_ms});
      }
      FLOTILLA_RETURN_IF_ERROR(S_ISDIR(status.st_mode) ? ListBelow(name + "/", objects) : Status());
    }
    return !failure || failure.value() == ENOENT ? Status() : StoreFileError("list", root_ / folder, failure.value());
  }

  const std::filesystem::path root_;
  const bool shared_mount_;
};

}  // namespace

std::unique_ptr<Store> NewDirectoryStore(std::string directory, bool shared_mount) {
  return std::make_unique<DirectoryStore>(std::move(directory), shared_mount);
}

}  // namespace flotilla::objects
