#include "client/gateway/cluster/node_pool.h"

#include <glog/logging.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "client/cpp/discovery.h"

namespace flotilla::gateway {
namespace {

constexpr Duration kMonitorInterval = std::chrono::milliseconds(500);
// A node allows 1,000 concurrent calls per connection, and each waiting Fetch is one. The margin is for cancelled streams.
constexpr int64_t kCallsPerConnectionMax = 500;

// The result of a call, handed from a gRPC thread to the event loop.
struct CallCompletion {
  explicit CallCompletion(EventLoop& event_loop) : loop(event_loop), done(event_loop) {}

  // Any thread.
  void Post(client::Result<Bytes> outcome) {
    loop.Post([this, posted = std::move(outcome)] {
      result = posted;
      done.NotifyAll();
    });
  }
  std::function<void(client::Result<Bytes>)> Callback() {
    return [this](client::Result<Bytes> outcome) { Post(std::move(outcome)); };
  }

  EventLoop& loop;
  Condition done;
  std::optional<client::Result<Bytes>> result;
};

struct CancelCall {
  void operator()() const { call->Cancel(); }
  client::PendingCall* call;
};

bool RejectsCredentials(const client::NodeStatus& node) { return node.error.code() == client::ErrorCode::kUnauthenticated; }

void LogNodeChange(const std::string& address, const client::NodeStatus& before, const client::NodeStatus& now) {
  LOG_IF(ERROR, RejectsCredentials(now) && !RejectsCredentials(before))
      << "node rejects the gateway's credentials: address=" << address << " error=" << now.error;
  if (now.state == before.state) return;
  LOG_IF(INFO, now.state == client::NodeState::kLive) << "node responds again: address=" << address;
  LOG_IF(WARNING, now.state == client::NodeState::kIsolated) << "node is cut off from the other nodes: address=" << address;
  LOG_IF(WARNING, now.state == client::NodeState::kDown)
      << "node does not respond: address=" << address << " error=" << (now.error.ok() ? "a probe is overdue" : now.error.ToString());
}

}  // namespace

client::Error CancelledError() {
  return client::Error(client::ErrorCode::kCancelled, "CANCELLED", client::Retry::kIfIdempotent, "the request was cancelled");
}

Task<void> NodePool::Monitor(std::stop_token stop, bool is_primary) {
  while (!stop.stop_requested()) {
    std::map<std::string, client::NodeStatus> before = std::exchange(statuses_, client_->monitor().MonitorAllNodes());
    for (const auto& [address, node] : statuses_) {
      feature_level_ = std::max(feature_level_, node.feature_level);
      if (is_primary) LogNodeChange(address, before[address], node);
    }
    // After its first success the client repeats the discovery by itself.
    client::Discovery& discovery = client_->discovery();
    if (is_primary && AnyResponsive() && discovery.refresh_at() == MonotonicTime::max()) {
      client_->Post([&discovery] { (void)discovery.Fetch(std::nullopt, kMonitorInterval); });
    }
    co_await Sleep(loop_, kMonitorInterval, stop);
  }
}

bool NodePool::AnyResponsive() const {
  return statuses_.empty() || std::ranges::any_of(statuses_, [](const auto& row) { return row.second.state != client::NodeState::kDown; });
}

bool NodePool::CredentialsRejected() const {
  const auto rejects = [](const auto& row) { return RejectsCredentials(row.second); };
  const auto accepts = [](const auto& row) { return row.second.state != client::NodeState::kDown && !RejectsCredentials(row.second); };
  return std::ranges::any_of(statuses_, rejects) && std::ranges::none_of(statuses_, accepts);
}

void NodePool::ReplaceClient(client::Client& client) {
  // The bootstrap nodes may be down, so the new client starts with the discovered ones too.
  std::vector<std::string> discovered = view().Addresses();
  for (const std::string& address : view().bootstrap()) std::erase(discovered, address);
  client.view().SetVerified(std::move(discovered));
  client_ = &client;
  connections_.clear();
}

Task<client::Result<Bytes>> NodePool::Attempt(std::string address, const RawRequest& request, Caller& caller, Duration timeout) {
  const std::stop_token stop = caller.stop;
  if (stop.stop_requested()) co_return CancelledError();
  const std::shared_ptr<client::Connection> connection = Lease(address);
  CallCompletion completion(loop_);
  const auto call = connection->StartCall(request.method, request.pieces, timeout, caller.ToMetadata(), completion.Callback());
  if (request.idempotent) call->set_mode(client::CallMode::kRepeatable);
  const CancelCall cancel{call.get()};
  const std::stop_callback<CancelCall> on_stop(stop, cancel);
  while (!completion.result.has_value()) {
    co_await completion.done.Wait();
  }
  if (stop.stop_requested() && completion.result->error().code() == client::ErrorCode::kCancelled) co_return CancelledError();
  if (!completion.result->ok()) view().NoteOutcome(address, completion.result->error());
  caller.Note(completion.result->error());
  if (completion.result->ok()) caller.throttle_time = std::max(caller.throttle_time, call->throttle_time());
  co_return std::move(*completion.result);
}

std::shared_ptr<client::Connection> NodePool::Lease(const std::string& address) {
  std::vector<std::shared_ptr<client::Connection>>& connections = connections_[address];
  for (const std::shared_ptr<client::Connection>& connection : connections) {
    if (connection.use_count() <= kCallsPerConnectionMax) return connection;
  }
  return connections.emplace_back(client_->NewConnection(address));
}

bool NodePool::IsCurrent(const std::string& address, const std::shared_ptr<client::Connection>& connection) {
  return std::ranges::count(connections_[address], connection) > 0;
}

}  // namespace flotilla::gateway
