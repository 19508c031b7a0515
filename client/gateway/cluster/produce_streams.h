// The ProduceStreams of one client connection, one per node. Calls overlap, and are appended in the order in which they were sent.
// Event loop thread only.
//
//   const std::string address = streams.Route(topic, partition);
//   const Task<ProduceOutcome> sent = streams.Send(caller, address, std::move(call), timeout);
//   sent.Start();  // queues the call; there must be no co_await between Route and Start
//   const ProduceOutcome outcome = co_await sent;
//
// Nothing is retried here: a retry could overtake later calls, so the client retries.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/cluster/caller.h"
#include "client/gateway/cluster/node_pool.h"
#include "client/gateway/cluster/produce_encoding.h"

namespace flotilla::gateway {

struct ProduceOutcome {
  // Of the whole call.
  client::Error error;
  // Without an error: one result per item.
  std::vector<v1::ProduceResult> results;
  // The node has paused the stream for this long, because the user exceeded a quota.
  int32_t throttle_ms = 0;
};

// Outlives its tasks.
class ProduceStreams {
 public:
  // `loop` and `nodes` outlive the streams. A stream is opened on first use, and closed when it is idle.
  ProduceStreams(EventLoop& loop, NodePool& nodes) : loop_(loop), nodes_(nodes), call_ended_(loop) {}

  // The partition's leader. While the partition has calls in flight it stays on their stream, so that none is overtaken.
  std::string Route(const std::string& topic, int32_t partition) const;
  // True if Route names a former leader, which has to forward. A busy producer never leaves that node unless it awaits Drain.
  bool HasMoved(const std::string& topic, int32_t partition) const;
  // Waits until no call is in flight.
  Task<void> Drain();

  // `address` is what Route returned for each item. A timeout or cancellation also fails the other calls on the stream. `caller` outlives
  // the task.
  Task<ProduceOutcome> Send(Caller& caller, std::string address, ProduceCall call, Duration timeout);

 private:
  class NodeStream;
  struct Pin {
    std::string address;
    int in_flight = 0;
  };

  std::shared_ptr<NodeStream> StreamTo(const std::string& address, const Caller& caller);
  void AddInFlight(const std::string& address, const ProduceCall& call, int delta);

  EventLoop& loop_;
  NodePool& nodes_;
  std::map<std::string, std::shared_ptr<NodeStream>> streams_;  // by address
  std::map<std::pair<std::string, int32_t>, Pin> pins_;         // by topic and partition
  Condition call_ended_;
};

}  // namespace flotilla::gateway
