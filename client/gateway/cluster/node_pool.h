// An event loop's own gRPC connections to the nodes, and calls on them as coroutines. Event loop thread only.
// The C++ client knows the addresses and the partition leaders, and detects failed nodes.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <stop_token>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cpp/client.h"
#include "client/cpp/node_monitor.h"
#include "client/gateway/cluster/caller.h"
#include "client/gateway/cluster/node_racks.h"
#include "client/gateway/net/wait.h"
#include "storage/base/bytes.h"

namespace flotilla::gateway {

struct RawRequest {
  // As "/flotilla.v1.ConsumeService/Fetch".
  std::string method;
  // The pieces of the serialized message; at least one. Large pieces are not copied.
  std::vector<Bytes> pieces;
  // As IsIdempotent (proto/methods.h) says. Any other call is retried only if it was certainly not applied.
  bool idempotent = false;
};

class NodePool {
 public:
  // `loop` outlives the pool, and `client` does unless it is replaced.
  NodePool(EventLoop& loop, client::Client& client, std::string own_rack = "")
      : loop_(loop), client_(&client), racks_(std::move(own_rack)) {}

  // Follows the state of all nodes until `stop`. Of the pools that share a client, only the primary one logs and discovers nodes.
  Task<void> Monitor(std::stop_token stop, bool is_primary);
  // The highest that a probe has seen.
  int32_t feature_level() const { return feature_level_; }
  bool AnyResponsive() const;
  // True if every node that responds rejects the gateway's credentials.
  bool CredentialsRejected() const;
  // New calls use the TLS keys of `client`. Calls in flight finish on their connections, which do not need the previous client.
  void ReplaceClient(client::Client& client);

  // The partition's leader if it is known and responds, else another node, which forwards.
  std::string LeaderOf(std::string_view topic, int32_t partition) const { return client_->view().AddressFor(topic, partition); }
  // Where to fetch for `caller`: as LeaderOf, but a replica in the gateway's rack if the client has named a rack.
  std::string ReplicaOf(std::string_view topic, int32_t partition, const Caller& caller) const {
    return client_->view().ReplicaAddressFor(topic, partition, caller.rack.empty() ? std::string_view() : client_->options().rack);
  }
  // Learns leaders from responses.
  client::ClusterView& view() { return client_->view(); }
  NodeRacks& racks() { return racks_; }

  // One call to one node. CANCELLED after `caller.stop`; CONNECTION_LOST if the node fails. `request` and `caller` outlive the task.
  Task<client::Result<Bytes>> Attempt(std::string address, const RawRequest& request, Caller& caller, Duration timeout);

  // A connection with capacity for another call or stream. Hold the pointer until that has ended, on the event loop thread.
  std::shared_ptr<client::Connection> Lease(const std::string& address);
  // False: the leased connection belongs to a client that was replaced.
  bool IsCurrent(const std::string& address, const std::shared_ptr<client::Connection>& connection);

 private:
  EventLoop& loop_;
  client::Client* client_;  // never null
  NodeRacks racks_;
  std::map<std::string, std::vector<std::shared_ptr<client::Connection>>> connections_;
  std::map<std::string, client::NodeStatus> statuses_;
  int32_t feature_level_ = 0;
};

client::Error CancelledError();

}  // namespace flotilla::gateway
