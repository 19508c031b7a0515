#include "client/cpp/node_monitor.h"

#include <algorithm>
#include <condition_variable>
#include <utility>

#include "client/cpp/identity.h"
#include "client/cpp/open_calls.h"
#include "flotilla/v1/cluster.pb.h"
#include "proto/methods.h"

namespace flotilla::client {
namespace {

constexpr Duration kMonitorTick = std::chrono::milliseconds(100);
constexpr Duration kMonitorProbeTimeout = std::chrono::seconds(30);

// A node that refuses a probe for its credentials or for load is alive.
NodeState StateOfProbe(const Error& error, bool isolated) {
  const bool unavailable = error.code() == ErrorCode::kUnavailable && error.reason() != "UNAUTHENTICATED";
  if (unavailable || error.code() == ErrorCode::kDeadlineExceeded || error.code() == ErrorCode::kCancelled) return NodeState::kDown;
  return isolated ? NodeState::kIsolated : NodeState::kLive;
}

}  // namespace

NodeMonitor::NodeMonitor(Client& client, std::shared_ptr<Identity> identity)
    : client_(client), identity_(std::move(identity)), thread_([this](const std::stop_token& stop) { Run(stop); }) {}

void NodeMonitor::Watch(const Connection& connection) {
  const std::lock_guard lock(mutex_);
  added_.emplace(connection.address(), connection.open_calls());
}

std::map<std::string, NodeStatus> NodeMonitor::MonitorAllNodes() {
  const std::lock_guard lock(mutex_);
  probe_all_ = true;
  return statuses_;
}

void NodeMonitor::Run(const std::stop_token& stop) {
  std::condition_variable_any stopped;
  std::unique_lock lock(mutex_);
  while (!stopped.wait_for(lock, stop, kMonitorTick, [&stop] { return stop.stop_requested(); })) {
    for (auto& [address, calls] : std::exchange(added_, {})) nodes_[address].connections.push_back(std::move(calls));
    const bool probe_all = probe_all_;
    lock.unlock();
    const std::vector<std::string> in_view = client_.view().Addresses();
    for (const std::string& address : in_view) nodes_.try_emplace(address);
    std::map<std::string, FailureDetector::Observation> observations;
    for (auto& [address, node] : nodes_) (observations[address] = Observe(node)).in_view = std::ranges::count(in_view, address) > 0;
    const MonotonicTime now = client_.clock().Now();
    for (const auto& [address, decision] : detector_.Tick(now, observations, probe_all)) Act(address, nodes_.at(address), decision, now);
    lock.lock();
    statuses_.clear();
    for (const std::string& address : in_view) statuses_[address] = nodes_.at(address).status;
  }
}

FailureDetector::Observation NodeMonitor::Observe(Node& node) {
  FailureDetector::Observation observation;
  std::erase_if(node.connections, [](const std::shared_ptr<OpenCalls>& calls) { return calls.use_count() == 1; });  // it is closed
  for (const std::shared_ptr<OpenCalls>& calls : node.connections) {
    observation.waiting = observation.waiting || calls->AnyWaits();
    observation.heard = calls->TakeHeard() || observation.heard;
  }
  for (Probe& probe : node.probes) {
    if (probe.response.wait_for(Duration::zero()) != std::future_status::ready) continue;
    const Result<Bytes> response = probe.response.get();
    v1::GetServerInfoResponse info;
    if (response.ok() && !info.ParseFromArray(response->data(), static_cast<int>(response->size()))) info.Clear();
    node.status.error = response.error();
    node.status.feature_level = std::max(node.status.feature_level, info.feature_level());
    probe.result.state = StateOfProbe(response.error(), info.isolated());
    observation.probes.push_back(probe.result);
  }
  std::erase_if(node.probes, [](const Probe& probe) { return !probe.response.valid(); });
  return observation;
}

void NodeMonitor::Act(const std::string& address, Node& node, const FailureDetector::Decision& decision, MonotonicTime now) {
  if (std::exchange(node.status.state, decision.state) != decision.state) client_.view().SetState(address, decision.state);
  if (decision.probe) node.probes.push_back(StartProbe(*client_.ConnectionTo(address), {.sent_at = now}));
  if (decision.second_probe) {
    if (node.second_connection == nullptr) node.second_connection = client_.NewConnection(address);
    node.probes.push_back(StartProbe(*node.second_connection, {.sent_at = now, .second = true}));
  }
  if (!decision.abandon_repeatable) return;
  const Error failure(ErrorCode::kUnavailable, reasons::kConnectionLost, Retry::kIfIdempotent,
                      address + (decision.state == NodeState::kDown ? ": the node does not respond, and other nodes do"
                                                                    : ": the node is cut off from the other nodes"));
  for (const std::shared_ptr<OpenCalls>& calls : node.connections) {
    for (const std::shared_ptr<PendingCall>& call : calls->All()) {
      const CallMode mode = call->mode();
      if (mode == CallMode::kRepeatable || (mode == CallMode::kOnce && decision.abandon_all)) call->Abandon(failure);
    }
  }
}

// GetServerInfo needs credentials, and the login itself may be what waits at the node.
NodeMonitor::Probe NodeMonitor::StartProbe(Connection& connection, const FailureDetector::ProbeResult& result) const {
  const bool has_credentials = identity_ == nullptr || identity_->Secret().ok();
  const auto response = std::make_shared<std::promise<Result<Bytes>>>();
  Probe probe{.result = result, .response = response->get_future()};
  const auto done = [response](Result<Bytes> bytes) { response->set_value(std::move(bytes)); };
  const std::string method = has_credentials ? PathOf<v1::GetServerInfoRequest>() : kHealthCheckMethod;
  connection.StartCall(method, {Bytes()}, kMonitorProbeTimeout, {}, done)->set_mode(CallMode::kIdle);
  return probe;
}

}  // namespace flotilla::client
