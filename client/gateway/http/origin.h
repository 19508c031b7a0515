// Where a request comes from: the checks that keep other sites from using a visitor's browser, and the client's address. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "client/gateway/http/message.h"
#include "client/gateway/http/settings.h"

namespace flotilla::gateway::web {

// An IPv4 or IPv6 address as a Listener writes it. Nothing: `text` is not an IP address.
std::optional<std::string> CanonicalIp(std::string_view text);

// Prevents DNS rebinding. HOST_NOT_ALLOWED: the Host header has a name that is not configured.
client::Error CheckHost(const Request& request, const Settings& settings);
// Prevents cross-site requests. ORIGIN_NOT_ALLOWED: a page of another origin made the request.
client::Error CheckOrigin(const Request& request, const Settings& settings);
// The request's Origin, if it is one of http.cors_origins.
std::optional<std::string_view> CorsOriginOf(const Request& request, const Settings& settings);

// "IP:PORT": the peer, or with port 0 the client that a trusted proxy names.
std::string ClientAddressOf(const Request& request, const Settings& settings);

}  // namespace flotilla::gateway::web
