// SASL authentication with PLAIN, SCRAM and OAUTHBEARER. The nodes verify the credentials, and apply their login limits to the client's
// address. Only a connection whose token expires may re-authenticate (KIP-368). Every failure closes the connection.
#include <algorithm>
#include <string>
#include <string_view>
#include <utility>

#include "client/gateway/kafka/admin/admin_handlers.h"
#include "client/gateway/kafka/handlers.h"
#include "client/gateway/kafka/security/sasl_messages.h"
#include "client/gateway/kafka/wire/cluster_messages.h"
#include "flotilla/v1/security.pb.h"

namespace flotilla::gateway::kafka {
namespace {

constexpr std::string_view kPlainMechanism = "PLAIN";
constexpr std::string_view kScram256Mechanism = "SCRAM-SHA-256";
constexpr std::string_view kScram512Mechanism = "SCRAM-SHA-512";
constexpr std::string_view kBearerMechanism = "OAUTHBEARER";

SaslStep FirstStepOf(std::string_view mechanism) {
  if (mechanism == kPlainMechanism) return SaslStep::kPlain;
  return mechanism == kBearerMechanism ? SaslStep::kBearer : SaslStep::kScramFirst;
}

wire::SaslHandshakeResponse Handshake(Context& context, const std::string& mechanism, bool has_level9) {
  SaslState& sasl = context.connection().sasl;
  wire::SaslHandshakeResponse response;
  if (!context.settings().cluster_uses_tls) {
    response.error_code = wire::ErrorCode::kUnsupportedSaslMechanism;
    context.CloseConnection("the client uses SASL, but the nodes authenticate users only over TLS; set cluster.ca");
    return response;
  }
  response.mechanisms = {std::string(kPlainMechanism), std::string(kScram256Mechanism)};
  if (has_level9) response.mechanisms.insert(response.mechanisms.end(), {std::string(kScram512Mechanism), std::string(kBearerMechanism)});
  const bool reauthenticates = sasl.next == SaslStep::kNone && sasl.session_end && mechanism == kBearerMechanism;
  if (sasl.next != SaslStep::kHandshake && !reauthenticates) {
    response.error_code = wire::ErrorCode::kIllegalSaslState;
    context.CloseConnection("SaslHandshake follows other requests; only a session of OAUTHBEARER can re-authenticate");
  } else if (std::ranges::count(response.mechanisms, mechanism) == 0) {
    response.error_code = wire::ErrorCode::kUnsupportedSaslMechanism;
    context.CloseConnection("the SASL mechanism " + Escaped(mechanism) +
                            " is not supported; use PLAIN, SCRAM-SHA-256 or, from feature level 9 on, SCRAM-SHA-512 or OAUTHBEARER");
  } else {
    sasl.next = FirstStepOf(mechanism);
    sasl.uses_sha512 = mechanism == kScram512Mechanism;
    sasl.bare_tokens = context.version() == 0;
  }
  return response;
}

Task<wire::SaslHandshakeResponse> HandleSaslHandshake(Context& context, const wire::SaslHandshakeRequest& request) {
  client::Error level;
  if (request.mechanism != kPlainMechanism && request.mechanism != kScram256Mechanism) {
    level = co_await context.cluster().RequireLevel9("this SASL mechanism", context.caller().stop);
  }
  // A transient error must not look like an unsupported mechanism, which clients treat as fatal.
  co_return Handshake(context, request.mechanism, level.reason() != kUnsupportedReason);
}

wire::SaslAuthenticateResponse RejectLogin(Context& context, wire::ErrorCode code, const std::string& message) {
  context.CloseConnection("SASL authentication failed: " + message);
  wire::SaslAuthenticateResponse response;
  response.error_code = code;
  response.error_message = "Authentication failed: " + message;
  return response;
}

wire::SaslAuthenticateResponse LoginFailed(Context& context, const client::Error& error) {
  const bool malformed = error.code() == client::ErrorCode::kInvalidArgument;
  const bool denied = error.code() == client::ErrorCode::kPermissionDenied;
  const bool by_token = context.connection().sasl.next == SaslStep::kBearer;
  wire::SaslAuthenticateResponse response =
      RejectLogin(context, wire::ErrorCode::kSaslAuthenticationFailed,
                  malformed || by_token ? std::string(error.message()) : "invalid user name or password");
  // Only the log has the real cause. A denial quotes the user name, which may be a password typed into the wrong field.
  context.CloseConnection("SASL authentication failed: " +
                          (denied ? "the gateway's user may not impersonate the client" : error.ToString()));
  // Clients treat SASL_AUTHENTICATION_FAILED as fatal, but reconnect when the connection just closes.
  if (!malformed && !denied && error.code() != client::ErrorCode::kUnauthenticated) context.SuppressResponse();
  return response;
}

void CompleteLogin(ConnectionState& connection, const std::string& user, const std::string& credential_id) {
  connection.principal = Principal{.user = user, .credential_id = credential_id};
  connection.sasl = SaslState();
  connection.sasl.next = SaslStep::kNone;
}

Task<wire::SaslAuthenticateResponse> AuthenticatePlain(Context& context, std::string_view message) {
  const Result<PlainCredentials> credentials = ParsePlainMessage(message);
  if (!credentials.ok()) {
    co_return RejectLogin(context, wire::ErrorCode::kSaslAuthenticationFailed, std::string(credentials.status().message()));
  }
  v1::AuthenticateRequest request;
  request.set_user(credentials->user);
  request.set_secret(credentials->secret);
  v1::AuthenticateResponse login;
  Caller caller = context.caller().ForLogin();
  Cluster& cluster = context.cluster();
  const client::Error error = co_await cluster.Call(caller, request, login);
  if (!error.ok()) co_return LoginFailed(context, error);
  CompleteLogin(context.connection(), login.user(), login.credential_id());
  wire::SaslAuthenticateResponse response;
  co_return response;
}

Task<wire::SaslAuthenticateResponse> AuthenticateBearer(Context& context, std::string_view message) {
  const Result<BearerCredentials> credentials = ParseBearerMessage(message);
  if (!credentials.ok()) {
    co_return RejectLogin(context, wire::ErrorCode::kSaslAuthenticationFailed, std::string(credentials.status().message()));
  }
  v1::AuthenticateRequest request;
  request.set_bearer_token(credentials->token);
  v1::AuthenticateResponse login;
  Caller caller = context.caller().ForLogin();
  Cluster& cluster = context.cluster();
  const client::Error error = co_await cluster.Call(caller, request, login);
  ConnectionState& connection = context.connection();
  const bool reauthenticates = connection.sasl.session_end.has_value();
  // A token may expire in flight. The client then reconnects with a new one, or learns the cause.
  if (!error.ok() && reauthenticates) context.SuppressResponse();
  if (!error.ok()) co_return LoginFailed(context, error);
  if (reauthenticates && connection.principal->user != login.user()) {
    co_return RejectLogin(context, wire::ErrorCode::kSaslAuthenticationFailed, "a connection cannot re-authenticate as another user");
  }
  if (!credentials->authorization_id.empty() && credentials->authorization_id != login.user()) {
    co_return RejectLogin(context, wire::ErrorCode::kSaslAuthenticationFailed, "the authorization id is not the token's user");
  }
  CompleteLogin(connection, login.user(), login.credential_id());
  if (login.lifetime_ms() > 0) connection.sasl.session_end = context.loop().Now() + std::chrono::milliseconds(login.lifetime_ms());
  wire::SaslAuthenticateResponse response;
  response.session_lifetime_ms = login.lifetime_ms();
  co_return response;
}

// The second round uses the challenge that this connection got, so a recorded exchange cannot be replayed.
Task<wire::SaslAuthenticateResponse> AuthenticateScram(Context& context, std::string_view message) {
  SaslState& sasl = context.connection().sasl;
  const bool first_round = sasl.next == SaslStep::kScramFirst;
  v1::LoginScramRequest request;
  if (first_round) sasl.client_first = message;
  else request.set_client_final(std::string(message));
  request.set_client_first(sasl.client_first);
  request.set_server_first(sasl.server_first);
  request.set_mechanism(sasl.uses_sha512 ? v1::SCRAM_MECHANISM_SHA_512 : v1::SCRAM_MECHANISM_SHA_256);
  v1::LoginScramResponse login;
  Caller caller = context.caller().ForLogin();
  Cluster& cluster = context.cluster();
  const client::Error error = co_await cluster.Call(caller, request, login);
  if (!error.ok()) co_return LoginFailed(context, error);
  if (first_round) {
    sasl.server_first = login.server_message();
    sasl.next = SaslStep::kScramFinal;
  } else {
    CompleteLogin(context.connection(), login.user(), login.credential_id());
  }
  wire::SaslAuthenticateResponse response;
  response.auth_bytes = Bytes::Copy(login.server_message());
  co_return response;
}

Task<wire::SaslAuthenticateResponse> HandleSaslAuthenticate(Context& context, const wire::SaslAuthenticateRequest& request) {
  const SaslState& sasl = context.connection().sasl;
  const std::string_view message = request.auth_bytes.view();
  if (!sasl.in_progress()) co_return RejectLogin(context, wire::ErrorCode::kIllegalSaslState, "no SASL exchange is in progress");
  // Where anonymous clients are allowed, the session applies its larger limit.
  if (message.size() > sasl.request_bytes_max()) {
    co_return RejectLogin(context, wire::ErrorCode::kSaslAuthenticationFailed, "the SASL message is too long");
  }
  if (sasl.next == SaslStep::kPlain) co_return co_await AuthenticatePlain(context, message);
  if (sasl.next == SaslStep::kBearer) co_return co_await AuthenticateBearer(context, message);
  co_return co_await AuthenticateScram(context, message);
}

}  // namespace

void RegisterSaslHandlers(DispatchTable& table) {
  RegisterCredentialHandlers(table);
  table.Add(&HandleSaslHandshake);
  table.Add(&HandleSaslAuthenticate);
}

}  // namespace flotilla::gateway::kafka
