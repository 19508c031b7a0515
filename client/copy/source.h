// Where topics are copied from: a Flotilla cluster, a Kafka cluster or an object store. Every call has a timeout. One thread at a time; a
// Reader may run on another. A call that a source cannot serve fails with UNSUPPORTED.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <vector>

#include "client/copy/transfer.h"
#include "flotilla/v1/coordination.pb.h"
#include "flotilla/v1/queue.pb.h"
#include "flotilla/v1/security.pb.h"

namespace flotilla::copy {

// The root of the keys in which mirrors report their status. It is never copied.
inline constexpr char kMirrorRoot[] = "/flotilla.mirror";
// The setting of a dead-letter topic. SourceTopic::config has it only for those, because older clusters do not know it.
inline constexpr char kDeadLettersOfConfig[] = "dead_letters_of";
// It names the racks of one cluster, and is never copied.
inline constexpr char kLeaderRacksConfig[] = "leader_racks";

// SourceTopic::config has the settings of tiered storage only if they are not the defaults. A copy gets them when it is created, if its
// cluster has an object store. Afterwards they are that cluster's own.
inline bool IsTieringConfig(const std::string& name) {
  return name == "tiering" || name.starts_with("local_retention_") || name == "upload_interval_ms";
}

struct SourceTopic {
  TopicKey key;
  int32_t partition_count = 0;
  int32_t replication_factor = 0;
  // The topic's effective settings under Flotilla's names, including those that it inherits from its cluster.
  std::map<std::string, std::string> config = {};
  std::vector<std::string> inherited_config = {};  // the names of those that it inherits
  std::vector<v1::CopyHole> holes = {};            // if it is or was a copy
  // Losses of unknown extent that may be temporary: the source is an unfinished restore, or a partition's folder is missing or
  // has two histories.
  std::vector<v1::CopyHole> pending_holes = {};
  // Set by the caller. ListOffsets and ReadSince of a Flotilla cluster do not ask these partitions, and return zeros for them.
  std::set<int32_t> skipped_partitions = {};
};

struct PartitionOffsets {
  int64_t log_start_offset = 0;
  int64_t last_stable_offset = 0;
  int64_t high_watermark = 0;
};

// In a commit to a copy: deletes the partition's committed offset.
inline constexpr int64_t kNoCommittedOffset = -1;

struct CommittedOffset {
  std::string topic;
  int32_t partition = 0;
  int64_t offset = 0;
  std::string metadata = {};
  bool operator==(const CommittedOffset&) const = default;
};
// By group name.
using GroupOffsets = std::map<std::string, std::vector<CommittedOffset>>;

// By queue name.
using QueueStates = std::vector<v1::QueueState>;

struct AccessExport {
  std::string fingerprint;
  std::vector<v1::ExportedSubject> subjects = {};  // empty if the fingerprint was known
  // The fingerprint does not cover these.
  std::vector<std::string> certificate_rules = {};
  std::vector<std::string> administrators = {};
};

class Source {
 public:
  virtual ~Source() = default;

  virtual v1::CopyOriginKind kind() const = 0;
  // Of a backup: the id of the cluster that it was taken from.
  virtual Result<std::string> ClusterId() = 0;
  // The topics that match (patterns.h), by name, without internal topics.
  virtual Result<std::vector<SourceTopic>> ListTopics(const std::vector<std::string>& patterns) = 0;
  // For a topic that ListTopics no longer returns. PERMISSION_DENIED: it may exist, and the caller has lost its grant.
  virtual Error ConfirmDeleted(const std::string& topic) = 0;
  // For a group or a queue that the lists below omit. PERMISSION_DENIED: it may exist, and the caller has lost its grant.
  virtual Error CheckMayDescribeGroup(const std::string& group) = 0;
  virtual Error CheckMayDescribeQueue(const std::string& queue) = 0;
  // By partition, and not older than the call. An error of one partition fails the call.
  virtual Result<std::vector<PartitionOffsets>> ListOffsets(const SourceTopic& topic) = 0;
  // By partition: an offset before which every record has an earlier timestamp.
  virtual Result<std::vector<int64_t>> OffsetsAtTime(const SourceTopic& topic, int64_t /*timestamp_ms*/) {
    return std::vector<int64_t>(static_cast<size_t>(topic.partition_count));
  }
  // By partition: the ReadFrom::read_since_ms of a read that starts now. At least 1 in a compacted topic of a Flotilla cluster, else 0.
  virtual Result<std::vector<int64_t>> ReadSince(const SourceTopic& topic) = 0;
  // The committed offsets in `topics` of the groups that match. Pending offsets of transactions are not included.
  virtual Result<GroupOffsets> ListGroupOffsets(const std::vector<std::string>& group_patterns, const std::vector<TopicKey>& topics) = 0;
  // The whole states of the queues that match, and read one of `topics` or no topic yet. Kafka has none.
  virtual Result<QueueStates> ExportQueues(const std::vector<std::string>& queue_patterns, const std::vector<TopicKey>& topics) = 0;
  // One consistent export.
  virtual Result<AccessExport> ExportAccess(const std::string& known_fingerprint) = 0;
  // Visits the persistent keys of the key-value store, outside kMirrorRoot. Stops at the first error of `visit`.
  virtual Error VisitKeys(const std::function<Error(const v1::KeyValue&)>& visit) = 0;

  // The file or folder in which the reader has found this hole. Empty: the source has no files.
  virtual std::string PlaceOf(const TopicKey& /*topic*/, const v1::CopyHole& /*hole*/) const { return {}; }

  // The source outlives it.
  virtual std::unique_ptr<Reader> NewReader() = 0;
};

}  // namespace flotilla::copy
