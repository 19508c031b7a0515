// The gateway of `flotillad --dev --gateway`: a child process that never outlives the node. Main thread only.
//
//   Result<std::unique_ptr<DevGateway>> gateway = DevGateway::Start(options, config, print_address);
//   while ((*gateway)->Poll()) ...
//   Status status = (*gateway)->Stop();
#pragma once

#include <sys/types.h>

#include <chrono>
#include <cstdint>
#include <functional>
#include <memory>
#include <string>
#include <vector>

#include "server/config/config.h"
#include "server/rpc/sockets.h"
#include "storage/base/status.h"

namespace flotilla {

struct DevGatewayOptions {
  // 0: any free port.
  uint16_t port = 9092;
  // NAME=VALUE. These override the settings that follow from the node's configuration.
  std::vector<std::string> settings;
};

// Where clients reach the gateway.
struct DevGatewayAddresses {
  std::string kafka;
  // As "http://127.0.0.1:9653/".
  std::string console;
};

// The path of flotilla-gateway in the directory of this program. PATH is not searched, because it could lead to another version.
Result<std::string> FindGatewayProgram();

class DevGateway {
 public:
  using ReadyCallback = std::function<void(const DevGatewayAddresses&)>;

  // The gateway listens on the node's host, and logs to the node's standard error. The node must already be listening.
  static Result<std::unique_ptr<DevGateway>> Start(const DevGatewayOptions& options, const config::Config& node, ReadyCallback on_ready);
  ~DevGateway();
  DevGateway(const DevGateway&) = delete;
  DevGateway& operator=(const DevGateway&) = delete;

  // Whether the gateway is still running. Calls `on_ready` once, when the gateway serves clients. Does not block.
  bool Poll();
  // Terminates the gateway and waits for it. Fails if Poll found that the gateway had exited.
  Status Stop();

 private:
  DevGateway(pid_t pid, rpc::Descriptor output, bool uses_tls, ReadyCallback on_ready);

  // False at the end of the gateway's standard output, which closes when the gateway exits.
  bool ReadOutput(std::chrono::milliseconds timeout);
  int Reap();

  pid_t pid_;  // 0 once reaped
  const rpc::Descriptor output_;
  const bool uses_tls_;
  const ReadyCallback on_ready_;
  std::string printed_;
  bool ready_ = false;
  Status failure_;
};

}  // namespace flotilla
