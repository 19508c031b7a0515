// One node, over gRPC; the only file of this library whose .cc knows gRPC. Messages are bytes here: what was built as bytes is
// sent without a copy.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <limits>
#include <memory>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/cpp/error.h"
#include "storage/base/bytes.h"
#include "storage/base/clock.h"

namespace flotilla::client {

class Identity;
class OpenCalls;
struct TlsKeys;

struct ConnectionOptions {
  // A connection that is not there by then counts as UNREACHABLE.
  Duration connect_timeout = std::chrono::seconds(2);
  // Without an answer to pings for so long, calls on the connection fail.
  Duration keepalive_timeout = std::chrono::seconds(5);
  // The maximum receive message size. Brokers split batches to fit it.
  size_t receive_bytes_max = size_t{64} << 20;
  // The "host:port" that calls name and TLS verifies, when a connection goes to one IP address of that host. Default: the address.
  std::string authority = {};
};
// The same limit as an int32, for gRPC and the protos.
inline int32_t ReceiveBytesMax(const ConnectionOptions& options) {
  return static_cast<int32_t>(std::min<size_t>(options.receive_bytes_max, std::numeric_limits<int32_t>::max()));
}

using Metadata = std::vector<std::pair<std::string, std::string>>;

// What a stream tells. Called by gRPC's threads, one call at a time but for OnWritten; must not block.
class StreamEvents {
 public:
  virtual ~StreamEvents() = default;
  // Nothing more is read until Stream::Read.
  virtual void OnMessage(Bytes message) = 0;
  virtual void OnWritten() {}
  // The last one. OK: the server has ended the stream.
  virtual void OnEnd(const Error& error) = 0;
};

// What the failure detector may do with a call.
enum class CallMode : uint8_t {
  kOnce,        // it may not be repeated, and is abandoned only after a long silence
  kRepeatable,  // it is abandoned as soon as its node has failed
  kIdle,        // nobody waits for the node
};

// A call in flight. Any thread.
class PendingCall {
 public:
  virtual ~PendingCall() = default;
  // The call's last callback follows. Does nothing once the call has ended.
  virtual void Cancel() = 0;
  // How long the node delayed a unary call because of a quota. Only once the call has ended.
  virtual Duration throttle_time() const { return Duration::zero(); }
  // Cancels the call, which ends with `why`. It does not wait for a write that is blocked at the node, as a cancelled call does.
  virtual void Abandon(const Error& /*why*/) { Cancel(); }

  virtual CallMode mode() const { return CallMode::kOnce; }
  virtual void set_mode(CallMode /*mode*/) {}
};

// A bidirectional stream, or one with a single request. Any thread.
class Stream : public PendingCall {
 public:
  // The pieces make one message. Messages are queued without a limit, and sent in order. Ignored on a stream that has ended. With
  // `more_follows` the caller promises to write the next one by OnWritten: this one may wait for it, to leave with it.
  virtual void Write(std::vector<Bytes> pieces, bool more_follows) = 0;
  // As Write. DropWrites drops the messages with this tag, never 0, that are still queued.
  virtual void WriteTagged(uint64_t /*tag*/, std::vector<Bytes> pieces) { Write(std::move(pieces), /*more_follows=*/false); }
  virtual void DropWrites(uint64_t /*tag*/) {}
  // Takes effect after the queued messages.
  virtual void CloseWrites() = 0;
  void WriteOnlyRequest(std::string request) {
    Write({Bytes(std::move(request))}, /*more_follows=*/false);
    CloseWrites();
  }
  // Asks for the next message; one at a time.
  virtual void Read() = 0;
  // OnEnd follows.
  void Cancel() override = 0;
};

class Connection {
 public:
  // `address` is "host:port" or any target of gRPC's. Connects with the first call.
  // Without `tls` in plain text. Calls carry the secret of `identity`, but only with `tls`.
  Connection(std::string address, const ConnectionOptions& options, std::shared_ptr<const TlsKeys> tls = nullptr,
             std::shared_ptr<Identity> identity = nullptr);
  ~Connection();
  Connection(const Connection&) = delete;
  Connection& operator=(const Connection&) = delete;

  const std::string& address() const { return address_; }
  const std::shared_ptr<OpenCalls>& open_calls() const;

  // Waits. `method` as "/flotilla.v1.AdminService/CreateTopic". DEADLINE_EXCEEDED, UNREACHABLE, CONNECTION_LOST, or what the
  // broker says. The call fails soon after `should_cancel` returns true.
  Result<std::string> Call(const std::string& method, const std::string& request, Duration timeout, const Metadata& metadata = {},
                           const std::function<bool()>& should_cancel = {}, CallMode mode = CallMode::kOnce);

  // The same without waiting. The pieces of `request` make one message. Another thread calls `done` once; it must not block.
  std::shared_ptr<PendingCall> StartCall(const std::string& method, const std::vector<Bytes>& request, Duration timeout,
                                         const Metadata& metadata, std::function<void(Result<Bytes>)> done);

  // Ends every unary call that is in flight, and every later one, with CANCELLED.
  void CancelCalls();

  // The first Read is on its way. The events live until OnEnd.
  std::shared_ptr<Stream> Open(const std::string& method, const Metadata& metadata, std::shared_ptr<StreamEvents> events);

 private:
  struct Channel;
  const std::string address_;
  const std::unique_ptr<Channel> channel_;
};

}  // namespace flotilla::client
