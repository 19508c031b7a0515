#include "storage/rocks/compaction_guard.h"

#include <algorithm>
#include <optional>
#include <string>
#include <utility>

#include "storage/base/limits.h"

namespace flotilla::storage {
namespace {

constexpr const char* kCancelled = "compaction cancelled before it fills the disk";
// A compaction leaves this part of the reserve free, or of what was free at its start if that is less.
constexpr uint64_t kFloorShare = 4;
// Without so much free space a table is not even created: RocksDB 7.8 fails an assertion if writing a table without rows fails.
constexpr uint64_t kNewTableBytesMin = 64 * limits::kKiB;

// The compaction that this thread runs.
struct RunningCompaction {
  int job = 0;
  std::string output;  // the path of its newest table
  std::optional<uint64_t> floor_bytes;
};
thread_local RunningCompaction running_compaction;

class GuardedFile final : public rocksdb::FSWritableFileOwnerWrapper {
 public:
  GuardedFile(std::unique_ptr<rocksdb::FSWritableFile> file, FreeSpace& free_space, uint64_t floor_bytes)
      : FSWritableFileOwnerWrapper(std::move(file)), free_space_(free_space), floor_bytes_(floor_bytes) {}

  // The overloads with a checksum are used only with checksum handoff, which is off.
  using FSWritableFileOwnerWrapper::Append;
  using FSWritableFileOwnerWrapper::PositionedAppend;
  rocksdb::IOStatus Append(const rocksdb::Slice& data, const rocksdb::IOOptions& options, rocksdb::IODebugContext* debug) override {
    return Fits(data) ? target()->Append(data, options, debug) : rocksdb::IOStatus::IOError(kCancelled);
  }
  rocksdb::IOStatus PositionedAppend(const rocksdb::Slice& data, uint64_t offset, const rocksdb::IOOptions& options,
                                     rocksdb::IODebugContext* debug) override {
    return Fits(data) ? target()->PositionedAppend(data, offset, options, debug) : rocksdb::IOStatus::IOError(kCancelled);
  }

 private:
  bool Fits(const rocksdb::Slice& data) const { return free_space_.FreeBytes() >= floor_bytes_ + data.size(); }

  FreeSpace& free_space_;
  const uint64_t floor_bytes_;
};

class GuardingFileSystem final : public rocksdb::FileSystemWrapper {
 public:
  GuardingFileSystem(FreeSpace& free_space, uint64_t reserve_bytes, const std::shared_ptr<rocksdb::FileSystem>& files)
      : FileSystemWrapper(files), free_space_(free_space), reserve_bytes_(reserve_bytes) {}

  const char* Name() const override { return "flotilla.GuardingFileSystem"; }

  rocksdb::IOStatus NewWritableFile(const std::string& path, const rocksdb::FileOptions& options,
                                    std::unique_ptr<rocksdb::FSWritableFile>* file, rocksdb::IODebugContext* debug) override {
    RunningCompaction& compaction = running_compaction;
    if (path != compaction.output) return target()->NewWritableFile(path, options, file, debug);
    compaction.output.clear();
    const uint64_t free_bytes = free_space_.FreeBytes();
    if (!compaction.floor_bytes) compaction.floor_bytes = std::min(reserve_bytes_, free_bytes) / kFloorShare;
    if (free_bytes < *compaction.floor_bytes + kNewTableBytesMin) return rocksdb::IOStatus::IOError(kCancelled);
    rocksdb::IOStatus status = target()->NewWritableFile(path, options, file, debug);
    if (status.ok()) *file = std::make_unique<GuardedFile>(std::move(*file), free_space_, *compaction.floor_bytes);
    return status;
  }

 private:
  FreeSpace& free_space_;
  const uint64_t reserve_bytes_;
};

}  // namespace

std::shared_ptr<rocksdb::FileSystem> GuardingCompactions(FreeSpace& free_space, uint64_t reserve_bytes,
                                                         const std::shared_ptr<rocksdb::FileSystem>& target) {
  return std::make_shared<GuardingFileSystem>(free_space, reserve_bytes, target);
}

void NoteTableCreation(const rocksdb::TableFileCreationBriefInfo& table) {
  const bool compaction = table.reason == rocksdb::TableFileCreationReason::kCompaction;
  if (!compaction || table.job_id != running_compaction.job) running_compaction = {};
  if (!compaction) return;
  running_compaction.job = table.job_id;
  running_compaction.output = table.file_path;
}

bool IsCancelledCompaction(const rocksdb::Status& status) { return status.ToString().contains(kCancelled); }

}  // namespace flotilla::storage
