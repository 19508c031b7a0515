// Runs the FailureDetector for all connections of a client: sends its probes, puts its verdicts into the ClusterView, and ends the calls at
// a failed node with CONNECTION_LOST. Any thread.
#pragma once

#include <cstdint>
#include <future>
#include <map>
#include <memory>
#include <mutex>
#include <string>
#include <thread>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/failure_detector.h"

namespace flotilla::client {

struct NodeStatus {
  NodeState state = NodeState::kLive;
  Error error = {};  // of the last probe
  int32_t feature_level = 0;
};

class NodeMonitor {
 public:
  // `client` owns this. `identity` may be null.
  NodeMonitor(Client& client, std::shared_ptr<Identity> identity);

  void Watch(const Connection& connection);
  // From here on also the nodes at which no call waits are probed. Returns what is known of them, by address.
  std::map<std::string, NodeStatus> MonitorAllNodes();

 private:
  struct Probe {
    FailureDetector::ProbeResult result;
    std::future<Result<Bytes>> response;
  };
  struct Node {
    std::vector<std::shared_ptr<OpenCalls>> connections;
    std::vector<Probe> probes;
    std::shared_ptr<Connection> second_connection;  // null until it is needed
    NodeStatus status;
  };

  void Run(const std::stop_token& stop);
  static FailureDetector::Observation Observe(Node& node);
  void Act(const std::string& address, Node& node, const FailureDetector::Decision& decision, MonotonicTime now);
  Probe StartProbe(Connection& connection, const FailureDetector::ProbeResult& result) const;

  Client& client_;
  const std::shared_ptr<Identity> identity_;
  FailureDetector detector_;           // the monitor's thread only
  std::map<std::string, Node> nodes_;  // the monitor's thread only

  std::mutex mutex_;  // guards the next three
  std::multimap<std::string, std::shared_ptr<OpenCalls>> added_;
  std::map<std::string, NodeStatus> statuses_;
  bool probe_all_ = false;
  std::jthread thread_;  // last, so that it is joined first
};

}  // namespace flotilla::client
