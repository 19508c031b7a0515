// What a connection remembers between SASL requests.
#pragma once

#include <cstdint>
#include <optional>
#include <string>

#include "client/gateway/kafka/limits.h"
#include "storage/base/clock.h"

namespace flotilla::gateway::kafka {

// The message that the client has to send next.
enum class SaslStep : uint8_t {
  kHandshake,  // or any other request, if the client does not use SASL
  kPlain,
  kBearer,
  kScramFirst,
  kScramFinal,
  // SASL has succeeded, or the client has sent other requests instead. The connection's user no longer changes.
  kNone,
};

struct SaslState {
  // Whether a handshake has begun an exchange that is not complete.
  bool in_progress() const { return next != SaslStep::kHandshake && next != SaslStep::kNone; }
  size_t request_bytes_max() const { return next == SaslStep::kBearer ? kBearerRequestBytesMax : kUnauthenticatedRequestBytesMax; }

  SaslStep next = SaslStep::kHandshake;
  // After SaslHandshake v0, the exchange consists of bare tokens instead of SaslAuthenticate requests.
  bool bare_tokens = false;
  bool uses_sha512 = false;
  // The first round of SCRAM, which the second round repeats to the cluster.
  std::string client_first;
  std::string server_first;
  // When the connection's token expires.
  std::optional<MonotonicTime> session_end;
};

}  // namespace flotilla::gateway::kafka
