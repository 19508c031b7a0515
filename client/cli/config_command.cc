
#include <memory>

#include "client/cli/commands.h"
#include "client/cli/config_text.h"
#include "client/cli/exit_codes.h"
#include "client/cli/retention_text.h"
#include "client/cli/session.h"
#include "flotilla/v1/admin.pb.h"

namespace flotilla::cli {
namespace {

struct ConfigOptions {
  ConfigChange change;
  RetentionOptions retention;
};

int Config(Session& session, const ConfigOptions& options) {
  ConfigChange change = options.change;
  if (client::Error error = PutRetention(options.retention, "topic.", &change.set); !error.ok()) return session.Fail(error);
  v1::ConfigResource cluster;
  cluster.set_cluster(true);
  if (!change.set.empty() || !change.unset.empty()) return AlterConfig(session, cluster, change);
  v1::GetConfigRequest request;
  *request.mutable_resource() = cluster;
  v1::GetConfigResponse response;
  const client::Error error = session.Call(request, &response);
  if (!error.ok()) return session.Fail(error);
  if (session.json()) return session.PrintJson(response), kExitOk;
  PrintConfig(session, response.entries());
  return kExitOk;
}

}  // namespace

void AddConfigCommand(Command cluster, Session& session) {
  const Command command = cluster.AddCommand("config", "Show or change cluster settings and topic defaults");
  auto options = std::make_shared<ConfigOptions>();
  ConfigChange* change = &options->change;
  command.AddOption("--set", change->set, "Set a cluster setting, NAME=VALUE; repeatable; default: none").ValueName("SETTING").Repeatable();
  command.AddOption("--unset", change->unset, "Reset a setting to its default; repeatable; default: none").ValueName("NAME").Repeatable();
  command.AddFlag("--dry-run", change->dry_run, "Validate the request, and change nothing");
  AddRetentionOptions(command, &options->retention);
  command.OnParsed([&session, options] { session.action = [&session, options] { return Config(session, *options); }; });
}

}  // namespace flotilla::cli
