// The timer thread of a producer: linger, delivery and request timeouts.
#include <algorithm>
#include <utility>

#include "client/cpp/producer_core.h"
#include "client/cpp/producer_stream.h"

namespace flotilla::client {
namespace {

constexpr Duration kScanEvery = ProduceClock::kLookEvery;  // how late retries and timeouts may be noticed

}  // namespace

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
  for (const auto& [address, stream] : streams_) {
    if (stream->unanswered.empty() || now - stream->unanswered.begin()->second.since < options_.request_timeout) continue;
    client_.view().Avoid(address);
    todo->cancelled.push_back(stream);  // OnEnd follows, and counts everything on it as lost
  }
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
