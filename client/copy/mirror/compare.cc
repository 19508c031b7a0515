#include "client/copy/mirror/compare.h"

#include <algorithm>
#include <deque>
#include <iterator>
#include <map>
#include <memory>
#include <utility>

#include "client/copy/holes.h"
#include "client/copy/patterns.h"
#include "client/copy/record_digests.h"

namespace flotilla::copy {
namespace {

using mirror::v1::TopicComparison;

// Bounds the memory of the digests to about 100 MB.
constexpr size_t kComparedPartitionsMax = 16;

std::string DigestDifferenceText(const DigestComparison& result) {
  const std::string record = "the record at offset " + std::to_string(result.offset);
  if (result.difference == DigestComparison::Difference::kContent) return record + " differs";
  return record + (result.difference == DigestComparison::Difference::kOnlyInSource ? " is only at the source" : " is only in the copy");
}

bool HasRetentionLimit(const SourceTopic& topic) {
  return std::ranges::any_of(topic.config, [](const auto& setting) {
    return (setting.first == "retention_ms" || setting.first == "retention_bytes") && setting.second != "-1";
  });
}

class SiteComparer {
 public:
  SiteComparer(const Link& link, const CompareOptions& options) : link_(link), options_(options) {}

  Result<mirror::v1::TopicComparisons> Run() {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const auto listed, ListTopicPairs(link_, options_.topics));
    if (!listed.hidden.empty()) return listed.hidden.begin()->second;
    for (const TopicPair& pair : listed.pairs) {
      if (Error error = PlanTopic(pair); !error.ok()) return error.Prefixed("topic " + pair.source.key.name);
    }
    for (const v1::Topic& topic : listed.without_source) topics_[topic.topic().name()].add_differences("the source topic was deleted");
    if (Error error = CompareOffsets(); !error.ok()) return error;
    const std::unique_ptr<Reader> source = link_.source.NewReader();
    const std::unique_ptr<Reader> copy = link_.sink_site.source().NewReader();
    while (!pending_.empty()) {
      if (Error error = CompareNextRecords(*source, *copy); !error.ok()) return error;
      options_.on_progress(offsets_done_, offsets_total_);
    }
    mirror::v1::TopicComparisons all;
    for (auto& [name, topic] : topics_) {
      topic.set_topic(name);
      *all.add_topics() = topic;
    }
    return all;
  }

 private:
  struct Pending {
    OffsetRange at_source;
    TopicKey copy;
    DigestRules rules;
  };

