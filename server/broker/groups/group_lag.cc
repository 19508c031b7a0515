#include "server/broker/groups/group_lag.h"

#include <utility>

#include "flotilla/v1/group.pb.h"
#include "server/broker/groups/group_rules.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

// Shorter than the time between two scrapes, which is 15 s by default.
constexpr Duration kScanInterval = std::chrono::seconds(10);
// The scan interval while there is no group, so that the first one appears soon.
constexpr Duration kIdleInterval = std::chrono::seconds(1);
// The scan interval while ListGroups asks for the lag, and for how long after the last such request it applies.
constexpr Duration kListedScanInterval = std::chrono::seconds(3);
constexpr Duration kListedDuration = std::chrono::minutes(5);
constexpr size_t kSummaryTopicsMax = 100;

}  // namespace

void GroupLagWatch::Tick() {
  if (scan_.running()) {
    if (scan_.Step()) Publish();
  } else if (check_at_ <= member_.time.now()) {
    BeginScan();
  }
}

void GroupLagWatch::BeginScan() {
  offsets_.clear();
  left_out_ = 0;
  std::vector<Coordinator*> coordinators;
  check_at_ = member_.time.In(IsListed() ? kListedScanInterval : kScanInterval);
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
  std::vector<LagScan::Position> positions;
  positions.reserve(offsets_.size());
  for (const CommittedOffset& committed : offsets_) positions.push_back({.partition = committed.partition, .next = committed.next});
  scan_.Begin(std::move(positions));
}

void GroupLagWatch::AddOffsets(Coordinator& coordinator, bool with_members) {
  const size_t limit = IsListed() ? SIZE_MAX : kGroupLagsMax;
  for (const auto& [name, group] : coordinator.groups().groups()) {
    if (group->members().empty() == with_members) continue;
    if (offsets_.size() >= limit) {
      left_out_ += group->partitions().size();
      continue;
    }
    for (const auto& [id, partition] : group->partitions()) {
      // A partition without a committed offset gets one with its owner's next call.
      if (!partition.next || TopicInUse(member_.image(), id.topic) == nullptr) continue;
      if (offsets_.size() >= limit) {
        ++left_out_;
        continue;
      }
      offsets_.push_back({.group = name, .partition = id, .next = *partition.next, .committed_at_ms = partition.committed_at_ms});
    }
  }
}

// Without the topic's name.
GroupLag GroupLagWatch::LagOf(const CommittedOffset& committed, int64_t now_ms) const {
  const LagScan::LogBounds& seen = *scan_.Find(committed.partition);
  GroupLag lag;
  lag.group = committed.group;
  lag.partition = committed.partition.partition;
  const std::optional<Offset> next = seen.NextOf(committed.next);
  lag.records = next ? seen.end - *next : 0;
  if (!next) {
    lag.waiting_ms = lag.standing_ms = 0;
  } else if (const auto appended = seen.appended_at_ms.find(*next); appended != seen.appended_at_ms.end()) {
    lag.waiting_ms = std::max<int64_t>(0, now_ms - appended->second);
    lag.standing_ms = std::max<int64_t>(0, now_ms - std::max(appended->second, committed.committed_at_ms));
  }
  return lag;
}

void GroupLagWatch::Publish() {
  const int64_t now_ms = member_.time.clock().WallMillis();
  auto lags = std::make_shared<GroupLags>();
  lags->left_out = left_out_ + (offsets_.size() - std::min(offsets_.size(), kGroupLagsMax));
  topic_lags_.clear();
  for (size_t i = 0; i < offsets_.size(); ++i) {
    const CommittedOffset& committed = offsets_[i];
    const LagScan::LogBounds& seen = *scan_.Find(committed.partition);
    const metadata::Topic* topic = TopicInUse(member_.image(), committed.partition.topic);
    TopicLag& sum = topic_lags_[committed.group][committed.partition.topic];
    if (!seen.known || topic == nullptr) continue;
    GroupLag lag = LagOf(committed, now_ms);
    if (seen.answered) {
      ++sum.partitions;
      sum.records += lag.records;
      sum.waiting_ms = std::max(sum.waiting_ms, lag.waiting_ms.value_or(0));
      sum.standing_ms = std::max(sum.standing_ms, lag.standing_ms.value_or(0));
    }
    if (i >= kGroupLagsMax) continue;
    lag.topic = topic->name;
    lags->partitions.push_back(std::move(lag));
  }
  lags_ = std::move(lags);
}

void GroupLagWatch::AddToSummary(const groups::Group& group, const std::string& principal, v1::GroupSummary* summary) {
  if (!IsListed()) check_at_ = 0;
  listed_until_ = member_.time.In(kListedDuration);

  std::map<Uuid, int32_t> committed_partitions;
  for (const auto& [id, partition] : group.partitions()) {
    if (partition.next) ++committed_partitions[id.topic];
  }
  const auto scanned = topic_lags_.find(group.name());
  std::set<std::string> names;
  v1::GroupLagSummary total;
  for (const auto& [id, partitions] : committed_partitions) {
    const metadata::Topic* topic = TopicInUse(member_.image(), id);
    if (topic == nullptr || !security::Sees(member_.image(), principal, *topic)) continue;
    names.insert(topic->name);
    const TopicLag lag = scanned != topic_lags_.end() && scanned->second.contains(id) ? scanned->second.at(id) : TopicLag();
    total.set_lag_records(total.lag_records() + static_cast<int64_t>(lag.records));
    total.set_lag_ms(std::max(total.lag_ms(), lag.waiting_ms));
    total.set_standstill_ms(std::max(total.standstill_ms(), lag.standing_ms));
    total.set_partitions_unknown(total.partitions_unknown() + std::max(0, partitions - lag.partitions));
  }
  if (scanned != topic_lags_.end() || names.empty()) *summary->mutable_lag() = total;
  for (const std::string& name : names) {
    if (static_cast<size_t>(summary->topics_size()) < kSummaryTopicsMax) summary->add_topics(name);
  }
}

}  // namespace flotilla::broker
