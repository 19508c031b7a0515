#include "storage/rocks/batch_positions.h"

#include <string>
#include <utility>

#include "storage/rocks/kept_files.h"

namespace flotilla::storage {
namespace {

class ReportingFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  ReportingFile(std::unique_ptr<rocksdb::FSWritableFile> file, uint64_t number, BatchPositions& positions)
      : FSWritableFileOwnerWrapper(std::move(file)), number_(number), positions_(positions) {}

  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    bytes_ += data.size();
    return target()->Append(data, options, debug);
  }
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options, const rocksdb::DataVerificationInfo& /*info*/,
                           rocksdb::IODebugContext* debug) override {
    return Append(data, options, debug);
  }
  rocksdb::IOStatus Sync(const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    // Before the sync, which lets the next batch be announced. A batch whose sync fails reaches no memtable.
    if (reported_ != bytes_) positions_.Grown({.file = number_, .offset = std::exchange(reported_, bytes_)}, bytes_);
    return target()->Sync(options, debug);
  }
  bool IsSyncThreadSafe() const override { return false; }

 private:
  const uint64_t number_;
  BatchPositions& positions_;
  uint64_t bytes_ = 0;
  uint64_t reported_ = 0;
};

class ReportingFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  ReportingFileSystem(BatchPositions& positions, const std::shared_ptr<rocksdb::FileSystem>& files)
      : FileSystemWrapper(files), positions_(positions) {}

  const char* Name() const override { return "flotilla.ReportingFileSystem"; }

  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->NewWritableFile(path, options, file, debug);
    const std::optional<uint64_t> number = NumberOfFile(path, kWalSuffix);
    if (status.ok() && number) *file = std::make_unique<ReportingFile>(std::move(*file), *number, positions_);
    return status;
  }
  rocksdb::IOStatus DeleteFile(const std::string& path, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    rocksdb::IOStatus status = target()->DeleteFile(path, options, debug);
    if (const std::optional<uint64_t> number = NumberOfFile(path, kWalSuffix)) positions_.WalDeleted(*number);
    if (path.ends_with(kTableSuffix)) positions_.TableDeleted();
    return status;
  }

 private:
  BatchPositions& positions_;
};

}  // namespace

void BatchPositions::Announce(const Batch& batch) {
  const MutexLock lock(mutex_);
  announced_ = batch;
}

std::optional<WalPosition> BatchPositions::Find(const BatchMark& mark) const {
  const MutexLock lock(mutex_);
  const auto start = starts_.find(mark.batch);
  if (start == starts_.end()) return std::nullopt;
  return WalPosition{.file = start->second.file, .offset = WalAdvance(start->second.offset, mark.offset)};
}

void BatchPositions::Grown(const WalPosition& from, uint64_t file_bytes) {
  const MutexLock lock(mutex_);
  const std::optional<Batch> batch = std::exchange(announced_, std::nullopt);
  const uint64_t start = WalRecordStart(from.offset);
  if (batch && WalEnd(start, batch->bytes) == file_bytes) starts_[batch->number] = {.file = from.file, .offset = start};
}

void BatchPositions::WalDeleted(uint64_t file) {
  ++deletions_;
  const MutexLock lock(mutex_);
  while (!starts_.empty() && starts_.begin()->second.file <= file) starts_.erase(starts_.begin());
}

std::shared_ptr<rocksdb::FileSystem> ReportingTo(BatchPositions& positions, const std::shared_ptr<rocksdb::FileSystem>& target) {
  return std::make_shared<ReportingFileSystem>(positions, target);
}

}  // namespace flotilla::storage
