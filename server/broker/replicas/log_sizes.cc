#include "server/broker/replicas/log_sizes.h"

#include <algorithm>
#include <cmath>

namespace flotilla::broker {
namespace {

// Each log's size is queried once per interval (10 s in ticks of 50 ms), all within its first half.
constexpr raft::Tick kRoundTicks = 200;
// A change below this size and below an eighth is not reported, because it would not change any plan.
constexpr uint64_t kWorthTellingBytes = 1 << 20;

// The time constant of the growth rate: appends of this age have about a third of the weight.
constexpr double kPaceSeconds = 3 * 60 * 60;
constexpr int64_t kDayMillis = int64_t{24} * 60 * 60 * 1000;
constexpr int64_t kWeekMillis = 7 * kDayMillis;

bool WorthTelling(uint64_t reported, uint64_t bytes) {
  const uint64_t difference = std::max(reported, bytes) - std::min(reported, bytes);
  return difference >= kWorthTellingBytes || 8 * difference > reported;
}

}  // namespace

void GrowthRate::Sample(uint64_t applied, Duration passed) { Grow(Count::kApplied, applied, passed); }

void GrowthRate::SampleCompacted(uint64_t bytes, Duration passed) {
  Grow(Count::kPeak, count_ == Count::kPeak ? std::max(bytes_, bytes) : bytes, passed);
}

void GrowthRate::Grow(Count count, uint64_t bytes, Duration passed) {
  const uint64_t grown = bytes - std::min(bytes, std::exchange(bytes_, bytes));
  // Data that existed before the first sample is not growth.
  if (std::exchange(count_, count) != count) return;
  const double seconds = std::chrono::duration<double>(passed).count();
  if (seconds <= 0) return;
  bytes_per_second_ += (static_cast<double>(grown) / seconds - bytes_per_second_) * (1 - std::exp(-seconds / kPaceSeconds));
}

void LogSizes::Tick() {
  if (time_.now() >= next_round_) BeginRound();
  for (size_t i = 0; i < per_tick_ && !to_ask_.empty(); ++i) {
    const GroupId group = to_ask_.back();
    to_ask_.pop_back();
    if (const Result<uint64_t> bytes = store_.ApproximateBytes(group); bytes.ok()) sizes_[group].bytes = *bytes;
  }
}

void LogSizes::BeginRound() {
  next_round_ = time_.now() + kRoundTicks;
  to_ask_.clear();
  std::map<GroupId, GrowthRate> paces;
  replicas_.ForEachOpen([&](GroupId group, const partition::Partition& partition) {
    GrowthRate& pace = paces.emplace(group, rates_[group]).first->second;
    const Duration passed = time_.tick() * static_cast<int64_t>(kRoundTicks);
    if (partition.config().keeps_keys) {
      const partition::PartitionStatus status = partition.status();
      pace.SampleCompacted(status.compacted_bytes + status.uncompacted_bytes, passed);
    } else {
      pace.Sample(partition.applied_bytes(), passed);
    }
    const raft::RaftCore* core = host_.Find(group);
    if (core != nullptr && core->role() == raft::Role::kLeader) to_ask_.push_back(group);
  });
  rates_ = std::move(paces);
  std::sort(to_ask_.begin(), to_ask_.end(), std::greater<>());
  std::map<GroupId, Size> before = std::exchange(sizes_, {});
  for (const GroupId group : to_ask_) {
    if (const auto known = before.find(group); known != before.end()) sizes_.insert(*known);
  }
  per_tick_ = to_ask_.size() / (kRoundTicks / 2) + 1;
}

uint64_t LogSizes::Of(GroupId group) const {
  const auto found = sizes_.find(group);
  return found == sizes_.end() ? 0 : found->second.bytes;
}

// In a week, with what is appended until then.
metadata::GroupGrowth LogSizes::GrowthOf(GroupId group, uint64_t bytes) const {
  const auto pace = rates_.find(group);
  const partition::Partition* partition = replicas_.Find(group);
  if (pace == rates_.end() || partition == nullptr) return {};
  metadata::GroupGrowth growth{.bytes_per_day = pace->second.bytes_per_day()};
  const partition::PartitionConfig& config = partition->config();
  const uint64_t then = bytes + 7 * growth.bytes_per_day;
  // Evictions keep a tiered log from filling a disk. TierService warns when they fail.
  if (config.tiering != nullptr && !config.tiering->paused) {
    growth.expiring_bytes = 7 * growth.bytes_per_day;
    return growth;
  }
  if (config.retention_ms >= 0) {
    growth.expiring_bytes = partition->retention().BytesExpiringWithin(kWeekMillis);
    const int64_t rest_ms = kWeekMillis - std::min(config.retention_ms, kWeekMillis);
    growth.expiring_bytes += static_cast<uint64_t>(static_cast<double>(growth.bytes_per_day) * static_cast<double>(rest_ms) / kDayMillis);
  }
  if (config.retention_bytes >= 0) {
    const uint64_t kept = std::min(then, static_cast<uint64_t>(config.retention_bytes));
    growth.expiring_bytes = std::max(growth.expiring_bytes, then - kept);
  }
  growth.expiring_bytes = std::min(growth.expiring_bytes, then);
  return growth;
}

std::vector<GroupSize> LogSizes::TakeChanged(bool full) {
  std::vector<GroupSize> changed;
  for (auto& [group, size] : sizes_) {
    const metadata::GroupGrowth growth = GrowthOf(group, size.bytes);
    const bool news = WorthTelling(size.reported, size.bytes) || WorthTelling(size.reported_growth.bytes_per_day, growth.bytes_per_day) ||
                      WorthTelling(size.reported_growth.expiring_bytes, growth.expiring_bytes);
    if (!full && size.ever_reported && !news) continue;
    size.reported = size.bytes;
    size.reported_growth = growth;
    size.ever_reported = true;
    changed.push_back({.group = group, .bytes = size.bytes, .growth = growth});
  }
  return changed;
}

}  // namespace flotilla::broker
