// For tests only: the store with another file system, clock or idea of free space beneath it.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>

#include "storage/base/clock.h"
#include "storage/rocks/rocks_store.h"

namespace rocksdb {
class FileSystem;
class SystemClock;
}  // namespace rocksdb

namespace flotilla::storage {

// How much room a file system has for us. Any thread.
class FreeSpace {
 public:
  virtual ~FreeSpace() = default;
  virtual uint64_t FreeBytes() = 0;
};

// Null: the real one. What is given outlives the store.
struct StoreHooks {
  // Everything of the database goes through it. The identity, lock, evidence and ballast files do not.
  std::shared_ptr<rocksdb::FileSystem> file_system;
  // What RocksDB takes its time from and sleeps with. Only together with a file system.
  std::shared_ptr<rocksdb::SystemClock> rocks_clock;
  FreeSpace* free_space = nullptr;
  const Clock* clock = nullptr;
  // Called by each reader between its view of a group and its first look at the database.
  std::function<void()> before_look = {};
  // Called by the janitor between its list of the kept files and its look at the tables.
  std::function<void()> amid_reclaim = {};
  // In place of the magic number of statfs(2).
  std::optional<uint32_t> file_system_type = {};
};

Result<std::unique_ptr<RocksStore>> OpenRocksStoreWith(const RocksStoreOptions& options, const StoreHooks& hooks);

}  // namespace flotilla::storage
