
#include <algorithm>
#include <memory>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/pages.h"
#include "client/cli/session.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::cli {
namespace {

struct UpgradeOptions {
  int32_t level = 0;
  bool dry_run = false;
};

// After the upgrade of only some nodes, the level that all support must not look like the end of the upgrade.
client::Error NameEarlierVersions(Session& session) {
  v1::ListNodesResponse listed;
  if (client::Error error = CallAllPages(session, v1::ListNodesRequest(), &listed); !error.ok()) return error;
  int32_t highest = 0;
  for (const v1::Node& node : listed.nodes()) highest = std::max(highest, node.feature_level_max());
  for (const v1::Node& node : listed.nodes()) {
    if (node.feature_level_max() == highest) continue;
    session.Say("node " + std::to_string(node.node_id()) + " supports only level " + std::to_string(node.feature_level_max()) +
                ", and others " + std::to_string(highest) + "; upgrade it, and run this again");
  }
  return {};
}

int Upgrade(Session& session, const UpgradeOptions& options) {
  if (options.level == 0) {
    // A user who may not list the nodes is no administrator, and the next call names that permission.
    const client::Error error = NameEarlierVersions(session);
    if (!error.ok() && error.code() != client::ErrorCode::kPermissionDenied) return session.Fail(error);
  }
  v1::RaiseFeatureLevelRequest request;
  request.set_feature_level(options.level);
  request.set_validate_only(true);
  v1::RaiseFeatureLevelResponse response;
  if (const client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  const std::string before = std::to_string(response.previous_feature_level());
  const std::string after = std::to_string(response.feature_level());
  const bool rises = before != after;
  if (rises && !options.dry_run) {
    const std::string consequence = "the cluster goes from feature level " + before + " to " + after +
                                    " permanently; versions that do not support it can no longer join. Upgrade the gateways first: "
                                    "an older one lacks the new features, and may not list every ACL";
    if (!session.Confirm(consequence, after)) return kExitUsage;
    // What was agreed to, whatever nodes have come or changed meanwhile.
    request.set_feature_level(response.feature_level());
    request.set_validate_only(false);
    if (const client::Error error = session.Call(request, &response); !error.ok()) return session.Fail(error);
  }
  if (session.json()) return session.PrintJson(response), kExitOk;
  if (!rises) {
    session.out() << "the cluster is at feature level " << after
                  << (options.level == 0 ? ", the highest that every node supports\n" : "\n");
  } else {
    session.out() << "the cluster " << (options.dry_run ? "would go" : "went") << " from feature level " << before << " to " << after
                  << "\n";
  }
  return kExitOk;
}

}  // namespace

void AddUpgradeCommand(Command cluster, Session& session) {
  const Command command =
      cluster.AddCommand("upgrade", "Raise the cluster's feature level: the last, irreversible step of a rolling upgrade");
  auto options = std::make_shared<UpgradeOptions>();
  command.AddOption("--to", options->level, "Target feature level; default: the highest that every node supports")
      .ValueName("LEVEL")
      .InRange(1, 1'000'000);
  command.AddFlag("--dry-run", options->dry_run, "Show the feature level that would be set, and change nothing");
  command.OnParsed([&session, options] { session.action = [&session, options] { return Upgrade(session, *options); }; });
}

}  // namespace flotilla::cli
