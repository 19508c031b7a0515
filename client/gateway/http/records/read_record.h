// The routes that return one record: by offset, and by key. Event loop thread only. The references outlive the task.
#pragma once

#include <string>

#include "client/gateway/http/context.h"

namespace flotilla::gateway::web {

// GET /topics/T/partitions/P/records/OFFSET, and the same with /value.
Task<client::Error> ServeRecordAtOffset(const Services& services, Context& context, const std::string& topic);
// GET /topics/T/keys/KEY, and /topics/T/keys?key=KEY.
Task<client::Error> ServeKeyLookup(const Services& services, Context& context, const std::string& topic);

}  // namespace flotilla::gateway::web
