// A call of gRPC's own services (standard_calls.h): small messages, one at a time. Included by files that know gRPC.
//
// It counts like any other client call, waits at most ClientServerOptions::upload_max for a request, and ends immediately at shutdown. The
// executor owns all its state; gRPC's threads only parse requests.
#pragma once

#include <grpcpp/support/status.h>

#include <atomic>
#include <optional>
#include <utility>

#include "server/errors/refusal.h"
#include "server/rpc/byte_buffer.h"
#include "server/rpc/client/call_input.h"
#include "server/rpc/client/reactors.h"
#include "server/rpc/grpc_status.h"
#include "server/rpc/guard/intake.h"
#include "server/rpc/ordered_reactor.h"

namespace flotilla::rpc::client {

class SmallCall : public OrderedServerReactor, public LongCall {
 public:
  // The thread that received the call.
  void Start() {
    Status status = Admit();
    edge_.executor.Post([this, status = std::move(status)] { Begin(status); });
  }

  void WhenRead(bool ok) final {
    edge_.uploads.End(upload_);
    const size_t bytes = ok ? request_.Length() : 0;
    Status taken;
    if (ok) {
      counted_ = true;
      counters_.Received(bytes);
      taken = bytes > kRequestBytesMax ? TooLarge(bytes) : Take(request_);
      request_.Clear();
    }
    edge_.executor.Post([this, ok, bytes, taken = std::move(taken)] { Received(ok, bytes, taken); });
  }
  void WhenWritten(bool ok) final {
    edge_.executor.Post([this, ok] { Written(ok); });
  }
  void WhenCancelled() final {
    CountIfEmpty();  // on this thread, because the executor falls behind in a flood
    edge_.executor.Post([this] { End(Status(Reason::kCancelled, "the client disconnected or its deadline passed")); });
  }
  void WhenDone() final {
    edge_.executor.Post([this] { delete this; });
  }

  // --- LongCall
  void LookAfter(MonotonicTime now) final {
    const Duration timeout = end_ ? edge_.options.end_grace : edge_.options.answer_max;
    if (writing_ && now - wrote_at_ >= timeout) return context_->TryCancel();  // the client does not read the response
    if (!end_) {
      if (const Status still = call_context_->Recheck(); !still.ok()) return End(still);
    }
    Look();
  }
  void EndForShutdown() final {
    Look();
    End(NodeStopping());
  }

 protected:
  enum class Kind : uint8_t {
    kCheck,  // one request, one answer; answered by a node that is about to stop, too
    kWatch,  // one request, many answers
    kTalk,   // many of both
  };

  SmallCall(Kind kind, Edge& edge, MethodCounters& counters, grpc::CallbackServerContext* context)
      : edge_(edge),
        kind_(kind),
        counters_(counters),
        context_(context),
        call_context_(NewCallContext(edge, counters, *context)),
        mark_(edge, context->peer()) {}
  ~SmallCall() override {
    edge_.Detach(*this);
    if (in_streams_) edge_.LeaveStream();
  }

  // Parses the request. Runs on gRPC's thread.
  virtual Status Take(const grpc::ByteBuffer& request) = 0;
  // Handles the parsed request. Must call Write or End.
  virtual void Answer() = 0;
  // The answer was written.
  virtual void Answered() = 0;
  // Called periodically to check for an update.
  virtual void Look() {}

  void Read() {
    edge_.uploads.Begin(upload_, edge_.clock.Now());
    StartRead(&request_);
  }
  void Write(const google::protobuf::MessageLite& message) {
    response_ = ToByteBuffer(Bytes(message.SerializeAsString()));
    counters_.Sent(response_.Length());
    writing_ = true;
    wrote_at_ = edge_.clock.Now();
    StartWrite(&response_);
  }
  // The first status wins. The call ends once the write in flight completes.
  void End(const Status& status) {
    if (!end_) EndWith(ToGrpcStatus(status, context_));
  }
  void EndWith(grpc::Status status) {
    if (end_) return;
    end_ = std::move(status);
    if (!writing_) FinishNow();
  }
  // A request has arrived and no write is in flight.
  bool may_write() const { return heard_ && !writing_ && !end_; }

