// Converts a topic's mode and CopyInfo between the API and the metadata.
#pragma once

#include "flotilla/v1/metadata.pb.h"
#include "server/metadata/topic_modes.h"

namespace flotilla::broker {

// INVALID_ARGUMENT.
Result<metadata::TopicMode> TopicModeOf(v1::TopicMode mode);
// INVALID_ARGUMENT, LIMIT_EXCEEDED.
Result<metadata::EncodedCopyInfo> EncodeCopyInfo(const v1::CopyInfo& info);
void DescribeTopicMode(const metadata::ModeState& state, v1::Topic* topic);

}  // namespace flotilla::broker
