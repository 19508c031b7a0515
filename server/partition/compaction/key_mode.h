// Whether a partition is compacted. It is derived from the log, and is the same on every replica.
//
//   kOff --KeyChange--> kIndexing --FoundKeys ... FoundKeys--> kOn --KeyChange--> kOff
//
// The leader writes a KeyChange when its topic has a newer `key_epoch` than the log, so a leader with stale metadata reverts none. From
// that entry on, the keys of new records are indexed. The leader reads the keys of older records and writes them into the log as lists,
// without values. The last list is the first entry of a compaction. Grammar: README.md.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/partition/keys/key_index.h"
#include "storage/base/coding.h"

namespace flotilla::partition {

struct KeyMode {
  // Stored: never reused.
  enum class Stage : uint8_t { kOff = 0, kIndexing = 1, kOn = 2 };

  Stage stage = Stage::kOff;
  uint32_t epoch = 0;
  LogIndex since = {};  // the entry that enabled or disabled compaction
  // While indexing: the records in [next, end) are left.
  Offset next = {};
  Offset end = {};

  bool off() const { return stage == Stage::kOff; }
  bool indexing() const { return stage == Stage::kIndexing; }
  bool on() const { return stage == Stage::kOn; }
};
void AppendKeyMode(const KeyMode& mode, std::string* out);
// CORRUPT_MESSAGE, as the two decoders below.
Result<KeyMode> TakeKeyMode(ByteReader* in);

// Payloads of kControl entries, beside CompactionStep.
struct KeyChange {
  uint32_t epoch = 0;
  bool keeps_keys = false;
};
bool IsKeyChange(std::string_view payload);
Bytes EncodeKeyChange(const KeyChange& change);
Result<KeyChange> DecodeKeyChange(std::string_view payload);

struct FoundKeys {
  Offset from;  // these offsets were scanned: [from, to)
  Offset to;
  int64_t time_ms = 0;                                              // by the leader's clock
  std::vector<std::pair<std::string_view, KeyPosition>> keys = {};  // each once; decoded, they point into the payload
};
bool IsFoundKeys(std::string_view payload);
Bytes EncodeFoundKeys(const FoundKeys& found);
Result<FoundKeys> DecodeFoundKeys(std::string_view payload);

}  // namespace flotilla::partition
