// QueueService: accepts calls on any node, and routes them to the coordinator of their queue. It wires the parts of this folder together;
// start reading here. Executor only.
#pragma once

#include <memory>

#include "server/broker/queues/queue_metrics.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class CommitHandler;
class CoordinatorRegistry;

class QueueCalls final : public CallService {
 public:
  // All outlive this.
  struct Surroundings {
    CoordinatorRegistry& coordinators;
    raft::Executor& workers;
    CommitHandler& commits;
  };
  QueueCalls(const MemberContext& member, const Surroundings& around);
  ~QueueCalls() override;

  void Tick() override;
  // As of the last scan. Never null; any thread may keep it.
  const std::shared_ptr<const QueueMetrics>& metrics() const;

 private:
  // Keeps the headers of this folder out of the node's.
  class Parts;
  const std::unique_ptr<Parts> parts_;
};

}  // namespace flotilla::broker
