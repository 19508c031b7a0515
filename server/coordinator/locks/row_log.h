// Tracks which log records hold the live rows, and so where the log may be trimmed.
//
// The log keeps a window: twice the live rows, plus the history for watches. A row whose record has left the window is overdue, and the
// store writes it again. A record is needed until the record that replaces its last row has been appended.
#pragma once

#include <cstdint>
#include <deque>
#include <list>
#include <optional>
#include <string>
#include <unordered_map>
#include <vector>

#include "server/coordinator/locks/limits.h"
#include "server/coordinator/locks/rows.h"
#include "storage/base/ids.h"

namespace flotilla::locks {

class RowLog {
 public:
  explicit RowLog(const Slack& slack) : slack_(slack) {}

  // The next record has this row.
  void Note(const Shared<PathRow>& row);
  // The next record was read from the log.
  void Replayed(Offset at, size_t bytes);
  // The next record is to be written.
  void Enqueue(std::string record);
  // Records to be appended at `first`: about `bytes_max`, and at least one if any waits.
  std::vector<std::string> Take(Offset first, size_t bytes_max);

  // Moves the window up to the log's `end`. Returns the rows for one more record, or nothing if no record is needed. The list may be empty
  // when the last record itself has left the window.
  std::optional<std::vector<Shared<PathRow>>> Overdue(Offset end, size_t bytes_max);
  // Records before this offset can be trimmed once all taken records are committed. Nothing: no record was ever written.
  std::optional<Offset> needed_from() const { return appended_.empty() ? std::nullopt : std::optional(appended_.front().at); }

  // Records are numbered from 0. decided() counts the replayed and enqueued ones, taken() the replayed and taken ones.
  uint64_t decided() const { return taken() + waiting_.size(); }
  uint64_t taken() const { return first_appended_ + appended_.size(); }
  size_t waiting_bytes() const { return waiting_bytes_; }
  size_t row_count() const { return by_age_.size(); }

 private:
  struct Live {
    Shared<PathRow> row;
    uint64_t record;
    size_t bytes;
  };
  struct Appended {
    Offset at;
    size_t bytes;
  };
  struct Waiting {
    std::string record;
    uint64_t oldest_needed;  // once this one is in the log
  };

  Slack slack_;
  std::list<Live> by_age_;
  std::unordered_map<std::string, std::list<Live>::iterator> by_identity_;
  size_t live_bytes_ = 0;
  std::deque<Appended> appended_;
  uint64_t first_appended_ = 0;
  uint64_t first_in_window_ = 0;
  size_t window_bytes_ = 0;
  std::deque<Waiting> waiting_;
  size_t waiting_bytes_ = 0;
};

}  // namespace flotilla::locks
