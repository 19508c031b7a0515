// A cluster that holds copies. Every call has a timeout, and fails if any part of it fails. One thread at a time; a Writer may run on
// another. A backup is written through a Writer alone.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <vector>

#include "client/copy/source.h"

namespace flotilla::copy {

inline TopicKey KeyOf(const v1::Topic& topic) { return {.name = topic.topic().name(), .id = topic.topic().topic_id()}; }

class Sink {
 public:
  virtual ~Sink() = default;

  // Its cluster id. UNSUPPORTED, naming `cluster upgrade`, below the feature level of copies: call this first.
  virtual Result<std::string> ClusterId() = 0;
  // The topics that match (patterns.h), by name, in every mode.
  virtual Result<std::vector<v1::Topic>> ListTopics(const std::vector<std::string>& patterns) = 0;
  // Creates a copy with the name, partitions and settings of `like`. `replication_factor` 0: the cluster's default. TOPIC_EXISTS.
  virtual Result<v1::Topic> CreateCopy(const SourceTopic& like, int32_t replication_factor, const v1::CopyInfo& info) = 0;
  // Returns the error that CreateCopy would, and creates nothing.
  virtual Error ValidateCopy(const SourceTopic& like, int32_t replication_factor, const v1::CopyInfo& info) = 0;
  // Adds partitions up to those of `like`, and sets the settings that differ. It removes no partition.
  virtual Result<v1::Topic> Follow(const v1::Topic& topic, const SourceTopic& like) = 0;
  // Unsets those of these settings for which the topic would inherit the same value.
  virtual Error InheritSettings(const v1::Topic& topic, const std::vector<std::string>& names) = 0;
  // SetTopicMode, if `topic.mode_version` is still current: else VERSION_MISMATCH. Without `info`, Topic.copy is unchanged.
  virtual Result<v1::Topic> SetMode(const v1::Topic& topic, v1::TopicMode mode, const std::optional<v1::CopyInfo>& info) = 0;
  // Sends a barrier with `topic.mode_epoch` to every partition. Returns the end offsets, by partition.
  virtual Result<std::vector<int64_t>> Barrier(const v1::Topic& topic) = 0;
  // As Source::ListOffsets.
  virtual Result<std::vector<PartitionOffsets>> ListOffsets(const v1::Topic& topic) = 0;
  // The partition's last committed record. Absent: it has none.
  virtual Result<std::optional<RecordMark>> LastRecord(const v1::Topic& topic, int32_t partition) = 0;
  // Advances the end offset of each partition that ends before its CopyInfo.start_offsets to there, and trims it to there. Idempotent.
  virtual Error ApplyStartOffsets(const v1::Topic& topic) = 0;

  // Commits with `copies_only`. Topics have the sink's names. CONSUMER_GROUP_ACTIVE, MODE_CHANGED.
  virtual Error CommitOffsets(const std::string& group, const std::vector<CommittedOffset>& offsets) = 0;
  // The same without `copies_only`, for a promotion whose copies are read-only already.
  virtual Error CommitFinalOffsets(const std::string& group, const std::vector<CommittedOffset>& offsets) = 0;
  // UNSUPPORTED, naming `cluster upgrade`, below the feature level of queues.
  virtual Error CheckQueuesSupported() = 0;
  // Creates the queue, or replaces its state in the topics of `state`, which must be copies. A queue that also reads other topics keeps its
  // settings. QUEUE_ACTIVE, MODE_CHANGED, UNSUPPORTED.
  virtual Error ImportQueue(const v1::QueueState& state) = 0;
  // The same for a promotion whose copies are read-only already.
  virtual Error ImportFinalQueue(const v1::QueueState& state) = 0;
  // The queues and groups that would read a new topic of this name, as "queue mailer".
  virtual Result<std::vector<std::string>> ListSubscribers(const std::string& topic) = 0;
  // Appends the rules that the cluster lacks, so that every certificate still names the same user. Returns those rules.
  virtual Result<std::vector<std::string>> AddCertificateRules(const std::vector<std::string>& rules) = 0;
  // Splits the request into calls of the allowed size, and merges the responses. Roles are imported first, and deletions last.
  virtual Result<v1::ImportAccessResponse> ImportAccess(const v1::ImportAccessRequest& request) = 0;
  // Raises the cluster's setting revision_min. Each later PutKey gets a larger revision. UNSUPPORTED below its feature level.
  virtual Error RaiseRevisionMin(int64_t revision) = 0;
  // Returns false, and changes nothing, if the key exists and `overwrite` is false.
  virtual Result<bool> PutKey(const std::string& key, const std::string& value, bool overwrite) = 0;
  virtual Result<std::optional<std::string>> GetKey(const std::string& key) = 0;

  // The sink outlives it.
  virtual std::unique_ptr<Writer> NewWriter() = 0;
};

}  // namespace flotilla::copy
