// What the routes under /topics/ share: response memory, and common errors. Event loop thread only.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "client/gateway/http/context.h"

namespace flotilla::gateway::web {

// Waits at most http.request_timeout, then fails with OVERLOADED.
Task<client::Result<MemoryBudget::Reservation>> ReserveResponseMemory(const Services& services, size_t bytes, std::stop_token stop);
// Replaces the estimate in `reservation` by the size of the body, and holds that until the response is sent. Always OK.
Task<client::Error> SendReserved(const Services& services, Context& context, Response response, MemoryBudget::Reservation reservation);

Response JsonResponse(std::string json);

client::Error PartitionNotFound(const v1::TopicMetadata& topic, int32_t partition);
// TIMED_OUT. The message names http.request_timeout.
client::Error RequestTimedOut(const Settings& settings, std::string_view what, client::Retry retry);
// A response of the nodes that does not fit its request.
client::Error MalformedResponse(std::string_view method);

// A setting that was set for this topic. Empty: it has its default.
std::string_view TopicSetting(const v1::TopicMetadata& topic, const std::string& name);

}  // namespace flotilla::gateway::web
