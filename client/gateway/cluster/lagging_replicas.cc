#include "client/gateway/cluster/lagging_replicas.h"

#include <algorithm>

#include "flotilla/v1/admin.pb.h"

namespace flotilla::gateway {
namespace {

// A frozen leader holds up a scan. Clients must not wait that long for their metadata.
constexpr Duration kScanWaitMax = std::chrono::seconds(1);
// A result is used for a multiple of the time that its scan took, so that a large cluster is scanned less often.
constexpr int kScanPauseFactor = 4;
constexpr Duration kScanPauseMin = std::chrono::seconds(1);
constexpr Duration kScanPauseMax = std::chrono::seconds(5);
constexpr int32_t kPartitionsPerPage = 1'000;

bool IsInSyncVoter(const v1::Replica& replica) {
  return replica.role() == v1::REPLICA_ROLE_VOTER && replica.state() == v1::REPLICA_STATE_IN_SYNC;
}

}  // namespace

Task<void> LaggingReplicas::Maintain(std::stop_token stop) {
  while (!stop.stop_requested()) {
    if (!scanning_since_.has_value()) {
      co_await changed_.Wait(stop, loop_.Now() + std::chrono::hours(1));
      continue;
    }
    const MonotonicTime start = *scanning_since_;
    co_await Scan(stop);
    fresh_until_ = loop_.Now() + std::clamp<Duration>(kScanPauseFactor * (loop_.Now() - start), kScanPauseMin, kScanPauseMax);
    scanning_since_.reset();
    changed_.NotifyAll();
  }
}

Task<void> LaggingReplicas::Refresh(std::stop_token stop) {
  if (loop_.Now() < fresh_until_) co_return;
  if (!scanning_since_.has_value()) {
    scanning_since_ = loop_.Now();
    changed_.NotifyAll();
  }
  const MonotonicTime deadline = *scanning_since_ + kScanWaitMax;
  if (loop_.Now() < deadline) co_await changed_.Wait(stop, deadline);
}

std::optional<int32_t> LaggingReplicas::InSyncCount(const std::string& topic_id, int32_t partition) const {
  const auto found = in_sync_counts_.find({topic_id, partition});
  return found == in_sync_counts_.end() ? std::nullopt : std::optional(found->second);
}

// After a failure the previous result stays.
Task<void> LaggingReplicas::Scan(std::stop_token stop) {
  Caller caller = Caller::Gateway(stop);
  v1::ListPartitionsRequest request;
  request.set_filter(v1::PARTITION_FILTER_UNDER_REPLICATED);
  request.set_page_size(kPartitionsPerPage);
  decltype(in_sync_counts_) counts;
  do {
    v1::ListPartitionsResponse page;
    const client::Error error = co_await cluster_.Call(caller, request, page);
    if (!error.ok()) co_return;
    for (const v1::PartitionDetails& details : page.partitions()) {
      if (!details.leader_answered()) continue;
      counts[{details.topic().topic_id(), details.partition().partition()}] =
          static_cast<int32_t>(std::ranges::count_if(details.partition().replicas(), IsInSyncVoter));
    }
    request.set_page_token(page.next_page_token());
  } while (!request.page_token().empty());
  in_sync_counts_ = std::move(counts);
}

}  // namespace flotilla::gateway
