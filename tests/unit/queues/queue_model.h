// A queue as a plain value, with its rules as scans. It has no indexes and no log.
#pragma once

#include <map>
#include <ostream>
#include <string>

#include "server/coordinator/queues/queue.h"

namespace flotilla::queues {

// Times are milliseconds of the wall clock.
struct ModelJob {
  SourceKey source;
  Offset offset;
  uint64_t key = 0;
  int64_t not_before = 0;
  int64_t lease_end = 0;  // 0: not in flight
  uint32_t deliveries = 0;
  uint32_t failed = 0;
  bool dead = false;
  bool suspect = false;
  bool alone = false;

  bool operator==(const ModelJob&) const = default;
};

struct ModelSource {
  Offset next = {};
  Offset redriven_end = {};
  Offset written_end = {};
  uint64_t recovery = 0;

  bool operator==(const ModelSource&) const = default;
};

struct ModelCounters {
  uint64_t done = 0;
  uint64_t failed = 0;
  uint64_t dead = 0;
  uint64_t redrivable = 0;
  uint64_t lost = 0;

  bool operator==(const ModelCounters&) const = default;
};

struct ModelQueue {
  static constexpr int32_t kDeliveriesMax = 3;
  static constexpr int64_t kRetryDelayMs = 100;

  static ModelQueue Of(const Queue& queue, Now now);

  JobState StateOf(JobId id) const;
  void Advance(int64_t now);
  // Returns whether the outcome had an effect.
  bool Settle(const Receipt& receipt, const v1::Outcome& outcome, int64_t now);
  bool MayFinish(const Receipt& receipt) const;
  void Fail(ModelJob& job, std::optional<int64_t> delay, int64_t now);
  // Erases a job, and returns the counters of its topic.
  ModelCounters& Finish(JobId id);
  void Lose(const std::function<bool(const ModelJob&)>& lost);
  void RemoveTopic(const Uuid& topic);

  bool operator==(const ModelQueue&) const = default;

  uint64_t incarnation = 0;
  bool by_key = false;
  std::map<SourceKey, ModelSource> sources = {};
  std::map<JobId, ModelJob> jobs = {};
  std::map<Uuid, ModelCounters> counters = {};
};

std::ostream& operator<<(std::ostream& out, const ModelQueue& queue);

}  // namespace flotilla::queues
