// A call that begins with one request: it is received within ClientServerOptions::upload_max, or the call ends. Some calls have further
// ones, at any time. Included by files that know gRPC.
//
// All such calls are registered as streams in both directions, unary ones too: for a unary method gRPC would receive the whole
// request first, for as long as that takes, and only then tell that there is a call.
#pragma once

#include <algorithm>
#include <atomic>
#include <optional>

#include "server/rpc/client/reactors.h"
#include "server/rpc/guard/intake.h"
#include "server/rpc/ordered_reactor.h"

namespace flotilla::rpc::client {

class OneRequest : public OrderedServerReactor {
 protected:
  OneRequest(Edge& edge, const grpc::CallbackServerContext& context) : edge_(edge), mark_(edge, context.peer()), grpc_context_(context) {}
  ~OneRequest() override = default;

  // At most once, on the thread that received the call: one of the two below follows.
  void Receive() {
    edge_.uploads.Begin(upload_, edge_.clock.Now());
    StartRead(&request_);
  }

  // After OnRequest, when HasFurther: OnFurther follows. Not after Finish.
  void ReceiveFurther() {
    reading_since_ = edge_.clock.Now();
    StartRead(&request_);
  }
  // A part of a further request is here for so long, and the rest is not.
  bool IsHalf(MonotonicTime now, Duration patience) {
    const MonotonicTime reading_since = reading_since_;
    if (reading_since == MonotonicTime{}) return false;
    const std::optional<MonotonicTime> unfinished_since = edge_.connections.UnfinishedSince(mark_.connection(), now);
    return unfinished_since && now - std::max(*unfinished_since, reading_since) >= patience;
  }

  // More than one request may come.
  virtual bool HasFurther() const { return false; }
  // gRPC's thread. Null: the client has said all that it wanted to.
  virtual void OnFurther(const grpc::ByteBuffer* /*request*/) {}
  // gRPC's thread.
  virtual void OnRequest(const grpc::ByteBuffer& request) = 0;
  // gRPC's thread or the executor: there is none, or not in time.
  virtual void OnNoRequest(const Status& why) = 0;

  Edge& edge_;

 private:
  enum class Stage : uint8_t { kReceiving, kReceived, kCutOff };

  void WhenRead(bool ok) final {
    if (stage_ == Stage::kReceived) return Further(ok);
    edge_.uploads.End(upload_);
    if (stage_.exchange(Stage::kReceived) == Stage::kCutOff) return;
    if (!ok) {
      mark_.NoRequest(Intake::ExpiredHere(grpc_context_));
      return OnNoRequest(Status(Reason::kCorruptMessage, "the call ended without a request; send one"));
    }
    if (HasFurther()) {
      mark_.RequestArrived(request_.Length());
    } else {
      mark_.TheRequestArrived(request_.Length());
    }
    // Whoever is told may ask for the next one at once.
    grpc::ByteBuffer request;
    request.Swap(&request_);
    OnRequest(request);
  }
  void Further(bool ok) {
    reading_since_ = MonotonicTime{};
    if (!ok) {
      mark_.NoFurtherRequest();
      return OnFurther(nullptr);
    }
    mark_.RequestArrived(request_.Length());
    grpc::ByteBuffer request;
    request.Swap(&request_);
    OnFurther(&request);
  }

  // Executor, where this is deleted: it is still there.
  void CutOff() {
    Stage receiving = Stage::kReceiving;
    if (!stage_.compare_exchange_strong(receiving, Stage::kCutOff)) return;
    OnNoRequest(edge_.TooSlow());
  }

  ClientWaits::Row upload_{[this] { CutOff(); }};
  CallMark mark_;
  const grpc::CallbackServerContext& grpc_context_;  // valid until WhenDone
  grpc::ByteBuffer request_;
  std::atomic<Stage> stage_{Stage::kReceiving};
  std::atomic<MonotonicTime> reading_since_{MonotonicTime{}};  // of a further request; nothing: none is read
};

}  // namespace flotilla::rpc::client
