#include "tests/unit/queues/queue_model.h"

#include <algorithm>

namespace flotilla::queues {

ModelQueue ModelQueue::Of(const Queue& queue, Now now) {
  ModelQueue model{.incarnation = queue.incarnation(), .by_key = queue.settings().order() == v1::QUEUE_ORDER_KEY};
  for (const auto& [id, source] : queue.sources()) {
    model.sources[source.key] = {source.next, source.redriven_end, source.written_end, source.recovery};
  }
  for (const auto& [topic, count] : queue.counters()) {
    model.counters[topic] = {count.done, count.failed, count.dead, count.redrivable, count.lost};
  }
  for (const auto& [id, job] : queue.jobs().all()) {
    const bool in_flight = job.state == JobState::kInFlight;
    model.jobs[id] = {.source = queue.sources().at(job.source).key,
                      .offset = job.offset,
                      .key = job.key_hash,
                      .not_before = !in_flight && job.time_ms > now.wall_ms ? job.time_ms : 0,
                      .lease_end = in_flight ? job.time_ms - MonotonicMillis(now.monotonic) + now.wall_ms : 0,
                      .deliveries = job.deliveries,
                      .failed = job.failed_attempts,
                      .dead = queue.dead_jobs().contains(id),
                      .suspect = job.suspect,
                      .alone = job.alone};
  }
  return model;
}

JobState ModelQueue::StateOf(JobId id) const {
  const ModelJob& job = jobs.at(id);
  if (job.dead) return JobState::kDead;
  if (job.lease_end != 0) return JobState::kInFlight;
  for (auto earlier = jobs.begin(); by_key && job.key != 0 && earlier->first != id; ++earlier) {
    if (earlier->second.key == job.key && !earlier->second.dead) return JobState::kWaitingForKey;
  }
  return job.not_before != 0 ? JobState::kWaitingForTime : JobState::kReady;
}

void ModelQueue::Advance(int64_t now) {
  for (auto& [id, job] : jobs) {
    if (job.not_before <= now) job.not_before = 0;
    if (job.lease_end == 0 || job.lease_end > now) continue;
    job.lease_end = 0;
    job.suspect = job.alone || job.deliveries > job.failed + 1;
    if (job.alone) Fail(job, 0, now);
  }
}

void ModelQueue::Fail(ModelJob& job, std::optional<int64_t> delay, int64_t now) {
  ++counters[job.source.topic].failed;
  const int64_t wait = delay.value_or(kRetryDelayMs << job.failed);
  job.dead = ++job.failed >= kDeliveriesMax;
  job.not_before = job.dead || wait == 0 ? 0 : now + wait;
}

bool ModelQueue::MayFinish(const Receipt& receipt) const {
  const auto job = jobs.find(receipt.job);
  return receipt.incarnation == incarnation && job != jobs.end() && job->second.deliveries == receipt.delivery && !job->second.dead;
}

bool ModelQueue::Settle(const Receipt& receipt, const v1::Outcome& outcome, int64_t now) {
  if (!MayFinish(receipt)) return false;
  if (outcome.kind() == v1::OUTCOME_KIND_DONE) {
    ++Finish(receipt.job).done;
    return true;
  }
  ModelJob& job = jobs.at(receipt.job);
  const int64_t lease_end = std::exchange(job.lease_end, 0);
  if (lease_end == 0) return false;
  if (outcome.kind() == v1::OUTCOME_KIND_EXTEND) {
    job.lease_end = std::max(lease_end, now + outcome.lease_ms());
  } else if (outcome.kind() == v1::OUTCOME_KIND_RELEASE) {
    job.not_before = outcome.delay_ms() == 0 ? 0 : now + outcome.delay_ms();
  } else if (outcome.kind() == v1::OUTCOME_KIND_RETRY) {
    job.suspect = false;
    Fail(job, outcome.has_delay_ms() ? std::optional(outcome.delay_ms()) : std::nullopt, now);
  } else {
    Fail(job, 0, now);
    job.dead = true;
  }
  return true;
}

ModelCounters& ModelQueue::Finish(JobId id) { return counters[jobs.extract(id).mapped().source.topic]; }

void ModelQueue::Lose(const std::function<bool(const ModelJob&)>& lost) {
  for (auto next = jobs.begin(); next != jobs.end();) {
    const auto job = next++;
    if (lost(job->second)) ++Finish(job->first).lost;
  }
}

void ModelQueue::RemoveTopic(const Uuid& topic) {
  Lose([&](const ModelJob& job) { return job.source.topic == topic; });
  std::erase_if(sources, [&](const auto& source) { return source.first.topic == topic; });
  counters.erase(topic);
}

std::ostream& operator<<(std::ostream& out, const ModelQueue& queue) {
  const auto name = [](const SourceKey& key) {
    return key.topic.bytes()[0] + std::to_string(key.partition) + (key.redriven() ? ".dead" : "");
  };
  out << "incarnation=" << queue.incarnation << " by_key=" << queue.by_key;
  for (const auto& [key, source] : queue.sources) {
    out << "\n source=" << name(key) << " next=" << source.next << " redriven_end=" << source.redriven_end
        << " written_end=" << source.written_end << " recovery=" << source.recovery;
  }
  for (const auto& [topic, count] : queue.counters) {
    out << "\n topic=" << topic.bytes()[0] << " done=" << count.done << " failed=" << count.failed << " dead=" << count.dead
        << " redrivable=" << count.redrivable << " lost=" << count.lost;
  }
  for (const auto& [id, job] : queue.jobs) {
    out << "\n job=" << id << " source=" << name(job.source) << " offset=" << job.offset << " key=" << job.key
        << " not_before=" << job.not_before << " lease_end=" << job.lease_end << " deliveries=" << job.deliveries
        << " failed=" << job.failed << " dead=" << job.dead << " suspect=" << job.suspect << " alone=" << job.alone;
  }
  return out;
}

}  // namespace flotilla::queues
