#include "server/broker/transactions/job_commit.h"

#include <set>

#include "server/coordinator/queues/queue.h"

namespace flotilla::broker {

Status JobCommit::Authorize(const queues::Queue& queue) const {
  if (!authorizer_.Enforces(jobs_.principal)) return {};
  std::set<Uuid> topics;
  for (const queues::Receipt& receipt : jobs_.receipts) {
    const Uuid* topic = queue.TopicOf(receipt);
    if (topic == nullptr || !topics.insert(*topic).second) continue;
    FLOTILLA_RETURN_IF_ERROR(authorizer_.CheckTopic(jobs_.principal, security::Action::kRead, *topic));
  }
  return {};
}

Result<std::optional<v1::CommitResponse>> JobCommit::Check(Coordinator& coordinator) {
  using Early = std::optional<v1::CommitResponse>;
  const queues::Queue* queue = coordinator.queues().Find(jobs_.queue);
  if (queue != nullptr) FLOTILLA_RETURN_IF_ERROR(Authorize(*queue));
  const queues::CommitVerdict verdict = queue == nullptr ? queues::CommitVerdict::kStale : queue->CheckCommit(jobs_.receipts);
  if (verdict == queues::CommitVerdict::kValid) return Early();
  v1::CommitResponse response;
  if (verdict == queues::CommitVerdict::kCommitted) {
    response.set_committed(true);
    response.set_deduplicated(true);
  } else {
    response.set_message(queue == nullptr ? "queue " + Quoted(jobs_.queue) + " does not exist"
                                          : "a receipt is stale: its job was redelivered, finished or deleted, or is dead");
  }
  return Early(std::move(response));
}

void JobCommit::Apply(Coordinator& coordinator, const v1::CommitResponse& /*committed*/) {
  coordinator.queues().Find(jobs_.queue)->Commit(jobs_.receipts);
  if (listener_) listener_(coordinator.group(), jobs_.queue);
}

}  // namespace flotilla::broker
