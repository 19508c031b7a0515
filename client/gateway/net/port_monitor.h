// Detects within milliseconds that the process behind a TCP port has ended. Event loop thread only.
//
// The monitor holds an idle connection to the port. The kernel closes that connection when the process ends, and refuses the next one.
// A frozen process, a failed host and a network partition are not detected.
#pragma once

#include <cstdint>
#include <functional>
#include <stop_token>

#include "client/gateway/net/wait.h"
#include "deploy/service/address.h"

namespace flotilla::gateway {

enum class PortState : uint8_t {
  kUnknown,  // the initial state; a port that is unreachable from here stays in it
  kOpen,     // the port has accepted a connection, and has refused none since
  kClosed,   // the port was open, and now refuses connections
};

struct PortMonitorOptions {
  config::Address address;
  // kClosed becomes kUnknown after this time, because a new firewall rule refuses connections too.
  Duration closed_timeout = Duration::zero();
  // Never called after `stop`.
  std::function<void(PortState)> on_change;
};

// Runs until `stop`. It sends no bytes, so a Listener neither counts nor logs its connections. `loop` outlives the task.
Task<void> MonitorPort(EventLoop& loop, PortMonitorOptions options, std::stop_token stop);

}  // namespace flotilla::gateway
