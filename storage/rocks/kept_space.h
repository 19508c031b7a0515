// Frees the space of kept files, by one rule: a byte stays while a live row of a table points to it, or a flush still could.
//
// A file that nothing points into is deleted. A file that is needed in part gets holes, so a topic that is kept for long does not hold
// the space of its neighbours. No payload moves and nothing is written, so this works on a full disk. A file that only deleted rows
// point into becomes one hole. It keeps its name and size until those rows are compacted away, because recovery checks both.
#pragma once

#include <chrono>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "storage/rocks/engine.h"
#include "storage/rocks/table_pointers.h"

namespace flotilla::storage {

// The janitor's thread only.
class KeptSpace {
 public:
  using Time = std::chrono::steady_clock;

  // `engine` outlives this. `amid_round`: see StoreHooks.
  KeptSpace(Engine& engine, std::function<void()> amid_round) : engine_(engine), amid_round_(std::move(amid_round)) {}

  // Whether a round could free something, and the last one is long enough ago.
  bool Due() const;
  void Round();
  // Rows were deleted: a round is due even if RocksDB has deleted no file.
  void RowsDeleted() { rows_deleted_ = true; }
  // Since the last round.
  bool rows_deleted() const { return rows_deleted_; }
  // The size of all payloads that live rows point to, as of the last round.
  uint64_t pointed_bytes() const { return pointed_bytes_; }
  // What rounds could not free and will retry, and why. Empty: nothing.
  uint64_t stuck_bytes() const;
  const std::string& error() const { return error_; }

 private:
  struct Use {
    uint64_t bytes = 0;
    uint64_t stretches = 0;  // runs of adjacent payloads
    uint64_t end = 0;        // of the one that was counted last
    bool named = false;      // by any row, deleted or not
  };

  void Release(const std::vector<uint64_t>& retired, const TablePointers& pointers);
  bool HasSpaceToGive(uint64_t file, const Use& use);
  // File 0: the whole round.
  void PutOff(uint64_t file, const Status& why, uint64_t stuck_bytes = 0);

  Engine& engine_;
  const std::function<void()> amid_round_;
  std::optional<uint64_t> deletions_;  // BatchPositions::deletions() at the start of the last round; nullopt if work remains
  bool rows_deleted_ = false;
  Time::time_point rest_until_;
  uint64_t pointed_bytes_ = 0;
  std::map<uint64_t, std::pair<uint64_t, bool>> judged_at_;  // by file: Use::bytes and Use::named when it was last scanned
  std::map<uint64_t, uint64_t> put_off_;  // files that are scanned again at `retry_at_`, with the bytes that they could free
  std::string error_;
  Time::time_point retry_at_ = Time::time_point::max();
};

}  // namespace flotilla::storage
