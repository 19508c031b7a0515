#include "client/cpp/cluster_view.h"

#include <algorithm>
#include <tuple>

#include "flotilla/v1/cluster.pb.h"

namespace flotilla::client {
namespace {

bool IsListed(const std::vector<std::string>& list, const std::string& address) {
  return std::find(list.begin(), list.end(), address) != list.end();
}

}  // namespace

void ClusterView::Learn(const v1::GetMetadataResponse& answer) {
  const MutexLock lock(mutex_);
  if (answer.nodes_size() > 0) {
    nodes_.clear();
    racks_.clear();
    // The only node is where it was reached. Its own idea of its address is wrong behind a container's port or a tunnel.
    single_node_ = answer.nodes_size() == 1;
    for (const v1::Node& node : answer.nodes()) {
      if (!node.rack().empty()) racks_[node.client_address()] = node.rack();
      if (!single_node_ && !node.client_address().empty() && node.state() != v1::NODE_STATE_DEAD) {
        nodes_[node.node_id()] = node.client_address();
      }
    }
  }
  for (const v1::TopicMetadata& metadata : answer.topics()) {
    const v1::TopicRef& ref = metadata.topic().topic();
    Topic& topic = topics_[ref.name()];
    if (topic.id != ref.topic_id()) topic = Topic{.id = ref.topic_id()};
    topic.partition_count = std::max(topic.partition_count, metadata.topic().partition_count());
    for (const v1::Partition& partition : metadata.partitions()) {
      std::vector<int32_t>& voters = topic.voters[partition.partition()] = {};
      for (const v1::Replica& replica : partition.replicas()) {
        if (replica.role() != v1::REPLICA_ROLE_LEARNER) voters.push_back(replica.node_id());
      }
      Leader& leader = topic.leaders[partition.partition()];
      if (partition.leader_epoch() >= leader.epoch) {
        leader = {.node_id = partition.leader_node_id(), .epoch = partition.leader_epoch(), .sole_replica = partition.replicas_size() == 1};
      }
    }
  }
}

void ClusterView::Learn(const v1::LeaderHint& hint) {
  const MutexLock lock(mutex_);
  if (!single_node_ && hint.node_id() != 0 && !hint.address().empty()) nodes_[hint.node_id()] = hint.address();
  const auto topic = topics_.find(hint.topic().name());
  if (topic == topics_.end()) return;
  Leader& leader = topic->second.leaders[hint.partition()];
  if (hint.leader_epoch() > leader.epoch || (leader.node_id == 0 && hint.leader_epoch() == leader.epoch)) {
    leader = {.node_id = hint.node_id(), .epoch = hint.leader_epoch()};
  }
}

void ClusterView::Avoid(const std::string& address) {
  const MutexLock lock(mutex_);
  avoided_until_[address] = clock_.Now() + kAvoidFor;
  ++first_;
}

void ClusterView::Reached(const std::string& address) {
  const MutexLock lock(mutex_);
  avoided_until_.erase(address);
}

void ClusterView::NoteOutcome(const std::string& address, const Error& error) {
  if (error.ok()) Reached(address);
  if (error.code() == ErrorCode::kUnavailable || error.code() == ErrorCode::kDeadlineExceeded) Avoid(address);
}

void ClusterView::SetState(const std::string& address, NodeState state) {
  const MutexLock lock(mutex_);
  if (state == NodeState::kLive) failed_.erase(address);
  else failed_[address] = state;
}

std::vector<std::string> ClusterView::Advertised() const {
  const MutexLock lock(mutex_);
  std::vector<std::string> addresses;
  for (const auto& [id, address] : nodes_) {
    if (!IsListed(bootstrap_, address)) addresses.push_back(address);
  }
  return addresses;
}

void ClusterView::SetVerified(std::vector<std::string> addresses) {
  const MutexLock lock(mutex_);
  verified_ = std::move(addresses);
}

std::optional<int32_t> ClusterView::PartitionCount(std::string_view topic) const {
  const MutexLock lock(mutex_);
  const auto it = topics_.find(topic);
  if (it == topics_.end() || it->second.partition_count == 0) return std::nullopt;
  return it->second.partition_count;
}

void ClusterView::Forget(std::string_view topic) {
  const MutexLock lock(mutex_);
  if (const auto it = topics_.find(topic); it != topics_.end()) topics_.erase(it);
}

std::string ClusterView::AddressFor(std::string_view topic, int32_t partition) const {
  const MutexLock lock(mutex_);
  if (const auto it = topics_.find(topic); it != topics_.end()) {
    if (const auto leader = it->second.leaders.find(partition); leader != it->second.leaders.end()) {
      // An isolated node still serves a partition that has no other replica.
      const NodeState worst = leader->second.sole_replica ? NodeState::kIsolated : NodeState::kLive;
      if (const std::string* address = UsableAddress(leader->second.node_id, worst)) return *address;
    }
  }
  const std::vector<std::string> addresses = AddressesLocked();
  return addresses.empty() ? std::string() : addresses.front();
}

std::string ClusterView::ReplicaAddressFor(std::string_view topic, int32_t partition, std::string_view rack) const {
  std::string leader = AddressFor(topic, partition);
  if (rack.empty()) return leader;
  const MutexLock lock(mutex_);
  const auto known = topics_.find(topic);
  if (IsInRack(leader, rack) || known == topics_.end() || !known->second.voters.contains(partition)) return leader;
  for (const int32_t node_id : known->second.voters.at(partition)) {
    const std::string* address = UsableAddress(node_id, NodeState::kLive);
    if (address != nullptr && IsInRack(*address, rack)) return *address;
  }
  return leader;
}

std::string ClusterView::RackOf(const std::string& address) const {
  const MutexLock lock(mutex_);
  const auto known = racks_.find(address);
  return known == racks_.end() ? std::string() : known->second;
}

const std::string* ClusterView::UsableAddress(int32_t node_id, NodeState worst) const {
  const auto node = nodes_.find(node_id);
  const bool trusted = node != nodes_.end() && (IsListed(bootstrap_, node->second) || IsListed(verified_, node->second));
  return trusted && !Avoided(node->second) && StateOf(node->second) <= worst ? &node->second : nullptr;
}

bool ClusterView::IsInRack(const std::string& address, std::string_view rack) const {
  const auto known = racks_.find(address);
  return known != racks_.end() && known->second == rack;
}

std::vector<std::string> ClusterView::Addresses() const {
  const MutexLock lock(mutex_);
  return AddressesLocked();
}

bool ClusterView::Avoided(const std::string& address) const {
  const auto it = avoided_until_.find(address);
  return it != avoided_until_.end() && clock_.Now() < it->second;
}

NodeState ClusterView::StateOf(const std::string& address) const {
  const auto it = failed_.find(address);
  return it == failed_.end() ? NodeState::kLive : it->second;
}

std::vector<std::string> ClusterView::AddressesLocked() const {
  // Bootstrap addresses first: they are what the caller is known to reach.
  std::vector<std::string> addresses = bootstrap_;
  addresses.insert(addresses.end(), verified_.begin(), verified_.end());
  if (addresses.empty()) return addresses;
  std::rotate(addresses.begin(), addresses.begin() + static_cast<std::ptrdiff_t>(first_ % addresses.size()), addresses.end());
  std::stable_sort(addresses.begin(), addresses.end(), [this](const std::string& a, const std::string& b) FLOTILLA_REQUIRES(mutex_) {
    return std::tuple(StateOf(a), Avoided(a), !IsInRack(a, rack_)) < std::tuple(StateOf(b), Avoided(b), !IsInRack(b, rack_));
  });
  return addresses;
}

}  // namespace flotilla::client
