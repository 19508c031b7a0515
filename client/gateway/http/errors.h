// Errors as HTTP responses. All routes use the Connect protocol's error shape, extended by reason, hint, retry and metadata. Pure.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "client/cpp/error.h"
#include "client/gateway/http/message.h"

namespace flotilla::gateway::web {

// INVALID_ARGUMENT: status 400.
client::Error BadRequest(std::string message);
// REQUEST_TOO_LARGE: status 413. The message names the setting and its value.
client::Error TooLarge(std::string_view what, std::string_view setting, uint64_t limit);
// OVERLOADED with the code UNAVAILABLE: status 503 and Retry-After. The message names the setting and its value.
client::Error Overloaded(std::string_view what, std::string_view setting, uint64_t limit);

// ROUTE_NOT_FOUND: status 404. `advice` names what the client may have meant, or is empty.
client::Error RouteNotFound(const Request& request, std::string_view advice);
// METHOD_NOT_ALLOWED: status 405, with `allowed` ("GET, POST") as the Allow header.
client::Error MethodNotAllowed(const Request& request, std::string_view allowed);
// UNAUTHENTICATED: status 401.
client::Error Unauthenticated(std::string message);
// READ_ONLY: status 403.
client::Error ReadOnly(std::string_view what);

// The Connect protocol's status for the error's code, unless its reason has a more exact one.
int StatusOf(const client::Error& error);
// "safe", "if_idempotent" or "never".
std::string_view RetryName(client::Retry retry);
// A JSON object on one line. `extra_members` is JSON text such as "\"acknowledged\":2", or empty.
std::string ErrorJson(const client::Error& error, std::string_view extra_members = {});
Response ErrorResponse(const client::Error& error, std::string_view extra_members = {});
// For a streaming call of the Connect protocol: status 200, with the error in the end-of-stream message.
Response EndOfStreamResponse(const client::Error& error, std::string content_type);

}  // namespace flotilla::gateway::web
