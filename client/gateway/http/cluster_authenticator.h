// Has the nodes verify a request's API key, token, password or client certificate. Event loop thread only.
//
// Every caller that it returns has a user and an address, so no request runs with the gateway's own grants. Successes are cached. The
// nodes check the caller's credential id on every call, so the cache does not delay a revocation.
#pragma once

#include <list>
#include <map>
#include <memory>
#include <optional>
#include <string>

#include "client/gateway/cluster/backend.h"
#include "client/gateway/http/authenticator.h"
#include "client/gateway/http/settings.h"

namespace flotilla::v1 {
class AuthenticateRequest;
}

namespace flotilla::gateway::web {

class ClusterAuthenticator final : public Authenticator {
 public:
  // The references outlive the authenticator.
  ClusterAuthenticator(EventLoop& loop, const Settings& settings, Backend& backend) : loop_(loop), settings_(settings), backend_(backend) {}

  Task<client::Result<Caller>> Authenticate(const Request& request, std::string address, std::stop_token stop) override;
  void Forget(const Request& request, const std::string& address) override;
  bool uses_link() const override { return false; }
  client::Result<std::string> RedeemLink(std::string_view code) override;

 private:
  // One Authenticate call, shared by all requests with its credential.
  struct Login {
    explicit Login(EventLoop& loop) : ended(loop) {}

    Condition ended;
    bool in_flight = true;
    client::Error error;
    std::string user;
    std::string credential_id;
    MonotonicTime expiry;  // of this cache entry
    std::optional<MonotonicTime> token_expiry;
    std::list<std::string>::iterator position;
  };
  using LoginPointer = std::shared_ptr<Login>;

  // Null: cancelled. `credential` outlives the task.
  Task<LoginPointer> LogIn(const v1::AuthenticateRequest& credential, Caller caller);
  Task<void> Verify(const v1::AuthenticateRequest& credential, Caller caller, Login& login);
  void Evict(const std::string& key);

  EventLoop& loop_;
  const Settings& settings_;
  Backend& backend_;
  std::map<std::string, LoginPointer> logins_;  // by the credential's digest
  std::list<std::string> cached_keys_;          // of the logins that have ended, the oldest first
};

}  // namespace flotilla::gateway::web
