// GET /topics/T/records: one page of JSON lines. Event loop thread only.
#pragma once

#include "client/gateway/http/context.h"
#include "client/gateway/http/records/read_query.h"

namespace flotilla::gateway::web {

// The references outlive the task.
Task<client::Error> ServeRecordPage(const Services& services, Context& context, const ReadQuery& query);

}  // namespace flotilla::gateway::web
