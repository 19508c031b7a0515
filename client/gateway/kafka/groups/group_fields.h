// The ids and names in Kafka's group requests, and their forms in the group API. Pure, except for NewMemberId.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "flotilla/v1/group.pb.h"

namespace flotilla::gateway::kafka {

// Whether the nodes accept the id. A valid id may be put in a protobuf string.
bool IsValidGroupId(std::string_view id);
// No member has an invalid id. A client that kept a longer id from an Apache Kafka broker needs UNKNOWN_MEMBER_ID to drop it.
bool IsValidMemberId(std::string_view id);
// The empty id of a dynamic member is valid.
bool IsValidInstanceId(std::string_view id);

// The start of the client id, "-" and a random UUID.
std::string NewMemberId(std::string_view client_id);
// The client id as the nodes accept it: valid UTF-8, and truncated if it is too long.
std::string StoredClientId(std::string_view client_id);

// "/HOST" for a member's "HOST:PORT" or "[HOST]:PORT", as Kafka reports it.
std::string ToKafkaClientHost(std::string_view address);
std::string_view ToKafkaGroupState(v1::GroupState state);

// The protocol type whose subscriptions and assignments wire/consumer_protocol.h decodes.
inline constexpr std::string_view kConsumerProtocolType = "consumer";

}  // namespace flotilla::gateway::kafka
