// The records of a set that was checked (record_set.h), one by one.
//
//   for (RecordWalk walk(set); walk.Next();) Use(walk.record().key, walk.record().framed);
//
// A set that was not checked ends somewhere, and nothing outside of it is read.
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
  // Of fields that come several times the last counts, as readers see it.
  std::optional<std::string_view> key;
  bool has_value = false;  // without one it deletes its key
  int64_t timestamp_ms = kNoTimestamp;

  // False only of records from before a topic kept keys. Nothing replaces these, and they delete nothing.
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
