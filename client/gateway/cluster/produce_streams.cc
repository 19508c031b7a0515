#include "client/gateway/cluster/produce_streams.h"

#include <optional>
#include <vector>

namespace flotilla::gateway {
namespace {

// A node limits its open streams, and each costs memory on both sides.
constexpr Duration kStreamIdleTimeout = std::chrono::seconds(30);

client::Error StreamClosed(const std::string& address, const std::string& cause) {
  return client::Error(client::ErrorCode::kUnavailable, client::reasons::kConnectionLost, client::Retry::kIfIdempotent,
                       address + ": the produce stream was closed: " + cause);
}

}  // namespace

class ProduceStreams::NodeStream : public std::enable_shared_from_this<NodeStream> {
 public:
  NodeStream(EventLoop& loop, NodePool& nodes, std::string address, std::string user)
      : loop_(loop),
        nodes_(nodes),
        address_(std::move(address)),
        user_(std::move(user)),
        on_failover_(nodes.FailoverToken(address_), Failover{this}) {}
  ~NodeStream() { Close(CancelledError()); }

  void Open(const client::Metadata& metadata) {
    connection_ = nodes_.Lease(address_);
    stream_ = connection_->Open("/flotilla.v1.ProduceService/ProduceStream", metadata, std::make_shared<Events>(loop_, weak_from_this()));
  }
  // A stream with replaced TLS keys stays in use while it has requests in flight, which a new stream could overtake.
  bool IsOpenFor(const Caller& caller) const {
    return stream_ != nullptr && user_ == caller.user && (!pending_.empty() || nodes_.IsCurrent(address_, connection_));
  }

  // The stream is open. `call` outlives the task.
  Task<ProduceOutcome> Exchange(const ProduceCall& call, std::stop_token stop, MonotonicTime deadline) {
    Pending pending(loop_, call.items.size());
    const int64_t id = next_correlation_id_++;
    pending_[id] = &pending;
    idle_timer_.reset();
    stream_->Write(EncodeProduceCall(id, call), /*more_follows=*/false);
    co_await pending.done.Wait(stop, deadline);
    if (!pending.result.has_value()) Close(StreamClosed(address_, stop.stop_requested() ? "cancelled" : "a request timed out"));
    co_return std::move(*pending.result);
  }

 private:
  struct Pending {
    Pending(EventLoop& loop, size_t item_count) : done(loop), items(item_count) {}
    Condition done;
    size_t items;
    std::optional<ProduceOutcome> result;
  };

  struct Failover {
    void operator()() const { self->Close(FailoverError(self->address_)); }
    NodeStream* self;
  };

  // Passes events from gRPC's threads to the event loop.
  class Events final : public client::StreamEvents {
   public:
    Events(EventLoop& loop, std::weak_ptr<NodeStream> target) : loop_(loop), target_(std::move(target)) {}

    void OnMessage(Bytes message) override {
      loop_.Post([target = target_, message] {
        if (const auto alive = target.lock()) alive->Receive(message);
      });
    }
    void OnEnd(const client::Error& error) override {
      loop_.Post([target = target_, error] {
        if (const auto alive = target.lock()) alive->End(error);
      });
    }

   private:
    EventLoop& loop_;
    const std::weak_ptr<NodeStream> target_;
  };

  void Receive(const Bytes& bytes) {
    if (stream_ == nullptr) return;
    v1::ProduceStreamResponse message;
    if (!message.ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
      return Close(StreamClosed(address_, "a response does not decode"));
    }
    stream_->Read();
    Complete(message);
    for (v1::ProduceStreamResponse& next : *message.mutable_more()) Complete(next);
  }

