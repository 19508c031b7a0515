#include "server/coordinator/queues/job_table.h"

#include <glog/logging.h>

#include <algorithm>

namespace flotilla::queues {
namespace {

// In the year 2527. A job that waits for a later time is due then.
constexpr int64_t kTimerMsMax = (int64_t{1} << (96 - kJobIdBits)) - 1;

}  // namespace

JobTable::Timer JobTable::TimerOf(JobId id, const Job& job) {
  const auto time_ms = static_cast<uint64_t>(std::clamp<int64_t>(job.time_ms, 0, kTimerMsMax));
  const uint64_t high = (time_ms << (kJobIdBits - 32)) | (id.value() >> 32);
  return {static_cast<uint32_t>(high >> 32), static_cast<uint32_t>(high), static_cast<uint32_t>(id.value())};
}

void JobTable::Put(JobId id, Job job) {
  const auto [stored, added] = jobs_.try_emplace(id);
  const bool was_ordered = !added && IsOrdered(stored->second);
  if (!added) Unindex(id, stored->second);
  if (IsOrdered(job) && !was_ordered) keys_.emplace(job.key_hash, id);
  job.state = StateOf(id, job);
  stored->second = job;
  Index(id, job);
  if (was_ordered && !IsOrdered(job)) LeaveKey(id, job.key_hash);
}

void JobTable::Erase(JobId id) {
  const auto stored = jobs_.find(id);
  CHECK(stored != jobs_.end()) << id;
  const Job job = stored->second;
  jobs_.erase(stored);
  Unindex(id, job);
  if (IsOrdered(job)) LeaveKey(id, job.key_hash);
}

void JobTable::SetOrderByKey(bool by_key) {
  if (std::exchange(by_key_, by_key) == by_key) return;
  keys_.clear();
  for (auto& [id, job] : jobs_) {
    if (IsOrdered(job)) keys_.emplace(job.key_hash, id);
    Reconsider(id, job);
  }
}

const Job* JobTable::Find(JobId id) const {
  const auto stored = jobs_.find(id);
  return stored == jobs_.end() ? nullptr : &stored->second;
}

JobTable::Counts JobTable::CountsOf(SourceId source) const {
  const auto counts = source_counts_.find(source);
  return counts == source_counts_.end() ? Counts{} : counts->second;
}

std::optional<std::pair<int64_t, JobId>> JobTable::Earliest(JobState state) const {
  const auto& index = state == JobState::kInFlight ? leases_ : timers_;
  if (index.empty()) return std::nullopt;
  const Timer& timer = *index.begin();
  const uint64_t high = (uint64_t{timer[0]} << 32) | timer[1];
  const uint64_t low = (uint64_t{timer[1]} << 32) | timer[2];
  return std::pair(static_cast<int64_t>(high >> (kJobIdBits - 32)), JobId{low & ((uint64_t{1} << kJobIdBits) - 1)});
}

JobState JobTable::StateOf(JobId id, const Job& job) const {
  if (job.state == JobState::kInFlight || job.state == JobState::kDead) return job.state;
  if (IsOrdered(job) && keys_.lower_bound({job.key_hash, JobId{}})->second != id) return JobState::kWaitingForKey;
  return job.time_ms != 0 ? JobState::kWaitingForTime : JobState::kReady;
}

void JobTable::Index(JobId id, const Job& job) {
  ++counts_[static_cast<size_t>(job.state)];
  ++source_counts_[job.source][static_cast<size_t>(job.state)];
  if (job.state == JobState::kReady) ready_[job.source].insert(id);
  if (job.state == JobState::kInFlight) leases_.insert(TimerOf(id, job));
  if (job.state == JobState::kWaitingForTime) timers_.insert(TimerOf(id, job));
}

void JobTable::Unindex(JobId id, const Job& job) {
  --counts_[static_cast<size_t>(job.state)];
  --source_counts_[job.source][static_cast<size_t>(job.state)];
  if (job.state == JobState::kInFlight) leases_.erase(TimerOf(id, job));
  if (job.state == JobState::kWaitingForTime) timers_.erase(TimerOf(id, job));
  if (job.state != JobState::kReady) return;
  const auto source = ready_.find(job.source);
  source->second.erase(id);
  if (source->second.empty()) ready_.erase(source);
}

void JobTable::Reconsider(JobId id, Job& job) {
  const JobState state = StateOf(id, job);
  if (state == job.state) return;
  Unindex(id, job);
  job.state = state;
  Index(id, job);
}

void JobTable::LeaveKey(JobId id, uint64_t key_hash) {
  const auto next = keys_.erase(keys_.find({key_hash, id}));
  if (next != keys_.end() && next->first == key_hash) Reconsider(next->second, jobs_.at(next->second));
}

}  // namespace flotilla::queues
