// A disk of a size that the test chooses, around one directory: it reports what is free, and writes beyond it fail with ENOSPC.
#pragma once

#include <rocksdb/file_system.h>
#include <sys/stat.h>

#include <algorithm>
#include <atomic>
#include <filesystem>
#include <memory>
#include <set>
#include <string>
#include <utility>

#include "storage/base/limits.h"
#include "storage/rocks/store_hooks.h"

namespace flotilla::storage {

// Hard links count once, and holes do not count.
inline uint64_t AllocatedBytesIn(const std::string& directory) {
  std::set<ino_t> seen;
  uint64_t bytes = 0;
  std::error_code gone;  // files come and go
  for (std::filesystem::recursive_directory_iterator at(directory, gone), end; !gone && at != end; at.increment(gone)) {
    struct stat found{};
    if (::stat(at->path().c_str(), &found) == 0 && seen.insert(found.st_ino).second)
      bytes += static_cast<uint64_t>(found.st_blocks) * S_BLKSIZE;
  }
  return bytes;
}

class SmallDisk final : public rocksdb::FileSystemWrapper, public FreeSpace {
 public:
  explicit SmallDisk(std::string directory) : FileSystemWrapper(rocksdb::FileSystem::Default()), directory_(std::move(directory)) {}

  // Another program takes all but `bytes`, or gives space back.
  void Leave(uint64_t bytes) { capacity_ = AllocatedBytesIn(directory_) + bytes; }
  uint64_t FreeBytes() override {
    const uint64_t capacity = capacity_;
    return capacity == kPlenty ? capacity : capacity - std::min(capacity, AllocatedBytesIn(directory_));
  }

  const char* Name() const override { return "SmallDisk"; }
  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewWritableFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<File>(std::move(*file), *this);
    return status;
  }
  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->DeleteFile(path, options, debug);
    if (path.ends_with(".sst")) ++tables_deleted_;
    return status;
  }
  uint64_t tables_deleted() const { return tables_deleted_; }

 private:
  static constexpr uint64_t kPlenty = 1024 * limits::kGiB;

  class File final : public rocksdb::FSWritableFileOwnerWrapper {
   public:
    File(std::unique_ptr<rocksdb::FSWritableFile> file, SmallDisk& disk) : FSWritableFileOwnerWrapper(std::move(file)), disk_(disk) {}

    using FSWritableFileOwnerWrapper::Append;
    using FSWritableFileOwnerWrapper::PositionedAppend;
    rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
      return data.size() > disk_.FreeBytes() ? rocksdb::IOStatus::NoSpace() : target()->Append(data, options, debug);
    }
    rocksdb::IOStatus PositionedAppend(const rocksdb::Slice& data, uint64_t offset, const rocksdb::IOOptions& options,
                                       rocksdb::IODebugContext* debug) override {
      return data.size() > disk_.FreeBytes() ? rocksdb::IOStatus::NoSpace() : target()->PositionedAppend(data, offset, options, debug);
    }

   private:
    SmallDisk& disk_;
  };

  const std::string directory_;
  std::atomic<uint64_t> capacity_{kPlenty};
  std::atomic<uint64_t> tables_deleted_{0};
};

}  // namespace flotilla::storage
