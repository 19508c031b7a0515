#include "client/gateway/cluster/gateway_registry.h"

#include <glog/logging.h>

#include <algorithm>
#include <set>
#include <utility>

#include "client/cpp/coordination.h"
#include "flotilla/v1/coordination.pb.h"
#include "storage/base/text.h"

namespace flotilla::gateway {
namespace {

constexpr char kRegistryRoot[] = "/flotilla.gateways";
constexpr std::string_view kIdsPrefix = "/flotilla.gateways/ids/";
constexpr char kEpochKey[] = "/flotilla.gateways/epoch";
// Clients are sent to a frozen gateway, or to one on a failed host, for this long. A session survives two lost renewals.
constexpr int32_t kRegistrationTtlMs = 8'000;
// A gateway that is still registered this long after its port closed is renewing its session, so it is alive behind a firewall.
constexpr Duration kClosedPortTimeout = 4 * std::chrono::milliseconds(kRegistrationTtlMs);
constexpr Duration kRefreshInterval = std::chrono::seconds(1);
constexpr Duration kRegistryCallTimeout = std::chrono::seconds(2);

std::string RegistryKey(std::string_view prefix, int32_t broker_id) { return std::string(prefix) + std::to_string(broker_id); }

// 0: the text is not a positive number.
int32_t ParseRegistryNumber(std::string_view text) { return std::max(ParseNumber<int32_t>(text).value_or(0), 0); }

}  // namespace

std::optional<GatewayInfo> ParseRegistration(int32_t broker_id, const std::string& value) {
  const size_t space = std::min(value.find(' '), value.size());
  const Result<config::Address> address = config::ParseAddress(value.substr(0, space));
  if (!address.ok()) return std::nullopt;
  return GatewayInfo{.broker_id = broker_id, .address = *address, .rack = value.substr(std::min(space + 1, value.size()))};
}

GatewayRegistry::GatewayRegistry(EventLoop& loop, Cluster& cluster, GatewayInfo self, const std::string& listener_name)
    : loop_(loop),
      cluster_(cluster),
      self_(std::move(self)),
      live_prefix_(kRegistryRoot + (listener_name.empty() ? "/live/" : "/live-" + listener_name + "/")),
      call_options_{.timeout = kRegistryCallTimeout},
      live_(1, self_),
      log_limiter_(loop.clock()) {}

Task<client::Error> GatewayRegistry::Register(std::stop_token stop) {
  Caller caller = Caller::Gateway(stop);
  StartupRetry retry(loop_, stop);
  while (true) {
    client::Error error = co_await ClaimBrokerId(caller);
    if (error.reason() == "REVISION_MISMATCH") continue;  // another gateway took the id first
    if (error.ok()) {
      const client::Error refreshed = co_await Refresh(caller);
      error = refreshed;
    }
    const bool again = co_await retry.After(error);
    if (!again) co_return error;
  }
}

Task<void> GatewayRegistry::Maintain(std::stop_token stop, std::function<void()> on_refresh) {
  on_refresh_ = std::move(on_refresh);
  Caller caller = Caller::Gateway(stop);
  TaskGroup monitor_tasks(loop_);
  while (true) {
    UpdateMonitors(monitor_tasks);
    const bool running = co_await Sleep(loop_, kRefreshInterval, stop);
    if (!running) break;
    const client::Error error = co_await Refresh(caller);
    on_refresh_();
    LOG_IF(WARNING, !error.ok() && !stop.stop_requested() && log_limiter_.Allow(std::string(error.reason())))
        << "cannot refresh the list of gateways: " << error;
  }
  for (auto& row : monitors_) row.second.stop.request_stop();
  co_await monitor_tasks.Join();
  co_await Deregister();
}

Task<client::Error> GatewayRegistry::ClaimBrokerId(Caller& caller) {
  const client::Result<Entries> owners = co_await Read(caller, kIdsPrefix);
  if (!owners.ok()) co_return owners.error();
  const std::string address = config::ToString(self_.address);
  for (const auto& owner : *owners) {
    if (owner.second != address || (self_.broker_id != 0 && self_.broker_id != owner.first)) continue;
    self_.broker_id = owner.first;
    co_return client::Error();
  }
  v1::PutRequest request;
  int32_t id = self_.broker_id;
  if (id == 0) {
    id = 1;
    while (owners->contains(id)) ++id;
    request.set_expected_revision(0);
  }
  request.set_key(RegistryKey(kIdsPrefix, id));
  request.set_value(address);
  v1::PutResponse response;
  const client::Error error = co_await cluster_.Call(caller, request, response, call_options_);
  if (error.ok()) self_.broker_id = id;
  co_return error;
}

Task<client::Error> GatewayRegistry::Refresh(Caller& caller) {
  const client::Error renewed = co_await RenewSession(caller);
  if (!renewed.ok()) co_return renewed;
  const client::Result<Entries> entries = co_await Read(caller, live_prefix_);
  if (!entries.ok()) co_return entries.error();
  SetPeers(*entries);
  // A key from before a restart belongs to the old session, and is replaced.
  if (!registered_ || !entries->contains(self_.broker_id)) {
    const client::Error error = co_await PutLiveKey(caller);
    if (!error.ok()) co_return error;
  }
  co_return co_await SyncEpoch(caller);
}

// Gateways may overwrite each other's number. Each restores the largest that it knows, also after the key was lost.
Task<client::Error> GatewayRegistry::SyncEpoch(Caller& caller) {
  v1::GetRequest request;
  request.set_key(kEpochKey);
  v1::GetResponse stored;
  const client::Error error = co_await cluster_.Call(caller, request, stored, call_options_);
  if (!error.ok()) co_return error;
  const int32_t stored_epoch = ParseRegistryNumber(stored.entry().value());
  epoch_ = std::max(epoch_, stored_epoch);
  if (std::exchange(live_changed_, false) && epoch_ < INT32_MAX) ++epoch_;
  if (epoch_ == stored_epoch) co_return client::Error();
  v1::PutRequest put;
  put.set_key(kEpochKey);
  put.set_value(std::to_string(epoch_));
  v1::PutResponse response;
  co_return co_await cluster_.Call(caller, put, response, call_options_);
}

Task<client::Error> GatewayRegistry::RenewSession(Caller& caller) {
  if (!session_.empty()) {
    v1::KeepAliveRequest renewal;
    renewal.set_path(kRegistryRoot);
    renewal.set_session(session_);
    v1::KeepAliveResponse renewed;
    const client::Error error = co_await cluster_.Call(caller, renewal, renewed, call_options_);
    if (error.reason() != client::reasons::kSessionNotFound) co_return error;
  }
  registered_ = false;
  v1::OpenSessionRequest request;
  request.set_path(kRegistryRoot);
  request.set_ttl_ms(kRegistrationTtlMs);
  request.set_owner("flotilla-gateway " + std::to_string(self_.broker_id));
  v1::OpenSessionResponse response;
  const client::Error opened = co_await cluster_.Call(caller, request, response, call_options_);
  session_ = response.session();
  co_return opened;
}

Task<client::Error> GatewayRegistry::PutLiveKey(Caller& caller) {
  // Another gateway may have taken over the id since the last claim. The id must be ours again after a restart, and not theirs.
  const client::Error claimed = co_await ClaimBrokerId(caller);
  if (!claimed.ok()) co_return claimed;
  v1::PutRequest request;
  request.set_key(RegistryKey(live_prefix_, self_.broker_id));
  request.set_value(config::ToString(self_.address) + (self_.rack.empty() ? "" : " ") + self_.rack);
  request.set_session(session_);
  v1::PutResponse response;
  const client::Error error = co_await cluster_.Call(caller, request, response, call_options_);
  registered_ = error.ok();
  co_return error;
}

Task<client::Result<GatewayRegistry::Entries>> GatewayRegistry::Read(Caller& caller, std::string_view prefix) {
  v1::RangeRequest request;
  request.set_prefix(std::string(prefix));
  Entries entries;
  do {
    v1::RangeResponse response;
    const client::Error error = co_await cluster_.Call(caller, request, response, call_options_);
    if (!error.ok()) co_return error;
    for (const v1::KeyValue& entry : response.entries()) {
      const int32_t id = ParseRegistryNumber(std::string_view(entry.key()).substr(prefix.size()));
      if (id != 0) entries[id] = entry.value();
    }
    request.set_page_token(response.next_page_token());
  } while (!request.page_token().empty());
  co_return std::move(entries);
}

Task<void> GatewayRegistry::Deregister() {
  if (session_.empty()) co_return;
  Caller caller = Caller::Gateway(std::stop_token());
  v1::CloseSessionRequest request;
  request.set_path(kRegistryRoot);
  request.set_session(session_);
  v1::CloseSessionResponse response;
  const client::Error error = co_await cluster_.Call(caller, request, response, call_options_);
  LOG_IF(WARNING, !error.ok()) << "cannot deregister; the registration will expire: " << error;
}

void GatewayRegistry::SetPeers(const Entries& entries) {
  peers_.clear();
  for (const auto& [id, value] : entries) {
    const std::optional<GatewayInfo> other = ParseRegistration(id, value);
    if (!other.has_value()) continue;
    if (id == self_.broker_id) {
      LOG_IF(ERROR, registered_ && other->address != self_.address && log_limiter_.Allow("duplicate id"))
          << "another gateway has this broker id; restart this one without kafka.broker_id, or with another: broker_id=" << id
          << " other=" << config::ToString(other->address);
      continue;
    }
    // Remote clients cannot reach a gateway that somebody runs on loopback against the same cluster.
    if (config::IsLoopback(other->address.host) && !config::IsLoopback(self_.address.host)) continue;
    peers_.push_back(*other);
  }
  UpdateLive();
}

void GatewayRegistry::UpdateMonitors(TaskGroup& tasks) {
  std::set<std::string> addresses;
  for (const GatewayInfo& peer : peers_) {
    const std::string address = config::ToString(peer.address);
    addresses.insert(address);
    if (monitors_.contains(address)) continue;
    PortMonitorOptions options{.address = peer.address,
                               .closed_timeout = kClosedPortTimeout,
                               .on_change = [this, address](PortState state) { OnPortChange(address, state); }};
    tasks.Spawn(MonitorPort(loop_, std::move(options), monitors_[address].stop.get_token()));
  }
  for (auto& [address, monitor] : monitors_) {
    if (!addresses.contains(address)) monitor.stop.request_stop();
  }
  std::erase_if(monitors_, [](const auto& row) { return row.second.stop.stop_requested(); });
}

void GatewayRegistry::OnPortChange(const std::string& address, PortState state) {
  LOG_IF(INFO, state == PortState::kOpen) << "another gateway accepts connections: address=" << address;
  LOG_IF(INFO, state == PortState::kClosed) << "another gateway refuses connections: address=" << address;
  monitors_.at(address).state = state;
  UpdateLive();
}

void GatewayRegistry::UpdateLive() {
  std::vector<GatewayInfo> gateways(1, self_);
  for (const GatewayInfo& peer : peers_) {
    const auto monitor = monitors_.find(config::ToString(peer.address));
    if (monitor == monitors_.end() || monitor->second.state != PortState::kClosed) gateways.push_back(peer);
  }
  std::sort(gateways.begin(), gateways.end(), [](const GatewayInfo& a, const GatewayInfo& b) { return a.broker_id < b.broker_id; });
  LOG_IF(INFO, gateways != live_) << "the live gateways changed: count=" << gateways.size();
  live_changed_ = live_changed_ || gateways != live_;
  live_ = std::move(gateways);
  if (on_refresh_) on_refresh_();
}

}  // namespace flotilla::gateway
