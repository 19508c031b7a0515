#include "client/gateway/cluster/produce_streams.h"

#include <algorithm>
#include <optional>
#include <vector>

#include "client/gateway/cluster/limits.h"
#include "proto/methods.h"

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
  NodeStream(EventLoop& loop, NodePool& nodes, std::string address, const Caller& caller)
      : loop_(loop), nodes_(nodes), address_(std::move(address)), user_(caller.user), credential_id_(caller.credential_id) {}
  ~NodeStream() { Close(CancelledError()); }

  void Open(const client::Metadata& metadata) {
    connection_ = nodes_.Lease(address_);
    stream_ = connection_->Open(PathOf<v1::ProduceStreamRequest>(), metadata, std::make_shared<Events>(loop_, weak_from_this()));
  }
  // A stream with replaced TLS keys stays in use while it has requests in flight, which a new stream could overtake.
  // A connection that has re-authenticated may have other roles.
  bool IsOpenFor(const Caller& caller) const {
    return stream_ != nullptr && user_ == caller.user && credential_id_ == caller.credential_id &&
           (!is_idle() || nodes_.IsCurrent(address_, connection_));
  }

  // The stream is open. `call` outlives the task.
  Task<ProduceOutcome> Exchange(const ProduceCall& call, std::stop_token stop, MonotonicTime deadline) {
    Pending pending(loop_, call);
    if (unsent_.empty())
      loop_.Post([self = weak_from_this()] {
        if (const auto alive = self.lock()) alive->Flush();
      });
    // A client retries what was lost, which only a producer id makes safe.
    const bool idempotent = std::ranges::all_of(call.items, [](const ProduceItem& item) { return item.header.producer_id() != 0; });
    if (!idempotent || is_idle()) stream_->set_mode(idempotent ? client::CallMode::kRepeatable : client::CallMode::kOnce);
    unsent_.push_back(&pending);
    co_await pending.done.Wait(stop, deadline);
    if (!pending.result.has_value()) Close(StreamClosed(address_, stop.stop_requested() ? "cancelled" : "a request timed out"));
    co_return std::move(*pending.result);
  }

 private:
  struct Pending {
    Pending(EventLoop& loop, const ProduceCall& queued) : done(loop), call(queued) {}
    Condition done;
    const ProduceCall& call;
    std::optional<ProduceOutcome> result;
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

  bool is_idle() const { return unsent_.empty() && in_flight_.empty(); }

  // A request costs both sides more than an item does.
  void Flush() {
    for (auto next = unsent_.begin(); next != unsent_.end();) {
      const int64_t id = next_correlation_id_++;
      std::vector<Pending*>& joined = in_flight_[id];
      std::vector<const ProduceCall*> calls;
      do {
        calls.push_back(&(*next)->call);
        joined.push_back(*next++);
      } while (next != unsent_.end() && calls.size() < kJoinedCallsMax && CanJoin(*calls.front(), (*next)->call));
      stream_->Write(EncodeProduceCalls(id, calls), /*more_follows=*/false);
    }
    unsent_.clear();
  }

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
    const auto found = in_flight_.find(message.correlation_id());
    if (found == in_flight_.end()) return;  // a heartbeat
    size_t items = 0;
    for (const Pending* pending : found->second) items += pending->call.items.size();
    if (!message.has_error() && std::cmp_not_equal(message.response().results_size(), items)) {
      return Close(StreamClosed(address_, "a response lacks results"));
    }
    for (const v1::LeaderHint& hint : message.response().leaders()) nodes_.view().Learn(hint);
    int next_result = 0;
    for (Pending* pending : found->second) {
      ProduceOutcome& outcome = pending->result.emplace();
      outcome.throttle_ms = message.throttle_ms();
      if (message.has_error()) outcome.error = client::Error::From(message.error());
      else outcome.results.resize(pending->call.items.size());
      for (v1::ProduceResult& result : outcome.results) result.Swap(message.mutable_response()->mutable_results(next_result++));
      pending->done.NotifyAll();
    }
    in_flight_.erase(found);
    if (is_idle()) stream_->set_mode(client::CallMode::kIdle);
    last_response_at_ = loop_.Now();
    if (!idle_timer_) CloseIfIdle();
  }

  // The timer is not moved for each response, but set again when it expires.
  void CloseIfIdle() {
    const MonotonicTime now = loop_.Now();
    const MonotonicTime deadline = (is_idle() ? last_response_at_ : now) + kStreamIdleTimeout;
    if (now >= deadline) return Close(CancelledError());
    idle_timer_.emplace(loop_, deadline, [this] { CloseIfIdle(); });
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
    in_flight_[next_correlation_id_] = std::exchange(unsent_, {});
    for (const auto& [id, joined] : std::exchange(in_flight_, {})) {
      for (Pending* pending : joined) {
        pending->result.emplace().error = error;
        pending->done.NotifyAll();
      }
    }
  }

  EventLoop& loop_;
  NodePool& nodes_;
  const std::string address_;
  const std::string user_;
  const std::string credential_id_;
  std::shared_ptr<client::Connection> connection_;
  std::shared_ptr<client::Stream> stream_;  // null: closed
  int64_t next_correlation_id_ = 1;
  std::vector<Pending*> unsent_;                        // until the end of the loop's turn
  std::map<int64_t, std::vector<Pending*>> in_flight_;  // by correlation id
  MonotonicTime last_response_at_;
  std::optional<Timer> idle_timer_;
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
  const std::string rack = nodes_.view().RackOf(address);
  for (const ProduceItem& item : call.items) nodes_.racks().CountProduced(rack, item.content.size());
  ProduceOutcome outcome = co_await exchange;
  AddInFlight(address, call, -1);
  call_ended_.NotifyAll();
  caller.Note(outcome.error);
  co_return std::move(outcome);
}

std::shared_ptr<ProduceStreams::NodeStream> ProduceStreams::StreamTo(const std::string& address, const Caller& caller) {
  std::shared_ptr<NodeStream>& stream = streams_[address];
  if (stream == nullptr || !stream->IsOpenFor(caller)) {
    stream = std::make_shared<NodeStream>(loop_, nodes_, address, caller);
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
