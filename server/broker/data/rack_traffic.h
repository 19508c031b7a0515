// Counts the bytes of records that stay in this node's rack, and those that cross to another. Executor only.
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <set>
#include <string>
#include <utility>

#include "raft/node/transport.h"
#include "server/broker/caller.h"
#include "server/metadata/image.h"

namespace flotilla::broker {

// The bytes of one user's clients in one rack, on their whole way between client and replica. Indexed by Crossing.
struct ClientRackBytes {
  // Unknown: nothing crossed between nodes, and the client names no rack, or one without a node.
  enum Crossing : uint8_t { kLocal, kRemote, kUnknown };

  std::array<uint64_t, 3> produce = {};
  std::array<uint64_t, 3> fetch = {};
};

// Each array is indexed by whether the other node is in another rack.
struct RackBytes {
  std::array<uint64_t, 2> produce = {};                                         // from this node's clients to the leaders
  std::array<uint64_t, 2> fetch = {};                                           // from the replicas to this node's clients
  std::array<uint64_t, 2> replication = {};                                     // Raft's messages and snapshots that this node sends
  std::map<std::pair<std::string, std::string>, ClientRackBytes> clients = {};  // by user and rack
};

class RackTraffic final : public raft::Transport {
 public:
  // `network` outlives this.
  explicit RackTraffic(raft::Transport& network) : network_(network) {}

  void Follow(const metadata::Image& image, const std::string& own_rack);

  struct Client {
    // They stay valid. Null: the caller is a node, or this node has no rack.
    ClientRackBytes* bytes = nullptr;
    // Of the way from the client to this node.
    ClientRackBytes::Crossing crossing = ClientRackBytes::kUnknown;
  };

  Client ClientOf(const Caller& caller);
  // `replica` is 0 for this node.
  void CountAttempt(NodeId replica, uint64_t produced_bytes, uint64_t fetched_bytes, const Client& client);
  void Send(raft::Channel channel, raft::PeerMessage message) override;

  const RackBytes& bytes() const { return bytes_; }

 private:
  raft::Transport& network_;
  std::string own_rack_;
  std::set<std::string> racks_;
  std::map<NodeId, bool> remote_;  // a node that is not in the metadata yet has no known rack, and is not counted
  RackBytes bytes_;
};

}  // namespace flotilla::broker
