// An operator's view of single jobs: listing them, and hastening or rejecting one. Pure.
#pragma once

#include <map>
#include <string>

#include "flotilla/v1/queue.pb.h"
#include "server/coordinator/queues/queue.h"

namespace flotilla::broker {

// The sources whose jobs the caller may see, each with the name of the topic that has its records.
using SourceTopics = std::map<queues::SourceId, std::string>;

v1::UnfinishedJobs ListJobs(const queues::Queue& queue, const v1::GetQueueRequest& request, const SourceTopics& visible);
// Applies the request's `job_change`, and returns the changed job. The caller starts the write. INVALID_ARGUMENT.
Result<v1::UnfinishedJob> ChangeJob(queues::Queue& queue, const v1::AlterQueueRequest& request, const SourceTopics& visible);

}  // namespace flotilla::broker
