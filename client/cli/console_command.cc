// `console`: the web console on loopback, with the identity of this command line.
#include <glog/logging.h>

#include <csignal>
#include <memory>
#include <thread>

#include "client/cli/commands.h"
#include "client/cli/exit_codes.h"
#include "client/cli/schema_options.h"
#include "client/cli/session.h"
#include "client/gateway/http/console/local_console.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::cli {
namespace {

using gateway::web::LocalConsole;

struct ConsoleOptions {
  int32_t port = 0;
  bool read_only = false;
  RegistryOptions registry;
};

void PrintConsoleLink(Session& session, const std::string& link) {
  session.Say(std::string("open this link in a browser; it works once") +
              (session.in_is_terminal() ? ". Enter prints a new link, and Ctrl-C stops the console" : ""));
  session.out() << (session.json() ? R"({"link":")" + link + R"("})" : link) << '\n' << std::flush;
}

void RequestLinkOnEnter(std::istream& in, LocalConsole& console) {
  for (std::string line; std::getline(in, line);) console.RequestLink();
}

int ServeConsole(Session& session, const ConsoleOptions& options) {
  // A wrong address or password is reported here rather than in the browser.
  v1::GetServerInfoResponse info;
  const client::Error error = session.Call(v1::GetServerInfoRequest(), &info);
  if (!error.ok()) return session.Fail(error);

  const client::Result<schemas::RemoteRegistry> remote = RemoteRegistryOf(session, options.registry);
  if (!remote.ok()) return session.Fail(remote.error());

  FLAGS_minloglevel = google::GLOG_ERROR;  // the browser shows failed requests
  const client::Result<std::unique_ptr<LocalConsole>> console =
      LocalConsole::Open(session.client(), {.port = static_cast<uint16_t>(options.port),
                                            .read_only = options.read_only,
                                            .cluster_uses_tls = !session.options.tls.ca_file.empty(),
                                            .request_timeout = session.timeout(),
                                            .schemas = {.topic = options.registry.topic, .remote = *remote},
                                            .on_link = std::bind_front(PrintConsoleLink, std::ref(session)),
                                            .should_stop = [&session] { return session.interrupted() || session.output_lost(); }});
  if (!console.ok()) return session.Fail(console.error().Prefixed("choose another --port"));

  std::jthread keyboard;
  if (session.in_is_terminal()) {
    // In a background job the read then fails, instead of suspending the server.
    std::signal(SIGTTIN, SIG_IGN);
    keyboard = std::jthread(RequestLinkOnEnter, std::ref(session.input().in), std::ref(**console));
  }
  (*console)->Run();
  session.EndInput();
  return kExitOk;
}

}  // namespace

void AddConsoleCommand(Command app, Session& session) {
  const auto options = std::make_shared<ConsoleOptions>();
  const Command command = app.AddCommand("console", "Serve the web console on this machine, and print a one-time link to it");
  command.AddOption("--port", options->port, "The port on 127.0.0.1; default: a free one").InRange(0, UINT16_MAX);
  command.AddFlag("--read-only", options->read_only, "Refuse every change");
  AddRegistryOptions(command, options->registry);
  command.OnParsed([&session, options] { session.action = std::bind_front(ServeConsole, std::ref(session), *options); });
}

}  // namespace flotilla::cli
