// Counts the bytes of records that stay in this node's rack, and those that cross to another. Executor only.
#pragma once

#include <array>
#include <cstdint>
#include <map>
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
    remote_ = {{NodeId{}, false}};
    image.nodes.ForEach([&](NodeId id, const metadata::Shared<metadata::Node>& node) { remote_[id] = node->description.rack != own_rack; });
  }

  // `leader` is 0 for this node.
  void CountAttempt(NodeId leader, uint64_t produced_bytes, uint64_t fetched_bytes) {
    Count(bytes_.produce, leader, produced_bytes);
    Count(bytes_.fetch, leader, fetched_bytes);
  }

  void Send(raft::Channel channel, raft::PeerMessage message) override {
    uint64_t sent = 0;
    for (const raft::Message& part : message.messages) sent += part.bytes();
    for (const raft::SnapshotChunk& chunk : message.chunks) sent += chunk.data.size();
    Count(bytes_.replication, message.to, sent);
    network_.Send(channel, std::move(message));
  }

  const RackBytes& bytes() const { return bytes_; }

 private:
  // A node that is not in the metadata yet has no known rack, and is not counted.
  void Count(std::array<uint64_t, 2>& counts, NodeId other, uint64_t bytes) {
    if (const auto known = remote_.find(other); known != remote_.end()) counts.at(known->second ? 1 : 0) += bytes;
  }

  raft::Transport& network_;
  std::map<NodeId, bool> remote_;
  RackBytes bytes_;
};

}  // namespace flotilla::broker
