#include "server/broker/queues/single_jobs.h"

#include <algorithm>
#include <array>
#include <optional>

#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

v1::JobStatus JobStatusOf(const queues::Job& job) {
  constexpr std::array<v1::JobStatus, queues::kJobStates> kByState = {
      v1::JOB_STATUS_READY, v1::JOB_STATUS_IN_FLIGHT, v1::JOB_STATUS_WAITING_FOR_TIME, v1::JOB_STATUS_WAITING_FOR_KEY, v1::JOB_STATUS_DEAD};
  return kByState.at(static_cast<size_t>(job.state));
}

v1::UnfinishedJob DescribeJob(const queues::Queue& queue, const queues::Job& job, const std::string& topic) {
  v1::UnfinishedJob out;
  out.mutable_position()->set_topic(topic);
  out.mutable_position()->set_partition(static_cast<int32_t>(queue.sources().at(job.source).key.partition));
  out.mutable_position()->set_offset(static_cast<int64_t>(job.offset.value()));
  out.set_status(JobStatusOf(job));
  out.set_failed_attempts(job.failed_attempts);
  if (job.state != queues::JobState::kInFlight) out.set_not_before_ms(job.time_ms);
  return out;
}

// Several sources read one partition of a dead-letter topic, each the letters of its own topic.
std::optional<queues::JobId> FindJobAt(const queues::Queue& queue, const v1::JobPosition& position, const SourceTopics& visible) {
  if (position.offset() < 0) return std::nullopt;
  for (const auto& [source, topic] : visible) {
    if (topic != position.topic() || int64_t{queue.sources().at(source).key.partition} != position.partition()) continue;
    if (const std::optional<queues::JobId> id = queue.JobAt(source, Offset{static_cast<uint64_t>(position.offset())})) return id;
  }
  return std::nullopt;
}

}  // namespace

v1::UnfinishedJobs ListJobs(const queues::Queue& queue, const v1::GetQueueRequest& request, const SourceTopics& visible) {
  const int jobs_max = std::min<int>(request.jobs_max(), queues::limits::kCallJobsMax);
  v1::UnfinishedJobs list;
  for (const auto& [id, job] : queue.jobs().all()) {
    if (request.job_status() != v1::JOB_STATUS_UNSPECIFIED && request.job_status() != JobStatusOf(job)) continue;
    const auto topic = visible.find(job.source);
    if (topic == visible.end()) continue;
    list.set_truncated(list.jobs_size() == jobs_max);
    if (list.truncated()) break;
    *list.add_jobs() = DescribeJob(queue, job, topic->second);
  }
  return list;
}

Result<v1::UnfinishedJob> ChangeJob(queues::Queue& queue, const v1::AlterQueueRequest& request, const SourceTopics& visible) {
  const bool rejects = request.has_reject_job();
  const v1::JobPosition& position = rejects ? request.reject_job() : request.hasten_job();
  const auto invalid = [&](const std::string& problem) {
    return WrongField(rejects ? "reject_job" : "hasten_job", "offset " + std::to_string(position.offset()) + " of partition " +
                                                                 std::to_string(position.partition()) + " of topic " +
                                                                 Quoted(position.topic()) + " " + problem);
  };
  if (request.settings().ByteSizeLong() != 0 || !request.remove_topics().empty()) return invalid("needs a request without other changes");
  const std::optional<queues::JobId> id = FindJobAt(queue, position, visible);
  if (!id)
    return invalid(
        "is not an unfinished job: it is finished, not read yet, or in a topic that you may not describe; `flotilla queue jobs` lists the "
        "jobs");
  const queues::JobState state = queue.jobs().Find(*id)->state;
  if (!rejects && state == queues::JobState::kInFlight) return invalid("is a job in flight, which waits for no time");
  if (!rejects && state == queues::JobState::kDead) return invalid("is a dead job; `flotilla queue redrive` retries it");
  rejects ? queue.Reject(*id, "rejected by an operator") : queue.Hasten(*id);
  return DescribeJob(queue, *queue.jobs().Find(*id), position.topic());
}

}  // namespace flotilla::broker
