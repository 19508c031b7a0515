// flotilla-gateway: serves Kafka's protocol, an HTTP API and the web console in front of a Flotilla cluster.
#include <glog/logging.h>
#include <sys/resource.h>

#include <CLI/CLI.hpp>
#include <csignal>
#include <cstdlib>
#include <iostream>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/gateway/gateway.h"
#include "deploy/service/grpc_tuning.h"
#include "deploy/service/process_exit.h"
#include "deploy/service/version.h"

namespace flotilla::gateway {
namespace {

constexpr int kExitFailure = 1;
// The same as flotillad's, from sysexits.h.
constexpr int kExitUsage = 64;
constexpr int kExitBadConfig = 78;

struct Flags {
  std::string config_file;
  bool check_config = false;
  std::vector<Override> overrides;
};

void AddSettingFlag(CLI::App& app, Flags& flags, const std::string& flag, const std::string& name, const std::string& type_name,
                    const std::string& help) {
  const auto add = [&flags, flag, name](const std::string& value) { flags.overrides.push_back({flag, name, value}); };
  app.add_option_function<std::string>(flag, add, help + " (" + name + ")")->type_name(type_name);
}

void AddAssignments(Flags& flags, const std::vector<std::string>& assignments) {
  for (const std::string& assignment : assignments) {
    const size_t equals = assignment.find('=');
    if (equals == std::string::npos) throw CLI::ValidationError("--set", "write NAME=VALUE, such as topics.auto_create=false");
    flags.overrides.push_back({"--set", assignment.substr(0, equals), assignment.substr(equals + 1)});
  }
}

void DeclareFlags(CLI::App& app, Flags& flags) {
  app.set_version_flag("--version", "flotilla-gateway " + SoftwareVersion());
  app.add_option("-c,--config", flags.config_file, "A YAML file with settings; flags override it")->type_name("FILE");
  app.add_flag("--check-config", flags.check_config, "Validate the settings and exit");
  AddSettingFlag(app, flags, "--brokers", "cluster.brokers", "HOST:PORT,...", "Nodes of the cluster");
  AddSettingFlag(app, flags, "--kafka", "kafka.listen", "HOST:PORT", "The address of the Kafka listener");
  AddSettingFlag(app, flags, "--advertise", "kafka.advertise", "HOST:PORT", "The address that clients connect to");
  AddSettingFlag(app, flags, "--http", "http.listen", "HOST:PORT", "The address of the HTTP API and the console");
  app.add_flag_callback(
      "--read-only", [&flags] { flags.overrides.push_back({"--read-only", "http.read_only", "true"}); },
      "Refuse all changes over HTTP (http.read_only)");
  AddSettingFlag(app, flags, "--metrics", "metrics.listen", "HOST:PORT", "The address for metrics and health");
  app.add_flag_callback(
      "--insecure", [&flags] { flags.overrides.push_back({"--insecure", "tls.insecure", "true"}); },
      "Allow plain text beyond loopback (tls.insecure)");
  app.add_option_function<std::vector<std::string>>(
         "--set", [&flags](const std::vector<std::string>& assignments) { AddAssignments(flags, assignments); }, "Any setting; repeatable")
      ->type_name("NAME=VALUE");
  app.footer("Settings, with their defaults. In the file, kafka.listen is the key `listen` in the section `kafka`.\n" + DescribeSettings());
}

Result<GatewayConfig> ConfigOf(const Flags& flags) {
  ConfigSources sources{.file_name = flags.config_file, .overrides = flags.overrides};
  if (!flags.config_file.empty()) {
    FLOTILLA_ASSIGN_OR_RETURN(const std::string text, ReadTextFile(flags.config_file));
    sources.file_text = text;
  }
  return LoadConfig(sources);
}

void PrepareProcess() {
  FLAGS_logtostderr = true;
  google::InitGoogleLogging("flotilla-gateway");
  google::InstallFailureSignalHandler();
  // The gateway reports connection errors itself.
  ::setenv("GRPC_VERBOSITY", "NONE", /*overwrite=*/0);
  TuneGrpc();
  CheckAndLogGrpcSleep();
  std::signal(SIGPIPE, SIG_IGN);
  // The usual soft limit of 1,024 file descriptors is below limits.max_connections.
  rlimit descriptors{};
  if (::getrlimit(RLIMIT_NOFILE, &descriptors) != 0) return;
  descriptors.rlim_cur = descriptors.rlim_max;
  ::setrlimit(RLIMIT_NOFILE, &descriptors);
}

int Fail(int exit_code, std::string_view message) {
  std::cerr << "flotilla-gateway: " << message << '\n';
  return exit_code;
}

int Serve(const GatewayConfig& settings) {
  const ServiceManager manager = ServiceManager::FromEnvironment();
  PrepareProcess();
  EventLoop loop;
  std::unique_ptr<Gateway> running;
  loop.OnTerminationSignal([&manager, &running] {
    LOG(INFO) << "stopping";
    manager.Stopping();
    running->Stop();
  });
  Result<std::unique_ptr<Gateway>> opened = Gateway::Open(loop, settings);
  if (!opened.ok()) return Fail(kExitFailure, opened.status().message());
  running = *std::move(opened);
  RunUntilDone(loop, running->Run(manager, std::cout));
  return running->failure().ok() ? 0 : Fail(kExitFailure, running->failure().ToString());
}

int Main(int argc, char** argv) {
  CLI::App app("Serves Kafka's protocol, an HTTP API and the web console in front of a Flotilla cluster.", "flotilla-gateway");
  Flags flags;
  DeclareFlags(app, flags);
  try {
    app.parse(argc, argv);
  } catch (const CLI::ParseError& error) {
    return app.exit(error) == 0 ? 0 : kExitUsage;
  }
  const Result<GatewayConfig> settings = ConfigOf(flags);
  if (!settings.ok()) return Fail(kExitBadConfig, settings.status().message());
  return flags.check_config ? 0 : Serve(*settings);
}

}  // namespace
}  // namespace flotilla::gateway

// NOLINTNEXTLINE(bugprone-exception-escape): CLI11 throws while declaring flags only for a mistake of ours
int main(int argc, char** argv) { flotilla::ExitProcess(flotilla::gateway::Main(argc, argv)); }
