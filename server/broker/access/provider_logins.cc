#include "server/broker/access/provider_logins.h"

#include <chrono>
#include <utility>

#include "server/security/limits.h"
#include "server/security/providers.h"

namespace flotilla::broker {
namespace {

// Covers the pause before a fetch of keys, and a provider that does not respond. Clients give up an attempt after 10 seconds.
constexpr Duration kControllerCallTimeout = std::chrono::seconds(9);

Result<ProviderLogins::Redeemed> RedeemAt(const oidc::Http& http, const security::Provider& provider, const v1::ProviderGrant& grant) {
  const Result<oidc::Json> response =
      oidc::PostForm(http, {.url = provider.token_endpoint(), .ca_certificates = provider.ca_certificates()},
                     {{"grant_type", grant.code().empty() ? "refresh_token" : "authorization_code"},
                      {"client_id", provider.client_id()},
                      {"code", grant.code()},
                      {"code_verifier", grant.code_verifier()},
                      {"redirect_uri", grant.redirect_uri()},
                      {"refresh_token", grant.refresh_token()}});
  if (!response.ok()) return Refuse(Refusal::kUnauthenticated, "the provider gave no token: " + std::string(response.status().message()));
  return ProviderLogins::Redeemed{.token = {.jwt = oidc::JwtIn(*response), .nonce = grant.nonce(), .provider = provider.name()},
                                  .refresh_token = (*response)["refresh_token"].text()};
}

}  // namespace

Status TooManyLogins(const std::string& what, size_t limit) {
  return Status(Reason::kOverloaded, std::to_string(limit) + " logins " + what + ", which is the limit; try again in a second")
      .With("limit", limit)
      .With("retry_after_ms", 1000);
}

void ProviderLogins::Redeem(const v1::ProviderGrant& grant, const std::function<void(const Result<Redeemed>&)>& then) {
  const security::Provider* found = security::FindProvider(member_.image(), grant.provider());
  if (found == nullptr || found->client_id().empty()) return then(InvalidField("provider", "names no provider with a client id"));
  const bool has_code = !grant.code().empty() && !grant.code_verifier().empty() && !grant.nonce().empty();
  if (grant.refresh_token().empty() ? !has_code : !grant.code().empty()) {
    return then(InvalidField("provider_grant", "needs a code with its code_verifier and nonce, or a refresh_token"));
  }
  if (redeeming_ >= security::limits::kProviderGrantsMax) return then(TooManyLogins("wait for a provider", redeeming_));
  ++redeeming_;
  const auto done = [this, then](const Result<Redeemed>& redeemed) {
    --redeeming_;
    then(redeemed);
  };
  context_.providers.Post([this, provider = *found, grant, done] {
    member_.executor.Post(std::bind_front(done, RedeemAt(context_.options.provider_http, provider, grant)));
  });
}

void ProviderLogins::Verify(const security::ProviderToken& token, bool refreshed, const Checked& then) {
  if (verifying_ >= security::limits::kLoginsWaitingMax) return then(TooManyLogins("wait at this node", verifying_));
  ++verifying_;
  context_.passwords.Post([this, token, refreshed, then, image = member_.metadata.image(), now_ms = member_.time.clock().WallMillis()] {
    member_.executor.Post(
        std::bind_front(&ProviderLogins::OnVerified, this, token, refreshed, then, security::CheckProviderToken(*image, token, now_ms)));
  });
}

void ProviderLogins::OnVerified(const security::ProviderToken& token, bool refreshed, const Checked& then,
                                const security::TokenVerdict& verdict) {
  --verifying_;
  if (refreshed || verdict.stale_provider.empty()) return then(verdict);
  if (awaiting_keys_ >= security::limits::kLoginsWaitingMax) return then(TooManyLogins("wait for a provider's keys", awaiting_keys_));
  ++awaiting_keys_;
  internal::v1::KeyRefresh refresh;
  refresh.set_provider(verdict.stale_provider);
  CallController(ProviderCalls::kRefreshKeys, refresh, [this, token, then](const Status& status) {
    --awaiting_keys_;
    status.ok() ? Verify(token, /*refreshed=*/true, then) : then(status);
  });
}

void ProviderLogins::Enroll(const security::UserEnrollment& login,
                            const std::function<void(const Result<const security::Subject*>&)>& then) {
  if (security::IsEnrolled(member_.image(), login)) {
    const security::Subject* user = security::FindUser(member_.image(), login.user());
    const bool stale = security::IsLoginStale(*user, member_.time.clock().WallMillis());
    then(user);
    if (stale) CallController(ProviderCalls::kEnrollUser, login, [](const Status&) {});
    return;
  }
  CallController(ProviderCalls::kEnrollUser, login, [this, login, then](const Status& status) {
    if (!status.ok()) return then(status);
    if (security::IsEnrolled(member_.image(), login)) return then(security::FindUser(member_.image(), login.user()));
    then(Status(Reason::kOverloaded, "the user has changed during its login; try again"));
  });
}

void ProviderLogins::CallController(std::string_view method, const google::protobuf::Message& request,
                                    std::function<void(const Status&)> then) {
  const Caller self{.principal = "", .address = "", .deadline = member_.time.clock().Now() + kControllerCallTimeout};
  member_.board.Begin(0, method, request.SerializeAsString(), self,
                      [done = std::move(then)](const Result<std::string>& response) { done(response.status()); });
}

}  // namespace flotilla::broker
