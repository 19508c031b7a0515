// A kind of state in a coordinator's log, such as consumer groups. A kind is pure: it has no log, no clock and no thread. Calls change it
// in memory, and the runtime takes the changes as records.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/records.pb.h"
#include "server/coordinator/runtime/live_rows.h"
#include "storage/base/status.h"

namespace flotilla::coordinator {

// A record names its kind's tag in the header "kind". These two tags are not written: a record without the header has the first if it has
// a key, and the second if not.
inline constexpr std::string_view kKeyedTag = "keyed";
inline constexpr std::string_view kKeylessTag = "keyless";

std::string_view TagOf(const v1::Record& record);

// Collects the records of one kind. A record's position is known before it is appended, because a coordinator is its log's only writer.
class RecordWriter {
 public:
  RecordWriter(std::string_view tag, Position end) : tag_(tag), end_(end) {}

  // Returns the record's position. An empty key is omitted.
  Position Add(const std::string& key, std::string value);
  // The position of the next record.
  Position end() const { return end_; }
  std::vector<v1::Record>& records() { return records_; }

 private:
  std::string_view tag_;
  Position end_;
  std::vector<v1::Record> records_;
};

class Kind {
 public:
  virtual ~Kind() = default;

  virtual std::string_view tag() const = 0;
  // Applies the kind's next record. The log may start at any offset up to OldestNeeded(). DATA_LOSS: the record does not decode.
  virtual Status Replay(const v1::Record& record, Position at) = 0;
  // Adds all changes since the last call. The runtime may end a batch after any record, so each record must leave a valid state.
  virtual void TakeRecords(RecordWriter& out) = 0;
  // Adds about kRewriteBytes of overdue rows, if there are any; see LiveRows. Called only when all changes are taken.
  virtual void RewriteOverdue(RecordWriter& out) = 0;
  // Records before this offset can be trimmed once all taken records are committed. Nothing: the kind needs no record.
  virtual std::optional<Offset> OldestNeeded() const = 0;
  // Returns to the state of an empty log.
  virtual void Reset() = 0;
};

}  // namespace flotilla::coordinator
