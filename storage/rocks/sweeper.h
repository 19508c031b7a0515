// Frees the deleted rows that share a table with live ones. Each step compacts one table within its level, so a step needs free space
// only for the live rows of that table, whichever groups they belong to. A step that does not fit is skipped and retried.
//
//   sweeper.Begin(families);
//   while (sweeper.active()) sweeper.Step();
//   ... sweeper.outcome().retry ...
#pragma once

#include <chrono>
#include <cstdint>
#include <deque>
#include <map>
#include <optional>
#include <set>
#include <string>

#include "storage/rocks/engine.h"
#include "storage/rocks/table_usage.h"

namespace flotilla::storage {

// The janitor's thread only.
class Sweeper {
 public:
  struct Outcome {
    std::set<Family> retry;  // families that need another sweep
    uint64_t freed_bytes = 0;
    uint64_t stuck_bytes = 0;  // of deleted rows that could not be freed
    std::string error;         // why the last of these could not
  };

  // `engine` outlives this.
  explicit Sweeper(Engine& engine) : engine_(engine) {}

  void Begin(const std::set<Family>& families);
  bool active() const { return !families_.empty(); }
  void Step();
  // Complete once the sweep is no longer active.
  const Outcome& outcome() const { return outcome_; }

 private:
  using Time = std::chrono::steady_clock;
  // Of tables that did not fit, so that a retry need not read them again.
  struct Measurement {
    TableUsage usage;
    uint64_t version = 0;          // of the deleted ranges
    Time::time_point valid_until;  // also if more is deleted
  };

  void Plan(Family family);
  DeletedRanges RangesWorthSweeping(Family family, DeletedRanges deleted);
  void Sweep(Family family, const TableRun& run);
  Result<Measurement> Measure(Family family, const TableRun& run);
  void Compact(Family family, const TableRun& run, const TableUsage& usage);
  void Stuck(Family family, uint64_t bytes, std::string error);

  Engine& engine_;
  std::deque<Family> families_;
  // Of the first family, once it is planned.
  std::optional<uint64_t> planned_version_;
  std::deque<TableRun> runs_;

  // By the number of a run's first table: of this sweep, and of the one before.
  std::map<uint64_t, Measurement> too_large_;
  std::map<uint64_t, Measurement> too_large_before_;
  Outcome outcome_;
};

}  // namespace flotilla::storage
