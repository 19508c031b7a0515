// Calls and streams to the nodes of a cluster, for an owner that polls. gRPC's threads only queue what arrives, so the Flotilla reader and
// writer have no locks. Every call can be repeated, so it ends as soon as its node has failed. One thread at a time.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/copy/chunk.h"
#include "client/cpp/client.h"

namespace flotilla::copy {

using CallId = uint64_t;

struct Arrival {
  CallId call = 0;
  // Absent: the stream has ended, or the unary call has failed.
  std::optional<Bytes> message = {};
  Error error = {};  // without a message; never OK then
};

class NodeCalls {
 public:
  // `client` outlives this. The connections are its own, so the client's other calls do not queue behind records.
  explicit NodeCalls(client::Client& client);
  ~NodeCalls();
  NodeCalls(const NodeCalls&) = delete;
  NodeCalls& operator=(const NodeCalls&) = delete;

  // A replica in `rack`, or else the partition's leader, or else any node, which forwards. Unknown leaders are looked up in the background.
  std::string AddressFor(const std::string& topic, int32_t partition, std::string_view rack = {});

  // A unary call, which has one arrival.
  CallId Call(const std::string& address, const std::string& method, std::string request, Duration timeout);
  // A stream with `only_request`, or else with requests by Write.
  CallId OpenStream(const std::string& address, const std::string& method, std::optional<std::string> only_request);
  // Queues a request. `tag` is for DropWrites, and is not 0.
  void Write(CallId stream, uint64_t tag, std::vector<Bytes> pieces);
  // Drops the requests with this tag that are not sent yet.
  void DropWrites(CallId stream, uint64_t tag);
  // Arrivals that are queued may still follow.
  void Cancel(CallId call);

  // Waits up to `timeout` for an arrival, and returns about `bytes_max`. Streams are paused while 8 MiB wait here.
  std::vector<Arrival> Poll(size_t bytes_max, Duration timeout);

 private:
  class Inbox;
  class StreamArrivals;
  struct OpenCall {
    std::string address;
    std::shared_ptr<client::PendingCall> unary = {};
    std::shared_ptr<client::Stream> stream = {};
  };

  client::Connection& ConnectionTo(const std::string& address);

  client::Client& client_;
  const std::shared_ptr<Inbox> inbox_;
  std::map<std::string, std::shared_ptr<client::Connection>> connections_;
  std::map<CallId, OpenCall> calls_;
  CallId last_call_ = 0;
};

}  // namespace flotilla::copy
