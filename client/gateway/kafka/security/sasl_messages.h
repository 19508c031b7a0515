// The parts of SASL that Kafka's message schemas do not describe. Pure.
#pragma once

#include <string>
#include <string_view>

#include "client/gateway/kafka/wire/codec.h"

namespace flotilla::gateway::kafka {

struct PlainCredentials {
  std::string user;    // UTF-8
  std::string secret;  // a password or an API key
};
// Parses `[authorization id] NUL user NUL secret` (RFC 4616). INVALID_ARGUMENT, whose message quotes no part of the input.
Result<PlainCredentials> ParsePlainMessage(std::string_view message);

struct BearerCredentials {
  std::string authorization_id;  // may be empty
  std::string token;
};
// Parses the client's first message of OAUTHBEARER (RFC 7628), and ignores its extensions. Errors as above.
Result<BearerCredentials> ParseBearerMessage(std::string_view message);

// After SaslHandshake v0, each frame is one SASL token without a header. These functions let the SaslAuthenticate handler serve it.
wire::RequestFrame BareTokenToRequest(const Bytes& token);
// Returns no frame for an error, which the client sees as a closed connection.
wire::Buffers ResponseToBareToken(const wire::Buffers& response);

}  // namespace flotilla::gateway::kafka
