#include "server/broker/access/provider_logins.h"

#include <chrono>
#include <memory>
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
  if (!response.ok()) {
    const std::string cause = "the provider gave no token: " + std::string(response.status().message());
    return response.status().Detail("error") ? Refuse(Refusal::kUnauthenticated, cause) : Status(Reason::kOverloaded, cause);
  }
  return ProviderLogins::Redeemed{.token = {.jwt = oidc::JwtIn(*response), .nonce = grant.nonce(), .provider = provider.name()},
                                  .refresh_token = (*response)["refresh_token"].text(),
                                  .has_id_token = (*response)["id_token"].present()};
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
  const size_t in_flight = redeeming_.count(found->name());
  if (in_flight >= security::limits::kProviderGrantsMax) return then(TooManyLogins("wait for this provider", in_flight));
  const auto done = [this, then, entry = redeeming_.insert(found->name())](const Result<Redeemed>& redeemed) {
    redeeming_.erase(entry);
    then(redeemed);
  };
  context_.providers.Post([this, provider = *found, grant, done] {
    member_.executor.Post(std::bind_front(done, RedeemAt(context_.options.provider_http, provider, grant)));
  });
}

void ProviderLogins::Verify(const security::ProviderToken& token, const std::optional<Status>& fetch, const Checked& then) {
  if (verifying_ >= security::limits::kLoginsWaitingMax) return then(TooManyLogins("wait at this node", verifying_));
  ++verifying_;
  context_.passwords.Post([this, token, fetch, then, image = member_.metadata.image(), now_ms = member_.time.clock().WallMillis()] {
    member_.executor.Post(
        std::bind_front(&ProviderLogins::OnVerified, this, token, fetch, then, security::CheckProviderToken(*image, token, now_ms)));
  });
}

void ProviderLogins::OnVerified(const security::ProviderToken& token, const std::optional<Status>& fetch, const Checked& then,
                                const security::TokenVerdict& verdict) {
  --verifying_;
  if (verdict.stale_providers.empty() || (fetch && fetch->ok())) return then(verdict);
  if (fetch) return then(*fetch);
  const size_t waiting = awaiting_keys_.count(verdict.stale_providers.front());
  if (waiting >= security::limits::kLoginsWaitingMax) return then(TooManyLogins("wait for this provider's keys", waiting));
  const auto entry = awaiting_keys_.insert(verdict.stale_providers.front());
  struct Fetches {
    size_t pending = 0;
    Status status = {};
  };
  const auto fetches = std::make_shared<Fetches>(Fetches{.pending = verdict.stale_providers.size()});
  for (const std::string& provider : verdict.stale_providers) {
    internal::v1::KeyRefresh refresh;
    refresh.set_provider(provider);
    CallController(ProviderCalls::kRefreshKeys, refresh, [this, token, then, fetches, entry](const Status& status) {
      if (!status.ok()) fetches->status = status;
      if (--fetches->pending > 0) return;
      awaiting_keys_.erase(entry);
      Verify(token, fetches->status, then);
    });
  }
}

void ProviderLogins::Enroll(const security::UserEnrollment& login,
                            const std::function<void(const Result<const security::Subject*>&)>& then) {
  if (security::IsEnrolled(member_.image(), login)) {
    const security::Subject* user = security::FindUser(member_.image(), login.user());
    const bool stale = security::IsLoginStale(*user, login, member_.time.clock().WallMillis());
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
