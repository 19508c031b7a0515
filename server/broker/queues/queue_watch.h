// Scans the partitions of this node's queues periodically. So a queue without workers has metrics too, and counts the jobs that retention
// deletes. Executor only.
#pragma once

#include <memory>

#include "server/broker/coordinators/lag_scan.h"
#include "server/broker/queues/queue_context.h"
#include "server/broker/queues/queue_metrics.h"

namespace flotilla::broker {

class DeadLetterWriter;

class QueueWatch {
 public:
  // References outlive this.
  QueueWatch(const QueueContext& context, const DeadLetterWriter& dead_letters)
      : context_(context),
        dead_letters_(dead_letters),
        scan_(context.member.time, context.member.metadata, context.member.leaders, context.member.reads) {}

  void Tick();
  // What the latest scans have found.
  const LagScan& scan() const { return scan_; }
  const std::shared_ptr<const QueueMetrics>& metrics() const { return metrics_; }
  // Applies the log start offsets of a completed scan, makes due jobs ready, and starts the write.
  void Refresh(const LagScan& scan, Coordinator& coordinator, queues::Queue& queue) const;

 private:
  void BeginScan();
  void Publish();

  const QueueContext context_;
  const DeadLetterWriter& dead_letters_;
  LagScan scan_;
  raft::Tick scan_at_ = 0;
  std::shared_ptr<const QueueMetrics> metrics_ = std::make_shared<const QueueMetrics>();
};

}  // namespace flotilla::broker
