// `queue jobs`, `queue hasten` and `queue reject`: the unfinished jobs of a queue, one by one.
#include <algorithm>
#include <memory>
#include <optional>
#include <utility>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/health_hints.h"
#include "client/cli/queue_options.h"
#include "client/cli/table.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

constexpr int kListedJobsMax = 10'000;

struct JobCommandOptions {
  std::string queue;
  v1::JobStatus status = v1::JOB_STATUS_UNSPECIFIED;
  int limit = 100;
  std::string partition;
  int64_t offset = 0;
};

std::string JobStatusText(v1::JobStatus status) {
  std::string text = ShortName(v1::JobStatus_Name(status), "JOB_STATUS_");
  std::ranges::replace(text, '_', '-');
  return text;
}

void PrintJobs(Session& session, const v1::UnfinishedJobs& list) {
  Table table({"PARTITION", "OFFSET", "STATE", "FAILED", "NOT-BEFORE"});
  for (const v1::UnfinishedJob& job : list.jobs()) {
    const v1::JobPosition& position = job.position();
    table.Add({position.topic() + "/" + std::to_string(position.partition()), std::to_string(position.offset()),
               JobStatusText(job.status()), std::to_string(job.failed_attempts()),
               job.not_before_ms() == 0 ? "" : TimeText(job.not_before_ms())});
  }
  table.Print(session.out());
  session.out().flush();
}

int FailOnOlderCoordinator(Session& session) {
  return session.Fail(client::Error(client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
                                    "the queue's coordinator is too old for this command; upgrade all nodes"));
}

int ListQueueJobs(Session& session, const JobCommandOptions& options) {
  v1::GetQueueRequest request;
  request.set_queue(options.queue);
  request.set_jobs_max(options.limit);
  request.set_job_status(options.status);
  v1::GetQueueResponse queue;
  if (client::Error error = session.Call(request, &queue); !error.ok()) return session.Fail(error);
  if (!queue.has_unfinished()) return FailOnOlderCoordinator(session);
  if (session.json()) session.PrintJson(queue.unfinished());
  else PrintJobs(session, queue.unfinished());
  if (queue.unfinished().truncated()) session.Say("there are more jobs; raise --limit, or select some with --state");
  if (queue.counts().unread() != 0) {
    session.Say("not listed: " + std::to_string(queue.counts().unread()) +
                " unread offsets; a queue reads only while workers ask for jobs");
  }
  if (queue.incomplete()) session.Say("warning: " + IncompleteQueueText(session, queue));
  return kExitOk;
}

int ChangeQueueJob(Session& session, const JobCommandOptions& options, bool rejects) {
  const std::optional<v1::PartitionRef> partition = ParsePartition(options.partition);
  if (!partition) return session.FailUsage("'" + Excerpt(options.partition) + "' is not a partition; write TOPIC/NUMBER, such as mails/0");
  v1::AlterQueueRequest request;
  request.set_queue(options.queue);
  v1::JobPosition& position = rejects ? *request.mutable_reject_job() : *request.mutable_hasten_job();
  position.set_topic(TopicText(partition->topic()));
  position.set_partition(partition->partition());
  position.set_offset(options.offset);
  v1::AlterQueueResponse response;
  if (client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  if (!response.has_job()) return FailOnOlderCoordinator(session);
  if (session.json()) return session.PrintJson(response.job()), kExitOk;
  v1::UnfinishedJobs changed;
  *changed.add_jobs() = response.job();
  PrintJobs(session, changed);
  if (rejects) session.Say("its dead letter goes to " + response.settings().dead_letter_topic());
  return kExitOk;
}

std::pair<Command, JobCommandOptions&> AddJobVerb(Command queue, Session& session, const char* verb, const char* about,
                                                  const std::function<int(const JobCommandOptions&)>& run) {
  auto options = std::make_shared<JobCommandOptions>();
  const Command command = queue.AddCommand(verb, about);
  command.AddOption("QUEUE", options->queue, "Queue name").Required();
  command.AddFlagCallback("--json", [&session] { session.options.output = OutputFormat::kJson; }, "Print JSON, as -o json does");
  command.OnParsed([&session, options, run] { session.action = std::bind_front(run, std::cref(*options)); });
  return {command, *options};
}

void AddJobChangeVerb(Command queue, Session& session, const char* verb, const char* about, bool rejects) {
  auto [command, options] =
      AddJobVerb(queue, session, verb, about, [&session, rejects](const auto& given) { return ChangeQueueJob(session, given, rejects); });
  command.AddOption("PARTITION", options.partition, "The job's partition as queue jobs shows it: TOPIC/NUMBER").Required();
  command.AddOption("OFFSET", options.offset, "The job's offset").Required();
}

}  // namespace

void AddQueueJobCommands(Command queue, Session& session) {
  auto [command, options] = AddJobVerb(queue, session, "jobs", "List the jobs that a queue has read and not finished, oldest first",
                                       std::bind_front(ListQueueJobs, std::ref(session)));
  std::vector<Choice> states;
  for (int status = v1::JOB_STATUS_READY; status <= v1::JobStatus_MAX; ++status) {
    states.push_back({.name = JobStatusText(static_cast<v1::JobStatus>(status)), .value = status});
  }
  command
      .AddChoice("--state", options.status, states, "Only ready, in-flight, waiting-for-time, waiting-for-key or dead jobs; default: all")
      .ValueName("STATE");
  command.AddOption("-n,--limit", options.limit, "Most jobs to list").InRange(1, kListedJobsMax);
  AddJobChangeVerb(queue, session, "hasten", "Deliver one job now, without its retry backoff or delay", /*rejects=*/false);
  AddJobChangeVerb(queue, session, "reject", "Make one job a dead letter", /*rejects=*/true);
}

}  // namespace flotilla::cli
