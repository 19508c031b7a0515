// A dead letter is a record with headers that say where it is from and why it failed. Pure, any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>

#include "flotilla/v1/records.pb.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"

namespace flotilla::queues {

// The added headers take less than this.
inline constexpr size_t kDeadLetterOverheadBytes = 4096;

// A copy of a letter in another topic still names the topic that the letter was written to.
inline constexpr std::string_view kDeadLetterTopicHeader = "flotilla-dead-letter-topic";
inline constexpr std::string_view kSourceTopicHeader = "flotilla-topic";

struct DeadLetter {
  std::string dead_letter_topic;  // empty in the letters of older versions
  std::string queue;
  // Of the original record.
  std::string topic;
  uint32_t partition = 0;
  Offset offset;
  uint32_t attempts = 0;
  std::string error;
  v1::Record record;
};

// Wraps the record if the result would have more than `bytes_max` or too many headers. RECORD_TOO_LARGE: it does not fit even so.
Result<v1::Record> EncodeDeadLetter(const DeadLetter& letter, size_t bytes_max);
// Returns the record as it was, with any headers of these names that it had itself. Nothing: `serialized` is no dead letter.
std::optional<DeadLetter> DecodeDeadLetter(std::string_view serialized);

}  // namespace flotilla::queues
