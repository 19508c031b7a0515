// The timer thread of a producer: linger, delivery and request timeouts, and the probe of a silent node.
#include <algorithm>
#include <utility>

#include "client/cpp/producer_core.h"
#include "client/cpp/producer_stream.h"

namespace flotilla::client {
namespace {

constexpr char kGetServerInfo[] = "/flotilla.v1.ClusterService/GetServerInfo";  // answered locally by any node
constexpr Duration kScanEvery = ProduceClock::kLookEvery;                       // how late retries and timeouts may be noticed

}  // namespace

class ProducerCore::Probe final : public StreamEvents {
 public:
  Probe(std::weak_ptr<ProducerCore> core, std::shared_ptr<NodeStream> stream) : core_(std::move(core)), stream_(std::move(stream)) {}

  void OnMessage(Bytes) override { Answered(); }
  void OnEnd(const Error& error) override {
    const bool refused = !error.ok() && error.code() != ErrorCode::kUnavailable && error.code() != ErrorCode::kCancelled;
    if (refused) Answered();
  }

 private:
  void Answered() {
    if (const auto core = core_.lock()) core->OnProbeAnswered(stream_);
  }
  const std::weak_ptr<ProducerCore> core_;
  const std::shared_ptr<NodeStream> stream_;
};

void ProducerCore::CheckTimes(MonotonicTime now, Todo* todo) {
  while (!due_.empty() && due_.front().first <= now) {
    const size_t lane = due_.front().second;
    due_.pop_front();
    Pump(lane, now, todo);
  }
  if (now < scanned_ + kScanEvery || buffered_bytes_ == 0) return;
  scanned_ = now;
  for (size_t number = 0; number < lanes_.size(); ++number) {
    Lane& lane = *lanes_[number];
    if (lane.batches.unsettled() == 0 && !lane.open) continue;
    if (lane.open && lane.open_batch->deadline <= now) Complete(lane);  // it may stay open past its linger time
    lane.batches.Expire(now, &settled_);
    Pump(number, now, todo);
  }
  for (const auto& [address, stream] : std::map(streams_)) CheckStream(stream, now, todo);
}

void ProducerCore::CheckStream(const std::shared_ptr<NodeStream>& stream, MonotonicTime now, Todo* todo) {
  if (stream->unanswered.empty()) return;
  const MonotonicTime since = stream->unanswered.begin()->second.since;
  if (now - since >= options_.request_timeout) {
    client_.view().Avoid(stream->address);
    todo->cancelled.push_back(stream);  // OnEnd follows, and counts everything on it as lost
    return;
  }
  if (!options_.idempotent) return;  // lost batches would not be retried, so keep waiting
  const Duration quiet = options_.silence_max / 3;
  if (!stream->probe) {
    if (now - std::max(since, stream->heard_at) >= quiet) StartProbe(stream, now);
    return;
  }
  if (now - stream->probed_at < options_.silence_max - quiet) return;
  const Error silent(ErrorCode::kUnavailable, reasons::kConnectionLost, Retry::kIfIdempotent,
                     stream->address + ": does not respond, not even to a probe; is it frozen?");
  EndStream(stream, silent, now, todo);
  todo->cancelled.push_back(stream);
}

// Only writes, as opening a stream does: gRPC calls back on its own threads, which wait for the mutex.
void ProducerCore::StartProbe(const std::shared_ptr<NodeStream>& stream, MonotonicTime now) {
  stream->probed_at = now;
  stream->probe = client_.ConnectionTo(stream->address)->Open(kGetServerInfo, {}, std::make_shared<Probe>(weak_from_this(), stream));
  stream->probe->WriteOnlyRequest(std::string());  // the request has no fields
}

MonotonicTime ProducerCore::NextTime() const {
  MonotonicTime next = buffered_bytes_ > 0 ? scanned_ + kScanEvery : MonotonicTime::max();
  if (!due_.empty()) next = std::min(next, due_.front().first);
  return next;
}

void ProducerCore::RunTimer() {
  std::unique_lock lock(mutex_);
  while (!stopped_) {
    const MonotonicTime next = NextTime();
    if (next == MonotonicTime::max()) {
      timer_wakeup_.wait(lock);
    } else {
      timer_wakeup_.wait_until(lock, clock_.ToSystem(next));
    }
    if (stopped_) return;
    Todo todo;
    CheckTimes(Now(), &todo);
    lock.unlock();
    Do(std::move(todo));
    lock.lock();
  }
}

}  // namespace flotilla::client
