// Tracks which record holds the latest version of each row of a kind, and so how far the log can be trimmed.
//
// A row is overdue when the log after it has grown beyond twice the live rows plus some slack. The kind then rewrites the row at the end of
// the log. So the log stays in proportion to the state, and rewriting costs at most as much as the changes do.
#pragma once

#include <cstddef>
#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <unordered_map>
#include <utility>
#include <vector>

#include "storage/base/ids.h"
#include "storage/base/limits.h"

namespace flotilla::coordinator {

// About how much a kind rewrites in one step.
inline constexpr size_t kRewriteBytes = 256 * limits::kKiB;

// Where a record starts. `bytes` counts the values before it from an arbitrary origin.
struct Position {
  Offset offset;
  uint64_t bytes = 0;
};

// How much the log may hold beyond twice the live rows.
struct Slack {
  size_t bytes = 0;
  uint64_t records = 0;
};

// The latest versions of a kind's rows.
struct LiveSize {
  size_t rows = 0;
  size_t bytes = 0;
};

// Whether a row that was written at `at` should be rewritten.
inline bool IsOverdue(Position at, Position end, const LiveSize& live, const Slack& slack) {
  return end.bytes - at.bytes > 2 * live.bytes + slack.bytes || end.offset - at.offset > 2 * live.rows + slack.records;
}

// `Row` is what the kind needs to rewrite a row.
template <typename Row>
class LiveRows {
 public:
  explicit LiveRows(const Slack& slack) : slack_(slack) {}

  // The record at `at` holds the latest version of the row. Positions never decrease.
  void Put(const std::string& id, Row row, size_t bytes, Position at) {
    Remove(id);
    by_id_[id] = by_age_.insert(by_age_.end(), {.row = std::move(row), .bytes = bytes, .at = at});
    bytes_ += bytes;
  }
  void Remove(const std::string& id) {
    const auto found = by_id_.find(id);
    if (found == by_id_.end()) return;
    bytes_ -= found->second->bytes;
    by_age_.erase(found->second);
    by_id_.erase(found);
  }
  bool Contains(const std::string& id) const { return by_id_.contains(id); }

  bool IsOverdue(Position at, Position end) const {
    return coordinator::IsOverdue(at, end, {.rows = by_age_.size(), .bytes = bytes_}, slack_);
  }
  // Returns the oldest overdue rows, about kRewriteBytes of them.
  std::vector<Row> Overdue(Position end) const {
    std::vector<Row> rows;
    size_t bytes = 0;
    for (auto live = by_age_.begin(); live != by_age_.end() && bytes < kRewriteBytes && IsOverdue(live->at, end); ++live) {
      bytes += live->bytes;
      rows.push_back(live->row);
    }
    return rows;
  }
  // The offset of the oldest live row, if there is one.
  std::optional<Offset> oldest() const { return by_age_.empty() ? std::nullopt : std::optional(by_age_.front().at.offset); }

 private:
  struct Live {
    Row row;
    size_t bytes = 0;
    Position at;
  };

  Slack slack_;
  std::list<Live> by_age_;
  std::unordered_map<std::string, typename std::list<Live>::iterator> by_id_;
  size_t bytes_ = 0;
};

}  // namespace flotilla::coordinator
