// A producer's ProduceStream to one node, with the batches that are queued or in flight on it.
#pragma once

#include <deque>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "client/cpp/producer_core.h"

namespace flotilla::client {

class ProducerCore::NodeStream final : public StreamEvents, public std::enable_shared_from_this<NodeStream> {
 public:
  NodeStream(std::weak_ptr<ProducerCore> core, std::string to) : address(std::move(to)), core_(std::move(core)) {}

  void OnMessage(Bytes message) override {
    if (const auto core = core_.lock()) core->OnMessage(shared_from_this(), message);
  }
  void OnWritten() override {
    if (const auto core = core_.lock()) core->OnWritten(shared_from_this());
  }
  void OnEnd(const Error& error) override {
    if (const auto core = core_.lock()) core->OnEnd(shared_from_this(), error);
  }

  const std::string address;
  // Guarded by the core's mutex.
  std::shared_ptr<Stream> stream;
  std::deque<Outgoing> queue;
  size_t unanswered_bytes = 0;
  std::deque<size_t> waiting;  // lanes whose batch is due, for answers; entries may be out of date
  bool writing = false;
  bool ended = false;
  bool answered = false;                  // the node is alive
  std::map<int64_t, Written> unanswered;  // by correlation id, which is the order of sending
 private:
  const std::weak_ptr<ProducerCore> core_;
};

}  // namespace flotilla::client
