#include "client/cli/stored_login.h"

#include <utility>

#include "flotilla/v1/security.pb.h"
#include "storage/base/text.h"
#include "storage/oidc/jwt.h"
#include "storage/oidc/oauth.h"

namespace flotilla::cli {
namespace {

// Other commands wait for the lock on the profiles meanwhile.
constexpr Duration kTokenCheckTimeout = std::chrono::seconds(10);

constexpr int64_t kRefreshBackoffMs = 2000;

// The part of its lifetime that the token has left; at most 0 once it has expired.
double LifetimeLeft(const std::string& token) {
  constexpr int64_t kUnknownAgeMs = 60'000;
  const flotilla::Result<oidc::Jwt> jwt = oidc::ParseJwt(token);
  const int64_t now_ms = SystemClock().WallMillis();
  const int64_t expiry_ms = jwt.ok() ? jwt->TimeMs("exp").value_or(0) : 0;
  if (expiry_ms <= now_ms) return 0;
  const int64_t issued_ms = std::min(jwt->TimeMs("iat").value_or(now_ms - kUnknownAgeMs), now_ms);
  return static_cast<double>(expiry_ms - now_ms) / static_cast<double>(expiry_ms - issued_ms);
}

client::Error LoginEnded(const std::string& profile, const std::string& cause) {
  return client::Error(client::ErrorCode::kUnauthenticated, "UNAUTHENTICATED", client::Retry::kNever,
                       "the login of the profile " + profile + " has ended: " + cause + "; run flotilla login");
}

client::Error RefreshFailed(const std::string& cause) {
  return client::Error(client::ErrorCode::kUnavailable, "PROVIDER_UNREACHABLE", client::Retry::kSafe,
                       "the login cannot be refreshed: " + cause);
}

std::pair<std::string, std::string> IssuerAndSubject(const std::string& token) {
  const flotilla::Result<oidc::Jwt> jwt = oidc::ParseJwt(token);
  if (!jwt.ok()) return {};
  return {jwt->claims["iss"].text(), jwt->claims["sub"].text()};
}

bool IsSameUser(const StoredLogin& a, const StoredLogin& b) {
  return a.user.empty() || b.user.empty() ? IssuerAndSubject(a.token) == IssuerAndSubject(b.token) : a.user == b.user;
}

bool IsFresh(const StoredLogin& login) { return LifetimeLeft(login.token) > (login.refresh_token.empty() ? 0 : 0.5); }

// Keeps a rotated refresh token even if it fails.
client::Error Refresh(const LoginToken& source, StoredLogin& login) {
  if (IsFresh(login)) return {};
  if (login.refresh_token.empty()) return LoginEnded(source.profile, "there is no valid token and no refresh token");
  const int64_t pause_ms = ParseNumber<int64_t>(login.retry_at_ms).value_or(0) - SystemClock().WallMillis();
  if (pause_ms > 0 && pause_ms <= kRefreshBackoffMs) return RefreshFailed("the provider has just failed, or limits its requests");
  const flotilla::Result<oidc::Json> response =
      oidc::PostForm(http_client::NewSender([] { return false; }), {.url = login.token_endpoint, .ca_certificates = login.ca_certificates},
                     {{"grant_type", "refresh_token"},
                      {"client_id", login.client_id},
                      {"client_secret", login.client_secret},
                      {"refresh_token", login.refresh_token}});
  if (!response.ok()) {
    const std::string cause(response.status().message());
    if (!response.status().Detail("error")) login.retry_at_ms = std::to_string(SystemClock().WallMillis() + kRefreshBackoffMs);
    return response.status().Detail("error") ? LoginEnded(source.profile, cause) : RefreshFailed(cause);
  }
  if (const std::string rotated = (*response)["refresh_token"].text(); !rotated.empty()) login.refresh_token = rotated;
  StoredLogin refreshed = login;
  refreshed.token = oidc::JwtIn(*response);
  client::Result<std::string> objection = IdentifyLogin(source.cluster, refreshed);
  if (!objection.ok()) return RefreshFailed(std::string(objection.error().message()));
  const bool has_id_token = (*response)["id_token"].present();
  if (objection->empty() && !IsSameUser(refreshed, login)) objection = "it is a token of another user, " + refreshed.user;
  // An access token often lacks the groups, and would lose its roles and their denials.
  if (objection->empty() && !has_id_token && !login.roles.empty() && login.roles != refreshed.roles)
    objection = std::string("it has other roles");
  if (!objection->empty()) {
    return LoginEnded(source.profile, (has_id_token ? "the refreshed token is not accepted: "
                                                    : "the provider returned no ID token, and its access token cannot replace one: ") +
                                          *objection);
  }
  login = std::move(refreshed);
  return {};
}

client::Result<StoredLogin> CurrentLogin(const LoginToken& source) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profiles loaded, LoadProfiles(source.directory));
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profile found, loaded.Find(source.profile));
  StoredLogin login = found.login;
  if (IsFresh(login)) return login;
  // Under the lock, because a provider may end the session if a refresh token is used twice.
  client::Error refreshed;
  const client::Error saved = ChangeProfiles(source.directory, [&](Profiles& profiles) {
    if (!profiles.by_name.contains(source.profile)) return profiles.Find(source.profile).error();
    refreshed = Refresh(source, profiles.by_name.at(source.profile).login);
    login = profiles.by_name.at(source.profile).login;
    return client::Error();
  });
  if ((saved.ok() && refreshed.ok()) || LifetimeLeft(login.token) > 0) return login;
  return refreshed.ok() ? saved : refreshed;
}

}  // namespace

client::Result<std::string> IdentifyLogin(client::ClientOptions cluster, StoredLogin& login) {
  cluster.call_timeout = kTokenCheckTimeout;
  v1::ExplainTokenRequest request;
  request.set_provider_token(login.token);
  v1::ExplainTokenResponse response;
  if (client::Error error = client::Client(cluster).Call(request, &response); !error.ok()) return error;
  for (const v1::TokenCheck& check : response.checks()) {
    if (!check.passed()) return check.detail();
    if (check.name() == "user") login.user = check.detail();
    if (check.name() == "roles") login.roles = check.detail().substr(0, check.detail().find(';'));
  }
  return std::string();
}

client::Result<std::string> LoginToken::operator()() const {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const StoredLogin login, CurrentLogin(*this));
  if (!IsSameUser(login, first)) return LoginEnded(profile, "another user has logged in");
  return login.token;
}

}  // namespace flotilla::cli
