// A node's part of a login with an identity provider. Executor only. Each callback runs once, perhaps before the call returns.
#pragma once

#include <cstddef>
#include <functional>
#include <optional>
#include <set>
#include <string>

#include "server/broker/access/services.h"
#include "server/security/provider_tokens.h"

namespace flotilla::broker {

class ProviderLogins {
 public:
  struct Redeemed {
    security::ProviderToken token;
    std::string refresh_token;
    bool has_id_token = false;
  };
  // An error is transient: the token could not be judged.
  using Checked = std::function<void(const Result<security::TokenVerdict>&)>;

  explicit ProviderLogins(const AccessContext& context) : context_(context), member_(context.member) {}

  // Exchanges the grant at its provider. UNAUTHENTICATED, INVALID_ARGUMENT, OVERLOADED.
  void Redeem(const v1::ProviderGrant& grant, const std::function<void(const Result<Redeemed>&)>& then);
  // Verifies the token off the executor. If its key is unknown, it is verified again after the controller's next fetch.
  void Check(const security::ProviderToken& token, const Checked& then) { Verify(token, std::nullopt, then); }
  // Has the controller store the user, if it is new or has other roles. The user is valid during the callback.
  void Enroll(const security::UserEnrollment& login, const std::function<void(const Result<const security::Subject*>&)>& then);

 private:
  // `fetch`: the outcome of fetching keys for this token, once that was tried.
  void Verify(const security::ProviderToken& token, const std::optional<Status>& fetch, const Checked& then);
  void OnVerified(const security::ProviderToken& token, const std::optional<Status>& fetch, const Checked& then,
                  const security::TokenVerdict& verdict);
  void CallController(std::string_view method, const google::protobuf::Message& request, std::function<void(const Status&)> then);

  const AccessContext context_;
  const MemberContext member_;
  std::multiset<std::string> redeeming_;  // the provider of each grant in flight
  size_t verifying_ = 0;
  std::multiset<std::string> awaiting_keys_;  // the provider of each token that waits
};

// OVERLOADED: "`limit` logins `what`".
Status TooManyLogins(const std::string& what, size_t limit);

}  // namespace flotilla::broker
