// Forwards idempotent calls to one peer on a shared stream. A unary call costs a round trip more, and about as much CPU
// time as all the rest of a Take.
//
// A unary call can tell that a peer never saw it, and a call on a stream cannot. So only calls that are safe to repeat come here. A stream
// is used once: it does not reconnect, and calls are unary while there is no usable one. Executor only, except where noted.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>

#include "server/rpc/peer/edge_timer.h"
#include "server/rpc/peer/peer_call.h"
#include "storage/base/limits.h"

namespace flotilla::internal::v1 {
class StreamCallsResponse;
}  // namespace flotilla::internal::v1

namespace flotilla::rpc {

inline constexpr std::string_view kStreamCallsMethod = "/flotilla.internal.v1.CallStreamService/StreamCalls";
// A message takes no further call or response beyond this size.
inline constexpr size_t kCallStreamMessageBytes = 256 * limits::kKiB;
// A larger request would delay the others, and gains little.
inline constexpr size_t kStreamedRequestBytesMax = 64 * limits::kKiB;

class CallStream final : public StreamEvents, public std::enable_shared_from_this<CallStream> {
 public:
  static std::shared_ptr<CallStream> Open(const std::string& address, std::shared_ptr<ChannelSecurity> security, const SinkPost& sink,
                                          std::shared_ptr<LiveStreams> live);

  // Open, with current certificates.
  bool usable();
  // It will never be usable, and is old enough that another attempt is due.
  bool needs_replacement();
  // Requires usable(). Calls `done` once, in a later task.
  void Call(PeerCall::Request request, broker::PeerDone done);
  // Ends the stream once its calls have ended.
  void Retire();

 private:
  enum class State : uint8_t { kConnecting, kOpen, kClosed };
  struct Pending {
    broker::PeerDone done;
    MonotonicTime deadline;
  };

  CallStream(const std::string& address, std::shared_ptr<ChannelSecurity> security, const SinkPost& sink, std::shared_ptr<LiveStreams> live)
      : address_(address), connection_(address, std::move(security)), sink_(sink), live_(std::move(live)) {}

  // gRPC's threads.
  void OnOpen() override;
  void OnMessage(const grpc::ByteBuffer& message) override;
  void OnWritten() override;
  void OnClosed(const End& end) override;
  // Any thread.
  void Pump();
  void Abort(const Status& why);

  void Deliver(internal::v1::StreamCallsResponse& responses);
  void Finish(uint64_t id, Result<std::string> outcome);
  // Fails the calls whose deadline is not after `time`.
  void FailUntil(MonotonicTime time, const std::string& why);
  void WatchDeadlines();

  const std::string address_;
  Connection connection_;
  const SinkPost sink_;
  const std::shared_ptr<LiveStreams> live_;
  const SystemClock clock_;
  const MonotonicTime created_at_ = clock_.Now();
  std::weak_ptr<ClientStream> stream_;  // set before any event

  State state_ = State::kConnecting;
  bool retired_ = false;
  uint64_t next_id_ = 1;
  std::map<uint64_t, Pending> pending_;
  std::set<std::pair<MonotonicTime, uint64_t>> deadlines_;
  MonotonicTime timer_at_ = MonotonicTime::max();

  Mutex mutex_;
  // Cancelled when the stream ends, because the network's Stop waits for timers.
  EdgeTimer timer_ FLOTILLA_GUARDED_BY(mutex_);
  bool ended_ FLOTILLA_GUARDED_BY(mutex_) = false;
  std::map<uint64_t, std::string> unsent_ FLOTILLA_GUARDED_BY(mutex_);  // by id
  bool writing_ FLOTILLA_GUARDED_BY(mutex_) = true;                     // until the first, empty request is written
};

}  // namespace flotilla::rpc
