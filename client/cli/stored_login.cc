#include "client/cli/stored_login.h"

#include <utility>

#include "client/cli/profiles.h"
#include "storage/oidc/curl_http.h"
#include "storage/oidc/jwt.h"

namespace flotilla::cli {
namespace {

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

std::pair<std::string, std::string> IssuerAndSubject(const std::string& token) {
  const flotilla::Result<oidc::Jwt> jwt = oidc::ParseJwt(token);
  if (!jwt.ok()) return {};
  return {jwt->claims["iss"].text(), jwt->claims["sub"].text()};
}

bool IsFresh(const StoredLogin& login) { return LifetimeLeft(login.token) > (login.refresh_token.empty() ? 0 : 0.5); }

client::Error Refresh(const std::string& profile, StoredLogin& login) {
  if (IsFresh(login)) return {};
  if (login.refresh_token.empty()) return LoginEnded(profile, "there is no valid token and no refresh token");
  const flotilla::Result<oidc::Json> response =
      oidc::PostForm(oidc::CurlHttp([] { return false; }), {.url = login.token_endpoint, .ca_certificates = login.ca_certificates},
                     {{"grant_type", "refresh_token"}, {"client_id", login.client_id}, {"refresh_token", login.refresh_token}});
  if (!response.ok()) {
    const std::string cause(response.status().message());
    if (response.status().Detail("error")) return LoginEnded(profile, cause);
    return client::Error(client::ErrorCode::kUnavailable, "PROVIDER_UNREACHABLE", client::Retry::kSafe,
                         "the login cannot be refreshed: " + cause);
  }
  login.token = oidc::JwtIn(*response);
  if (const std::string rotated = (*response)["refresh_token"].text(); !rotated.empty()) login.refresh_token = rotated;
  return {};
}

client::Result<std::string> RefreshedToken(const std::string& directory, const std::string& profile) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profiles loaded, LoadProfiles(directory));
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profile found, loaded.Find(profile));
  if (IsFresh(found.login)) return found.login.token;
  // Under the lock, because a provider may end the session if a refresh token is used twice.
  std::string token = found.login.token;
  const client::Error error = ChangeProfiles(directory, [&](Profiles& profiles) {
    if (!profiles.by_name.contains(profile)) return profiles.Find(profile).error();
    StoredLogin& login = profiles.by_name.at(profile).login;
    client::Error refreshed = Refresh(profile, login);
    token = login.token;
    return refreshed;
  });
  if (error.ok() || LifetimeLeft(token) > 0) return token;
  return error;
}

}  // namespace

client::Result<std::string> CurrentLoginToken(const std::string& directory, const std::string& profile, const std::string& first_token) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::string token, RefreshedToken(directory, profile));
  if (IssuerAndSubject(token) != IssuerAndSubject(first_token)) return LoginEnded(profile, "another user has logged in");
  return token;
}

}  // namespace flotilla::cli
