// GET /topics/T/records as server-sent events. Event loop thread only.
#pragma once

#include "client/gateway/http/context.h"
#include "client/gateway/http/records/read_query.h"

namespace flotilla::gateway::web {

// Returns an error only before the stream has begun; a later one becomes a `failure` event. The references outlive the task.
Task<client::Error> ServeEventStream(const Services& services, Context& context, const ReadQuery& query);

}  // namespace flotilla::gateway::web
