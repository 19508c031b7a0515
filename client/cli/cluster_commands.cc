#include <memory>
#include <utility>

#include "client/cli/admin_text.h"
#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/node_text.h"
#include "client/cli/security_calls.h"
#include "client/cli/session.h"
#include "client/cli/table.h"
#include "client/text/text.h"
#include "client/cli/watch.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::cli {
namespace {

constexpr Duration kHealthEvery = std::chrono::seconds(1);
constexpr Duration kAskAgainEvery = std::chrono::milliseconds(200);
constexpr const char* kNoAdministrator = "no administrator was made; flotilla user create NAME --admin --key makes one";

// A cluster is often founded in the moment in which its nodes start: waits for those that do not answer yet.
// `outcome_unknown`: an attempt that failed may have been applied.
client::Error Found(Session& session, const v1::InitClusterRequest& request, v1::InitClusterResponse* response, bool* outcome_unknown) {
  const SystemClock clock;
  const MonotonicTime deadline = clock.Now() + session.timeout();
  std::string told;
  const auto tell = [&](const client::Error& why) {
    *outcome_unknown |= why.retry() == client::Retry::kIfIdempotent;
    const std::string now(why.message().substr(0, why.message().find(":\n")));
    if (std::exchange(told, now) != now) session.Say("waiting: " + now);
  };
  while (true) {
    client::Error error = session.Call(request, response, {.on_retry = tell});
    *outcome_unknown |= !error.ok() && error.retry() == client::Retry::kIfIdempotent;
    const bool not_there_yet = error.code() == client::ErrorCode::kUnavailable && error.retry() == client::Retry::kSafe;
    if (error.ok() || !not_there_yet || request.validate_only() || clock.Now() >= deadline) return error;
    tell(error);
    Pause(session, kAskAgainEvery);
    if (session.interrupted()) return error;
  }
}

// Of a cluster that was founded just now, over TLS. Empty: there is none.
std::string FirstAdministratorsKey(Session& session) {
  if (session.options.tls.ca_file.empty()) return "";
  const client::Result<std::string> key = MakeFirstAdministrator(session);
  if (!key.ok()) session.Say(std::string(kNoAdministrator) + ": " + key.error().ToString());
  return key.ok() ? *key : "";
}

int Init(Session& session, const v1::InitClusterRequest& request, bool no_admin) {
  v1::InitClusterResponse response;
  bool outcome_unknown = false;
  // Not through whatever broker answers: the nodes that are named become the cluster, and the first one speaks for them.
  const client::Error error = Found(session, request, &response, &outcome_unknown);
  // A JSON error is printed without a warning before it.
  if (outcome_unknown && !request.validate_only() && (error.ok() ? response.already_initialized() : !session.json())) {
    session.Say("warning: an attempt has an unknown outcome, and may have initialized the cluster; check with flotilla cluster info");
    if (!no_admin && !session.options.tls.ca_file.empty()) session.Say(kNoAdministrator);
  }
  if (!error.ok()) {
    const int code = session.Fail(error);
    return session.interrupted() ? kExitInterrupted : code;
  }
  const std::string key = no_admin || request.validate_only() || response.already_initialized() ? "" : FirstAdministratorsKey(session);
  if (session.json() && key.empty()) return session.PrintJson(response), kExitOk;
  if (session.json()) {
    session.out() << R"({"admin_api_key":")" << key << "\"," << ToJson(response, false).substr(1) << "\n";
    return kExitOk;
  }
  if (request.validate_only()) {
    session.Say(response.already_initialized() ? "the cluster is already initialized" : "all seeds answer, and none is in a cluster");
  } else {
    session.Say(response.already_initialized() ? "the cluster was already initialized" : "the cluster is initialized");
    session.out() << response.cluster_id() << std::endl;
  }
  if (response.nodes_size() > 0) PrintNodes(session, response.nodes());
  if (key.empty()) return kExitOk;
  session.Say("\nthe API key of the user admin is shown this once; keep it. flotilla auth enable enforces the ACLs");
  session.out() << key << "\n";
  return kExitOk;
}

int Info(Session& session) {
  v1::GetServerInfoResponse response;
  if (const client::Error error = session.Call(v1::GetServerInfoRequest(), &response); !error.ok()) {
    return session.Fail(error);
  }
  if (session.json()) return session.PrintJson(response), kExitOk;
  Table table({"FIELD", "VALUE"});
  table.Add({"cluster", response.cluster_name()});
  table.Add({"cluster-id", response.cluster_id()});
  table.Add({"node", std::to_string(response.node_id())});
  table.Add({"node-uuid", response.node_uuid()});
  table.Add({"status", response.status()});
  table.Add({"version", response.software_version()});
  table.Add({"feature-level", std::to_string(response.feature_level())});
  table.Add({"metadata-version", std::to_string(response.metadata_version())});
  table.Add({"time", TimeText(response.time_ms())});
  if (session.wide()) {
    const v1::ServerLimits& limits = response.limits();
    table.Add({"request-bytes-max", std::to_string(limits.request_bytes_max())});
    table.Add({"record-bytes-max", std::to_string(limits.record_bytes_max())});
    table.Add({"connections-max", std::to_string(limits.connections_max())});
  }
  table.Print(session.out());
  return kExitOk;
}

