// How far a partition that keeps the newest record of each key is cleaned: derived from its log, the same on every replica.
//
// A cleaning is written into the log. Its first entry draws the line: it is about all records before it. Then come entries with those of
// them that are still the newest of their keys (kept_records.h), by ascending offset, among the new records that producers write meanwhile.
// Its last entry makes it count: from there on readers of old offsets are given what it kept, and the log may begin behind its first entry.
// Until then they are given what the cleaning before has kept, and the log as it is. Whoever leads goes on where the log says.
#pragma once

#include <cstdint>
#include <limits>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/kept_records.h"
#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::partition {

// The payload of a kControl entry that begins or ends a cleaning.
struct CleanStep {
  enum class Kind : uint8_t { kBegin = 1, kEnd = 2 };
  Kind kind = Kind::kBegin;
  int64_t time_ms = 0;  // by the leader's clock
};
Bytes EncodeCleanStep(const CleanStep& step);
Result<CleanStep> DecodeCleanStep(std::string_view payload);

struct Cleaning {
  // Where in the log kept records from some offset on are looked for.
  struct Mark {
    Offset from;
    LogIndex index;
    int64_t before_ms = kNoTimestamp;  // the latest time of the records kept before it
    bool operator==(const Mark&) const = default;
  };

  static constexpr int64_t kNever = std::numeric_limits<int64_t>::max();

  LogIndex begin;  // its first entry
  Offset end;      // it is about the records before this one
  Offset next;     // so far it has come
  std::vector<Mark> marks;
  uint64_t bytes = 0;  // of entries with kept records
  uint64_t forgotten = 0;
  // Deletions that are kept: the earliest time since when one of them is behind the clean point, kNever before the end if that is the
  // end. 0: there are none.
  int64_t oldest_deletion_ms = 0;
  int64_t max_timestamp_ms = kNoTimestamp;  // of the records kept
  Offset forgotten_end;
  int64_t forgotten_since_ms = 0;
  int64_t ended_ms = 0;

  // The mark at or before `offset`. Null: nothing is kept from there on.
  const Mark* MarkFor(Offset offset) const;
  bool operator==(const Cleaning&) const = default;
};

class CleanState {
 public:
  // The last one that came to its end: readers of records before its `end` are given what it kept.
  const std::optional<Cleaning>& last() const { return last_; }
  const std::optional<Cleaning>& running() const { return running_; }
  // Records from here on are as they were written.
  Offset clean_point() const { return last_ ? last_->end : Offset{}; }
  // When the last cleaning began, by the clock of its leader; 0: never.
  int64_t begun_ms() const { return begun_ms_; }
  // Of records that no cleaning is about yet.
  uint64_t new_bytes() const { return new_bytes_; }
  uint64_t new_deletions() const { return new_deletions_; }

  // The log's own time: append times and the ends of cleanings, never backwards. Who reads gets it as the time since when he reads.
  int64_t time_ms() const { return time_ms_; }
  // Who reads since `since_ms` and is at `offset` may have read a record before it was deleted, and will not meet the deletion any more.
  bool HasMissed(int64_t since_ms, Offset offset) const { return since_ms < forgotten_since_ms_ && offset < forgotten_end_; }
  // One past the last deletion that was let go.
  Offset forgotten_end() const { return forgotten_end_; }
  size_t marks() const { return (last_ ? last_->marks.size() : 0) + (running_ ? running_->marks.size() : 0); }

  // --- entries, as they are applied
  void Append(size_t bytes, uint32_t deletions, int64_t append_timestamp_ms);
  void Begin(LogIndex index, Offset end, int64_t time_ms);
  // DATA_LOSS: it does not follow what came before.
  Status Keep(LogIndex index, const KeptBatch& kept, size_t bytes);
  Status End(int64_t time_ms);
  // The one that runs will not end: what it has kept counts for nothing.
  void Abandon() { running_.reset(); }

  void EncodeTo(std::string* out) const;
  // CORRUPT_MESSAGE.
  static Result<CleanState> Decode(std::string_view bytes);
  bool operator==(const CleanState&) const = default;

 private:
  std::optional<Cleaning> last_;
  std::optional<Cleaning> running_;
  int64_t begun_ms_ = 0;
  uint64_t new_bytes_ = 0;
  uint64_t new_deletions_ = 0;
  int64_t time_ms_ = 0;
  // Of all deletions that were ever let go.
  Offset forgotten_end_;
  int64_t forgotten_since_ms_ = 0;
};

}  // namespace flotilla::partition
