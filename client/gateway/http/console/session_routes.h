// The routes with which the console logs in. They need no credentials. Event loop thread only.
#pragma once

#include <stop_token>
#include <string>

#include "client/gateway/http/authenticator.h"
#include "client/gateway/http/context.h"

namespace flotilla::gateway::web {

// GET /api/session: how to log in, who the caller is, and what it may do. The references outlive the task.
Task<client::Result<Response>> DescribeSession(const Services& services, Authenticator& authenticator, const Request& request,
                                               std::stop_token stop);
// POST /api/link: a token for the code of a one-time link.
client::Result<Response> ExchangeLink(Authenticator& authenticator, const Request& request);

}  // namespace flotilla::gateway::web
