#include "client/cli/health_hints.h"

#include <algorithm>

#include "client/cli/admin_text.h"
#include "client/cli/transaction_text.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::cli {
namespace {

constexpr Duration kHealthTimeout = std::chrono::seconds(2);
constexpr int kHealthProblemsMax = 5;
constexpr int kInspectedPartitionsMax = 1000;  // the largest page

}  // namespace

void ReportHealthProblems(Session& session) {
  v1::GetHealthResponse health;
  const client::Error error = session.Call(v1::GetHealthRequest(), &health, {.timeout = kHealthTimeout});
  if (!error.ok()) return;
  int reported = 0;
  for (const v1::HealthProblem& problem : health.problems()) {
    // Problems of single topics are omitted: the failure has already shown them.
    const bool relevant = problem.severity() >= v1::HEALTH_STATUS_WARNING && !problem.has_topic() && problem.kind() != "INSECURE";
    if (relevant && reported++ < kHealthProblemsMax) session.Say(problem.kind() + ": " + problem.message());
  }
  if (reported > kHealthProblemsMax) session.Say("and more; see flotilla cluster health");
}

void ReportHealthProblemsAfter(Session& session, const client::Error& error) {
  const bool health_may_explain = error.reason() == client::reasons::kOutcomeUnknown || error.reason() == client::reasons::kTimedOut ||
                                  error.reason() == client::reasons::kNoLeader || error.reason() == client::reasons::kClosed ||
                                  error.reason() == client::reasons::kBufferFull || error.reason() == client::reasons::kDeadlineExceeded ||
                                  error.reason() == "STORE_UNAVAILABLE";
  if (health_may_explain) ReportHealthProblems(session);
}

std::string LeaderlessPartitionsText(Session& session, const std::set<std::string>& topics) {
  v1::ListPartitionsRequest request;
  if (topics.size() == 1) request.mutable_topic()->set_name(*topics.begin());
  request.set_filter(v1::PARTITION_FILTER_LEADERLESS);
  request.set_page_size(kInspectedPartitionsMax);
  v1::ListPartitionsResponse leaderless;
  if (!session.Call(request, &leaderless, {.timeout = kHealthTimeout}).ok()) return "";
  std::string names;
  int count = 0;
  for (const v1::PartitionDetails& details : leaderless.partitions()) {
    const std::string topic = TopicText(details.topic());
    if ((topics.size() > 1 && !topics.contains(topic)) || ++count > kHealthProblemsMax) continue;
    names += (names.empty() ? "" : ", ") + topic + "/" + std::to_string(details.partition().partition());
  }
  if (names.empty()) return "";
  return "no leader for " + names + (count > kHealthProblemsMax ? " and more" : "") + " (see `flotilla cluster health`)";
}

std::string IncompleteQueueText(Session& session, const v1::GetQueueResponse& queue) {
  if (!queue.incomplete()) return "";
  std::set<std::string> topics;
  for (const v1::QueueTopic& topic : queue.topics()) topics.insert(topic.topic());
  const std::string leaderless = LeaderlessPartitionsText(session, topics);
  if (leaderless.empty()) return "some partitions did not respond, so READY and OLDEST may be too small";
  const bool ordered = queue.settings().order() == v1::QUEUE_ORDER_KEY;
  return leaderless + ": their jobs wait, and are not counted" +
         (ordered ? "; if their topic has gained partitions, all its jobs wait, to keep the order per key" : "");
}

client::Error WithLeaderlessPartitions(Session& session, const client::Error& error, const std::string& topic) {
  if (error.code() != client::ErrorCode::kDeadlineExceeded || session.interrupted()) return error;
  const std::string leaderless = LeaderlessPartitionsText(session, topic.empty() ? std::set<std::string>() : std::set{topic});
  return leaderless.empty() ? error : error.Prefixed(leaderless);
}

client::Error WithStoreFailure(Session& session, const client::Error& timeout) {
  v1::GetHealthResponse health;
  if (timeout.reason() != client::reasons::kNoLeader ||
      !session.Call(v1::GetHealthRequest(), &health, {.timeout = std::chrono::seconds(2)}).ok())
    return timeout;
  for (const v1::HealthProblem& problem : health.problems()) {
    if (!problem.kind().starts_with("TIER")) continue;
    return client::Error(timeout.code(), "STORE_UNAVAILABLE", timeout.retry(), "no record came within --timeout; " + problem.message());
  }
  return timeout;
}

client::Error WithOpenTransaction(Session& session, const client::Error& timeout, const std::string& topic,
                                  const std::vector<int32_t>& partitions) {
  v1::ListPartitionsRequest request;
  request.mutable_topic()->set_name(topic);
  request.set_page_size(kInspectedPartitionsMax);
  v1::ListPartitionsResponse listed;
  if (!session.Call(request, &listed, {.timeout = kHealthTimeout}).ok()) return timeout;
  for (const v1::PartitionDetails& details : listed.partitions()) {
    const int32_t number = details.partition().partition();
    const bool is_read = partitions.empty() || std::find(partitions.begin(), partitions.end(), number) != partitions.end();
    if (!is_read || !details.has_oldest_open_transaction()) continue;
    return client::Error(client::ErrorCode::kDeadlineExceeded, client::reasons::kDeadlineExceeded, client::Retry::kSafe,
                         "the end is not reached within --timeout; " + topic + "/" + std::to_string(number) + ": " +
                             HeldBackText(details.oldest_open_transaction(), SystemClock().WallMillis()) +
                             "; see `flotilla transaction list --topic " + topic + "`");
  }
  return timeout;
}

client::Error StalledReadError(Session& session, const std::string& topic, const std::vector<int32_t>& partitions,
                               client::IsolationLevel isolation) {
  const client::Error timeout(client::ErrorCode::kDeadlineExceeded, client::reasons::kNoLeader, client::Retry::kSafe,
                              "no record came within --timeout, and the end is not reached; a partition may have no leader, "
                              "an open transaction (see `flotilla transaction list`), or an object store that fails");
  const bool uncommitted = isolation == client::IsolationLevel::kReadUncommitted;
  const client::Error cause = uncommitted ? timeout : WithOpenTransaction(session, timeout, topic, partitions);
  return WithLeaderlessPartitions(session, WithStoreFailure(session, cause), topic);
}

}  // namespace flotilla::cli
