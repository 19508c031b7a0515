#include "client/gateway/kafka/records/fetch_long_polls.h"

#include <algorithm>
#include <set>
#include <string_view>
#include <utility>

#include "client/gateway/kafka/limits.h"

namespace flotilla::gateway::kafka {
namespace {

std::tuple<int32_t, std::string_view> PartitionOf(const PartitionRead& read) { return {read.partition, read.topic}; }

}  // namespace

// Owns all that it refers to, because it outlives its request.
struct LongPolls::Call {
  Call(std::span<PartitionRead* const> wanted, const ReadOptions& wanted_options, Caller wanted_caller)
      : options(wanted_options), caller(std::move(wanted_caller)) {
    caller.stop = cancel.get_token();
    reads.reserve(wanted.size());
    for (const PartitionRead* read : wanted) {
      auto topic = topics.find(read->topic);
      if (topic == topics.end()) topic = topics.emplace(read->topic).first;
      reads.push_back({.topic = *topic, .partition = read->partition, .offset = read->offset, .bytes_max = read->bytes_max});
    }
  }

  bool Serves(std::span<PartitionRead* const> wanted, const ReadOptions& wanted_options, const Caller& wanted_caller) const {
    const auto is_same = [](const PartitionRead& a, const PartitionRead* b) {
      return PartitionOf(a) == PartitionOf(*b) && a.offset == b->offset && a.bytes_max == b->bytes_max;
    };
    return options == wanted_options && caller.user == wanted_caller.user && caller.credential_id == wanted_caller.credential_id &&
           std::ranges::equal(reads, wanted, is_same);
  }

  std::set<std::string, std::less<>> topics;
  std::vector<PartitionRead> reads;
  ReadOptions options;
  Caller caller;
  std::stop_source cancel;
  bool has_ended = false;
};

void LongPolls::Remember(std::span<const PartitionRead> reads) {
  ++last_read_number_;
  if (offsets_.size() > kReadAheadPartitionsMax) offsets_.clear();
  if (reads.size() > kReadAheadPartitionsMax) return;
  for (const PartitionRead& read : reads) {
    if (!read.result.error.ok()) continue;
    auto known = offsets_.find(PartitionOf(read));
    if (known == offsets_.end()) known = offsets_.emplace(PartitionOf(read), Offsets()).first;
    known->second = {.log_start = read.result.log_start_offset,
                     .last_stable = read.last_stable_offset,
                     .high_watermark = read.result.high_watermark,
                     .read_number = last_read_number_};
  }
  timeout_.emplace(loop_, loop_.Now() + kLongPollGapMax, [this] {
    offsets_.clear();
    Cancel();
  });
}

bool LongPolls::IsCaughtUp(std::span<const PartitionRead> reads, bool read_committed) const {
  return std::ranges::all_of(reads, [&](const PartitionRead& read) {
    const auto found = offsets_.find(PartitionOf(read));
    if (found == offsets_.end() || found->second.read_number != last_read_number_) return false;
    const Offsets& known = found->second;
    return read.offset >= (read_committed ? known.last_stable : known.high_watermark) && read.offset <= known.high_watermark;
  });
}

// The wait lasts until a leader has responded, also if it is shorter than a round trip. It does not last until all have, because a
// partition without a leader holds its call.
Task<void> LongPolls::Poll(std::span<PartitionRead> reads, LongPoll poll, ReadOptions options, Caller& caller) {
  const MonotonicTime deadline = loop_.Now() + poll.wait;
  const std::stop_token stop = caller.stop;
  Leaders leaders = TakeCalls(reads, options, caller);
  poll.bytes_max /= std::max<size_t>(leaders.size(), 1);
  StartCalls(leaders, poll, options, caller);
  while (!TakeResults(leaders, caller) && !stop.stop_requested()) {
    poll.wait = deadline - loop_.Now();
    if (poll.wait > Duration::zero()) StartCalls(leaders, poll, options, caller);  // a call never ends before it has suspended
    const bool any_responded = std::ranges::any_of(leaders, [](const auto& row) { return row.second.has_responded; });
    const bool any_in_flight = std::ranges::any_of(leaders, [](const auto& row) { return row.second.call != nullptr; });
    if (!any_in_flight || (any_responded && poll.wait <= Duration::zero())) break;
    const MonotonicTime wait_end = any_responded ? deadline : kNoDeadline;
    co_await call_ended_.Wait(stop, wait_end);
  }
  for (auto& [address, leader] : leaders) {
    if (leader.call != nullptr) kept_.emplace(address, std::move(leader.call));
  }
}

LongPolls::Leaders LongPolls::TakeCalls(std::span<PartitionRead> reads, const ReadOptions& options, const Caller& caller) {
  Leaders leaders;
  for (PartitionRead& read : reads) {
    const Offsets& known = offsets_.find(PartitionOf(read))->second;
    read.result = {.next_offset = read.offset, .log_start_offset = known.log_start, .high_watermark = known.high_watermark};
    read.last_stable_offset = known.last_stable;
    leaders[cluster_.nodes().ReplicaOf(read.topic, read.partition, caller)].reads.push_back(&read);
  }
  for (auto& [address, leader] : leaders) {
    std::ranges::sort(leader.reads, {}, [](const PartitionRead* read) { return PartitionOf(*read); });
    const auto kept = kept_.find(address);
    if (kept == kept_.end() || !kept->second->Serves(leader.reads, options, caller)) continue;
    leader.call = std::move(kept_.extract(kept).mapped());
  }
  Cancel();
  return leaders;
}

void LongPolls::StartCalls(Leaders& leaders, const LongPoll& poll, const ReadOptions& options, const Caller& caller) {
  for (auto& [address, leader] : leaders) {
    if (leader.call != nullptr || std::exchange(leader.was_polled, true)) continue;
    leader.call = std::make_shared<Call>(leader.reads, options, caller);
    tasks_.Spawn(Run(leader.call, poll));
  }
}

Task<void> LongPolls::Run(std::shared_ptr<Call> call, LongPoll poll) {
  PartitionReader reader(loop_, cluster_, metadata_, call->caller, call->options);
  const std::span<PartitionRead> reads(call->reads);
  co_await reader.Poll(reads, poll);
  call->has_ended = true;
  call_ended_.NotifyAll();
}

bool LongPolls::TakeResults(Leaders& leaders, Caller& caller) {
  bool has_news = false;
  for (auto& [address, leader] : leaders) {
    if (leader.call == nullptr || !leader.call->has_ended) continue;
    const std::shared_ptr<Call> call = std::exchange(leader.call, nullptr);
    leader.has_responded = true;
    caller.Note(call->caller.rejection);
    caller.throttle_time = std::max(caller.throttle_time, call->caller.throttle_time);
    for (size_t i = 0; i < call->reads.size(); ++i) {
      PartitionRead& read = *leader.reads[i];
      call->reads[i].topic = read.topic;
      read = std::move(call->reads[i]);
      has_news |= !read.result.error.ok() || read.advances();
    }
  }
  return has_news;
}

void LongPolls::Cancel() {
  for (const auto& [address, call] : std::exchange(kept_, {})) call->cancel.request_stop();
  timeout_.reset();
}

Task<void> LongPolls::Close() {
  Cancel();
  co_await tasks_.Join();
}

}  // namespace flotilla::gateway::kafka
