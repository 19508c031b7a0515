// Decides as whom a request's calls are made. Event loop thread only.
#pragma once

#include <stop_token>
#include <string>
#include <string_view>

#include "client/gateway/cluster/caller.h"
#include "client/gateway/http/message.h"

namespace flotilla::gateway::web {

class Authenticator {
 public:
  virtual ~Authenticator() = default;

  // `address` is the client's, as "IP:PORT". The result has `stop`. UNAUTHENTICATED: the credentials are wrong, or are missing and
  // required. `request` outlives the task.
  virtual Task<client::Result<Caller>> Authenticate(const Request& request, std::string address, std::stop_token stop) = 0;
  // The nodes have rejected the caller that Authenticate returned for these arguments.
  virtual void Forget(const Request& /*request*/, const std::string& /*address*/) {}
  // True for `flotilla console`: callers get a token from a one-time link, and cannot log in.
  virtual bool uses_link() const = 0;
  // Exchanges the code of a one-time link for a bearer token. UNAUTHENTICATED: the code is wrong or was used, or there are no links.
  virtual client::Result<std::string> RedeemLink(std::string_view code) = 0;
};

}  // namespace flotilla::gateway::web
