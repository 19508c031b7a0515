#include "client/cpp/key_watch.h"

#include <condition_variable>
#include <mutex>
#include <optional>
#include <thread>
#include <utility>

#include "client/cpp/broker_round.h"
#include "proto/methods.h"

namespace flotilla::client {
namespace {

constexpr int32_t kWatchHeartbeatMs = 1'000;
constexpr Duration kReopenAfter = std::chrono::milliseconds(100);

}  // namespace

// Holds one event: the next read starts only after it was taken.
class KeyWatch::Inbox final : public StreamEvents {
 public:
  std::optional<Result<Bytes>> Take(Duration wait) {
    std::unique_lock guard(mutex_);
    arrived_.wait_for(guard, wait, [this] { return event_.has_value(); });
    return std::exchange(event_, std::nullopt);
  }

  void OnMessage(Bytes message) override { Put(std::move(message)); }
  void OnEnd(const Error& error) override {
    Put(error.ok() ? Error(ErrorCode::kUnavailable, reasons::kConnectionLost, Retry::kSafe, "the broker ended the watch") : error);
  }

 private:
  void Put(Result<Bytes> event) {
    const std::lock_guard guard(mutex_);
    event_ = std::move(event);
    arrived_.notify_one();
  }

  std::mutex mutex_;
  std::condition_variable arrived_;
  std::optional<Result<Bytes>> event_;  // guarded by mutex_
};

KeyWatch::KeyWatch(Client& client, v1::WatchRequest request) : client_(client), request_(std::move(request)) {
  request_.set_heartbeat_ms(kWatchHeartbeatMs);
}

KeyWatch::~KeyWatch() {
  if (stream_ != nullptr) stream_->Cancel();
}

Error KeyWatch::Open() {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string address, address_.empty() ? MeetBrokers(client_) : BrokerAfter(client_, address_));
  address_ = address;
  inbox_ = std::make_shared<Inbox>();
  stream_ = client_.ConnectionTo(address_)->Open(PathOf<v1::WatchRequest>(), {}, inbox_);
  stream_->set_mode(CallMode::kRepeatable);
  stream_->WriteOnlyRequest(request_.SerializeAsString());
  return {};
}

Result<v1::WatchResponse> KeyWatch::Next(Duration wait) {
  if (Error error = stream_ == nullptr ? Open() : Error(); !error.ok()) return error;
  wait = std::min(wait, client_.options().call_timeout);
  const std::optional<Result<Bytes>> event = inbox_->Take(wait);
  v1::WatchResponse news;
  if (event && event->ok() && news.ParseFromArray((*event)->data(), static_cast<int>((*event)->size()))) {
    unserved_for_ = {};
    if (news.starts_over()) {
      // A disconnect in the middle of the initial state must request the state again.
      request_.set_start_revision(0);
      request_.set_with_state(true);
    }
    if (news.next_revision() != 0) request_.set_start_revision(news.next_revision());
    stream_->Read();
    return news;
  }
  unserved_for_ += event ? kReopenAfter : wait;
  if (!event && unserved_for_ < client_.options().call_timeout) return v1::WatchResponse();
  std::exchange(stream_, nullptr)->Cancel();
  const Error silence(ErrorCode::kDeadlineExceeded, reasons::kDeadlineExceeded, Retry::kSafe, address_ + ": the watch is not served");
  const Error& why = event && !event->ok() ? event->error() : silence;
  std::this_thread::sleep_for(kReopenAfter);
  if (why.retry() == Retry::kNever || unserved_for_ >= client_.options().call_timeout) return why;
  return v1::WatchResponse();
}

}  // namespace flotilla::client
