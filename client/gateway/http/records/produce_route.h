// POST /topics/T/records: one record, or JSON lines. Event loop thread only.
#pragma once

#include <string>

#include "client/gateway/http/context.h"
#include "client/gateway/http/records/produce_queue.h"

namespace flotilla::gateway::web {

// The references outlive the task.
Task<client::Error> ServeProduce(const Services& services, ProduceQueues& queues, Context& context, const std::string& topic);

}  // namespace flotilla::gateway::web
