#include "server/broker/data/rack_traffic.h"

#include "server/security/limits.h"
#include "server/security/permission.h"

namespace flotilla::broker {

void RackTraffic::Follow(const metadata::Image& image, const std::string& own_rack) {
  own_rack_ = own_rack;
  racks_.clear();
  remote_ = {{NodeId{}, false}};
  image.nodes.ForEach([&](NodeId id, const metadata::Shared<metadata::Node>& node) {
    remote_[id] = node->description.rack != own_rack;
    if (!node->description.rack.empty()) racks_.insert(node->description.rack);
  });
}

RackTraffic::Client RackTraffic::ClientOf(const Caller& caller) {
  if (own_rack_.empty() || caller.principal.empty()) return {};
  std::pair<std::string, std::string> key(security::UserOf(caller.principal), caller.rack);
  // Clients choose their racks' names, so only those of the nodes are kept beyond the limit.
  if (bytes_.clients.size() >= security::limits::kRackUsersMax && !bytes_.clients.contains(key)) {
    key = {std::string(security::kOthers), racks_.contains(caller.rack) ? caller.rack : ""};
  }
  Client client{.bytes = &bytes_.clients[std::move(key)]};
  if (!racks_.contains(caller.rack)) return client;
  client.crossing = caller.rack == own_rack_ && !caller.crosses_racks ? ClientRackBytes::kLocal : ClientRackBytes::kRemote;
  return client;
}

void RackTraffic::CountAttempt(NodeId replica, uint64_t produced_bytes, uint64_t fetched_bytes, const Client& client) {
  const auto remote = remote_.find(replica);
  if (remote == remote_.end()) return;
  bytes_.produce.at(remote->second ? 1 : 0) += produced_bytes;
  bytes_.fetch.at(remote->second ? 1 : 0) += fetched_bytes;
  if (client.bytes == nullptr) return;
  const ClientRackBytes::Crossing crossing = remote->second ? ClientRackBytes::kRemote : client.crossing;
  client.bytes->produce.at(crossing) += produced_bytes;
  client.bytes->fetch.at(crossing) += fetched_bytes;
}

void RackTraffic::Send(raft::Channel channel, raft::PeerMessage message) {
  uint64_t sent = 0;
  for (const raft::Message& part : message.messages) sent += part.bytes();
  for (const raft::SnapshotChunk& chunk : message.chunks) sent += chunk.data.size();
  if (const auto remote = remote_.find(message.to); remote != remote_.end()) bytes_.replication.at(remote->second ? 1 : 0) += sent;
  network_.Send(channel, std::move(message));
}

}  // namespace flotilla::broker
