// The node's RocksDB: opened with the settings that were measured, its families by their meaning, its
// numbers.
#pragma once

#include <rocksdb/db.h>
#include <rocksdb/options.h>
#include <rocksdb/statistics.h>
#include <rocksdb/write_batch.h>

#include <cstdint>
#include <memory>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <vector>

#include "storage/base/status.h"
#include "storage/rocks/batch_positions.h"
#include "storage/rocks/deleted_rows.h"
#include "storage/rocks/engine_observers.h"
#include "storage/rocks/kept_files.h"
#include "storage/rocks/rocks_store.h"
#include "storage/rocks/store_hooks.h"

namespace flotilla::storage {

// The size at which a compaction starts a new table.
inline constexpr uint64_t kTableBytesTarget = 64 * limits::kMiB;

inline rocksdb::Slice ToSlice(std::string_view view) { return {view.data(), view.size()}; }
inline std::string_view ToView(const rocksdb::Slice& slice) { return {slice.data(), slice.size()}; }

// Whether the disk is nearly full.
inline bool IsScarce(uint64_t free_bytes, uint64_t reserve_bytes) { return free_bytes < 2 * reserve_bytes; }

// What both a look at the database and its opening need.
struct EngineFiles {
  std::string path;
  rocksdb::Env* env = nullptr;
  bool direct_io = false;               // past the page cache, where that helps
  BatchPositions* positions = nullptr;  // what `env` reports to; only for writing
  FreeSpace* free_space = nullptr;      // only for writing
};

// Settings of the database as a whole and of a family.
rocksdb::DBOptions DatabaseOptions(const RocksStoreOptions& options, const EngineFiles& files);
std::string LogFamilyName(uint32_t number);  // "log-07"
bool IsLogFamily(const std::string& name);
// The size of the files in `directory` whose names end with `suffix`.
uint64_t BytesOfFiles(rocksdb::Env& env, const std::string& directory, std::string_view suffix);

class Engine {
 public:
  // Opens the database, and makes it when `may_create`: then families may be missing as well. `latch`
  // outlives the engine.
  static Result<std::unique_ptr<Engine>> Open(const RocksStoreOptions& options, const EngineFiles& files, bool may_create,
                                              FailureLatch& latch);
  // Reads only: nothing on the disk changes, and nothing can be written.
  static Result<std::unique_ptr<Engine>> OpenReadOnly(const RocksStoreOptions& options, const EngineFiles& files);
  ~Engine();

  rocksdb::DB& db() { return *db_; }
  rocksdb::ColumnFamilyHandle* family(Family family) { return handles_[family]; }
  rocksdb::ColumnFamilyHandle* log(uint32_t number) { return handles_[kFirstLogFamily + number]; }
  uint32_t log_families() const { return static_cast<uint32_t>(handles_.size() - kFirstLogFamily); }
  std::span<rocksdb::ColumnFamilyHandle* const> logs() const { return std::span(handles_).subspan(kFirstLogFamily); }
  BatchPositions& positions() const { return *files_.positions; }
  KeptFiles& kept() { return kept_; }
  DeletedRows& deleted() { return deleted_; }

  // Writes and syncs. The caller latches a failure.
  rocksdb::Status WriteSynced(rocksdb::WriteBatch* batch);
  // Nanoseconds that this thread spent in fsync since it began. Only threads that called MeasureSyncs count.
  static void MeasureSyncs();
  static uint64_t SyncNanosOfThisThread();

  WalPins& pins() { return *pins_; }
  // Fills in what RocksDB knows.
  void Count(StoreCounters* counters);
  uint64_t WalBytesOnDisk() const;
  uint64_t TableBytes(Family family) const;
  uint64_t TableBytes() const;
  rocksdb::ColumnFamilyMetaData Tables(Family family) const;
  // Whether the files still exist.
  bool HasTables(const std::vector<rocksdb::SstFileMetaData>& tables) const;
  // The size of the memtables: an upper bound of what a flush, or a recovery, writes.
  uint64_t UnflushedBytes(Family family) const;
  uint64_t UnflushedBytes() const;
  // Whether a flush is running or queued.
  bool Flushing(Family family) const;
  // Of the file system. Unknown counts as plenty.
  uint64_t FreeBytes() const { return files_.free_space->FreeBytes(); }

 private:
  explicit Engine(const EngineFiles& files) : files_(files), kept_(*files.env, files.path) {}
  Status OpenDatabase(const RocksStoreOptions& options, const EngineFiles& files, bool may_create, FailureLatch& latch);
  // `common`, and what the family of that name needs besides.
  rocksdb::ColumnFamilyDescriptor DescribeFamily(const std::string& name, rocksdb::ColumnFamilyOptions common);
  uint64_t Property(Family family, const std::string& name) const;
  Status CreateFamilies(const RocksStoreOptions& options, const rocksdb::ColumnFamilyOptions& common, uint32_t log_families);

  EngineFiles files_;
  KeptFiles kept_;
  DeletedRows deleted_;
  std::shared_ptr<rocksdb::Statistics> statistics_;
  std::unique_ptr<WalPins> pins_;
  std::shared_ptr<EngineListener> listener_;
  std::unique_ptr<rocksdb::DB> db_;
  std::vector<rocksdb::ColumnFamilyHandle*> handles_;  // by Family
};

}  // namespace flotilla::storage
