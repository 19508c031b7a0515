// The calls with which the Flotilla source and sink move the states of queues. Source and Sink have the contracts.
#pragma once

#include <string>
#include <vector>

#include "client/copy/source.h"
#include "client/cpp/client.h"

namespace flotilla::copy {

Error CheckClusterHasQueues(client::Client& client);
Result<QueueStates> ExportMatchingQueues(client::Client& client, const std::vector<std::string>& patterns,
                                         const std::vector<TopicKey>& topics);
Error ImportQueueState(client::Client& client, const v1::QueueState& state, bool copies_only);
// Whether an import would fail with QUEUE_ACTIVE now.
Result<bool> QueueHasWorkers(client::Client& client, const std::string& queue);
Result<std::vector<std::string>> ListQueuesSubscribedTo(client::Client& client, const std::string& topic);

}  // namespace flotilla::copy