void PrintHealth(Session& session, const v1::GetHealthResponse& health) {
  if (session.json()) return session.PrintJson(health);
  const std::string status = ShortName(v1::HealthStatus_Name(health.status()), "HEALTH_STATUS_");
  const char* paint = health.status() == v1::HEALTH_STATUS_OK       ? "\033[32m"
                      : health.status() == v1::HEALTH_STATUS_FAILED ? "\033[31m"
                                                                    : "\033[33m";
  const bool has_controller = health.controller_node_id() != 0;
  session.out() << (session.color() ? paint + status + "\033[0m" : status) << "  nodes "
                << (has_controller ? std::to_string(health.nodes_alive()) : "?") << "/" << health.nodes() << "  controller "
                << (has_controller ? std::to_string(health.controller_node_id()) : "none") << "  partitions " << health.partitions()
                << "  leaderless " << health.partitions_leaderless() << "  under-replicated " << health.partitions_under_replicated()
                << "\n";
  for (const v1::HealthProblem& problem : health.problems()) {
    session.out() << "  " << ShortName(v1::HealthStatus_Name(problem.severity()), "HEALTH_STATUS_") << "  " << problem.kind() << "  "
                  << problem.message() << "\n";
  }
  session.out().flush();
}

struct HealthOptions {
  bool watch = false;
  bool exit_when_healthy = false;
};

int Health(Session& session, const HealthOptions& options) {
  const bool again = options.watch || options.exit_when_healthy;
  const SystemClock clock;
  const MonotonicTime deadline = clock.Now() + session.timeout();
  while (true) {
    v1::GetHealthResponse health;
    const client::Error error = session.Call(v1::GetHealthRequest(), &health);
    const bool healthy = error.ok() && health.status() == v1::HEALTH_STATUS_OK;
    if (!error.ok() && !again) return session.Fail(error);
    if (!error.ok()) session.Say(error.ToString());
    if (error.ok() && (options.watch || !again || healthy)) PrintHealth(session, health);
    if (!again || (healthy && options.exit_when_healthy)) return healthy ? kExitOk : kExitUnhealthy;
    // Waiting for health has the time that any call has; watching alone has no end.
    if (options.exit_when_healthy && clock.Now() >= deadline) {
      if (error.ok() && !options.watch) PrintHealth(session, health);
      session.Say("not healthy after " + session.options.timeout);
      return error.ok() ? kExitUnhealthy : ExitCodeOf(error);
    }
    Pause(session, kHealthEvery);
    if (session.ShouldEnd()) return kExitInterrupted;
  }
}

}  // namespace

void AddClusterCommands(Command app, Session& session) {
  const Command cluster = app.AddCommand("cluster", "Initialize, inspect, configure and upgrade the cluster").RequireSubcommand();

  const Command init =
      cluster.AddCommand("init", "Initialize a new cluster from the given broker and its seeds; waits up to --timeout for them");
  auto request = std::make_shared<v1::InitClusterRequest>();
  init.AddFlagCallback(
      "--if-needed", [request] { request->set_if_needed(true); }, "Succeed if the cluster is already initialized");
  init.AddFlagCallback(
      "--dry-run", [request] { request->set_validate_only(true); }, "Validate the request, and change nothing");
  auto no_admin = std::make_shared<bool>(false);
  init.AddFlag("--no-admin", *no_admin, "Do not create the user admin, and so print no API key");
  init.OnParsed([=, &session] { session.action = [=, &session] { return Init(session, *request, *no_admin); }; });

  const Command info = cluster.AddCommand("info", "Show the cluster id, version and feature level that the given broker reports");
  info.OnParsed([&session] { session.action = [&session] { return Info(session); }; });

  const Command health = cluster.AddCommand("health", "Show the cluster's health and how to fix problems; exit code 9 if it is unhealthy");
  auto options = std::make_shared<HealthOptions>();
  health.AddFlag("--watch", options->watch, "Repeat every second until interrupted");
  health.AddFlag("--exit-when-healthy", options->exit_when_healthy, "Wait up to --timeout until the cluster is healthy");
  health.OnParsed([&session, options] { session.action = [&session, options] { return Health(session, *options); }; });

  AddUpgradeCommand(cluster, session);
  AddQuorumCommand(cluster, session);
  AddBalanceCommand(cluster, session);
  AddConfigCommand(cluster, session);
}

}  // namespace flotilla::cli
