// A queue's rows in the coordinator's log: writing them, and the replay.
#include <algorithm>
#include <limits>
#include <utility>

#include "server/coordinator/queues/queue.h"
#include "server/errors/refusal.h"

namespace flotilla::queues {
namespace {

using internal::v1::QueueChange;

// About the size of a job's row, without a dead job's error.
constexpr size_t kJobRowBytes = 40;

void FillSourceRow(SourceId id, const Source& source, internal::v1::QueueSourceRow* row) {
  row->set_source(id);
  row->set_topic(std::string(source.key.topic.bytes()));
  if (source.key.redriven()) row->set_dead_letter_topic(std::string(source.key.dead_letter_topic.bytes()));
  row->set_partition(source.key.partition);
  row->set_next(source.next.value());
  row->set_redriven_end(source.redriven_end.value());
  row->set_written_end(source.written_end.value());
  row->set_recovery(source.recovery);
}

void FillTopicRow(const Uuid& topic, const TopicCounters& counters, internal::v1::QueueTopicRow* row) {
  row->set_topic(std::string(topic.bytes()));
  row->set_done(counters.done);
  row->set_failed(counters.failed);
  row->set_dead(counters.dead);
  row->set_redrivable(counters.redrivable);
  row->set_lost(counters.lost);
}

Status DamagedQueueRow(const std::string& queue) { return Status(Reason::kDataLoss, "a row of queue " + Quoted(queue) + " is not valid"); }

}  // namespace

void Queue::Create(uint64_t incarnation, const v1::QueueSettings& settings, const std::string& request_id) {
  row_.set_incarnation(incarnation);
  row_.set_request_id(request_id);
  RestoreSettings(settings);
}

void Queue::FillJobRow(JobId id, const Job& job, internal::v1::QueueJobRow* row) const {
  row->set_job(id.value());
  row->set_source(job.source);
  row->set_offset(job.offset.value());
  row->set_key_hash(job.key_hash);
  row->set_append_timestamp_s(job.append_timestamp_s);
  row->set_deliveries(job.deliveries);
  row->set_failed_attempts(job.failed_attempts);
  row->set_suspect(job.suspect);
  row->set_alone(job.alone);
  row->set_expired(job.expired);
  if (job.state == JobState::kDead) row->set_dead_error(dead_jobs_.at(id));
  else if (job.state != JobState::kInFlight) row->set_not_before_ms(job.time_ms);
  else row->set_lease_ms(static_cast<uint32_t>(std::max<int64_t>(job.time_ms - MonotonicMillis(shared_.now), 0)));
}

// Finished jobs come before the jobs that follow them in their keys, and new jobs in the order of their offsets. A source's new position
// comes last, or a failover between two records would skip the jobs of the second. So does its new recovery, or the jobs that the recovery
// has lost would stay.
Queue::Changes Queue::TakeChanges(size_t record_bytes) {
  Unwritten unwritten = std::exchange(unwritten_, {});
  changed_ = false;
  Changes changes(1);
  size_t bytes = 0;
  const auto record_for_job = [&]() -> QueueChange& {
    if (bytes >= record_bytes) {
      changes.emplace_back();
      bytes = 0;
    }
    bytes += kJobRowBytes;
    return changes.back();
  };
  for (internal::v1::QueueFinishedJob& finished : unwritten.finished) *record_for_job().add_finished() = std::move(finished);
  for (const JobId id : unwritten.jobs) {
    internal::v1::QueueJobRow* row = record_for_job().add_jobs();
    FillJobRow(id, *jobs_.Find(id), row);
    bytes += row->dead_error().size();
  }

  QueueChange& head = changes.front();
  head.set_next_job(next_job_.value());
  if (unwritten.row) *head.mutable_row() = row_;
  for (const Uuid& topic : unwritten.removed_topics) head.add_removed_topics(std::string(topic.bytes()));
  for (const SourceId source : unwritten.removed_sources) head.add_removed_sources(source);
  for (const Uuid& topic : unwritten.counters) FillTopicRow(topic, counters_.at(topic), head.add_topics());
  for (const auto& [source, before] : unwritten.sources) {
    FillSourceRow(source, sources_.at(source), changes.back().add_sources());
    if (changes.size() == 1) continue;
    Source meanwhile = sources_.at(source);
    meanwhile.next = before.next;
    meanwhile.recovery = before.recovery;
    FillSourceRow(source, meanwhile, head.add_sources());
  }
  for (QueueChange& change : changes) change.set_queue(name_);
  return changes;
}

QueueChange Queue::WholeHead() const {
  QueueChange head;
  head.set_queue(name_);
  head.set_next_job(next_job_.value());
  *head.mutable_row() = row_;
  for (const auto& [topic, counters] : counters_) FillTopicRow(topic, counters, head.add_topics());
  for (const auto& [id, source] : sources_) FillSourceRow(id, source, head.add_sources());
  return head;
}

std::optional<QueueChange> Queue::JobRows(JobId* from, size_t record_bytes) const {
  auto each = jobs_.all().lower_bound(*from);
  if (each == jobs_.all().end()) return std::nullopt;
  QueueChange change;
  change.set_queue(name_);
  for (size_t bytes = 0; each != jobs_.all().end() && bytes < record_bytes; ++each) {
    internal::v1::QueueJobRow* row = change.add_jobs();
    FillJobRow(each->first, each->second, row);
    bytes += kJobRowBytes + row->dead_error().size();
    *from = each->first + 1;
  }
  return change;
}

// The log may start before a sweep. Until that sweep, rows can refer to others that are not known yet.
Status Queue::Replay(const QueueChange& change) {
  if (change.has_row()) row_ = change.row();
  for (const std::string& topic : change.removed_topics()) counters_.erase(Uuid::FromBytes(topic).value_or(Uuid()));
  for (const uint32_t source : change.removed_sources()) EraseSource(static_cast<SourceId>(source));
  for (const internal::v1::QueueTopicRow& row : change.topics()) {
    const std::optional<Uuid> topic = Uuid::FromBytes(row.topic());
    if (!topic) return DamagedQueueRow(name_);
    counters_[*topic] = {
        .done = row.done(), .failed = row.failed(), .dead = row.dead(), .redrivable = row.redrivable(), .lost = row.lost()};
  }
  for (const internal::v1::QueueSourceRow& row : change.sources()) FLOTILLA_RETURN_IF_ERROR(ReplaySource(row));
  for (const internal::v1::QueueJobRow& row : change.jobs()) FLOTILLA_RETURN_IF_ERROR(ReplayJob(row));
  for (const internal::v1::QueueFinishedJob& finished : change.finished()) {
    const JobId id{finished.job()};
    if (jobs_.Find(id) != nullptr) Drop(id);
    if (finished.delivery() == 0) continue;
    shared_.finished.Remember({.incarnation = incarnation(), .job = id, .delivery = finished.delivery()}, finished.end());
  }
  next_job_ = std::max(next_job_, JobId{change.next_job()});
  return {};
}

Status Queue::ReplaySource(const internal::v1::QueueSourceRow& row) {
  const std::optional<Uuid> topic = Uuid::FromBytes(row.topic());
  const std::optional<Uuid> dead_letter_topic = row.dead_letter_topic().empty() ? Uuid() : Uuid::FromBytes(row.dead_letter_topic());
  if (!topic || !dead_letter_topic || row.source() > std::numeric_limits<SourceId>::max()) return DamagedQueueRow(name_);
  const Source source{.key = {.topic = *topic, .dead_letter_topic = *dead_letter_topic, .partition = row.partition()},
                      .next = Offset{row.next()},
                      .redriven_end = Offset{row.redriven_end()},
                      .written_end = Offset{row.written_end()},
                      .recovery = row.recovery()};
  const auto id = static_cast<SourceId>(row.source());
  if (sources_.insert_or_assign(id, source).second) ++shared_.sources;
  source_ids_[source.key] = id;
  return {};
}

// Until Resume, `time_ms` of a job in flight is the rest of its lease, and the jobs have no order.
Status Queue::ReplayJob(const internal::v1::QueueJobRow& row) {
  if (row.source() > std::numeric_limits<SourceId>::max() || row.job() >> kJobIdBits != 0) return DamagedQueueRow(name_);
  const JobId id{row.job()};
  Job job{.offset = Offset{row.offset()},
          .key_hash = row.key_hash(),
          .time_ms = row.has_lease_ms() ? int64_t{row.lease_ms()} : row.not_before_ms(),
          .append_timestamp_s = row.append_timestamp_s(),
          .deliveries = row.deliveries(),
          .source = static_cast<SourceId>(row.source()),
          .failed_attempts = static_cast<uint16_t>(row.failed_attempts()),
          .state = row.has_lease_ms() ? JobState::kInFlight : JobState::kReady,
          .suspect = row.suspect(),
          .alone = row.alone(),
          .expired = row.expired()};
  if (row.has_dead_error()) {
    job.state = JobState::kDead;
    dead_jobs_[id] = row.dead_error();
  }
  if (jobs_.Find(id) == nullptr) ++shared_.jobs;
  jobs_.Put(id, job);
  if (const auto source = sources_.find(job.source); source != sources_.end()) {
    source->second.next = std::max(source->second.next, job.offset + 1);
  }
  return {};
}

// The previous coordinator's clock means nothing here. So a failover makes a lease longer, and never shorter.
void Queue::Resume(Now now) {
  shared_.now = std::max(shared_.now, now.monotonic);
  std::vector<JobId> in_flight;
  for (const auto& [id, job] : jobs_.all()) {
    if (job.state == JobState::kInFlight) in_flight.push_back(id);
  }
  for (const JobId id : in_flight) {
    Job job = *jobs_.Find(id);
    job.time_ms += MonotonicMillis(now.monotonic) + 1;
    jobs_.Put(id, job);
  }
  jobs_.SetOrderByKey(settings().order() == v1::QUEUE_ORDER_KEY);
}

}  // namespace flotilla::queues
