// The administrative calls of QueueService. QueueCalls routes them. Executor only.
#pragma once

#include <cstdint>
#include <memory>
#include <string>

#include "flotilla/v1/queue.pb.h"
#include "server/broker/coordinators/coordinator.h"
#include "server/broker/queues/queue_metrics.h"
#include "server/broker/routing/coordinator_router.h"

namespace flotilla::broker {

class DeadLetterWriter;
struct QueueContext;

class QueueAdmin {
 public:
  // References outlive this. Registers the internal method ListOwnQueues with `router`.
  QueueAdmin(const QueueContext& context, CoordinatorRouter& router, DeadLetterWriter& dead_letters);

  // These run on the queue's coordinator, which is ready. They validate the request, and respond to the call.
  void Get(uint64_t call, const v1::GetQueueRequest& request, Coordinator& coordinator);
  void Alter(uint64_t call, const v1::AlterQueueRequest& request, Coordinator& coordinator);
  void Redrive(uint64_t call, const v1::RedriveQueueRequest& request, Coordinator& coordinator);
  void Delete(uint64_t call, const v1::DeleteQueueRequest& request, Coordinator& coordinator);
  void Export(uint64_t call, const v1::ExportQueueRequest& request, Coordinator& coordinator);
  // The queue's name is `request.state().queue()`.
  void Import(uint64_t call, const v1::ImportQueueRequest& request, Coordinator& coordinator);
  // Runs on the node that the client called, so it is registered with the CallBoard.
  void List(uint64_t call, const v1::ListQueuesRequest& request);

  void Tick();
  // As of the last scan. Never null; any thread may keep it.
  const std::shared_ptr<const QueueMetrics>& metrics() const { return metrics_; }

 private:
  const QueueContext& context_;
  CoordinatorRouter& router_;
  DeadLetterWriter& dead_letters_;
  std::shared_ptr<const QueueMetrics> metrics_;
};

}  // namespace flotilla::broker
