// An ObjectStore in a directory. A file is written under a temporary name, synced and renamed. Only the owner has access.
#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <cerrno>
#include <cstdio>
#include <filesystem>
#include <system_error>
#include <utility>

#include "client/copy/backup/errors.h"
#include "client/copy/backup/format.h"
#include "client/copy/backup/object_store.h"
#include "storage/base/text.h"
#include "storage/tls/digests.h"

namespace flotilla::copy {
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

Error StoreFileError(const char* action, const std::filesystem::path& path, int number = errno) {
  using client::ErrorCode;
  ErrorCode code = ErrorCode::kUnavailable;
  if (number == ENOENT) code = ErrorCode::kNotFound;
  if (number == EACCES || number == EPERM) code = ErrorCode::kPermissionDenied;
  return BackupError(code, "STORE_FAILED",
                     std::string("cannot ") + action + " " + path.string() + ": " + std::generic_category().message(number));
}

Error SyncStoreFolder(const std::filesystem::path& path) {
  const StoreDescriptor folder(path, O_RDONLY | O_DIRECTORY);
  // EINVAL: some network file systems cannot sync a directory.
  if (folder.get() < 0 || (fsync(folder.get()) != 0 && errno != EINVAL)) return StoreFileError("sync", path);
  return {};
}

Error MakeStoreFolders(const std::filesystem::path& path) {
  std::filesystem::path parent;
  for (const std::filesystem::path& part : path) {
    const std::filesystem::path folder = parent / part;
    if (access(folder.c_str(), F_OK) != 0) {
      if (mkdir(folder.c_str(), 0700) != 0 && errno != EEXIST) return StoreFileError("create", folder);
      if (Error error = SyncStoreFolder(parent / "."); !error.ok()) return error;
    }
    parent = folder;
  }
  return {};
}

Error WriteStoreFile(const std::filesystem::path& path, std::string_view content) {
  const StoreDescriptor file(path, O_WRONLY | O_CREAT | O_EXCL);
  if (file.get() < 0) return StoreFileError("create", path);
  while (!content.empty()) {
    const ssize_t written = write(file.get(), content.data(), content.size());
    if (written < 0 && errno != EINTR) return StoreFileError("write", path);
    if (written > 0) content.remove_prefix(static_cast<size_t>(written));
  }
  return fsync(file.get()) == 0 ? Error() : StoreFileError("sync", path);
}

class DirectoryStore final : public ObjectStore {
 public:
  explicit DirectoryStore(std::string directory) : root_(std::move(directory)) {}

  Error Put(const std::string& name, const Bytes& content) override {
    if (Error error = CheckObjectName(name); !error.ok()) return error;
    const std::filesystem::path path = root_ / name;
    if (Error error = MakeStoreFolders(path.parent_path()); !error.ok()) return error;
    const std::filesystem::path temporary = path.string() + "." + ToHex(tls::SecretBytes(4)) + ".tmp";
    Error error = WriteStoreFile(temporary, content.view());
    if (error.ok() && std::rename(temporary.c_str(), path.c_str()) != 0) error = StoreFileError("rename", temporary);
    if (error.ok()) return SyncStoreFolder(path.parent_path());
    unlink(temporary.c_str());
    return error;
  }

  Result<Bytes> Get(const std::string& name, size_t bytes_max) override {
    if (Error error = CheckObjectName(name); !error.ok()) return error;
    const std::filesystem::path path = root_ / name;
    const StoreDescriptor file(path, O_RDONLY | O_NONBLOCK);
    struct stat status = {};
    if (file.get() < 0 || fstat(file.get(), &status) != 0) return StoreFileError("read", path);
    if (static_cast<uint64_t>(status.st_size) > bytes_max) return ObjectTooLarge(name, bytes_max);
    std::string content(static_cast<size_t>(status.st_size), '\0');
    for (size_t done = 0; done < content.size();) {
      const ssize_t count = read(file.get(), content.data() + done, content.size() - done);
      if (count < 0 && errno != EINTR) return StoreFileError("read", path);
      if (count == 0) content.resize(done);
      if (count > 0) done += static_cast<size_t>(count);
    }
    return Bytes(std::move(content));
  }

  Result<std::vector<ObjectInfo>> List(const std::string& folder) override {
    if (Error error = CheckObjectName(folder + "x"); !error.ok()) return error;
    if (const StoreDescriptor root(root_, O_RDONLY | O_DIRECTORY); root.get() < 0) return StoreFileError("read", root_);
    std::vector<ObjectInfo> objects;
    if (Error error = ListBelow(folder, &objects); !error.ok()) return error;
    std::sort(objects.begin(), objects.end(), [](const ObjectInfo& a, const ObjectInfo& b) { return a.name < b.name; });
    return objects;
  }

  Error Delete(const std::string& name) override {
    if (Error error = CheckObjectName(name); !error.ok()) return error;
    const std::filesystem::path path = root_ / name;
    if (unlink(path.c_str()) != 0) return errno == ENOENT ? Error() : StoreFileError("delete", path);
    // Durably: a pruned manifest must not come back after a crash, when its data files are gone.
    Error error = SyncStoreFolder(path.parent_path());
    // Only succeeds for an empty folder. The top folders stay, because another process may be about to write there.
    if (std::count(name.begin(), name.end(), '/') > 1) rmdir(path.parent_path().c_str());
    return error;
  }

 private:
  // What is deleted meanwhile is no error.
  Error ListBelow(const std::string& folder, std::vector<ObjectInfo>* objects) const {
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
      if (Error error = S_ISDIR(status.st_mode) ? ListBelow(name + "/", objects) : Error(); !error.ok()) return error;
    }
    return !failure || failure.value() == ENOENT ? Error() : StoreFileError("list", root_ / folder, failure.value());
  }

  const std::filesystem::path root_;
};

}  // namespace

std::unique_ptr<ObjectStore> NewDirectoryStore(std::string directory) { return std::make_unique<DirectoryStore>(std::move(directory)); }

}  // namespace flotilla::copy
