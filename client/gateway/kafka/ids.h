// Flotilla's cluster and topic ids in Kafka's forms. Flotilla writes a UUID as "8-4-4-4-12" lower-case hexadecimal digits. Pure.
#pragma once

#include <string>
#include <string_view>

#include "client/gateway/kafka/wire/field.h"

namespace flotilla::gateway::kafka {

// Kafka's zero UUID if `text` is not a UUID.
wire::Uuid ToKafkaUuid(std::string_view text);
std::string FromKafkaUuid(const wire::Uuid& uuid);
// The UUID as 22 characters of base64url.
std::string ToKafkaClusterId(std::string_view cluster_id);

}  // namespace flotilla::gateway::kafka
