// What a queue needs to know of a record. Pure, any thread.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::queues {

struct RecordFacts {
  Offset offset;
  int64_t append_timestamp_ms = 0;
  uint64_t key_hash = 0;  // 0: no key
  int64_t not_before_ms = 0;
  // If not empty, the record is dead at once, with this error.
  std::string error = {};
};

// Never 0. It is stored, so it never changes. Keys with equal hashes are ordered as one key.
uint64_t KeyHash(std::string_view topic, std::string_view key);

// Whether a header is `flotilla-not-before`, in any case.
bool IsNotBeforeHeader(std::string_view name);
// Milliseconds since 1970, from a number or from RFC 3339. The error's message is for the dead letter.
Result<int64_t> ParseNotBefore(std::string_view value);

}  // namespace flotilla::queues
