// The mapping from Flotilla's errors to Kafka's error codes. Pure.
#pragma once

#include <cstdint>

#include "client/cpp/error.h"
#include "client/gateway/kafka/wire/error_code.h"

namespace flotilla::gateway::kafka {

// The kind of request that failed. Kafka's clients accept different codes for each, above all for transient errors.
enum class ErrorScope : uint8_t {
  kProduce,
  kFetch,  // also ListOffsets and OffsetForLeaderEpoch
  kMetadata,
  kGroup,  // ListGroups, FindCoordinator and InitProducerId
  kClassicGroup,
  kCommittedOffsets,
  kConsumerGroupHeartbeat,
  kDeleteGroups,
  kOffsetDelete,
  kAdmin,
  kConfigs,
};

// kNone for OK.
wire::ErrorCode ToKafkaError(const client::Error& error, ErrorScope scope);

}  // namespace flotilla::gateway::kafka
