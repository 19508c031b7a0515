// The racks of the nodes, and the bytes that the gateway exchanges with those in its own rack and in others. Event loop thread only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "flotilla/v1/cluster.pb.h"

namespace flotilla::gateway {

class NodeRacks {
 public:
  struct ByteCounts {
    uint64_t local = 0;
    uint64_t remote = 0;
  };

  explicit NodeRacks(std::string own_rack) : own_rack_(std::move(own_rack)) {}

  // Only the first page of the metadata lists the nodes.
  void Learn(const v1::GetMetadataResponse& metadata) {
    if (!metadata.nodes().empty()) nodes_ = metadata.nodes();
  }

  // The rack of the preferred leader, which an election does not change. "": unknown. Valid until the next Learn.
  std::string_view Of(const v1::Partition& partition) const {
    if (partition.replicas().empty()) return {};
    const auto node = std::ranges::find(nodes_, partition.replicas(0).node_id(), &v1::Node::node_id);
    return node == nodes_.end() ? std::string_view() : node->rack();
  }

  void CountProduced(const std::string& address, uint64_t bytes) { CounterOf(address, produced_) += bytes; }
  void CountFetched(const std::string& address, uint64_t bytes) { CounterOf(address, fetched_) += bytes; }
  ByteCounts produced() const { return produced_; }
  ByteCounts fetched() const { return fetched_; }

 private:
  // An address that no node advertises has no rack.
  uint64_t& CounterOf(const std::string& address, ByteCounts& counts) const {
    const auto node = std::ranges::find(nodes_, address, &v1::Node::client_address);
    return (node == nodes_.end() ? own_rack_.empty() : node->rack() == own_rack_) ? counts.local : counts.remote;
  }

  const std::string own_rack_;
  google::protobuf::RepeatedPtrField<v1::Node> nodes_;
  ByteCounts produced_;
  ByteCounts fetched_;
};

}  // namespace flotilla::gateway
