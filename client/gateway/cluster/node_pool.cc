#include "client/gateway/cluster/node_pool.h"

#include <glog/logging.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "client/cpp/discovery.h"

namespace flotilla::gateway {
namespace {

constexpr Duration kProbeInterval = std::chrono::seconds(1);
// Long enough for a busy node, and short enough for a retry within a Kafka client's request timeout of 30 seconds.
constexpr Duration kProbeTimeout = std::chrono::seconds(5);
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

}  // namespace

client::Error CancelledError() {
  return client::Error(client::ErrorCode::kCancelled, "CANCELLED", client::Retry::kIfIdempotent, "the request was cancelled");
}

client::Error FailoverError(const std::string& address) {
  return client::Error(client::ErrorCode::kUnavailable, client::reasons::kConnectionLost, client::Retry::kIfIdempotent,
                       address + ": the node stopped responding");
}

Task<void> NodePool::Monitor(std::stop_token stop, bool is_primary) {
  TaskGroup probes(loop_);
  while (!stop.stop_requested()) {
    for (const std::string& address : view().Addresses()) {
      if (!nodes_[address].probing) probes.Spawn(Probe(address, stop, is_primary));
    }
    co_await Sleep(loop_, kProbeInterval, stop);
    if (is_primary && AnyResponsive()) StartDiscovery();
  }
  co_await probes.Join();
}

bool NodePool::AnyResponsive() const { return IsResponsive(Choose("")); }

bool NodePool::CredentialsRejected() const {
  const auto accepts = [](const auto& entry) { return entry.second.responsive && !entry.second.rejects_credentials; };
  const auto rejects = [](const auto& entry) { return entry.second.rejects_credentials; };
  return std::ranges::any_of(nodes_, rejects) && std::ranges::none_of(nodes_, accepts);
}

void NodePool::ReplaceClient(client::Client& client) {
  // The bootstrap nodes may be down, so the new client starts with the discovered ones too.
  std::vector<std::string> discovered = view().Addresses();
  for (const std::string& address : view().bootstrap()) std::erase(discovered, address);
  client.view().SetVerified(std::move(discovered));
  client_ = &client;
  for (auto& [address, node] : nodes_) node.connections.clear();
}

std::string NodePool::Choose(const std::string& preferred) const {
  if (!preferred.empty() && IsResponsive(preferred)) return preferred;
  const std::vector<std::string> addresses = client_->view().Addresses();
  const auto found = std::find_if(addresses.begin(), addresses.end(), [this](const std::string& one) { return IsResponsive(one); });
  return found != addresses.end() ? *found : addresses.front();
}

std::string NodePool::LeaderOf(std::string_view topic, int32_t partition) const {
  return Choose(client_->view().AddressFor(topic, partition));
}

Task<client::Result<Bytes>> NodePool::Attempt(std::string address, const RawRequest& request, Caller& caller, Duration timeout) {
  const std::stop_token stop = caller.stop;
  if (stop.stop_requested()) co_return CancelledError();
  const std::shared_ptr<client::Connection> connection = Lease(address);
  const std::stop_token failover = FailoverToken(address);
  CallCompletion completion(loop_);
  const auto call = connection->StartCall(request.method, request.pieces, timeout, caller.ToMetadata(), completion.Callback());
  const CancelCall cancel{call.get()};
  const std::stop_callback<CancelCall> on_stop(stop, cancel);
  const std::stop_callback<CancelCall> on_failover(failover, cancel);
  while (!completion.result.has_value()) {
    co_await completion.done.Wait();
  }
  if (completion.result->error().code() == client::ErrorCode::kCancelled) {
    co_return stop.stop_requested() ? CancelledError() : FailoverError(address);
  }
  caller.Note(completion.result->error());
  if (completion.result->ok()) caller.throttle_time = std::max(caller.throttle_time, call->throttle_time());
  co_return std::move(*completion.result);
}

std::shared_ptr<client::Connection> NodePool::Lease(const std::string& address) {
  std::vector<std::shared_ptr<client::Connection>>& connections = nodes_[address].connections;
  for (const std::shared_ptr<client::Connection>& connection : connections) {
    if (connection.use_count() <= kCallsPerConnectionMax) return connection;
  }
  return connections.emplace_back(client_->NewConnection(address));
}

bool NodePool::IsCurrent(const std::string& address, const std::shared_ptr<client::Connection>& connection) {
  return std::ranges::count(nodes_[address].connections, connection) > 0;
}

Task<void> NodePool::Probe(std::string address, std::stop_token stop, bool logs) {
  Node& node = nodes_[address];
  RawRequest request;
  request.method = "/flotilla.v1.ClusterService/GetServerInfo";
  request.pieces.emplace_back();  // the request has no fields
  Caller caller = Caller::Gateway(stop);
  node.probing = true;
  const client::Result<Bytes> response = co_await Attempt(address, request, caller, kProbeTimeout);
  node.probing = false;
  if (stop.stop_requested()) co_return;

  v1::GetServerInfoResponse info;
  if (response.ok() && info.ParseFromArray(response->data(), static_cast<int>(response->size()))) {
    feature_level_ = std::max(feature_level_, info.feature_level());
  }
  const client::Error& error = response.error();
  const bool timed_out = error.code() == client::ErrorCode::kDeadlineExceeded;
  const bool responsive = !timed_out && error.code() != client::ErrorCode::kUnavailable;
  if (std::exchange(node.responsive, responsive) != responsive && logs) {
    LOG_IF(INFO, responsive) << "node responds again: address=" << address;
    LOG_IF(WARNING, !responsive) << "node does not respond: address=" << address << " error=" << error;
  }
  const bool rejected = error.code() == client::ErrorCode::kUnauthenticated;
  LOG_IF(ERROR, logs && rejected && !node.rejects_credentials)
      << "node rejects the gateway's credentials: address=" << address << " error=" << error;
  node.rejects_credentials = rejected;
  if (timed_out && AnyResponsive()) std::exchange(node.failover, std::stop_source()).request_stop();
}

bool NodePool::IsResponsive(const std::string& address) const {
  const auto found = nodes_.find(address);
  return found == nodes_.end() || found->second.responsive;
}

// After its first success the client repeats the discovery by itself.
void NodePool::StartDiscovery() {
  client::Discovery& discovery = client_->discovery();
  if (discovery.refresh_at() != MonotonicTime::max()) return;
  client_->Post([&discovery] { (void)discovery.Fetch(std::nullopt, kProbeInterval); });  // the probes report an outage
}

}  // namespace flotilla::gateway
