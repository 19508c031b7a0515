// Iterates over the records of a validated record set (record_set.h).
//
//   for (RecordWalk walk(set); walk.Next();) Use(walk.record().key, walk.record().framed);
//
// On a set that was not validated, iteration still ends and never reads out of bounds.
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/partition/limits.h"
#include "storage/base/ids.h"

namespace flotilla::partition {

struct RecordView {
  std::string_view framed;  // with tag and length: a set of one record
  std::string_view bytes;   // the record alone
  // If a field is repeated, the last occurrence wins, as in consumers' protobuf parsers.
  std::optional<std::string_view> key;
  bool has_value = false;  // without a value it is a tombstone
  int64_t timestamp_ms = kNoTimestamp;

  // False only for records written before compaction was enabled. They are never replaced, and are never tombstones.
  bool indexable() const { return key && key->size() <= limits::kKeyBytesMax; }
  bool deletes() const { return !has_value && indexable(); }
};

class RecordWalk {
 public:
  explicit RecordWalk(std::string_view set) : rest_(set) {}
  // False: there are no more.
  bool Next();
  const RecordView& record() const { return record_; }

 private:
  std::string_view rest_;
  RecordView record_;
};

// Whether no record of the set has a value.
bool OnlyDeletes(std::string_view set);

}  // namespace flotilla::partition