  Edge& edge_;

 private:
  // Enough for service and symbol names, with a margin.
  static constexpr size_t kRequestBytesMax = 64 * limits::kKiB;

  Status Admit() {
    if (kind_ == Kind::kCheck) return edge_.CheckCalls();
    FLOTILLA_RETURN_IF_ERROR(edge_.CheckCall());
    FLOTILLA_RETURN_IF_ERROR(edge_.Judged(call_context_->Admit()));
    FLOTILLA_RETURN_IF_ERROR(edge_.EnterStream());
    in_streams_ = true;
    return {};
  }
  Status TooLarge(size_t bytes) {
    edge_.Rejected(Rejection::kTooLarge);
    return Status(Reason::kLimitExceeded, "the request has " + std::to_string(bytes) + " bytes; the limit is " +
                                              std::to_string(kRequestBytesMax) + ": the request should hold only a service or symbol name")
        .With("limit", kRequestBytesMax)
        .With("value", bytes);
  }
  void Begin(const Status& status) {
    edge_.Attach(*this);
    if (!status.ok()) return End(status);
    if (kind_ != Kind::kCheck) {
      if (const Status open = edge_.CheckOpen(); !open.ok()) return End(open);
    }
    if (!end_) Read();
  }
  // Any thread. A reset call shows as a cancellation, as a failed read, or as both.
  void CountIfEmpty() {
    if (!counted_.exchange(true)) edge_.connections.NoRequest(mark_.connection(), Intake::ExpiredHere(*context_));
  }
  void Received(bool ok, size_t bytes, const Status& taken) {
    if (ok) {
      heard_ = true;
      mark_.RequestArrived(bytes);
    } else if (!end_) {
      CountIfEmpty();
    }
    if (!ok || kind_ != Kind::kTalk) mark_.NoFurtherRequest();
    if (end_) return;
    if (!ok) return heard_ ? EndWith(grpc::Status::OK) : End(Status(Reason::kCorruptMessage, "the call ended without a request; send one"));
    if (!taken.ok()) return End(taken);
    Answer();
  }
  void Written(bool ok) {
    writing_ = false;
    if (end_) return FinishNow();
    if (!ok) return End(Status(Reason::kCancelled, "the client disconnected"));
    Answered();
  }
  // An idle timeout after the first request ends the stream normally.
  void WaitedTooLong() { heard_ ? EndWith(grpc::Status::OK) : End(edge_.TooSlow()); }
  void FinishNow() {
    if (std::exchange(finished_, true)) return;
    counters_.Ended(end_->error_code());
    Finish(*end_);  // gRPC calls WhenDone, which posts: this lives until the executor comes back to it
  }

  const Kind kind_;
  MethodCounters& counters_;
  grpc::CallbackServerContext* const context_;
  const std::unique_ptr<security::CallContext> call_context_;
  CallMark mark_;
  std::atomic<bool> counted_{false};  // on its connection, as a call with or without a request
  ClientWaits::Row upload_{[this] { WaitedTooLong(); }};
  grpc::ByteBuffer request_;
  grpc::ByteBuffer response_;
  bool in_streams_ = false;
  bool heard_ = false;
  bool writing_ = false;
  bool finished_ = false;
  std::optional<grpc::Status> end_;
  MonotonicTime wrote_at_;
};

template <typename Call>
BytesStream* StartSmallCall(Edge& edge, MethodCounters& counters, grpc::CallbackServerContext* context) {
  auto* call = new Call(edge, counters, context);  // deletes itself after WhenDone
  call->Start();
  return call->Made();
}

}  // namespace flotilla::rpc::client
