// Counts the bytes of records that stay in this node's rack, and those that cross to another. Executor only.
#pragma once

#include <array>
#include <cstdint>
#include <set>
#include <string>
#include <utility>

#include "raft/node/transport.h"
#include "server/metadata/image.h"

namespace flotilla::broker {

// Each is indexed by whether the other node is in another rack.
struct RackBytes {
  std::array<uint64_t, 2> produce = {};      // from this node's clients to the leaders
  std::array<uint64_t, 2> fetch = {};        // from the leaders to this node's clients
  std::array<uint64_t, 2> replication = {};  // Raft's messages and snapshots that this node sends
};

class RackTraffic final : public raft::Transport {
 public:
  // `network` outlives this.
  explicit RackTraffic(raft::Transport& network) : network_(network) {}

  void Follow(const metadata::Image& image, const std::string& own_rack) {
    remote_.clear();
    image.nodes.ForEach([&](NodeId id, const metadata::Shared<metadata::Node>& node) {
      if (node->description.rack != own_rack) remote_.insert(id);
    });
  }

  // `leader` is 0 for this node.
  void CountAttempt(NodeId leader, uint64_t produced_bytes, uint64_t fetched_bytes) {
    bytes_.produce.at(remote_.count(leader)) += produced_bytes;
    bytes_.fetch.at(remote_.count(leader)) += fetched_bytes;
  }

  void Send(raft::Channel channel, raft::PeerMessage message) override {
    uint64_t& sent = bytes_.replication.at(remote_.count(message.to));
    for (const raft::Message& part : message.messages) sent += part.bytes();
    for (const raft::SnapshotChunk& chunk : message.chunks) sent += chunk.data.size();
    network_.Send(channel, std::move(message));
  }

  const RackBytes& bytes() const { return bytes_; }

 private:
  raft::Transport& network_;
  std::set<NodeId> remote_;
  RackBytes bytes_;
};

}  // namespace flotilla::broker