  Error PlanTopic(const TopicPair& pair) {
    const TopicAction action = DecideTopic(pair);
    const bool is_copy = action == TopicAction::kCopy || action == TopicAction::kPromoting || action == TopicAction::kPromoted;
    if (!is_copy && action != TopicAction::kRecreated && options_.topics.empty()) return {};
    TopicComparison& topic = topics_[pair.source.key.name];
    if (!is_copy) {
      topic.add_differences("the destination has no copy of this source topic");
      return {};
    }
    v1::CopyInfo info = pair.sink->copy();
    InheritHoles(HolesToInherit(pair), &info);
    for (const v1::CopyHole& hole : info.holes()) {
      if (!hole.accepted()) topic.add_differences(DescribeHole(hole));
    }
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::optional<TopicStatus> report, link_.sink_site.ReadReport(*pair.sink));
    std::vector<v1::CopyHole> pending = pair.source.pending_holes;
    if (report && action == TopicAction::kCopy) {
      std::ranges::remove_copy_if(report->pending_holes(), std::back_inserter(pending), IsUnknownLoss);
    }
    for (const v1::CopyHole& hole : pending) {
      if (!IsAccepted(info, hole)) topic.add_differences(DescribeHole(hole));
    }
    if (action == TopicAction::kPromoted) {
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string writes, DescribeWritesAtSource(link_, pair));
      if (!writes.empty()) topic.add_differences(writes);
    } else {
      source_keys_.push_back(pair.source.key);
      copy_keys_.push_back(KeyOf(*pair.sink));
    }
    return PlanPartitions(pair, &topic);
  }

  // The copy comes first, so it exceeds the source only if that has lost records.
  Error PlanPartitions(const TopicPair& pair, TopicComparison* topic) {
    const auto copy = link_.sink_site.sink().ListOffsets(*pair.sink);
    if (!copy.ok()) return copy.error().Prefixed("destination");
    const auto source = link_.source.ListOffsets(pair.source);
    if (!source.ok()) return source.error().Prefixed("source");
    const bool promoted = pair.sink->copy().has_promotion();
    const ByPartition ends = promoted ? ToVector(pair.sink->copy().promotion().end_offsets()) : HighWatermarks(*copy);
    if (!promoted) topic->set_lag_records(OffsetsBehind(ends, HighWatermarks(*source)));
    for (size_t i = 0; i < std::min(source->size(), copy->size()); ++i) {
      const PartitionOffsets& original = (*source)[i];
      const int64_t copy_start = (*copy)[i].log_start_offset;
      const std::string where = "partition " + std::to_string(i) + ": the copy ";
      if (ValueAt(ends, i) > original.high_watermark) {
        topic->add_differences(where + "ends at offset " + std::to_string(ends[i]) + ", and the source at " +
                               std::to_string(original.high_watermark));
      } else if (copy_start > original.log_start_offset && !promoted && !HasRetentionLimit(pair.source)) {
        topic->add_differences(where + "starts at offset " + std::to_string(copy_start) + ", and the source at " +
                               std::to_string(original.log_start_offset));
      }
      const OffsetRange range{.from = {.topic = pair.source.key, .partition = static_cast<int32_t>(i)},
                              .first_offset = std::max(original.log_start_offset, copy_start),
                              .end_offset = std::min(original.last_stable_offset, ValueAt(ends, i))};
      if (range.first_offset >= range.end_offset) continue;
      offsets_total_ += range.end_offset - range.first_offset;
      pending_.push_back({.at_source = range,
                          .copy = KeyOf(*pair.sink),
                          .rules = {.compacted = IsCompacted(pair.source), .append_times = link_.source_site != nullptr}});
    }
    return {};
  }

  // The copy comes first, so its offset exceeds the source's only if a consumer would skip records.
  Error CompareOffsets() {
    auto held = link_.sink_site.source().ListGroupOffsets(options_.groups, copy_keys_);
    if (!held.ok()) return held.error().Prefixed("destination");
    const auto groups = link_.source.ListGroupOffsets(options_.groups, source_keys_);
    if (!groups.ok()) return groups.error().Prefixed("source");
    if (Error error = CheckGroupsAreCompared(*groups, *held); !error.ok()) return error;
    for (const auto& [group, offsets] : *groups) {
      std::map<std::string, std::map<int32_t, int64_t>> by_topic;
      for (const CommittedOffset& offset : offsets) by_topic[offset.topic][offset.partition] = offset.offset;
      std::map<std::string, std::string> differences;
      for (const auto& [topic, partitions] : by_topic) differences[topic] = "has no committed offset in the copy";
      for (const CommittedOffset& offset : (*held)[group]) differences.erase(offset.topic);
      std::map<std::string, std::vector<int32_t>> ahead;
      for (const CommittedOffset& offset : (*held)[group]) {
        if (!by_topic.contains(offset.topic) || offset.offset <= by_topic[offset.topic][offset.partition]) continue;
        ahead[offset.topic].push_back(offset.partition);
      }
      for (const auto& [topic, partitions] : ahead) {
        const std::string more = partitions.size() > 1 ? " and " + std::to_string(partitions.size() - 1) + " more" : "";
        differences[topic] =
            "is ahead of the source in partition " + std::to_string(partitions.front()) + more + ", and would skip records";
      }
      for (const auto& [topic, text] : differences)
        topics_[topic].add_differences(std::string("group ").append(group).append(" ").append(text));
    }
    return {};
  }

  // Neither a typo nor a lost grant may pass for equal offsets.
  Error CheckGroupsAreCompared(const GroupOffsets& at_source, const GroupOffsets& held) {
    std::vector<std::string> names;
    for (const auto& [group, offsets] : at_source) names.push_back(group);
    for (const auto& [group, offsets] : held) {
      const Error error = at_source.contains(group) ? Error() : link_.source.CheckMayDescribeGroup(group);
      if (!error.ok())
        return error.Prefixed("source: cannot compare group " + group + "; grant describe on it, or select others with --groups");
    }
    if (source_keys_.empty() || FirstPatternWithoutMatch(options_.groups, names).empty()) return {};
    // The mirror's patterns also select queues.
    const auto queues = link_.source.ExportQueues(options_.groups, source_keys_);
    if (!queues.ok()) return queues.error().Prefixed("source");
    for (const v1::QueueState& queue : *queues) names.push_back(queue.queue());
    const std::string pattern = FirstPatternWithoutMatch(options_.groups, names);
    if (pattern.empty()) return {};
    return Error(client::ErrorCode::kNotFound, "GROUP_NOT_FOUND", client::Retry::kNever,
                 "'" + pattern + "' matches no group with committed offsets, and no queue, in these topics at the source");
  }

  Error CompareNextRecords(Reader& source, Reader& copy) {
    const auto keep_going = [this] { return link_.host.pause({}); };
    std::vector<OffsetRange> ranges;
    for (size_t i = 0; i < std::min(pending_.size(), kComparedPartitionsMax); ++i) ranges.push_back(pending_[i].at_source);
    const auto originals = ReadDigests(source, ranges, link_.host.clock, options_.timeout, keep_going);
    if (!originals.ok()) return originals.error().Prefixed("source");
    for (size_t i = 0; i < ranges.size(); ++i) {
      ranges[i].from.topic = pending_[i].copy;
      ranges[i].end_offset = (*originals)[i].end_offset;
    }
    const auto copies = ReadDigests(copy, ranges, link_.host.clock, options_.timeout, keep_going);
    if (!copies.ok()) return copies.error().Prefixed("destination");
    for (size_t i = 0; i < ranges.size(); ++i) {
      Pending next = std::move(pending_.front());
      pending_.pop_front();
      const DigestComparison result = CompareDigests((*originals)[i], (*copies)[i], next.rules);
      TopicComparison& topic = topics_[next.copy.name];
      topic.set_compared_records(topic.compared_records() + result.compared_records);
      const bool differs = result.difference != DigestComparison::Difference::kNone;
      if (differs) topic.add_differences("partition " + std::to_string(ranges[i].from.partition) + ": " + DigestDifferenceText(result));
      OffsetRange& rest = next.at_source;
      const int64_t reached = differs ? rest.end_offset : result.end_offset;
      offsets_done_ += reached - std::exchange(rest.first_offset, reached);
      if (rest.first_offset < rest.end_offset) pending_.push_back(std::move(next));
    }
    return {};
  }

  const Link& link_;
  const CompareOptions& options_;
  std::map<std::string, TopicComparison> topics_;
  // Of the copies that are not promoted.
  std::vector<TopicKey> source_keys_;
  std::vector<TopicKey> copy_keys_;
  std::deque<Pending> pending_;
  int64_t offsets_done_ = 0;
  int64_t offsets_total_ = 0;
};

}  // namespace

Result<mirror::v1::TopicComparisons> CompareSites(const Link& link, const CompareOptions& options) {
  return SiteComparer(link, options).Run();
}

}  // namespace flotilla::copy
