// The base class of CoordinationService's streams, and the two simple streams. A stream lives on the node that its client called. It
// reaches the coordinator by unary calls, so it survives a coordinator failover. Executor only.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <string>
#include <utility>

#include "server/broker/locks/lock_service.h"

namespace flotilla::broker {

// A stream ends if the coordinator does not answer for this long, so that its client tries another node. An election takes less.
inline constexpr Duration kCoordinatorSilenceMax = std::chrono::seconds(6);

class LockStream : public ByteStream {
 public:
  // The open streams of a node. It outlives them.
  struct Registry {
    const TickClock& time;
    CoordinatorRouter& router;
    const StreamOptions& options;
    uint64_t next_number = 1;
    std::map<uint64_t, LockStream*> open = {};
  };

  // The coordinator authorizes the stream's requests as `principal`. Empty: they are the node's own.
  LockStream(Registry& registry, ByteSink& sink, std::string principal = {});
  ~LockStream() override { registry_.open.erase(number_); }

  // Takes the client's first message.
  virtual Status Start(const std::string& request) = 0;
  void Ready() final;
  void Tick();
  // Only the first call has an effect.
  void End(const Status& status);

 protected:
  // Called when the last message has been written.
  virtual void Continue() = 0;
  // Called when nothing was sent for `heartbeat_`.
  virtual void OnSilence() {}

  void Send(const google::protobuf::MessageLite& message);
  // Calls `then` if the stream is still open. A failure ends the stream.
  template <typename Response, typename Request>
  void Ask(const Request& request, std::function<void(Response)> then);
  uint64_t number() const { return number_; }
  bool ended() const { return ended_; }

  Registry& registry_;
  Duration heartbeat_;

 private:
  const uint64_t number_;
  ByteSink& sink_;
  const std::string principal_;
  bool writing_ = false;
  bool ended_ = false;
  raft::Tick sent_at_;
};

std::unique_ptr<LockStream> NewKeepAliveStream(LockStream::Registry& registry, ByteSink& sink, const std::string& principal);
std::unique_ptr<LockStream> NewLeaderStream(LockStream::Registry& registry, ByteSink& sink);

// CORRUPT_MESSAGE.
Status ParseRequest(const std::string& bytes, google::protobuf::MessageLite* request);

template <typename Response, typename Request>
void LockStream::Ask(const Request& request, std::function<void(Response)> then) {
  registry_.router.SendWithin(
      kCoordinatorSilenceMax, ShareRequest(request),
      [&open = registry_.open, own = number_, then = std::move(then)](const Result<std::string>& answer) {
        const auto stream = open.find(own);
        if (stream == open.end() || stream->second->ended_) return;
        Result<Response> response = Decoded<Response>(answer);
        response.ok() ? then(*std::move(response)) : stream->second->End(response.status());
      },
      principal_);
}

}  // namespace flotilla::broker
