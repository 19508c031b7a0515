#include "server/coordinator/queues/queue_export.h"

#include <algorithm>
#include <map>
#include <set>
#include <vector>

#include "server/coordinator/queues/queue.h"
#include "server/coordinator/queues/settings.h"
#include "server/errors/refusal.h"

namespace flotilla::queues {
namespace {

int64_t SignedOffset(Offset offset) { return static_cast<int64_t>(offset.value()); }

void ExportTopic(const std::string& name, const TopicCounters& counters, v1::QueueTopic* out) {
  out->set_topic(name);
  v1::QueueCounts& counts = *out->mutable_counts();
  counts.set_dead(static_cast<int64_t>(counters.redrivable));
  counts.set_done_total(static_cast<int64_t>(counters.done));
  counts.set_failed_total(static_cast<int64_t>(counters.failed));
  counts.set_dead_total(static_cast<int64_t>(counters.dead));
  counts.set_lost_total(static_cast<int64_t>(counters.lost));
}

TopicCounters ImportedCounters(const v1::QueueCounts& counts) {
  const auto count = [](int64_t value) { return static_cast<uint64_t>(std::max<int64_t>(value, 0)); };
  return {.done = count(counts.done_total()),
          .failed = count(counts.failed_total()),
          .dead = count(counts.dead_total()),
          .redrivable = count(counts.dead()),
          .lost = count(counts.lost_total())};
}

void ExportJob(const Job& job, int source, v1::QueueJobState* out) {
  out->set_source(source);
  out->set_offset(SignedOffset(job.offset));
  out->set_key_hash(job.key_hash);
  out->set_failed_attempts(job.failed_attempts);
  out->set_not_before_ms(job.state == JobState::kInFlight ? 0 : job.time_ms);
  out->set_append_timestamp_s(job.append_timestamp_s);
  out->set_dead(job.state == JobState::kDead);
}

// A dead job gets its last attempt back, so that only a worker's Take leads to a dead letter. Otherwise an import could copy records that
// are written after its caller has lost the permission to read them, and a mirror's sink would create the topic that it is about to copy.
Job ImportedJob(const v1::QueueJobState& job, SourceId source) {
  const int failed_attempts = std::clamp(job.failed_attempts(), 0, limits::kDeliveriesMax);
  return {.offset = Offset{static_cast<uint64_t>(job.offset())},
          .key_hash = job.key_hash(),
          .time_ms = std::max<int64_t>(job.not_before_ms(), 0),
          .append_timestamp_s = static_cast<uint32_t>(job.append_timestamp_s()),
          .source = source,
          .failed_attempts = static_cast<uint16_t>(job.dead() ? std::max(failed_attempts - 1, 0) : failed_attempts)};
}

Status InvalidQueueState(std::string_view why) {
  return WrongField("state", "the queue's state is not valid: " + std::string(why) + "; import it as it was exported");
}

Status QueueStateTooLarge(std::string_view what, size_t limit) {
  return Status(Reason::kLimitExceeded, "the import would exceed the limit of " + std::to_string(limit) + " " + std::string(what))
      .With("limit", limit);
}

Result<Source> ResolveSource(const v1::QueueSourceState& state, const PartitionResolver& resolve) {
  if (std::min({int64_t{state.partition()}, state.next_offset(), state.redriven_end_offset(), state.written_end_offset()}) < 0) {
    return InvalidQueueState("a partition or an offset is negative");
  }
  const bool redriven = !state.dead_letter_topic().empty();
  const auto partition = static_cast<uint32_t>(state.partition());
  const Result<ImportedPartition> origin = resolve(state.topic(), redriven ? 0 : partition);
  if (!origin.ok()) return origin.status();
  FLOTILLA_ASSIGN_OR_RETURN(const ImportedPartition log, redriven ? resolve(state.dead_letter_topic(), partition) : origin);
  return Source{.key = {.topic = origin->topic, .dead_letter_topic = redriven ? log.topic : Uuid(), .partition = partition},
                .next = Offset{static_cast<uint64_t>(state.next_offset())},
                .redriven_end = Offset{static_cast<uint64_t>(state.redriven_end_offset())},
                .written_end = Offset{static_cast<uint64_t>(state.written_end_offset())},
                .recovery = log.recovery};
}

Status CheckImportedJobs(const v1::QueueState& state) {
  if (static_cast<size_t>(state.jobs_size()) > limits::kExportedJobsMax) return QueueStateTooLarge("jobs", limits::kExportedJobsMax);
  std::vector<int64_t> last(static_cast<size_t>(state.sources_size()), -1);
  for (const v1::QueueJobState& job : state.jobs()) {
    if (job.source() < 0 || job.source() >= state.sources_size()) return InvalidQueueState("a job has no source");
    int64_t& previous = last[static_cast<size_t>(job.source())];
    if (job.offset() <= previous || job.offset() >= state.sources(job.source()).next_offset()) {
      return InvalidQueueState("the jobs of a partition are not in order, or not before next_offset");
    }
    previous = job.offset();
  }
  return {};
}

// An import with its topics resolved.
struct ImportPlan {
  std::vector<Source> sources;
  std::map<Uuid, TopicCounters> topics;
};

Result<ImportPlan> PlanImport(const v1::QueueState& state, const PartitionResolver& resolve) {
  ImportPlan plan;
  std::set<SourceKey> keys;
  for (const v1::QueueSourceState& each : state.sources()) {
    FLOTILLA_ASSIGN_OR_RETURN(const Source source, ResolveSource(each, resolve));
    if (!keys.insert(source.key).second) return InvalidQueueState("it has a partition twice");
    plan.sources.push_back(source);
    plan.topics.try_emplace(source.key.topic);
  }
  for (const v1::QueueTopic& each : state.topics()) {
    FLOTILLA_ASSIGN_OR_RETURN(const ImportedPartition first, resolve(each.topic(), 0));
    plan.topics[first.topic] = ImportedCounters(each.counts());
  }
  return plan;
}

// `existing` may be null.
Status CheckImportFits(const v1::QueueState& state, const ImportPlan& plan, const Queue* existing) {
  size_t sources = plan.sources.size();
  std::set<std::string> subscription(state.subscription().begin(), state.subscription().end());
  if (std::ranges::any_of(subscription, [](const std::string& text) { return text.empty() || text.size() > limits::kTopicTextBytesMax; })) {
    return InvalidQueueState("a topic name or prefix is empty or too long");
  }
  if (existing != nullptr) {
    for (const auto& [id, source] : existing->sources()) sources += plan.topics.contains(source.key.topic) ? 0 : 1;
    subscription.insert(existing->subscription().begin(), existing->subscription().end());
  }
  if (std::max(sources, plan.topics.size()) > limits::kSourcesMax) return QueueStateTooLarge("partitions", limits::kSourcesMax);
  if (subscription.size() > limits::kSubscriptionMax) return QueueStateTooLarge("topic names and prefixes", limits::kSubscriptionMax);
  return {};
}

}  // namespace

v1::QueueState Export(const Queue& queue, const std::function<std::optional<std::string>(const Uuid&)>& name_of) {
  v1::QueueState state;
  state.set_queue(queue.name());
  *state.mutable_settings() = queue.settings();
  *state.mutable_subscription() = queue.subscription();
  for (const auto& [topic, counters] : queue.counters()) {
    if (const std::optional<std::string> name = name_of(topic)) ExportTopic(*name, counters, state.add_topics());
  }
  std::map<SourceId, int> indexes;
  for (const auto& [id, source] : queue.sources()) {
    const std::optional<std::string> topic = name_of(source.key.topic);
    const std::optional<std::string> log = name_of(source.key.log_topic());
    if (!topic || !log) continue;
    indexes[id] = state.sources_size();
    v1::QueueSourceState& out = *state.add_sources();
    out.set_topic(*topic);
    if (source.key.redriven()) out.set_dead_letter_topic(*log);
    out.set_partition(static_cast<int32_t>(source.key.partition));
    out.set_next_offset(SignedOffset(source.next));
    out.set_redriven_end_offset(SignedOffset(source.redriven_end));
    out.set_written_end_offset(SignedOffset(source.written_end));
  }
  for (const auto& [id, job] : queue.jobs().all()) {
    const auto index = indexes.find(job.source);
    if (index == indexes.end()) continue;
    if (static_cast<size_t>(state.jobs_size()) < limits::kExportedJobsMax) {
      ExportJob(job, index->second, state.add_jobs());
      continue;
    }
    state.set_truncated(true);
    state.mutable_sources(index->second)->set_next_offset(SignedOffset(job.offset));
    indexes.erase(index);
    if (indexes.empty()) break;
  }
  return state;
}

Status Import(const v1::QueueState& state, const PartitionResolver& resolve, QueueTable& table) {
  FLOTILLA_RETURN_IF_ERROR(CheckQueueName(state.queue()));
  FLOTILLA_RETURN_IF_ERROR(CheckSettings(state.settings()));
  FLOTILLA_RETURN_IF_ERROR(CheckImportedJobs(state));
  FLOTILLA_ASSIGN_OR_RETURN(const ImportPlan plan, PlanImport(state, resolve));
  Queue* const existing = table.Find(state.queue());
  FLOTILLA_RETURN_IF_ERROR(CheckImportFits(state, plan, existing));
  FLOTILLA_ASSIGN_OR_RETURN(Queue * target, existing != nullptr ? Result<Queue*>(existing) : table.Create(state.queue(), state.settings()));

  Queue& queue = *target;
  queue.RestoreSettings(state.settings());
  for (const std::string& text : state.subscription()) CHECK(queue.Subscribe(text).ok());
  for (const auto& [topic, counters] : plan.topics) {
    queue.RemoveTopic(topic);
    queue.RestoreCounters(topic, counters);
  }
  std::vector<SourceId> ids;
  ids.reserve(plan.sources.size());
  for (const Source& source : plan.sources) ids.push_back(*queue.AddSource(source));
  for (const v1::QueueJobState& job : state.jobs()) queue.Restore(ImportedJob(job, ids[static_cast<size_t>(job.source())]));
  return {};
}

}  // namespace flotilla::queues
