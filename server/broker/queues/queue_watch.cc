#include "server/broker/queues/queue_watch.h"

#include <algorithm>
#include <chrono>
#include <functional>
#include <tuple>
#include <utility>
#include <vector>

#include "server/broker/queues/dead_letter_writer.h"
#include "server/broker/queues/queue_counts.h"

namespace flotilla::broker {
namespace {

// Shorter than the time between two scrapes, which is 15 s by default.
constexpr Duration kQueueScanInterval = std::chrono::seconds(10);
// While there is no queue, so that the first one appears soon.
constexpr Duration kNoQueueScanInterval = std::chrono::seconds(1);

std::tuple<bool, bool> ReportPriorityOf(const QueueMetrics::Queue& queue) {
  const JobCounts& jobs = queue.counts;
  return {queue.full || queue.dead_letters_blocked, jobs.ready + jobs.in_flight + jobs.waiting_for_time + jobs.dead > 0};
}

}  // namespace

void QueueWatch::Tick() {
  if (scan_.running()) {
    if (scan_.Step()) Publish();
  } else if (scan_at_ <= context_.member.time.now()) {
    BeginScan();
  }
}

void QueueWatch::BeginScan() {
  std::vector<LagScan::Position> positions;
  bool has_queues = false;
  for (Coordinator* coordinator : context_.coordinators.Ready()) {
    for (const auto& [name, queue] : coordinator->queues().all()) {
      has_queues = true;
      context_.delivery.FollowTopics(*coordinator, *queue);
      AddScanPositions(*queue, context_.member.image(), &positions);
    }
  }
  scan_at_ = context_.member.time.In(has_queues ? kQueueScanInterval : kNoQueueScanInterval);
  scan_.Begin(std::move(positions));
}

void QueueWatch::Refresh(const LagScan& scan, Coordinator& coordinator, queues::Queue& queue) const {
  const auto progress = [&queue] { return std::pair(queue.jobs().all().size(), queue.jobs().count(queues::JobState::kReady)); };
  const auto before = progress();
  FollowLogStarts(scan, queue);
  queue.Advance(coordinator.queue_time());
  if (coordinator.queues().has_changes()) coordinator.WriteSoon();
  if (progress() != before) context_.delivery.Wake(coordinator.group(), queue.name());
}

void QueueWatch::Publish() {
  const int64_t wall_ms = context_.member.time.clock().WallMillis();
  auto metrics = std::make_shared<QueueMetrics>();
  std::vector<QueueMetrics::Queue>& rows = metrics->queues;
  for (Coordinator* coordinator : context_.coordinators.Ready()) {
    for (const auto& [name, queue] : coordinator->queues().all()) {
      Refresh(scan_, *coordinator, *queue);
      rows.push_back(
          {.name = name, .counts = {}, .full = queue->full(), .dead_letters_blocked = !dead_letters_.BlockedReason(*queue).empty()});
      for (const auto& [topic, jobs] : CountJobs(*queue, scan_, context_.member.image(), wall_ms)) {
        AddJobCounts(jobs.counts, &rows.back().counts);
      }
    }
  }
  if (rows.size() > kQueueMetricsMax) {
    std::ranges::stable_sort(rows, std::greater<>(), ReportPriorityOf);
    metrics->omitted = rows.size() - kQueueMetricsMax;
    rows.resize(kQueueMetricsMax);
  }
  metrics_ = std::move(metrics);
}

}  // namespace flotilla::broker
