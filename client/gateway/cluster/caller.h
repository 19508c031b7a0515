// On whose behalf a call is made. The nodes apply this user's grants and quotas, and write this address to the audit log.
#pragma once

#include <optional>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>

#include "client/cpp/connection.h"
#include "client/cpp/error.h"

namespace flotilla::gateway {

inline constexpr std::string_view kAnonymousUser = "(nobody)";

// How long a connection or a request outlives its token. A client may re-authenticate at the last moment.
inline constexpr Duration kTokenExpiryGrace = std::chrono::seconds(2);

struct Caller {
  // The gateway's own user and grants. Never for a client's request.
  static Caller Gateway(std::stop_token token) { return {.stop = std::move(token)}; }
  // The gateway's user with the client's address, for Authenticate and LoginScram.
  Caller ForLogin() const { return {.address = address, .stop = stop}; }

  // The gRPC metadata that names this caller.
  client::Metadata ToMetadata() const;
  // Sets `rejection` if `error` means that the user or its credential is no longer accepted, and `throttle_time` if it exceeds a quota.
  void Note(const client::Error& error);
  // The nodes have ended the login of a token that has not expired, as a change of its provider does. A new login may succeed.
  bool NeedsNewLogin() const { return token_expiry && !rejection.ok(); }

  // "": the gateway itself.
  std::string user;
  std::string credential_id;
  // "IP:PORT".
  std::string address;
  // Cancels the caller's calls.
  std::stop_token stop;
  // Not OK: a call failed with UNAUTHENTICATED, and the listener has to close the client's connection.
  client::Error rejection;
  // The longest delay that a quota has imposed on a call.
  Duration throttle_time = Duration::zero();
  // Of an HTTP request's token.
  std::optional<MonotonicTime> token_expiry;
  // Printable ASCII: the registry's topic, a space, and a change that this caller has made, for the audit log.
  std::string registry_change;
  // The client's, if it is known. Followers may then serve its fetches.
  std::string rack;
  // The gateway is in another rack than the client.
  bool crosses_racks = false;
};

}  // namespace flotilla::gateway
