// The login of `flotilla console`: a one-time link gives a browser the token with which it acts as the CLI's user. Event loop thread only.
#pragma once

#include <cstddef>
#include <functional>
#include <string>

#include "client/gateway/http/authenticator.h"

namespace flotilla::gateway::web {

class LinkAuthenticator final : public Authenticator {
 public:
  // Returns `count` cryptographically random bytes.
  using SecretSource = std::function<std::string(size_t count)>;

  explicit LinkAuthenticator(SecretSource source);

  // The code for a link. It replaces an earlier code that was not redeemed.
  std::string NewCode();

  // The caller has neither user nor address, so its calls have the identity of the connection.
  Task<client::Result<Caller>> Authenticate(const Request& request, std::string address, std::stop_token stop) override;
  bool uses_link() const override { return true; }
  client::Result<std::string> RedeemLink(std::string_view code) override;

 private:
  std::string NewSecret() const;

  const SecretSource source_;
  const std::string token_;
  std::string code_;  // empty: there is none to redeem
};

}  // namespace flotilla::gateway::web
