#include "server/broker/disk/log_stats.h"

#include <algorithm>
#include <chrono>
#include <tuple>
#include <utility>

#include "server/broker/replicas/log_sizes.h"

namespace flotilla::broker {
namespace {

constexpr Duration kGatherEvery = std::chrono::seconds(1);

bool LargerFirst(const LogStats::Partition& a, const LogStats::Partition& b) {
  return std::tie(b.bytes, a.topic, a.number) < std::tie(a.bytes, b.topic, b.number);
}

bool HeldBackLongerFirst(const LogStats::HeldBack& a, const LogStats::HeldBack& b) {
  return std::tie(b.oldest_age_ms, a.topic, a.number) < std::tie(a.oldest_age_ms, b.topic, b.number);
}

}  // namespace

void LogWatch::Tick() {
  if (collect_at_ > member_.time.now()) return;
  collect_at_ = member_.time.In(kGatherEvery);
  LogStats gathered;
  member_.replicas.ForEachOpen([&](GroupId group, const partition::Partition& replica) { Add(group, replica, &gathered); });
  std::sort(gathered.partitions.begin(), gathered.partitions.end(), LargerFirst);
  gathered.partitions.resize(std::min(gathered.partitions.size(), LogStats::kPartitionsMax));
  std::sort(gathered.held_back.begin(), gathered.held_back.end(), HeldBackLongerFirst);
  gathered.held_back.resize(std::min(gathered.held_back.size(), LogStats::kPartitionsMax));
  figures_ = std::make_shared<const LogStats>(std::move(gathered));
}

void LogWatch::Add(GroupId group, const partition::Partition& replica, LogStats* gathered) const {
  if (member_.leaders.Of(group).node != member_.self) return;
  const metadata::PartitionKey* key = member_.image().groups.Find(group);
  const metadata::Topic* topic = key == nullptr ? nullptr : member_.image().FindTopic(key->topic);
  if (topic == nullptr || topic->shelved || topic->topic_namespace != metadata::kDefaultNamespace) return;
  LogStats::Partition row{
      .topic = topic->name, .number = key->partition, .bytes = member_.sizes.Of(group), .outlook = replica.retention().outlook()};
  if (const partition::Compactor* compactor = replica.compactor()) {
    row.cleaning = compactor->counters();
    row.uncompacted_bytes = replica.status().uncompacted_bytes;
    if (!compactor->obstacle().ok()) gathered->stalled[row.topic + "/" + std::to_string(row.number)] = compactor->obstacle().ToString();
  }
  if (const std::optional<partition::OpenTransaction> oldest = replica.transactions().OldestOpen()) {
    gathered->held_back.push_back({.topic = row.topic,
                                   .number = row.number,
                                   .open_transactions = replica.transactions().open_count(),
                                   .lag_records = replica.high_watermark() - oldest->first_offset,
                                   .oldest_age_ms = std::max<int64_t>(member_.time.clock().WallMillis() - oldest->append_timestamp_ms, 0)});
  }
  gathered->topic_bytes[row.topic] += row.bytes;
  gathered->partitions.push_back(std::move(row));
}

std::optional<std::string> LogWatch::Warning() const {
  if (figures_->stalled.empty()) return std::nullopt;
  const auto& [name, why] = *figures_->stalled.begin();
  return "CLEANING_STALLED: partition " + name + " (" + std::to_string(figures_->stalled.size()) +
         " in all) cannot be compacted; compaction is retried every few seconds: " + why;
}

}  // namespace flotilla::broker
