// `queue run`: a worker that runs a command for each job.
#include <unistd.h>

#include <algorithm>
#include <atomic>
#include <cerrno>
#include <csignal>
#include <cstdint>
#include <cstring>
#include <memory>
#include <mutex>
#include <optional>
#include <stop_token>
#include <thread>
#include <utility>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/job_command.h"
#include "client/cli/queue_options.h"
#include "client/cpp/queue_wire.h"
#include "client/text/text.h"

namespace flotilla::cli {
namespace {

constexpr Duration kWorkerInterruptCheck = std::chrono::milliseconds(50);
// A running command needs two descriptors, and four more while it starts. A process has 1,024 by default.
constexpr int kParallelCommandsMax = 128;
// Linux refuses to start a process with a variable of 128 KiB.
constexpr size_t kKeyVariableBytesMax = size_t{64} << 10;

struct QueueRunOptions {
  client::WorkerOptions worker;
  std::optional<uint64_t> count;
  bool until_empty = false;
  std::vector<std::string> parsed_command;
};

// FLOTILLA_KEY is taken: it names the key of the client certificate.
EnvironmentChanges JobEnvironment(EnvironmentChanges environment, const std::string& queue, const client::Job& job) {
  environment["FLOTILLA_JOB_QUEUE"] = queue;
  environment["FLOTILLA_JOB_TOPIC"] = std::string(job.topic);
  environment["FLOTILLA_JOB_PARTITION"] = std::to_string(job.partition);
  environment["FLOTILLA_JOB_OFFSET"] = std::to_string(job.offset);
  environment["FLOTILLA_JOB_DELIVERY"] = std::to_string(job.delivery);
  environment["FLOTILLA_JOB_ATTEMPT"] = std::to_string(job.attempt);
  environment["FLOTILLA_JOB_TOMBSTONE"] = job.value ? std::nullopt : std::optional<std::string>("1");
  std::optional<std::string>& key = environment["FLOTILLA_JOB_KEY"];
  std::optional<std::string>& encoded_key = environment["FLOTILLA_JOB_KEY_BASE64"];
  if (!job.key || job.key->size() > kKeyVariableBytesMax) return environment;
  encoded_key = ToBase64(*job.key);
  if (job.key->find('\0') == std::string_view::npos) key = std::string(*job.key);
  return environment;
}

// A service manager sends SIGTERM to every process of a service.
bool EndedByStopSignal(const CommandResult& result) {
  const int signal = result.signal != 0 ? result.signal : result.exit_status - kExitSignalled;
  return signal == SIGTERM || signal == SIGINT;
}

// Dead letters count until they are written, so that a script can read them next.
bool IsQueueEmpty(const v1::GetQueueResponse& queue, const std::vector<std::string>& topics) {
  const bool letters_blocked = std::any_of(queue.notices().begin(), queue.notices().end(), [](const v1::QueueNotice& notice) {
    return notice.kind() == v1::QUEUE_NOTICE_KIND_DEAD_LETTERS_BLOCKED;
  });
  for (const v1::QueueTopic& topic : queue.topics()) {
    const v1::QueueCounts& counts = topic.counts();
    const int64_t unfinished = counts.ready() + counts.in_flight() + counts.waiting_for_time() + counts.waiting_for_key();
    const bool taken = std::ranges::any_of(topics, [&topic](const std::string& text) { return CoversQueueTopic(text, topic); });
    if (taken && unfinished + (letters_blocked ? 0 : counts.dead_unwritten()) != 0) return false;
  }
  return !queue.incomplete();
}

// A mistyped topic must not pass for an empty one.
client::Error CheckQueueHasTopics(const v1::GetQueueResponse& queue, const std::vector<std::string>& topics) {
  for (const std::string& text : topics) {
    const auto is_named = [&text](const v1::QueueTopic& topic) { return topic.topic() == text; };
    if (text.ends_with('*') || std::any_of(queue.topics().begin(), queue.topics().end(), is_named)) continue;
    return client::Error(client::ErrorCode::kNotFound, client::reasons::kTopicNotFound, client::Retry::kNever,
                         "topic \"" + Excerpt(text) + "\" does not exist");
  }
  return {};
}

// Only the worker that creates a queue sets its settings. Another order is refused by the broker.
void WarnOfIgnoredSettings(Session& session, const client::WorkerOptions& options) {
  v1::QueueSettings given = client::SettingsMessage(options.settings);
  given.clear_order();
  if (given.ByteSizeLong() == 0) return;
  const client::Result<v1::GetQueueResponse> queue = GetQueue(session, options.queue);
  if (!queue.ok()) return;
  const std::vector<QueueSettingText> wanted = QueueSettingTexts(given);
  const std::vector<QueueSettingText> present = QueueSettingTexts(queue->settings());
  for (size_t i = 0; i < wanted.size(); ++i) {
    if (wanted[i].value.empty() || wanted[i].value == present[i].value) continue;
    session.Say("warning: the queue exists, and keeps " + present[i].name + " " + present[i].value +
                "; to change it: flotilla queue alter " + options.queue + " --" + wanted[i].name + " " + wanted[i].value);
  }
}

class CommandWorker {
 public:
  // All three outlive this.
  CommandWorker(Session& session, const QueueRunOptions& options, const JobCommand& command)
      : session_(session), options_(options), command_(command), environment_(ProfileEnvironment(session)) {}

