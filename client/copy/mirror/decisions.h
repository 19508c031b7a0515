// The rules of a mirror, as pure functions.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/copy/mirror/status.pb.h"
#include "client/copy/source.h"

namespace flotilla::copy {

using mirror::v1::CopyState;
using mirror::v1::CopyStatus;
using mirror::v1::TopicStatus;

// --- Numbers by partition. A missing element counts as 0.

using ByPartition = std::vector<int64_t>;

inline ByPartition ToVector(const google::protobuf::RepeatedField<int64_t>& numbers) { return {numbers.begin(), numbers.end()}; }
inline int64_t ValueAt(const ByPartition& numbers, size_t partition) { return partition < numbers.size() ? numbers[partition] : 0; }
ByPartition HighWatermarks(const std::vector<PartitionOffsets>& offsets);
// How many offsets `ends` is behind `targets`, over all partitions.
int64_t OffsetsBehind(const ByPartition& ends, const ByPartition& targets);
bool SameOffsets(const ByPartition& one, const ByPartition& other);

// FAILED_PRECONDITION.
Error MirrorRefusal(std::string_view reason, std::string message);

// QUEUE_ACTIVE, for queues with workers at the sink.
Error ActiveQueuesRefusal(const std::vector<std::string>& queues);
// CONSUMER_GROUP_ACTIVE, for groups with members at the sink.
Error ActiveGroupsRefusal(const std::vector<std::string>& groups);

// "copying", "source-deleted".
std::string StateText(CopyState state);

// --- What to do with a topic

// A name at both clusters.
struct TopicPair {
  v1::CopyOrigin origin;  // the source topic, as a copy of it would record it
  std::string sink_cluster_id;
  SourceTopic source = {};
  std::optional<v1::Topic> source_details = {};  // from a Flotilla cluster only
  std::optional<v1::Topic> sink = {};
};

enum class TopicAction : uint8_t {
  kCreate,
  kCopy,
  kRecreated,  // the sink has a copy of an earlier topic of this name
  kFailback,   // the source is a promoted copy of the sink's topic
  kPromoting,
  kPromoted,
  kReverse,   // the source is a copy of the sink's topic, so another mirror is responsible
  kConflict,  // the sink's topic has nothing to do with the source's
};

TopicAction DecideTopic(const TopicPair& pair);
bool IsFromCluster(const v1::Topic& topic, v1::CopyOriginKind kind, const std::string& cluster_id);
bool IsCompacted(const SourceTopic& topic);

// --- Holes

bool IsAcceptable(const v1::CopyHole& hole);
// The hole that keeps the topic from being copied. Null: there is none.
const v1::CopyHole* FindStoppingHole(const v1::CopyInfo& info);
// The hole, and the command that resolves it.
std::string StoppedText(const std::string& topic, const v1::CopyHole& hole);
// Adds a hole that was found, and the missed tombstones that it implies. A hole that stops the topic does so even if an equal one was
// accepted earlier.
void AddFoundHole(v1::CopyHole hole, bool compacted, v1::CopyInfo* info);
// Accepts what can be accepted. Partitions with missed tombstones lose their `read_since_ms`, so that the mirror stores a new one.
void AcceptHoles(v1::CopyInfo* info);
// Whether an operator has accepted this loss.
bool IsAccepted(const v1::CopyInfo& info, const v1::CopyHole& loss);
// A loss at which a partition waits, and how to resolve it. `place` may be empty.
std::string PendingText(const std::string& topic, const v1::CopyHole& loss, const std::string& place);
// The holes that a copy takes from its source. After a failover, the former primary takes only losses from the promoted copy.
std::vector<v1::CopyHole> HolesToInherit(const TopicPair& pair);
// Stores a `read_since_ms` for each partition of `fresh` that has none: `fresh`, unless the copy has records from an unchecked read.
void FillReadSince(const ByPartition& fresh, const ByPartition& ends, v1::CopyInfo* info);
// One hole of `kind` for each partition in which `from` is below `to`.
std::vector<v1::CopyHole> HolesBetween(v1::CopyHoleKind kind, const ByPartition& from, const ByPartition& to, int64_t now_ms);

// --- Promotion and failback

// Times only grow along a topic's promotions and failbacks, whatever the clocks say. DecideTopic finds the latest promotion by them.
void MarkPromoted(const ByPartition& ends, bool complete, int64_t now_ms, v1::CopyInfo* info);
// The CopyInfo with which the former primary's topic continues as a copy of the promoted one.
v1::CopyInfo FailbackInfo(const TopicPair& pair, int64_t now_ms);
// Whether the former primary's topic, with the final end offsets `ends`, is a prefix of the promoted topic.
bool CanFailBackInPlace(const v1::CopyInfo& promoted, const ByPartition& ends);
// For people: the ranges of the former primary's topic that the promoted topic lacks.
std::vector<std::string> RangesOnlyAtOldSite(const v1::CopyInfo& promoted, const std::vector<PartitionOffsets>& promoted_offsets,
                                             const std::vector<PartitionOffsets>& old_offsets);

// --- Lag

struct LagInput {
  ByPartition ends;
  ByPartition source_ends;
  ByPartition last_append_times_ms;  // of the copy
  int64_t caught_up_time_ms = 0;
  int64_t start_time_ms = 0;
  int64_t now_ms = 0;
};
// An upper bound on the age of the oldest record that is not copied.
int64_t LagMillis(const LagInput& input);
// A copy that has all records of an object store may be any number behind the origin. Returns whether it has cleared the lag.
bool ClearUnknownLag(CopyStatus* status);

// --- Access

struct AccessChanges {
  v1::ImportAccessRequest request;
  std::vector<std::string> only_at_sink;  // they stay, because they did not come from this source
  // The sink's own administrators, whose names the source has too. They are not replaced, so that their keys keep working.
  std::vector<std::string> kept_administrators;
};
AccessChanges PlanAccess(const std::string& source_cluster_id, const std::vector<v1::ExportedSubject>& at_source,
                         const std::vector<v1::ExportedSubject>& at_sink, const std::vector<std::string>& sink_administrators);

}  // namespace flotilla::copy
