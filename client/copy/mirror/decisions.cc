#include "client/copy/mirror/decisions.h"

#include <algorithm>
#include <functional>
#include <set>
#include <utility>

#include "client/copy/holes.h"

namespace flotilla::copy {
namespace {

bool HoleAffects(const v1::CopyHole& hole, int32_t partition) { return hole.partition() == partition || hole.partition() < 0; }

bool HoleStopsCopying(const v1::CopyHole& hole) {
  return !hole.accepted() && !IsSkippable(hole) && hole.kind() != v1::COPY_HOLE_KIND_NOT_COPIED;
}

// Whether missed tombstones were accepted in the partition, up to `offset` or further.
bool TombstonesAcceptedUpTo(const v1::CopyInfo& info, int32_t partition, int64_t offset) {
  return std::any_of(info.holes().begin(), info.holes().end(), [&](const v1::CopyHole& hole) {
    return hole.kind() == v1::COPY_HOLE_KIND_MISSED_TOMBSTONES && hole.accepted() && HoleAffects(hole, partition) &&
           hole.end_offset() >= offset;
  });
}

void AddStoppingHole(const v1::CopyHole& hole, v1::CopyInfo* info) {
  AddHole(hole, info);
  if (FindStoppingHole(*info) != nullptr) return;
  for (v1::CopyHole& listed : *info->mutable_holes()) {
    if (listed.kind() != hole.kind() || !HoleAffects(listed, hole.partition())) continue;
    listed.set_accepted(false);
    listed.set_time_ms(hole.time_ms());
  }
}

bool IsPromotedCopyOfSink(const TopicPair& pair) {
  if (!pair.source_details || !pair.sink || !pair.source_details->copy().has_promotion()) return false;
  return IsFromCluster(*pair.source_details, v1::COPY_ORIGIN_KIND_FLOTILLA, pair.sink_cluster_id) &&
         pair.source_details->copy().origin().topic_id() == pair.sink->topic().topic_id();
}

}  // namespace

ByPartition HighWatermarks(const std::vector<PartitionOffsets>& offsets) {
  ByPartition ends;
  ends.reserve(offsets.size());
  for (const PartitionOffsets& partition : offsets) ends.push_back(partition.high_watermark);
  return ends;
}

int64_t OffsetsBehind(const ByPartition& ends, const ByPartition& targets) {
  int64_t behind = 0;
  for (size_t i = 0; i < targets.size(); ++i) behind += std::max<int64_t>(0, targets[i] - ValueAt(ends, i));
  return behind;
}

bool SameOffsets(const ByPartition& one, const ByPartition& other) {
  for (size_t i = 0; i < std::max(one.size(), other.size()); ++i) {
    if (ValueAt(one, i) != ValueAt(other, i)) return false;
  }
  return true;
}

Error MirrorRefusal(std::string_view reason, std::string message) {
  return Error(client::ErrorCode::kFailedPrecondition, reason, client::Retry::kNever, std::move(message));
}

Error ActiveQueuesRefusal(const std::vector<std::string>& queues) {
  std::string names;
  for (const std::string& queue : queues) names += (names.empty() ? "" : ", ") + queue;
  return MirrorRefusal("QUEUE_ACTIVE", "the state of queues with workers at the destination cannot be copied: " + names +
                                           "; stop their workers there, or leave them out of --groups, and run the command again");
}

Error ActiveGroupsRefusal(const std::vector<std::string>& groups) {
  std::string names;
  for (const std::string& group : groups) names += (names.empty() ? "" : ", ") + group;
  return MirrorRefusal("CONSUMER_GROUP_ACTIVE",
                       "the committed offsets of groups with members at the destination cannot be copied: " + names +
                           "; stop their consumers there, or leave them out of --groups, and run the command again");
}

std::string StateText(CopyState state) {
  switch (state) {
    case mirror::v1::COPY_STATE_COPYING: return "copying";
    case mirror::v1::COPY_STATE_FAILING: return "failing";
    case mirror::v1::COPY_STATE_STOPPED: return "stopped";
    case mirror::v1::COPY_STATE_SOURCE_DELETED: return "source-deleted";
    case mirror::v1::COPY_STATE_PROMOTING: return "promoting";
    case mirror::v1::COPY_STATE_PROMOTED: return "promoted";
    case mirror::v1::COPY_STATE_STALE: return "stale";
    default: return "unknown";
  }
}

bool IsFromCluster(const v1::Topic& topic, v1::CopyOriginKind kind, const std::string& cluster_id) {
  return topic.has_copy() && topic.copy().origin().kind() == kind && topic.copy().origin().cluster_id() == cluster_id;
}

bool IsCompacted(const SourceTopic& topic) {
  const auto cleanup = topic.config.find("cleanup");
  return cleanup != topic.config.end() && cleanup->second.contains("compact");
}

TopicAction DecideTopic(const TopicPair& pair) {
  const bool reverse = pair.source_details && !pair.source_details->copy().has_promotion() &&
                       IsFromCluster(*pair.source_details, v1::COPY_ORIGIN_KIND_FLOTILLA, pair.sink_cluster_id);
  if (reverse) return TopicAction::kReverse;
  if (!pair.sink) return TopicAction::kCreate;

  const v1::CopyInfo& info = pair.sink->copy();
  const bool same_cluster = IsFromCluster(*pair.sink, pair.origin.kind(), pair.origin.cluster_id());
  const bool ids_known = !info.origin().topic_id().empty() && !pair.origin.topic_id().empty();
  const bool same_topic = same_cluster && (!ids_known || info.origin().topic_id() == pair.origin.topic_id());
  if (pair.sink->mode() == v1::TOPIC_MODE_COPY) {
    if (same_topic) return TopicAction::kCopy;
    return same_cluster ? TopicAction::kRecreated : TopicAction::kConflict;
  }
  if (same_cluster && !info.has_promotion()) return TopicAction::kPromoting;
  if (IsPromotedCopyOfSink(pair)) {
    // After a failover and a failback, each topic is a promoted copy of the other.
    const bool sink_is_later = same_topic && info.promotion().time_ms() >= pair.source_details->copy().promotion().time_ms();
    if (!sink_is_later) return TopicAction::kFailback;
  }
  return same_cluster ? TopicAction::kPromoted : TopicAction::kConflict;
}

bool IsAcceptable(const v1::CopyHole& hole) {
  return IsSkippable(hole) || hole.kind() == v1::COPY_HOLE_KIND_NOT_COPIED || hole.kind() == v1::COPY_HOLE_KIND_MISSED_TOMBSTONES;
}

const v1::CopyHole* FindStoppingHole(const v1::CopyInfo& info) {
  const v1::CopyHole* found = nullptr;
  for (const v1::CopyHole& hole : info.holes()) {
    if (!HoleStopsCopying(hole)) continue;
    if (!IsAcceptable(hole)) return &hole;
    if (found == nullptr) found = &hole;
  }
  return found;
}

std::string StoppedText(const std::string& topic, const v1::CopyHole& hole) {
  return DescribeHole(hole) + "; `flotilla mirror resolve --to DESTINATION --topics " + topic + " --recopy` copies the topic again" +
         (IsAcceptable(hole) ? ", and --accept continues with this copy" : "");
}

void AddFoundHole(v1::CopyHole hole, bool compacted, v1::CopyInfo* info) {
  // Kafka reports no topic ids, so falling offsets are the only sign of a new topic.
  if (hole.kind() == v1::COPY_HOLE_KIND_DIVERGED && info->origin().kind() == v1::COPY_ORIGIN_KIND_KAFKA) {
    hole.set_kind(v1::COPY_HOLE_KIND_RECREATED);
  }
  if (HoleStopsCopying(hole)) {
    AddStoppingHole(hole, info);
    return;
  }
  // A mirror that restarts before it has skipped a trim finds it again, and perhaps longer.
  for (const v1::CopyHole& listed : info->holes()) {
    if (listed.kind() != hole.kind() || listed.partition() != hole.partition() || listed.first_offset() > hole.first_offset()) continue;
    if (listed.end_offset() <= hole.first_offset() || listed.end_offset() >= hole.end_offset()) continue;
    hole = MakeHole(hole.kind(), hole.partition(), listed.end_offset(), hole.end_offset(), hole.time_ms());
  }
  AddHole(hole, info);
  if (IsLoss(hole)) return;
  const bool has_records = hole.first_offset() > ValueAt(ToVector(info->start_offsets()), static_cast<size_t>(hole.partition()));
  if (!compacted || !has_records || TombstonesAcceptedUpTo(*info, hole.partition(), hole.first_offset())) return;
  hole.set_kind(v1::COPY_HOLE_KIND_MISSED_TOMBSTONES);
  AddStoppingHole(hole, info);
}

void AcceptHoles(v1::CopyInfo* info) {
  for (v1::CopyHole& hole : *info->mutable_holes()) {
    if (hole.accepted() || !IsAcceptable(hole)) continue;
    hole.set_accepted(true);
    if (hole.kind() != v1::COPY_HOLE_KIND_MISSED_TOMBSTONES) continue;
    for (int32_t partition = 0; partition < info->read_since_ms_size(); ++partition) {
      if (HoleAffects(hole, partition)) info->set_read_since_ms(partition, 0);
    }
  }
}

bool IsAccepted(const v1::CopyInfo& info, const v1::CopyHole& loss) {
  return std::ranges::any_of(info.holes(), [&loss](const v1::CopyHole& hole) {
    return hole.accepted() && IsLoss(hole) && hole.partition() == loss.partition() && hole.first_offset() <= loss.first_offset() &&
           loss.end_offset() <= hole.end_offset() && IsUnknownLoss(hole) == IsUnknownLoss(loss);
  });
}

std::string PendingText(const std::string& topic, const v1::CopyHole& loss, const std::string& place) {
  return DescribeHole(loss) + (place.empty() ? "" : ": " + place + "; the partition continues once the file is restored") +
         "; `flotilla mirror resolve --to DESTINATION --topics " + topic +
         (IsUnknownLoss(loss) ? " --accept` accepts the loss" : " --accept` skips these offsets, and `mirror run --skip-holes` all such");
}

std::vector<v1::CopyHole> HolesToInherit(const TopicPair& pair) {
  const bool is_failback = pair.source_details && pair.source_details->copy().origin().cluster_id() == pair.sink_cluster_id;
  std::vector<v1::CopyHole> holes = pair.source.holes;
  if (is_failback) std::erase_if(holes, std::not_fn(IsLoss));
  return holes;
}

void FillReadSince(const ByPartition& fresh, const ByPartition& ends, v1::CopyInfo* info) {
  const ByPartition starts = ToVector(info->start_offsets());
  for (size_t i = 0; i < fresh.size(); ++i) {
    const auto partition = static_cast<int32_t>(i);
    if (partition == info->read_since_ms_size()) info->add_read_since_ms(0);
    if (info->read_since_ms(partition) != 0) continue;
    const bool unchecked = ValueAt(ends, i) > ValueAt(starts, i) && !TombstonesAcceptedUpTo(*info, partition, 0);
    info->set_read_since_ms(partition, unchecked ? 1 : fresh[i]);
  }
}

std::vector<v1::CopyHole> HolesBetween(v1::CopyHoleKind kind, const ByPartition& from, const ByPartition& to, int64_t now_ms) {
  std::vector<v1::CopyHole> holes;
  for (size_t i = 0; i < to.size(); ++i) {
    if (ValueAt(from, i) >= to[i]) continue;
    holes.push_back(MakeHole(kind, static_cast<int32_t>(i), ValueAt(from, i), to[i], now_ms));
  }
  return holes;
}

void MarkPromoted(const ByPartition& ends, bool complete, int64_t now_ms, v1::CopyInfo* info) {
  v1::CopyPromotion& promotion = *info->mutable_promotion();
  promotion.mutable_end_offsets()->Assign(ends.begin(), ends.end());
  promotion.set_complete(complete);
  promotion.set_time_ms(std::max(now_ms, info->start_time_ms()));
}

v1::CopyInfo FailbackInfo(const TopicPair& pair, int64_t now_ms) {
  v1::CopyInfo info;
  *info.mutable_origin() = pair.origin;
  const int64_t promoted_ms = pair.source_details ? pair.source_details->copy().promotion().time_ms() : 0;
  info.set_start_time_ms(std::max(now_ms, promoted_ms + 1));
  return info;
}

bool CanFailBackInPlace(const v1::CopyInfo& promoted, const ByPartition& ends) {
  const bool diverged = !std::all_of(promoted.holes().begin(), promoted.holes().end(), IsAcceptable);
  const ByPartition promoted_ends = ToVector(promoted.promotion().end_offsets());
  return !diverged && ends.size() <= promoted_ends.size() && SameOffsets(ends, promoted_ends);
}

std::vector<std::string> RangesOnlyAtOldSite(const v1::CopyInfo& promoted, const std::vector<PartitionOffsets>& promoted_offsets,
                                             const std::vector<PartitionOffsets>& old_offsets) {
  std::vector<std::string> ranges;
  const ByPartition promoted_ends = ToVector(promoted.promotion().end_offsets());
  for (size_t i = 0; i < old_offsets.size(); ++i) {
    const auto add = [&](int64_t first, int64_t end, const char* why) {
      first = std::max(first, old_offsets[i].log_start_offset);
      end = std::min(end, old_offsets[i].high_watermark);
      if (first >= end) return;
      ranges.push_back("partition " + std::to_string(i) + ": offsets " + std::to_string(first) + " to " + std::to_string(end - 1) + why);
    };
    const int64_t promoted_end = ValueAt(promoted_ends, i);
    const int64_t log_start = i < promoted_offsets.size() ? promoted_offsets[i].log_start_offset : 0;
    add(0, std::min(log_start, promoted_end), " are below the promoted topic's log start offset");
    for (const v1::CopyHole& hole : promoted.holes()) {
      if (hole.partition() != static_cast<int32_t>(i)) continue;
      const int64_t end = hole.kind() == v1::COPY_HOLE_KIND_DIVERGED ? promoted_end : std::min(hole.end_offset(), promoted_end);
      add(hole.first_offset(), end, " are in a hole of the promoted topic");
    }
    add(promoted_end, old_offsets[i].high_watermark, " were not copied before the promotion");
  }
  for (const v1::CopyHole& hole : promoted.holes()) {
    if (hole.partition() < 0) ranges.push_back(DescribeHole(hole));
  }
  return ranges;
}

bool ClearUnknownLag(CopyStatus* status) {
  if (!status->report().from_store() || status->lag_records() > 0) return false;
  status->clear_lag_records();
  status->clear_lag_ms();
  return true;
}

int64_t LagMillis(const LagInput& input) {
  int64_t lag_ms = 0;
  for (size_t i = 0; i < input.source_ends.size(); ++i) {
    if (ValueAt(input.ends, i) >= input.source_ends[i]) continue;
    const int64_t complete_until_ms = std::max(input.caught_up_time_ms, ValueAt(input.last_append_times_ms, i));
    lag_ms = std::max(lag_ms, input.now_ms - (complete_until_ms != 0 ? complete_until_ms : input.start_time_ms));
  }
  return lag_ms;
}

AccessChanges PlanAccess(const std::string& source_cluster_id, const std::vector<v1::ExportedSubject>& at_source,
                         const std::vector<v1::ExportedSubject>& at_sink, const std::vector<std::string>& sink_administrators) {
  AccessChanges changes;
  changes.request.set_origin_cluster_id(source_cluster_id);
  std::set<std::string> own_administrators(sink_administrators.begin(), sink_administrators.end());
  for (const v1::ExportedSubject& subject : at_sink) {
    if (!subject.origin_cluster_id().empty()) own_administrators.erase(subject.subject());
  }
  std::set<std::string> names;
  for (const v1::ExportedSubject& subject : at_source) {
    names.insert(subject.subject());
    if (own_administrators.contains(subject.subject())) changes.kept_administrators.push_back(subject.subject());
    else *changes.request.add_subjects() = subject;
  }
  for (const v1::ExportedSubject& subject : at_sink) {
    if (names.contains(subject.subject())) continue;
    if (subject.origin_cluster_id() == source_cluster_id) changes.request.add_deleted_subjects(subject.subject());
    else changes.only_at_sink.push_back(subject.subject());
  }
  return changes;
}

}  // namespace flotilla::copy
