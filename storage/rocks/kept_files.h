// The WAL files that tables point into. Each gets a hard link in db/kept/ before the first pointer is written. RocksDB may delete its own
// link at any time, so neither it nor a tool that is unaware of pointers can delete a payload.
#pragma once

#include <rocksdb/env.h>

#include <cstdint>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "storage/base/mutex.h"
#include "storage/base/status.h"
#include "storage/rocks/posix_file.h"
#include "storage/rocks/wal_layout.h"

namespace flotilla::storage {

inline constexpr std::string_view kWalSuffix = ".log";
inline constexpr std::string_view kTableSuffix = ".sst";
// 12 for "db/000012.log" and ".log".
std::optional<uint64_t> NumberOfFile(std::string_view path, std::string_view suffix);

// Any thread.
class KeptFiles {
 public:
  // The smallest unit that a file system frees.
  static constexpr uint64_t kPageBytes = 4096;
  struct Extent {
    uint64_t begin = 0;
    uint64_t end = 0;
    bool operator<(const Extent& other) const { return begin < other.begin; }
  };

  // `env` outlives this.
  KeptFiles(rocksdb::Env& env, std::string database) : env_(env), database_(std::move(database)) {}

  std::string directory() const { return database_ + "/kept"; }
  std::string PathOf(uint64_t file) const;

  // Creates the hard link, durably. False: nothing may point into the file.
  bool Keep(uint64_t file) FLOTILLA_EXCLUDES(mutex_);
  // The kept files that RocksDB has deleted, durably. All their rows are in tables, so no new pointer into them can come.
  Result<std::vector<uint64_t>> Retired() FLOTILLA_EXCLUDES(mutex_);
  // What the file takes on the disk; 0 when that is unknown.
  uint64_t AllocatedBytes(uint64_t file) const;

  // --- Of retired files
  Status Remove(uint64_t file);
  // Punches holes for the pages that `needed` does not touch. Refuses a file that has another hard link, as in a backup.
  Status Thin(uint64_t file, std::vector<Extent> needed) const;

 private:
  rocksdb::Status Sync(const std::string& path) const;
  Result<std::set<uint64_t>> List(const std::string& path, std::string_view suffix) const;

  rocksdb::Env& env_;
  const std::string database_;
  Mutex mutex_;
  std::set<uint64_t> linked_ FLOTILLA_GUARDED_BY(mutex_);  // by this process, and not retired
};

// Reads payloads for one call, with one open file at a time.
class PayloadReader {
 public:
  // `files` outlives this.
  explicit PayloadReader(const KeptFiles& files) : files_(files) {}

  // Starts readahead.
  void Prefetch(const WalPosition& position, size_t bytes);
  // DATA_LOSS names the file. OVERLOADED: the process is out of descriptors or memory, which says nothing about the data.
  Status Read(const WalPosition& position, size_t bytes, char* out);

 private:
  Status Open(uint64_t file);
  Status Unreadable(int error_number) const;

  const KeptFiles& files_;
  uint64_t number_ = 0;
  FileHandle file_;
};

}  // namespace flotilla::storage
