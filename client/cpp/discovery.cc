#include "client/cpp/discovery.h"

#include <netdb.h>

#include <algorithm>
#include <array>
#include <functional>
#include <memory>
#include <set>
#include <thread>
#include <utility>

#include "flotilla/v1/cluster.pb.h"
#include "proto/methods.h"

namespace flotilla::client {
namespace {

constexpr Duration kDiscoverEvery = std::chrono::seconds(30);
constexpr Duration kDiscoverTimeout = std::chrono::seconds(2);
// While no node is known, the client cannot fail over.
constexpr Duration kDiscoverAgainAfter = std::chrono::milliseconds(250);
// The one-time cost of an advertised address that drops packets. Also the DNS timeout of the client's thread.
constexpr Duration kDiscoverWait = std::chrono::milliseconds(200);

// As "IP:PORT". Empty for a target of gRPC's, such as "unix:/run/flotilla.sock".
std::set<std::string> IpAddressesOf(const std::string& address) {
  const size_t colon = address.find(':');
  if (colon == std::string::npos || colon != address.rfind(':') || address.starts_with("unix")) return {};
  addrinfo hints{};
  hints.ai_socktype = SOCK_STREAM;
  addrinfo* list = nullptr;
  if (getaddrinfo(address.substr(0, colon).c_str(), address.substr(colon + 1).c_str(), &hints, &list) != 0) return {};
  const std::unique_ptr<addrinfo, decltype(&freeaddrinfo)> owner(list, &freeaddrinfo);
  std::set<std::string> found;
  for (const addrinfo* one = list; one != nullptr; one = one->ai_next) {
    std::array<char, NI_MAXHOST> host{};
    if (getnameinfo(one->ai_addr, one->ai_addrlen, host.data(), host.size(), nullptr, 0, NI_NUMERICHOST) != 0) continue;
    const std::string ip = host.data();
    found.insert((one->ai_family == AF_INET6 ? "[" + ip + "]" : ip) + address.substr(colon));
  }
  return found;
}

std::map<std::string, std::string> ResolveBootstrap(const std::vector<std::string>& bootstrap) {
  std::map<std::string, std::string> authorities;
  for (const std::string& name : bootstrap) {
    const std::set<std::string> addresses = IpAddressesOf(name);
    if (addresses.size() < 2) continue;
    for (const std::string& address : addresses) authorities.emplace(address, name);
  }
  for (const std::string& address : bootstrap) authorities.erase(address);
  return authorities;
}

// Whether it is a host name rather than an IP address.
bool MayBeDnsName(const std::string& address) {
  return !address.starts_with('[') && address.find_first_not_of("0123456789.:") != std::string::npos;
}

}  // namespace

Error Discovery::Fetch(const std::optional<std::string>& topic, std::optional<Duration> timeout) {
  v1::GetMetadataRequest request;
  if (topic) request.add_topics()->set_name(*topic);
  request.set_nodes_only(!topic);
  v1::GetMetadataResponse response;
  Error error = client_.Call(request, &response, {.timeout = timeout});
  if (error.ok()) {
    client_.view().Learn(response);
    std::unique_lock lock(mutex_);
    if (std::exchange(cluster_id_, response.cluster_id()) != response.cluster_id()) candidates_.clear();
    const bool first = refresh_at_ == MonotonicTime::max();
    if (first) refresh_at_ = client_.clock().Now() + kDiscoverEvery;
    lock.unlock();
    if (first) client_.Post([this] { ResolveNames(); });
  } else if (error.retry() != Retry::kNever) {
    client_.Post([this] {  // on the client's thread, which then waits for the new time
      const std::lock_guard lock(mutex_);
      if (cluster_id_.empty()) refresh_at_ = std::min(refresh_at_, client_.clock().Now() + kDiscoverAgainAfter);
    });
  }
  ProbeCandidates(/*verified_too=*/false);  // also after a failure: a node that was down may be the only one now
  if (topic && error.ok()) AwaitNewCandidates();
  return error;
}

void Discovery::RefreshInBackground(const std::string& topic, Duration age_min) {
  std::unique_lock lock(mutex_);
  MonotonicTime& refreshed_at = refreshed_at_.try_emplace(topic, MonotonicTime::min()).first->second;
  if (refreshed_at > client_.clock().Now() - age_min) return;
  refreshed_at = MonotonicTime::max();
  lock.unlock();
  client_.Post([this, topic] {
    std::unique_lock started(mutex_);
    refreshed_at_[topic] = client_.clock().Now();
    started.unlock();
    if (topic.empty()) FetchAllTopics();
    else (void)client_.RefreshTopic(topic, kDiscoverTimeout);
  });
}

void Discovery::FetchAllTopics() {
  if (!Fetch(std::nullopt, client_.options().attempt_timeout).ok()) return;
  v1::GetMetadataRequest request;
  do {
    v1::GetMetadataResponse response;
    if (!client_.Call(request, &response, {.timeout = client_.options().attempt_timeout}).ok()) return;
    client_.view().Learn(response);
    request.set_page_token(response.next_page_token());
  } while (!request.page_token().empty());
}

MonotonicTime Discovery::refresh_at() const {
  const std::lock_guard lock(mutex_);
  return refresh_at_;
}

void Discovery::Refresh() {
  {
    const std::lock_guard lock(mutex_);
    refresh_at_ = client_.clock().Now() + kDiscoverEvery;
  }
  (void)Fetch(std::nullopt, kDiscoverTimeout);  // producers and consumers report an outage themselves
  ResolveNames();
  ProbeCandidates(/*verified_too=*/true);
}

std::string Discovery::AuthorityOf(const std::string& address) const {
  const std::lock_guard lock(mutex_);
  const auto found = authorities_.find(address);
  return found == authorities_.end() ? std::string() : found->second;
}

void Discovery::ResolveNames() {
  const std::vector<std::string>& bootstrap = client_.view().bootstrap();
  if (std::none_of(bootstrap.begin(), bootstrap.end(), MayBeDnsName)) return;
  if (!resolving_.valid()) {
    // getaddrinfo cannot be cancelled, and must not hold up the end of the client.
    std::packaged_task<Authorities()> task([bootstrap] { return ResolveBootstrap(bootstrap); });
    resolving_ = task.get_future();
    std::thread(std::move(task)).detach();
  }
  if (resolving_.wait_for(kDiscoverWait) != std::future_status::ready) return;  // the next Refresh takes the result
  {
    const std::lock_guard lock(mutex_);
    authorities_ = resolving_.get();
  }
  ProbeCandidates(/*verified_too=*/false);
}

void Discovery::ProbeCandidates(bool verified_too) {
  std::vector<std::string> to_probe;
  {
    const std::lock_guard lock(mutex_);
    std::vector<std::string> addresses = client_.view().Advertised();
    for (const auto& [address, name] : authorities_) addresses.push_back(address);
    std::erase_if(candidates_, [&](const auto& row) { return std::count(addresses.begin(), addresses.end(), row.first) == 0; });
    const Candidate fresh{.awaited_until = client_.clock().Now() + kDiscoverWait};
    for (const std::string& address : addresses) {
      Candidate& candidate = candidates_.try_emplace(address, fresh).first->second;
      if ((verified_too || !candidate.verified) && !std::exchange(candidate.probing, true)) to_probe.push_back(address);
    }
    PublishLocked();
  }
  for (const std::string& address : to_probe) {
    const auto probed = std::bind_front(&Discovery::OnProbed, this, address);
    client_.ConnectionTo(address)
        ->StartCall(PathOf<v1::GetServerInfoRequest>(), {Bytes()}, kDiscoverEvery, {}, probed)
        ->set_mode(CallMode::kIdle);
  }
}

void Discovery::OnProbed(const std::string& address, const Result<Bytes>& response) {
  v1::GetServerInfoResponse info;
  const bool answered = response.ok() && info.ParseFromArray(response->data(), static_cast<int>(response->size()));
  const std::lock_guard lock(mutex_);
  const auto found = candidates_.find(address);
  if (found == candidates_.end()) return;
  Candidate& candidate = found->second;
  candidate.probing = false;
  candidate.awaited_until = {};
  if (answered) candidate.verified = info.cluster_id() == cluster_id_;  // a node that is down stays verified
  PublishLocked();
  probed_.notify_all();
}

void Discovery::AwaitNewCandidates() {
  std::unique_lock lock(mutex_);
  while (true) {
    MonotonicTime until{};
    for (const auto& [address, candidate] : candidates_) until = std::max(until, candidate.awaited_until);
    if (until <= client_.clock().Now()) return;
    probed_.wait_until(lock, until);
  }
}

void Discovery::PublishLocked() {
  std::vector<std::string> verified;
  for (const auto& [address, candidate] : candidates_) {
    if (candidate.verified) verified.push_back(address);
  }
  client_.view().SetVerified(std::move(verified));
}

}  // namespace flotilla::client
