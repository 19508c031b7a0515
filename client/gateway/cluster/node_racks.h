// The racks of the nodes, and the bytes that the gateway exchanges with those in its own rack and in others. Event loop thread only,
// except that any thread may read the counts.
#pragma once

#include <glog/logging.h>

#include <algorithm>
#include <atomic>
#include <cstdint>
#include <string>
#include <string_view>
#include <utility>

#include "client/gateway/cluster/live_gateways.h"
#include "client/gateway/net/logging.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::gateway {

class NodeRacks {
 public:
  struct ByteCounts {
    std::atomic<uint64_t> local = 0;
    std::atomic<uint64_t> remote = 0;
  };

  explicit NodeRacks(std::string own_rack) : own_rack_(std::move(own_rack)) {}

  // Only the first page of the metadata lists the nodes.
  void Learn(const v1::GetMetadataResponse& metadata) {
    if (metadata.nodes().empty()) return;
    nodes_ = metadata.nodes();
    const bool has_racks = std::ranges::any_of(nodes_, [](const v1::Node& node) { return !node.rack().empty(); });
    if (own_rack_.empty() || !has_racks || std::ranges::count(nodes_, own_rack_, &v1::Node::rack) > 0) return;
    LOG_FIRST_N(WARNING, 1) << "no node is in this gateway's rack; check kafka.rack, also its case: rack=" << Escaped(own_rack_);
  }

  // Of one of the partition's replicas. The first is the preferred leader, which an election does not change. Valid until the next Learn.
  Location Of(const v1::Partition& partition, int replica = 0) const {
    if (replica >= partition.replicas_size()) return {};
    const auto node = std::ranges::find(nodes_, partition.replicas(replica).node_id(), &v1::Node::node_id);
    if (node == nodes_.end()) return {};
    std::string_view host = std::string_view(node->client_address()).substr(0, node->client_address().rfind(':'));
    if (host.starts_with('[')) host = host.substr(1, host.size() - 2);
    return {.rack = node->rack(), .host = host};
  }

  // `rack` is the node's.
  void CountProduced(std::string_view rack, uint64_t bytes) { (rack == own_rack_ ? produced_.local : produced_.remote) += bytes; }
  void CountFetched(std::string_view rack, uint64_t bytes) { (rack == own_rack_ ? fetched_.local : fetched_.remote) += bytes; }
  const ByteCounts& produced() const { return produced_; }
  const ByteCounts& fetched() const { return fetched_; }

 private:
  const std::string own_rack_;
  google::protobuf::RepeatedPtrField<v1::Node> nodes_;
  ByteCounts produced_;
  ByteCounts fetched_;
};

}  // namespace flotilla::gateway