  // Returns the exit code.
  int Run() {
    client::WorkerOptions worker = options_.worker;
    if (options_.count) worker.jobs_max = static_cast<int64_t>(std::min<uint64_t>(*options_.count, INT64_MAX));
    // A service outlasts any outage, and a script does not.
    worker.give_up_after = options_.until_empty || worker.jobs_max ? session_.timeout() : Duration::zero();
    worker.stop = stop_.get_token();
    std::atomic<bool> stale = false;
    worker.on_notice = [this, &stale](const client::QueueNotice& notice) {
      if (notice.kind == client::QueueNotice::Kind::kStale) stale = true;
      Say("warning: " + notice.message);
    };
    if (options_.until_empty) worker.on_idle = [this] { StopIfEmpty(); };
    std::jthread watcher([this](const std::stop_token& ended) { StopOnInterrupt(ended); });
    const client::Error error = client::Work(session_.client(), worker, [this](const client::Job& job) { return Handle(job); });
    watcher.request_stop();
    watcher.join();

    if (error.ok() || done_ + failed_ != 0) {
      Say(CountText(done_, "job") + " done, " + CountText(failed_, "attempt") + " failed" +
          (stale ? "; some leases or outcomes were stale, so those jobs may run again" : ""));
    }
    if (start_error_ != 0) return FailToStart();
    if (!error.ok() || !describe_error_.ok()) return session_.Fail(error.ok() ? describe_error_ : error);
    return session_.interrupted() ? kExitInterrupted : kExitOk;
  }

 private:
  client::JobOutcome Handle(const client::Job& job) {
    if (StopIfEnding()) return client::JobOutcome::Release();
    const CommandResult result = command_.Run(job.value.value_or(""), JobEnvironment(environment_, options_.worker.queue, job));
    if (result.succeeded()) {
      ++done_;
      return client::JobOutcome::Done();
    }
    if (result.start_error != 0) {
      start_error_ = result.start_error;
      stop_.request_stop();
      return client::JobOutcome::Release();
    }
    // Neither a closed output pipe nor the worker's own stop is the job's fault.
    if (StopIfEnding() && (!session_.interrupted() || EndedByStopSignal(result))) return client::JobOutcome::Release();
    ++failed_;
    Say(client::JobName(job) + ": attempt " + std::to_string(job.attempt) + " failed: " + result.StatusText());
    const std::string tail = TrimSpace(result.error_tail);
    return client::JobOutcome::Retry(result.StatusText() + (tail.empty() ? "" : ": " + tail));
  }

  bool StopIfEnding() {
    if (!session_.ShouldEnd()) return false;
    if (stop_.request_stop() && session_.interrupted()) Say("stopping: running commands may finish; interrupt again to kill them");
    return true;
  }

  void StopOnInterrupt(const std::stop_token& ended) {
    while (!ended.stop_requested() && !StopIfEnding()) std::this_thread::sleep_for(kWorkerInterruptCheck);
  }

  void StopIfEmpty() {
    const client::Result<v1::GetQueueResponse> queue = GetQueue(session_, options_.worker.queue);
    if (queue.ok() ? !IsQueueEmpty(*queue, options_.worker.topics) : client::WorthAnotherAttempt(queue.error(), /*idempotent=*/true))
      return;
    // This call may have found the loss, and no Take follows that would report it.
    if (const int64_t lost = queue.ok() ? queue->counts().lost_total() : 0; lost != 0) {
      Say("warning: jobs that the queue has lost since it was created, because their records were deleted: " + std::to_string(lost));
    }
    describe_error_ = queue.ok() ? CheckQueueHasTopics(*queue, options_.worker.topics) : queue.error();
    stop_.request_stop();
  }

