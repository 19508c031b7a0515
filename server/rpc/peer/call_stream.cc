#include "server/rpc/peer/call_stream.h"

#include <grpcpp/channel.h>

#include <chrono>

#include "flotilla/internal/v1/call_stream.pb.h"
#include "server/errors/error_codec.h"
#include "server/rpc/byte_buffer.h"

namespace flotilla::rpc {
namespace {

constexpr Duration kCallStreamRetry = std::chrono::seconds(1);

}  // namespace

std::shared_ptr<CallStream> CallStream::Open(const std::string& address, std::shared_ptr<ChannelSecurity> security, const SinkPost& sink,
                                             std::shared_ptr<LiveStreams> live) {
  std::shared_ptr<CallStream> self(new CallStream(address, std::move(security), sink, std::move(live)));
  const auto stream = ClientStream::Create(self->connection_, {.method = std::string(kStreamCallsMethod)}, self, *self->live_);
  self->stream_ = stream;
  if (stream != nullptr) stream->Begin();
  return self;
}

bool CallStream::usable() { return state_ == State::kOpen && !connection_.IsOutdated(); }

bool CallStream::needs_replacement() { return state_ != State::kConnecting && !usable() && clock_.Now() >= created_at_ + kCallStreamRetry; }

void CallStream::Retire() {
  retired_ = true;
  if (pending_.empty()) Abort(Status(Reason::kCancelled, "the stream is no longer used"));
}

void CallStream::Abort(const Status& why) {
  if (const auto stream = stream_.lock()) stream->Abort(why);
}

// --- Sending

void CallStream::Call(PeerCall::Request request, broker::PeerDone done) {
  const uint64_t id = next_id_++;
  const MonotonicTime deadline = clock_.Now() + request.timeout;
  pending_.emplace(id, Pending{.done = std::move(done), .deadline = deadline});
  deadlines_.emplace(deadline, id);
  {
    const MutexLock lock(mutex_);
    unsent_.emplace(id, std::move(request.bytes));
  }
  Pump();
  WatchDeadlines();
}

void CallStream::Pump() {
  internal::v1::StreamCallsRequest request;
  {
    const MutexLock lock(mutex_);
    if (writing_ || unsent_.empty()) return;
    writing_ = true;
    for (size_t bytes = 0; !unsent_.empty() && bytes < kCallStreamMessageBytes; unsent_.erase(unsent_.begin())) {
      internal::v1::StreamedCall& call = *request.add_calls();
      call.set_id(unsent_.begin()->first);
      call.set_request(std::move(unsent_.begin()->second));
      bytes += call.request().size();
    }
  }
  if (const auto stream = stream_.lock()) stream->Write(EncodedMessageOf(request.SerializeAsString()));
}

// The peer ends a stream that stays without a first message.
void CallStream::OnOpen() {
  if (const auto stream = stream_.lock()) stream->Write(EncodedMessage());
  sink_.Post([self = shared_from_this()](broker::PeerSink&) { self->state_ = State::kOpen; });
}

void CallStream::OnWritten() {
  {
    const MutexLock lock(mutex_);
    writing_ = false;
  }
  Pump();
}

// --- Responses

void CallStream::OnMessage(const grpc::ByteBuffer& message) {
  const Bytes bytes = ToBytes(message);
  const auto responses = std::make_shared<internal::v1::StreamCallsResponse>();
  if (!responses->ParseFromArray(bytes.data(), static_cast<int>(bytes.size()))) {
    return Abort(Status(Reason::kCorruptMessage, "a StreamCallsResponse does not decode"));
  }
  sink_.Post([self = shared_from_this(), responses](broker::PeerSink&) { self->Deliver(*responses); });
}

void CallStream::Deliver(internal::v1::StreamCallsResponse& responses) {
  for (internal::v1::StreamedResponse& each : *responses.mutable_responses()) {
    if (each.has_error()) Finish(each.id(), ToStatus(each.error()));
    else Finish(each.id(), std::move(*each.mutable_response()));
  }
}

void CallStream::Finish(uint64_t id, Result<std::string> outcome) {
  const auto call = pending_.extract(id);
  if (call.empty()) return;  // it has timed out
  deadlines_.erase({call.mapped().deadline, id});
  if (retired_) Retire();
  call.mapped().done(std::move(outcome));
}

void CallStream::OnClosed(const End& end) {
  EdgeTimer timer;
  {
    const MutexLock lock(mutex_);
    ended_ = true;
    std::swap(timer_, timer);
  }
  if (!end.opened) connection_.NotTaken();
  sink_.Post([self = shared_from_this(), why = std::string(end.status.message())](broker::PeerSink&) {
    self->state_ = State::kClosed;
    self->FailUntil(MonotonicTime::max(), "the stream ended: " + why);
  });
}

// --- Timeouts

void CallStream::FailUntil(MonotonicTime time, const std::string& why) {
  while (!deadlines_.empty() && deadlines_.begin()->first <= time) {
    const uint64_t id = deadlines_.begin()->second;
    {
      const MutexLock lock(mutex_);
      unsent_.erase(id);
    }
    Finish(id, Status(Reason::kOutcomeUnknown, "a call forwarded to " + address_ + " got no response, and may have been applied: " + why));
  }
}

void CallStream::WatchDeadlines() {
  if (deadlines_.empty() || deadlines_.begin()->first >= timer_at_) return;
  timer_at_ = deadlines_.begin()->first;
  const auto expire = [weak = weak_from_this()](broker::PeerSink&) {
    const std::shared_ptr<CallStream> self = weak.lock();
    if (self == nullptr) return;
    self->timer_at_ = MonotonicTime::max();
    self->FailUntil(self->clock_.Now(), "timed out");
    self->WatchDeadlines();
  };
  EdgeTimer timer = EdgeTimer::Start(timer_at_ - clock_.Now(), *live_, [sink = sink_, expire] { sink.Post(expire); });
  const MutexLock lock(mutex_);
  if (!ended_) std::swap(timer_, timer);
}

}  // namespace flotilla::rpc
