// The ProduceStreams of one client connection, one per node. Requests overlap, and are appended in the order in which they were sent.
// Event loop thread only.
//
//   call.address = streams.Route(topic, partition);
//   Task<client::Result<v1::ProduceResponse>> sent = streams.Send(caller, std::move(call));
//   sent.Start();  // queues the request; there must be no co_await between Route and Start
//   const client::Result<v1::ProduceResponse> response = co_await sent;
//
// Nothing is retried here: a retry could overtake later requests, so the client retries.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/cluster/caller.h"
#include "client/gateway/cluster/node_pool.h"
#include "flotilla/v1/produce.pb.h"

namespace flotilla::gateway {

struct ProduceCall {
  // What Route returned for each of `partitions`.
  std::string address;
  std::string topic;
  std::vector<int32_t> partitions;
  // The pieces of a serialized v1::ProduceRequest. Large pieces are not copied.
  std::vector<Bytes> request;
  Duration timeout = std::chrono::seconds(25);
};

// Outlives its tasks.
class ProduceStreams {
 public:
  // `loop` and `nodes` outlive the streams. A stream is opened on first use, and closed when it is idle.
  ProduceStreams(EventLoop& loop, NodePool& nodes) : loop_(loop), nodes_(nodes) {}

  // The partition's leader. While the partition has requests in flight it stays on their stream, so that none is overtaken.
  std::string Route(const std::string& topic, int32_t partition) const;
  // An error is of the whole request. A timeout or cancellation also fails the other requests on the stream. `caller` outlives the task.
  Task<client::Result<v1::ProduceResponse>> Send(Caller& caller, ProduceCall call);

 private:
  class NodeStream;
  struct Pin {
    std::string address;
    int in_flight = 0;
  };

  std::shared_ptr<NodeStream> StreamTo(const std::string& address, const Caller& caller);
  void AddInFlight(const ProduceCall& call, int delta);

  EventLoop& loop_;
  NodePool& nodes_;
  std::map<std::string, std::shared_ptr<NodeStream>> streams_;  // by address
  std::map<std::pair<std::string, int32_t>, Pin> pins_;         // by topic and partition
};

}  // namespace flotilla::gateway
