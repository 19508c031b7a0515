#include "client/gateway/http/cluster_authenticator.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "client/gateway/http/errors.h"
#include "client/text/text.h"
#include "flotilla/v1/security.pb.h"
#include "storage/base/base64.h"
#include "storage/base/utf8.h"
#include "storage/tls/digests.h"

namespace flotilla::gateway::web {
namespace {

constexpr size_t kCachedLoginsMax = 10'000;
constexpr std::chrono::milliseconds kLoginCacheTime = std::chrono::seconds(60);
// Below the nodes' limit for a user and a password. They explain an oversized bearer token themselves.
constexpr size_t kAuthorizationBytesMax = size_t{8} << 10;

client::Result<v1::AuthenticateRequest> ParseAuthorization(std::string_view header) {
  const size_t space = std::min(header.find(' '), header.size());
  const std::string scheme = cli::LowerCase(std::string(header.substr(0, space)));
  const std::string value = cli::TrimSpace(header.substr(space));
  v1::AuthenticateRequest credential;
  if (scheme == "bearer" && !value.empty() && IsUtf8(value)) {
    credential.set_bearer_token(value);
    return credential;
  }
  if (header.size() > kAuthorizationBytesMax) return Unauthenticated("the Authorization header is longer than 8 KiB");
  const std::string pair = scheme == "basic" ? FromBase64(value).value_or("") : "";
  const size_t colon = pair.find(':');
  if (colon == 0 || colon == std::string::npos || colon + 1 == pair.size() || !IsUtf8(pair.substr(0, colon))) {
    return Unauthenticated("the Authorization header must be \"Bearer KEY\", or \"Basic\" with a user and a password");
  }
  credential.set_user(pair.substr(0, colon));
  credential.set_secret(pair.substr(colon + 1));
  return credential;
}

// An empty message: the request has no credential.
client::Result<v1::AuthenticateRequest> CredentialOf(const Request& request, const Settings& settings) {
  const std::optional<std::string_view> header = FindField(request.headers, "authorization");
  if (header && !settings.cluster_uses_tls) {
    return Unauthenticated("the nodes authenticate users only over TLS, and the gateway has no cluster.ca; send no credentials");
  }
  if (header) return ParseAuthorization(*header);
  v1::AuthenticateRequest credential;
  for (const std::string& name : request.certificate_names) {
    if (settings.cluster_uses_tls && IsUtf8(name)) credential.add_certificate_names(name);
  }
  return credential;
}

// A password is cached per client IP address. Otherwise a client that the nodes refuse for too many failed logins could go on guessing,
// and would recognize the right password by the cache hit.
std::string CacheKeyOf(const v1::AuthenticateRequest& credential, const std::string& address) {
  const std::string ip = credential.user().empty() ? "" : address.substr(0, address.rfind(':'));
  return tls::Sha256(ip + " " + credential.SerializeAsString());
}

// A node that predates bearer_token ignores the field, and refuses the request as empty.
client::Error ExplainOldNode(const v1::AuthenticateRequest& credential, const client::Error& error) {
  const bool refused_as_empty = error.code() == client::ErrorCode::kInvalidArgument && error.Metadata("field") == "user";
  if (credential.bearer_token().empty() || !refused_as_empty) return error;
  return client::Error(client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
                       "a node is too old to verify bearer tokens; upgrade all nodes, or send the user with its password or API key "
                       "(curl -u USER)");
}

}  // namespace

Task<client::Result<Caller>> ClusterAuthenticator::Authenticate(const Request& request, std::string address, std::stop_token stop) {
  CHECK(!address.empty());
  const client::Result<v1::AuthenticateRequest> parsed = CredentialOf(request, settings_);
  if (!parsed.ok()) co_return parsed.error();
  const v1::AuthenticateRequest& credential = *parsed;
  Caller caller{.user = std::string(kAnonymousUser), .address = address, .stop = stop};
  if (credential.ByteSizeLong() > 0) {
    const LoginPointer login = co_await LogIn(credential, caller);
    if (login == nullptr) co_return CancelledError();
    if (!login->error.ok()) co_return login->error;
    caller.user = login->user;
    caller.credential_id = login->credential_id;
    caller.token_expiry = login->token_expiry;
  }
  if (caller.user == kAnonymousUser && !settings_.allow_anonymous) co_return Unauthenticated("the request has no credentials");
  CHECK(!caller.user.empty());
  co_return std::move(caller);
}

void ClusterAuthenticator::Forget(const Request& request, const std::string& address) {
  const client::Result<v1::AuthenticateRequest> credential = CredentialOf(request, settings_);
  if (credential.ok()) Evict(CacheKeyOf(*credential, address));
}

client::Result<std::string> ClusterAuthenticator::RedeemLink(std::string_view /*code*/) {
  return Unauthenticated("only `flotilla console` has one-time links; log in with a password or an API key");
}

Task<ClusterAuthenticator::LoginPointer> ClusterAuthenticator::LogIn(const v1::AuthenticateRequest& credential, Caller caller) {
  const std::string key = CacheKeyOf(credential, caller.address);
  const std::stop_token stop = caller.stop;
  for (auto found = logins_.find(key); found != logins_.end(); found = logins_.find(key)) {
    LoginPointer shared = found->second;
    if (!shared->in_flight && loop_.Now() >= shared->expiry) {
      Evict(key);
      break;
    }
    while (shared->in_flight) {
      Condition& ended = shared->ended;
      const bool notified = co_await ended.Wait(stop, kNoDeadline);
      if (!notified) co_return nullptr;
    }
    // If the client that started the call has left, another one starts it again.
    if (shared->error.code() != client::ErrorCode::kCancelled) co_return std::move(shared);
  }

  LoginPointer started = std::make_shared<Login>(loop_);
  Login& login = *started;
  logins_.emplace(key, started);
  co_await Verify(credential, caller, login);
  login.in_flight = false;
  login.ended.NotifyAll();
  login.position = cached_keys_.insert(cached_keys_.end(), key);
  if (!login.error.ok()) Evict(key);
  if (cached_keys_.size() > kCachedLoginsMax) Evict(cached_keys_.front());
  co_return std::move(started);
}

Task<void> ClusterAuthenticator::Verify(const v1::AuthenticateRequest& credential, Caller caller, Login& login) {
  Caller gateway = caller.ForLogin();
  CallOptions options;
  options.timeout = settings_.request_timeout;
  const MonotonicTime start = loop_.Now();
  v1::AuthenticateResponse response;
  const client::Error error = co_await backend_.Call(gateway, credential, response, options);
  const std::chrono::milliseconds lifetime(response.lifetime_ms());
  login.expiry = start + (lifetime.count() > 0 ? std::min(lifetime, kLoginCacheTime) : kLoginCacheTime);
  if (lifetime.count() > 0) login.token_expiry = loop_.Now() + lifetime;
  login.error = ExplainOldNode(credential, error);
  login.user = response.user();
  login.credential_id = response.credential_id();
  // An empty user would be the gateway itself.
  if (error.ok() && login.user.empty()) login.error = Unauthenticated("the node did not name a user for these credentials");
  // A certificate that maps to no user leaves the client anonymous, as on the Kafka listener.
  if (error.code() == client::ErrorCode::kUnauthenticated && credential.certificate_names_size() > 0 && settings_.allow_anonymous) {
    login.error = client::Error();
    login.user = kAnonymousUser;
  }
}

void ClusterAuthenticator::Evict(const std::string& key) {
  const auto found = logins_.find(key);
  if (found == logins_.end() || found->second->in_flight) return;
  cached_keys_.erase(found->second->position);
  logins_.erase(found);
}

}  // namespace flotilla::gateway::web
