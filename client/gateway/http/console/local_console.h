// The server of `flotilla console`: the HTTP API and the console on loopback, with the identity of one client.
//
//   auto console = LocalConsole::Open(client, {.on_link = Print, .should_stop = Interrupted});
//   (*console)->Run();
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "client/cpp/client.h"
#include "client/cpp/error.h"
#include "client/gateway/schemas/schema_settings.h"

namespace flotilla::gateway::web {

// The callbacks run on the thread that calls Run.
struct LocalConsoleOptions {
  // 0: any free port.
  uint16_t port = 0;
  bool read_only = false;
  bool cluster_uses_tls = false;
  Duration request_timeout = std::chrono::seconds(30);
  SchemaSettings schemas;
  // Gets the first one-time link, and another for each RequestLink.
  std::function<void(const std::string& link)> on_link;
  // Polled.
  std::function<bool()> should_stop;
};

class LocalConsole {
 public:
  // `client` outlives the console. INVALID_ARGUMENT says why the port cannot be used.
  static client::Result<std::unique_ptr<LocalConsole>> Open(client::Client& client, LocalConsoleOptions options);
  ~LocalConsole();

  // Serves until `should_stop`. At most once.
  void Run();
  // Any thread.
  void RequestLink();

 private:
  class State;
  explicit LocalConsole(std::unique_ptr<State> state);

  const std::unique_ptr<State> state_;
};

}  // namespace flotilla::gateway::web
