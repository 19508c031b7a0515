// The subscription and the assignment that members of a classic group with protocol type "consumer" exchange as opaque bytes.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/field.h"
#include "storage/base/bytes.h"
#include "storage/base/status.h"

namespace flotilla::gateway::wire {

inline constexpr int16_t kConsumerProtocolVersionMax = 3;

struct ConsumerSubscriptionTopic {
  std::string topic;
  std::vector<int32_t> partitions;
};

struct ConsumerSubscription {
  std::vector<std::string> topics;
  std::optional<Bytes> user_data;
  std::vector<ConsumerSubscriptionTopic> owned_partitions;
  int32_t generation_id = -1;
  std::optional<std::string> rack_id;

  void Specs(FieldSpecs& field) const {
    field(owned_partitions, Since(1));
    field(generation_id, Since(2));
    field(rack_id, Since(3).Nullable());
  }
};

struct ConsumerAssignmentTopic {
  std::string topic;
  std::vector<int32_t> partitions;
};

struct ConsumerAssignment {
  std::vector<ConsumerAssignmentTopic> assigned_partitions;
  std::optional<Bytes> user_data;
};

// Newer versions only append fields, so they are read as kConsumerProtocolVersionMax. Errors as for Decode in codec.h.
Result<ConsumerSubscription> DecodeSubscription(const Bytes& bytes);
// No bytes at all are an empty assignment: that is what a member gets when the group leader leaves it out.
Result<ConsumerAssignment> DecodeAssignment(const Bytes& bytes);

}  // namespace flotilla::gateway::wire
