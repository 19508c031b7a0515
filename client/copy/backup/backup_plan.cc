#include "client/copy/backup/backup_plan.h"

#include <algorithm>
#include <utility>

#include "client/copy/holes.h"
#include "storage/base/text.h"

namespace flotilla::copy {
namespace {

constexpr int64_t kRestoreRetentionMarginMs = int64_t{24} * 60 * 60 * 1000;
// At least what a batch takes in a broker's log besides its records.
constexpr int64_t kRestoredBatchOverheadBytes = 64;

std::vector<BlockRef*> AllBackupBlocks(Manifest* manifest) {
  std::vector<BlockRef*> blocks;
  for (BlockRef& block : *manifest->mutable_keys()) blocks.push_back(&block);
  for (BlockRef& block : *manifest->mutable_access()) blocks.push_back(&block);
  for (BlockRef& block : *manifest->mutable_queues()) blocks.push_back(&block);
  for (backup::v1::Topic& topic : *manifest->mutable_topics()) {
    for (backup::v1::Partition& partition : *topic.mutable_partitions()) {
      for (BlockRef& block : *partition.mutable_blocks()) blocks.push_back(&block);
    }
  }
  return blocks;
}

bool RetentionCouldDelete(const std::string& setting, int64_t limit, const backup::v1::Partition& partition, int64_t now_ms) {
  int64_t bytes = 0;
  for (const BlockRef& block : partition.blocks()) {
    if (block.record_count() == 0) continue;
    if (setting == "retention_ms" && now_ms + kRestoreRetentionMarginMs - block.min_append_time_ms() >= limit) return true;
    bytes += std::max(block.size_bytes(), block.uncompressed_bytes()) + block.batch_count() * kRestoredBatchOverheadBytes;
  }
  return setting == "retention_bytes" && bytes > limit;
}

}  // namespace

std::string WhyFullBackup(const backup::v1::Topic& base, const LiveTopic& live) {
  if (base.partitions_size() > live.topic.partition_count) return "it has fewer partitions than in the previous backup";
  for (int index = 0; index < base.partitions_size(); ++index) {
    if (live.topic.skipped_partitions.contains(index)) continue;
    const backup::v1::Partition& before = base.partitions(index);
    const auto i = static_cast<size_t>(index);
    const std::string partition = "partition " + std::to_string(index);
    if (before.recovery_time_ms() != live.recovery_time_ms[i]) return partition + " had an unsafe recovery";
    if (before.end_offset() > live.offsets[i].high_watermark) return partition + " ends before the previous backup of it";
    const auto is_lacking = [&](const v1::CopyHole& hole) {
      return IsLoss(hole) && hole.partition() == index && hole.end_offset() > live.offsets[i].log_start_offset;
    };
    if (std::ranges::any_of(base.holes(), is_lacking)) return partition + " lacks records in the previous backup";
  }
  return "";
}

backup::v1::Topic StartTopicBackup(const backup::v1::Topic* base, const LiveTopic& live, int64_t now_ms) {
  backup::v1::Topic topic;
  topic.set_name(live.topic.key.name);
  topic.set_topic_id(live.topic.key.id);
  topic.set_replication_factor(live.topic.replication_factor);
  topic.mutable_config()->insert(live.topic.config.begin(), live.topic.config.end());
  topic.mutable_inherited_config()->Assign(live.topic.inherited_config.begin(), live.topic.inherited_config.end());
  topic.mutable_copy_holes()->Assign(live.topic.holes.begin(), live.topic.holes.end());
  topic.mutable_copy_holes()->Add(live.topic.pending_holes.begin(), live.topic.pending_holes.end());
  for (int32_t index = 0; index < live.topic.partition_count; ++index) {
    const auto i = static_cast<size_t>(index);
    const int64_t log_start = live.offsets[i].log_start_offset;
    backup::v1::Partition* partition = topic.add_partitions();
    partition->set_start_offset(log_start);
    partition->set_end_offset(log_start);
    partition->set_read_since_ms(live.read_since_ms[i]);
    partition->set_recovery_time_ms(live.recovery_time_ms[i]);
    if (base == nullptr || live.topic.skipped_partitions.contains(index)) continue;
    const backup::v1::Partition& before =
        index < base->partitions_size() ? base->partitions(index) : backup::v1::Partition::default_instance();
    if (before.end_offset() < log_start)
      *topic.add_holes() = MakeHole(v1::COPY_HOLE_KIND_TRIMMED, index, before.end_offset(), log_start, now_ms);
    // No earlier record stays, so a tombstone that was trimmed or removed revives no key.
    if (before.end_offset() <= log_start) continue;
    partition->set_start_offset(std::max(log_start, before.start_offset()));
    partition->set_end_offset(before.end_offset());
    *partition->mutable_blocks() = before.blocks();
    partition->set_last_record_offset(before.last_record_offset());
    partition->set_last_append_time_ms(before.last_append_time_ms());
    // 1: the topic became compacted after these records were read, so every tombstone that was removed since counts.
    partition->set_read_since_ms(before.read_since_ms() != 0 ? before.read_since_ms() : std::min<int64_t>(live.read_since_ms[i], 1));
    for (const v1::CopyHole& hole : base->holes()) {
      if (hole.partition() == index && hole.end_offset() > partition->start_offset()) *topic.add_holes() = hole;
    }
  }
  return topic;
}

void KeepBackupPartition(const backup::v1::Topic& base, int32_t index, uint32_t first_file, backup::v1::Topic* topic) {
  backup::v1::Partition& partition = *topic->mutable_partitions(index) = base.partitions(index);
  for (BlockRef& block : *partition.mutable_blocks()) block.set_file(first_file + block.file());
  const auto is_in_partition = [index](const v1::CopyHole& hole) { return hole.partition() == index; };
  auto& holes = *topic->mutable_holes();
  holes.erase(std::remove_if(holes.begin(), holes.end(), is_in_partition), holes.end());
  for (const v1::CopyHole& hole : base.holes()) {
    if (is_in_partition(hole)) *holes.Add() = hole;
  }
}

void DropUnusedBlocks(Manifest* manifest) {
  for (backup::v1::Topic& topic : *manifest->mutable_topics()) {
    for (backup::v1::Partition& partition : *topic.mutable_partitions()) {
      int below = 0;
      while (below < partition.blocks_size() && partition.blocks(below).end_offset() <= partition.start_offset()) ++below;
      partition.mutable_blocks()->DeleteSubrange(0, below);
    }
  }
  google::protobuf::RepeatedPtrField<backup::v1::File> files;
  files.Swap(manifest->mutable_files());
  std::map<std::string, std::vector<BlockRef*>> by_name;  // names sort by age
  for (BlockRef* block : AllBackupBlocks(manifest)) by_name[DataFileName(files.Get(static_cast<int>(block->file())))].push_back(block);
  for (const auto& [name, blocks] : by_name) {
    const auto index = static_cast<uint32_t>(manifest->files_size());
    *manifest->add_files() = files.Get(static_cast<int>(blocks.front()->file()));
    for (BlockRef* block : blocks) block->set_file(index);
  }
}

v1::QueueState OutlineOfQueue(const v1::QueueState& state) {
  v1::QueueState outline;
  outline.set_queue(state.queue());
  for (const v1::QueueTopic& topic : state.topics()) outline.add_topics()->set_topic(topic.topic());
  *outline.mutable_sources() = state.sources();
  *outline.mutable_subscription() = state.subscription();
  return outline;
}

std::vector<SelectedQueue> SelectQueueOutlines(const Manifest& manifest, const CopiedQueueTopics& topics, const TopicScope& scope) {
  std::vector<SelectedQueue> queues;
  for (const BlockRef& block : manifest.queues()) {
    if (std::optional<SelectedQueue> selected = SelectQueueState(block.queue_outline(), topics, scope))
      queues.push_back(std::move(*selected));
  }
  return queues;
}

bool BackupTopicHasPolicy(const backup::v1::Topic& topic, const std::string& cleanup_policy) {
  const auto found = topic.config().find("cleanup");
  return found == topic.config().end() ? cleanup_policy == "delete" : found->second.contains(cleanup_policy);
}

std::map<std::string, std::string> RetentionLimits(const backup::v1::Topic& topic) {
  std::map<std::string, std::string> limits;
  if (!BackupTopicHasPolicy(topic, "delete")) return limits;
  for (const char* setting : {"retention_bytes", "retention_ms"}) {
    const auto found = topic.config().find(setting);
    if (found != topic.config().end() && found->second != "-1") limits[setting] = found->second;
  }
  return limits;
}

std::map<std::string, std::string> RetentionLimitsAtRisk(const backup::v1::Topic& topic, int64_t now_ms) {
  std::map<std::string, std::string> at_risk;
  for (const auto& [setting, value] : RetentionLimits(topic)) {
    const int64_t limit = ParseNumber<int64_t>(value).value_or(0);
    for (const backup::v1::Partition& partition : topic.partitions()) {
      if (RetentionCouldDelete(setting, limit, partition, now_ms)) at_risk[setting] = value;
    }
  }
  return at_risk;
}

}  // namespace flotilla::copy
