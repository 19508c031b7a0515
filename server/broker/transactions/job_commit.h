// The queue's part of a CommitRequest: it finishes the jobs of the receipts. Executor only.
#pragma once

#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "server/broker/transactions/commit_effect.h"
#include "server/coordinator/queues/receipt.h"

namespace flotilla::broker {

// Told the coordinator and the name of a queue whose jobs a transaction has finished. It must change no state before it returns.
using QueueListener = std::function<void(GroupId, const std::string&)>;

class JobCommit final : public CommitEffect {
 public:
  struct Jobs {
    std::string queue;
    std::vector<queues::Receipt> receipts;  // of different jobs
    std::string principal;
  };
  // `authorizer` outlives this. `listener` may be empty.
  JobCommit(Jobs jobs, const Authorizer& authorizer, QueueListener listener)
      : jobs_(std::move(jobs)), authorizer_(authorizer), listener_(std::move(listener)) {}

  // The receipts of a missing queue are stale. PERMISSION_DENIED: the principal may not read the topic of a job.
  Result<std::optional<v1::CommitResponse>> Check(Coordinator& coordinator) override;
  void Apply(Coordinator& coordinator, const v1::CommitResponse& committed) override;

 private:
  Status Authorize(const queues::Queue& queue) const;

  const Jobs jobs_;
  const Authorizer& authorizer_;
  const QueueListener listener_;
};

}  // namespace flotilla::broker