  int FailToStart() {
    session_.Fail(client::Error(
        client::ErrorCode::kFailedPrecondition, "CANNOT_START", client::Retry::kNever,
        "cannot run '" + Excerpt(options_.parsed_command.front()) + "': " + std::strerror(start_error_) + "; the job was released"));
    return start_error_ == ENOENT ? kExitNoSuchCommand : kExitCannotRun;
  }

  void Say(const std::string& text) {
    const std::lock_guard lock(say_mutex_);
    session_.Say(text);
  }

  Session& session_;
  const QueueRunOptions& options_;
  const JobCommand& command_;
  const EnvironmentChanges environment_;
  std::stop_source stop_;
  std::mutex say_mutex_;
  std::atomic<int64_t> done_{0};
  std::atomic<int64_t> failed_{0};
  std::atomic<int> start_error_{0};
  client::Error describe_error_;  // of --until-empty; Run's thread only
};

int RunQueueWorker(Session& session, const QueueRunOptions& options) {
  std::vector<std::string> words = CommandAfterDashes(session, options.parsed_command);
  if (words.empty()) return session.FailUsage("write the queue's name, then --, then the command: QUEUE --topics TOPIC -- COMMAND...");
  if (std::ranges::count(options.worker.topics, "--") != 0) return session.FailUsage("--topics has no value; give a topic's name");
  if (options.count == 0U) return session.FailUsage("--count is below 1; leave it out for no limit");
  const JobCommand command(std::move(words), STDERR_FILENO);
  if (command.error() != 0) {
    return session.Fail(client::Error(client::ErrorCode::kResourceExhausted, "CANNOT_START", client::Retry::kSafe,
                                      std::string("cannot start a process: ") + std::strerror(command.error())));
  }
  WarnOfIgnoredSettings(session, options.worker);
  return CommandWorker(session, options, command).Run();
}

}  // namespace

void AddQueueRunCommand(Command queue, Session& session) {
  const Command command = queue.AddCommand("run", "Run a command for each job; exit status 0 is done, and any other a retry");
  auto options = std::make_shared<QueueRunOptions>();
  client::WorkerOptions& worker = options->worker;
  command.AddOption("QUEUE", worker.queue, "Queue name; the first worker creates the queue").Required();
  command.AddOption("COMMAND", options->parsed_command, "The command to run, after --; its standard input is the job's value").Required();
  AddQueueSourceOptions(command, worker.topics, worker.start);
  command.AddOption("--parallel", worker.parallel, "How many commands run at a time").InRange(1, kParallelCommandsMax);
  AddDurationOption(command, "--lease", worker.lease,
                    "Time until the jobs of a dead worker are redelivered; leases are extended while a command runs; default: 30s");
  command.AddOption("-n,--count", options->count, "Exit after this many deliveries, failed ones included; default: no limit");
  command.AddFlag("--until-empty", options->until_empty, "Exit once no job of these topics is ready, in flight or waiting");
  AddQueueSettingOptions(command, worker.settings, /*altering=*/false);
  command.SetFooter(
      "The command runs without a shell. It gets FLOTILLA_JOB_QUEUE, FLOTILLA_JOB_TOPIC, FLOTILLA_JOB_PARTITION, FLOTILLA_JOB_OFFSET,\n"
      "FLOTILLA_JOB_DELIVERY, FLOTILLA_JOB_ATTEMPT and, if the record has a key, FLOTILLA_JOB_KEY and FLOTILLA_JOB_KEY_BASE64.\n"
      "FLOTILLA_JOB_TOMBSTONE is set if the record has no value.\n"
      "Ctrl-C or SIGTERM lets running commands finish; the second one kills them.\n"
      "A command that cannot be started releases its job, and ends the worker with exit code 126, or 127 if it does not exist.\n"
      "The options from --order on apply if this worker creates the queue. An existing queue must have the given --order.");
  command.OnParsed([&session, options] { session.action = [&session, options] { return RunQueueWorker(session, *options); }; });
}

}  // namespace flotilla::cli
