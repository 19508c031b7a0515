// The mode of a topic: writable, read-only, or a copy of another topic. The metadata stores a copy's CopyInfo without interpreting it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "server/metadata/decision.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::metadata {

// A validated flotilla.v1.CopyInfo and its origin, serialized so that equal values have equal bytes.
struct EncodedCopyInfo {
  std::string copy;
  std::string origin;
};

// A topic whose mode was never set is writable, at epoch and version 0.
const ModeState& ModeStateOf(const Topic& topic);
Record RecordOfMode(const Uuid& topic, const ModeState& state);

// The record that makes a new topic a copy. UNSUPPORTED, LIMIT_EXCEEDED.
Result<Record> RecordOfNewCopy(const Uuid& topic, const EncodedCopyInfo& copy, const Image& image);

struct SetTopicMode {
  TopicSelector topic;
  TopicMode mode = TopicMode::kWritable;
  std::optional<EncodedCopyInfo> copy = {};  // absent: unchanged
  int64_t expected_version = 0;
  RequestTag tag = {};
};
// Outcome::topic. No records if nothing changes. TOPIC_NOT_FOUND, VERSION_MISMATCH, INVALID_ARGUMENT, LIMIT_EXCEEDED, UNSUPPORTED.
Result<Decision> DecideTopicMode(const SetTopicMode& request, const Image& image, const Context& context);

}  // namespace flotilla::metadata
