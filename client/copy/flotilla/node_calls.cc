#include "client/copy/flotilla/node_calls.h"

#include <algorithm>
#include <deque>
#include <utility>

#include "client/cpp/discovery.h"
#include "storage/base/mutex.h"

namespace flotilla::copy {
namespace {

constexpr size_t kInboxBytesMax = size_t{8} << 20;
// Counted for each arrival, so that tiny messages are bounded too.
constexpr size_t kInboxArrivalBytes = 256;
constexpr Duration kLeaderRefreshIntervalMin = std::chrono::seconds(1);
constexpr Duration kLeaderRefreshIntervalMax = std::chrono::seconds(60);

size_t InboxBytesOf(const Arrival& arrival) { return kInboxArrivalBytes + (arrival.message ? arrival.message->size() : 0); }

}  // namespace

// Any thread.
class NodeCalls::Inbox {
 public:
  // Reads the next message of `stream`, if there is one, as soon as there is free space.
  void Push(Arrival arrival, std::shared_ptr<client::Stream> stream = nullptr) {
    {
      const MutexLock lock(mutex_);
      bytes_ += InboxBytesOf(arrival);
      arrivals_.push_back(std::move(arrival));
      if (stream && bytes_ >= kInboxBytesMax) paused_.push_back(std::exchange(stream, nullptr));
    }
    arrived_.NotifyOne();
    if (stream) stream->Read();
  }

  std::vector<Arrival> Take(size_t bytes_max, Duration timeout) {
    std::vector<Arrival> taken;
    std::vector<std::shared_ptr<client::Stream>> resumed;
    {
      const MutexLock lock(mutex_);
      if (arrivals_.empty() && timeout > Duration::zero()) arrived_.WaitFor(mutex_, timeout);
      size_t bytes = 0;
      for (; !arrivals_.empty() && (taken.empty() || bytes < bytes_max); arrivals_.pop_front()) {
        bytes += InboxBytesOf(arrivals_.front());
        taken.push_back(std::move(arrivals_.front()));
      }
      bytes_ -= bytes;
      if (bytes_ < kInboxBytesMax) resumed.swap(paused_);
    }
    for (const auto& stream : resumed) stream->Read();
    return taken;
  }

 private:
  Mutex mutex_;
  ConditionVariable arrived_;
  std::deque<Arrival> arrivals_ FLOTILLA_GUARDED_BY(mutex_);
  size_t bytes_ FLOTILLA_GUARDED_BY(mutex_) = 0;
  std::vector<std::shared_ptr<client::Stream>> paused_ FLOTILLA_GUARDED_BY(mutex_);
};

// Passes a stream's events to the inbox. Any thread.
class NodeCalls::StreamArrivals final : public client::StreamEvents, public std::enable_shared_from_this<StreamArrivals> {
 public:
  StreamArrivals(CallId id, std::shared_ptr<Inbox> inbox) : id_(id), inbox_(std::move(inbox)) {}

  std::shared_ptr<client::Stream> Open(client::Connection& connection, const std::string& method, const client::Metadata& metadata) {
    const MutexLock lock(mutex_);  // gRPC calls back on its own threads, which wait until `stream_` is set
    std::shared_ptr<client::Stream> stream = connection.Open(method, metadata, shared_from_this());
    stream_ = stream;
    return stream;
  }

  void OnMessage(Bytes message) override { inbox_->Push({.call = id_, .message = std::move(message)}, OpenedStream()); }
  void OnEnd(const Error& error) override {
    const Error closed(client::ErrorCode::kUnavailable, client::reasons::kConnectionLost, client::Retry::kIfIdempotent,
                       "the broker closed the stream");
    inbox_->Push({.call = id_, .error = error.ok() ? closed : error});
  }

 private:
  std::shared_ptr<client::Stream> OpenedStream() {
    const MutexLock lock(mutex_);
    return stream_.lock();
  }

  const CallId id_;
  const std::shared_ptr<Inbox> inbox_;
  Mutex mutex_;
  std::weak_ptr<client::Stream> stream_ FLOTILLA_GUARDED_BY(mutex_);
};

NodeCalls::NodeCalls(client::Client& client) : client_(client), inbox_(std::make_shared<Inbox>()) {}

// A connection cancels its calls, and waits for their last callbacks.
NodeCalls::~NodeCalls() = default;

std::string NodeCalls::AddressFor(const std::string& topic, int32_t partition, std::string_view rack) {
  const bool known = partition < client_.view().PartitionCount(topic).value_or(0);
  client_.discovery().RefreshInBackground("", known ? kLeaderRefreshIntervalMax : kLeaderRefreshIntervalMin);
  return client_.view().ReplicaAddressFor(topic, partition, rack);
}

client::Connection& NodeCalls::ConnectionTo(const std::string& address) {
  std::shared_ptr<client::Connection>& connection = connections_[address];
  if (!connection) connection = client_.NewConnection(address);
  return *connection;
}

CallId NodeCalls::Call(const std::string& address, const std::string& method, std::string request, Duration timeout) {
  const CallId id = ++last_call_;
  const auto done = [id, inbox = inbox_](Result<Bytes> response) {
    if (response.ok()) inbox->Push({.call = id, .message = *std::move(response)});
    else inbox->Push({.call = id, .error = response.error()});
  };
  const auto call =
      ConnectionTo(address).StartCall(method, {Bytes(std::move(request))}, timeout, client::RackMetadata(client_.options().rack), done);
  call->set_mode(client::CallMode::kRepeatable);
  calls_[id] = {.address = address, .unary = call};
  return id;
}

CallId NodeCalls::OpenStream(const std::string& address, const std::string& method, std::optional<std::string> only_request) {
  const CallId id = ++last_call_;
  const std::shared_ptr<client::Stream> stream =
      std::make_shared<StreamArrivals>(id, inbox_)->Open(ConnectionTo(address), method, client::RackMetadata(client_.options().rack));
  stream->set_mode(client::CallMode::kRepeatable);
  calls_[id] = {.address = address, .stream = stream};
  if (only_request) stream->WriteOnlyRequest(*std::move(only_request));
  return id;
}

void NodeCalls::Write(CallId stream, uint64_t tag, std::vector<Bytes> pieces) {
  if (const auto call = calls_.find(stream); call != calls_.end()) call->second.stream->WriteTagged(tag, std::move(pieces));
}

void NodeCalls::DropWrites(CallId stream, uint64_t tag) {
  if (const auto call = calls_.find(stream); call != calls_.end()) call->second.stream->DropWrites(tag);
}

void NodeCalls::Cancel(CallId call) {
  const auto open = calls_.find(call);
  if (open == calls_.end()) return;
  if (open->second.stream) open->second.stream->Cancel();
  else open->second.unary->Cancel();
  calls_.erase(open);
}

std::vector<Arrival> NodeCalls::Poll(size_t bytes_max, Duration timeout) {
  std::vector<Arrival> arrivals = inbox_->Take(bytes_max, timeout);
  for (const Arrival& arrival : arrivals) {
    const auto call = calls_.find(arrival.call);
    if (call == calls_.end()) continue;
    const client::ErrorCode code = arrival.error.code();
    if (code == client::ErrorCode::kUnavailable || code == client::ErrorCode::kDeadlineExceeded) {
      client_.view().Avoid(call->second.address);
      client_.discovery().RefreshInBackground("", kLeaderRefreshIntervalMin);
    }
    if (call->second.unary || !arrival.message) calls_.erase(call);
  }
  return arrivals;
}

}  // namespace flotilla::copy
