#include "server/broker/groups/group_lag.h"

#include <utility>

#include "server/broker/groups/group_rules.h"

namespace flotilla::broker {
namespace {

// Shorter than the time between two scrapes, which is 15 s by default.
constexpr Duration kScanInterval = std::chrono::seconds(10);
// The scan interval while there is no group, so that the first one appears soon.
constexpr Duration kIdleInterval = std::chrono::seconds(1);
constexpr Duration kTimeout = std::chrono::seconds(1);
// Limits the work of one tick, so that a scan of many partitions does not block the executor.
constexpr size_t kRequestsPerTick = 20;
// The offsets, the timestamps, and the timestamps again if a trim happened in between.
constexpr int kRoundsMax = 3;

}  // namespace

Status CheckHasLeader(const MemberContext& member, const groups::PartitionId& partition) {
  const metadata::PartitionKey key{.topic = partition.topic, .partition = partition.partition};
  const Result<GroupId> group = GroupOf(member.image(), key);
  if (!group.ok()) return group.status();
  const Leader leader = member.leaders.Of(*group);
  return leader.node.value() != 0 ? Status() : LeaderIsElsewhere(member.image(), key, leader);
}

void GroupLagWatch::Tick() {
  if (!requests_.empty()) return SendRequests();
  if (!waiting_.empty()) return;
  if (rounds_ == 0) {
    if (check_at_ <= member_.time.now()) BeginScan();
    return;
  }
  if (rounds_ < kRoundsMax) requests_ = AgesWanted();
  ++rounds_;
  if (!requests_.empty()) return SendRequests();
  Publish();
  rounds_ = 0;
}

void GroupLagWatch::BeginScan() {
  rounds_ = 1;
  offsets_.clear();
  left_out_ = 0;
  std::vector<Coordinator*> coordinators;
  check_at_ = member_.time.In(kScanInterval);
  bool loading = false;
  const metadata::Topic* topic = coordinators_.topic();
  for (uint32_t i = 0; topic != nullptr && i < topic->partitions.size(); ++i) {
    const GroupId group = topic->partitions[i]->group;
    const partition::Partition* here = member_.replicas.Find(group);
    if (here == nullptr || !here->MayServe().ok()) continue;
    Coordinator& coordinator = coordinators_.CoordinatorOf(group);
    if (coordinator.current()) {
      coordinators.push_back(&coordinator);
    } else {
      loading = true;
      coordinator.WhenReady([this](const Status& status) {
        if (status.ok()) check_at_ = 0;
      });
    }
  }
  for (const bool with_members : {true, false}) {
    for (Coordinator* coordinator : coordinators) AddOffsets(*coordinator, with_members);
  }
  if (offsets_.empty() && !loading) check_at_ = member_.time.In(kIdleInterval);
  DropUnusedPartitions();
  for (const auto& [partition, seen] : seen_) requests_.push_back({.partition = partition, .record = {}});
}

void GroupLagWatch::AddOffsets(Coordinator& coordinator, bool with_members) {
  for (const auto& [name, group] : coordinator.groups().groups()) {
    if (group->members().empty() == with_members) continue;
    if (offsets_.size() >= kGroupLagsMax) {
      left_out_ += group->partitions().size();
      continue;
    }
    for (const auto& [id, partition] : group->partitions()) {
      // A partition without a committed offset gets one with its owner's next call.
      if (!partition.next || TopicInUse(member_.image(), id.topic) == nullptr) continue;
      if (offsets_.size() >= kGroupLagsMax) {
        ++left_out_;
        continue;
      }
      offsets_.push_back({.group = name, .partition = id, .next = *partition.next, .committed_at_ms = partition.committed_at_ms});
    }
  }
}

void GroupLagWatch::DropUnusedPartitions() {
  std::map<groups::PartitionId, LogBounds> kept;
  for (const CommittedOffset& committed : offsets_) {
    LogBounds& seen = kept[committed.partition];
    const auto before = seen_.find(committed.partition);
    if (before == seen_.end()) continue;
    seen.known = before->second.known;
    seen.log_start = before->second.log_start;
    seen.end = before->second.end;
    const std::optional<Offset> next = seen.NextOf(committed.next);
    const auto age = next ? before->second.appended_at_ms.find(*next) : before->second.appended_at_ms.end();
    if (age != before->second.appended_at_ms.end()) seen.appended_at_ms.insert(*age);
  }
  seen_ = std::move(kept);
}

std::vector<GroupLagWatch::OffsetRequest> GroupLagWatch::AgesWanted() const {
  std::map<std::pair<groups::PartitionId, Offset>, OffsetRequest> wanted;  // groups may have the same committed offset
  for (const CommittedOffset& committed : offsets_) {
    const LogBounds& seen = seen_.at(committed.partition);
    const std::optional<Offset> next = seen.NextOf(committed.next);
    if (next && !seen.appended_at_ms.contains(*next))
      wanted[{committed.partition, *next}] = {.partition = committed.partition, .record = next};
  }
  std::vector<OffsetRequest> requests;
  requests.reserve(wanted.size());
  for (const auto& [record, request] : wanted) requests.push_back(request);
  return requests;
}

void GroupLagWatch::SendRequests() {
  const Caller self{.principal = "", .address = "", .deadline = member_.time.clock().Now() + kTimeout};
  for (size_t i = 0; i < kRequestsPerTick && !requests_.empty(); ++i) {
    const OffsetRequest request = requests_.back();
    requests_.pop_back();
    if (!CheckHasLeader(member_, request.partition).ok()) continue;
    const uint64_t token = next_token_++;
    waiting_.emplace(token, request);
    ReadCall call{.partition = {.topic = request.partition.topic, .partition = request.partition.partition},
                  .start = partition::Latest{},
                  .max_bytes = 1,
                  .deadline = member_.time.In(kTimeout)};
    if (request.record) {
      call.start = *request.record;
      member_.reads.Fetch(call, self, token, *this);
    } else {
      member_.reads.Locate(call, self, token, *this);
    }
  }
}

void GroupLagWatch::OnRead(uint64_t token, ReadAnswer answer) {
  const auto at = waiting_.find(token);
  if (at == waiting_.end()) return;
  const OffsetRequest request = at->second;
  waiting_.erase(at);
  const bool trimmed = answer.status.reason() == Reason::kOffsetOutOfRange;
  if (!answer.status.ok() && !trimmed) return;
  LogBounds& seen = seen_.at(request.partition);
  const partition::FetchResult& read = answer.result;
  // A shorter log has other records at these offsets.
  if (read.last_stable_offset() < seen.end) seen.appended_at_ms.clear();
  seen.known = true;
  seen.log_start = read.log_start_offset;
  seen.end = read.last_stable_offset();
  if (request.record && !trimmed && FoundOnlyGap(read)) seen.in_last_gap.insert(*request.record);
  if (request.record && !read.batches.empty()) seen.appended_at_ms[*request.record] = read.batches.front().header.append_timestamp_ms;
}

void GroupLagWatch::Publish() {
  const int64_t now_ms = member_.time.clock().WallMillis();
  auto lags = std::make_shared<GroupLags>();
  lags->left_out = left_out_;
  for (const CommittedOffset& committed : offsets_) {
    const LogBounds& seen = seen_.at(committed.partition);
    const metadata::Topic* topic = TopicInUse(member_.image(), committed.partition.topic);
    if (!seen.known || topic == nullptr) continue;
    GroupLag& lag = lags->partitions.emplace_back();
    lag.group = committed.group;
    lag.topic = topic->name;
    lag.partition = committed.partition.partition;
    const std::optional<Offset> next = seen.NextOf(committed.next);
    lag.records = next ? seen.end - *next : 0;
    if (!next) {
      lag.waiting_ms = lag.standing_ms = 0;
    } else if (const auto appended = seen.appended_at_ms.find(*next); appended != seen.appended_at_ms.end()) {
      lag.waiting_ms = std::max<int64_t>(0, now_ms - appended->second);
      lag.standing_ms = std::max<int64_t>(0, now_ms - std::max(appended->second, committed.committed_at_ms));
    }
  }
  lags_ = std::move(lags);
}

}  // namespace flotilla::broker