  void Complete(v1::ProduceStreamResponse& message) {
    const auto found = pending_.find(message.correlation_id());
    if (found == pending_.end()) return;  // a heartbeat
    Pending& pending = *found->second;
    if (!message.has_error() && std::cmp_not_equal(message.response().results_size(), pending.items)) {
      return Close(StreamClosed(address_, "a response lacks results"));
    }
    ProduceOutcome& outcome = pending.result.emplace();
    outcome.throttle_ms = message.throttle_ms();
    if (message.has_error()) outcome.error = client::Error::From(message.error());
    else outcome.response.Swap(message.mutable_response());
    for (const v1::LeaderHint& hint : outcome.response.leaders()) nodes_.view().Learn(hint);
    pending.done.NotifyAll();
    pending_.erase(found);
    if (pending_.empty()) idle_timer_.emplace(loop_, loop_.Now() + kStreamIdleTimeout, [this] { Close(CancelledError()); });
  }

  void End(const client::Error& error) {
    if (stream_ != nullptr && error.code() == client::ErrorCode::kUnavailable) nodes_.view().Avoid(address_);
    Close(error.ok() ? StreamClosed(address_, "the node ended it") : error);
  }

  // Fails the requests in flight.
  void Close(const client::Error& error) {
    if (stream_ == nullptr) return;
    std::exchange(stream_, nullptr)->Cancel();
    connection_.reset();
    idle_timer_.reset();
    for (const auto& [id, pending] : pending_) {
      pending->result.emplace().error = error;
      pending->done.NotifyAll();
    }
    pending_.clear();
  }

  EventLoop& loop_;
  NodePool& nodes_;
  const std::string address_;
  const std::string user_;
  std::shared_ptr<client::Connection> connection_;
  std::shared_ptr<client::Stream> stream_;  // null: closed
  int64_t next_correlation_id_ = 1;
  std::map<int64_t, Pending*> pending_;  // by correlation id
  std::optional<Timer> idle_timer_;
  std::stop_callback<Failover> on_failover_;
};

std::string ProduceStreams::Route(const std::string& topic, int32_t partition) const {
  const auto pin = pins_.find({topic, partition});
  return pin != pins_.end() ? pin->second.address : nodes_.LeaderOf(topic, partition);
}

bool ProduceStreams::HasMoved(const std::string& topic, int32_t partition) const {
  const auto pin = pins_.find({topic, partition});
  return pin != pins_.end() && pin->second.address != nodes_.LeaderOf(topic, partition);
}

Task<void> ProduceStreams::Drain() {
  while (!pins_.empty()) {
    co_await call_ended_.Wait();
  }
}

Task<ProduceOutcome> ProduceStreams::Send(Caller& caller, std::string address, ProduceCall call, Duration timeout) {
  const std::shared_ptr<NodeStream> stream = StreamTo(address, caller);
  const Task<ProduceOutcome> exchange = stream->Exchange(call, caller.stop, loop_.Now() + timeout);
  AddInFlight(address, call, 1);
  for (const ProduceItem& item : call.items) nodes_.racks().CountProduced(address, item.content.size());
  ProduceOutcome outcome = co_await exchange;
  AddInFlight(address, call, -1);
  call_ended_.NotifyAll();
  caller.Note(outcome.error);
  co_return std::move(outcome);
}

std::shared_ptr<ProduceStreams::NodeStream> ProduceStreams::StreamTo(const std::string& address, const Caller& caller) {
  std::shared_ptr<NodeStream>& stream = streams_[address];
  if (stream == nullptr || !stream->IsOpenFor(caller)) {
    stream = std::make_shared<NodeStream>(loop_, nodes_, address, caller.user);
    stream->Open(caller.ToMetadata());
  }
  return stream;
}

void ProduceStreams::AddInFlight(const std::string& address, const ProduceCall& call, int delta) {
  for (const ProduceItem& item : call.items) {
    const auto pin = pins_.try_emplace({call.topic, item.partition}, Pin{.address = address}).first;
    pin->second.in_flight += delta;
    if (pin->second.in_flight == 0) pins_.erase(pin);
  }
}

}  // namespace flotilla::gateway
