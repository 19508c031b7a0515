// The messages for committed offsets. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"

namespace flotilla::gateway::wire {

// ---- OffsetCommit

struct OffsetCommitRequestPartition {
  int32_t partition_index = 0;
  int64_t committed_offset = 0;
  int32_t committed_leader_epoch = -1;
  std::string committed_metadata;

  void Specs(FieldSpecs& field) const {
    field(committed_leader_epoch, Since(6));
    field(committed_metadata, Nullable());
  }
};

struct OffsetCommitRequestTopic {
  std::string name;
  std::vector<OffsetCommitRequestPartition> partitions;
};

struct OffsetCommitRequest {
  std::string group_id;
  int32_t generation_id_or_member_epoch = -1;
  std::string member_id;
  std::optional<std::string> group_instance_id;
  int64_t retention_time_ms = -1;
  std::vector<OffsetCommitRequestTopic> topics;

  void Specs(FieldSpecs& field) const {
    field(group_instance_id, Since(7).Nullable());
    field(retention_time_ms, Until(4));
  }
};

struct OffsetCommitResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
};

struct OffsetCommitResponseTopic {
  std::string name;
  std::vector<OffsetCommitResponsePartition> partitions;
};

struct OffsetCommitResponse {
  int32_t throttle_time_ms = 0;
  std::vector<OffsetCommitResponseTopic> topics;

  void Specs(FieldSpecs& field) const { field(throttle_time_ms, Since(3)); }
};

// ---- OffsetFetch

struct OffsetFetchRequestTopic {
  std::string name;
  std::vector<int32_t> partition_indexes;
};

struct OffsetFetchRequestGroup {
  std::string group_id;
  std::optional<std::string> member_id;
  int32_t member_epoch = -1;
  std::optional<std::vector<OffsetFetchRequestTopic>> topics;

  void Specs(FieldSpecs& field) const {
    field(group_id, Since(8));
    field(member_id, Since(9).Nullable());
    field(member_epoch, Since(9));
    field(topics, Since(8).Nullable());
  }
};

struct OffsetFetchRequest {
  std::string group_id;
  std::optional<std::vector<OffsetFetchRequestTopic>> topics;
  std::vector<OffsetFetchRequestGroup> groups;
  bool require_stable = false;

  void Specs(FieldSpecs& field) const {
    field(group_id, Until(7));
    field(topics, Until(7).NullableSince(2));
    field(groups, Since(8));
    field(require_stable, Since(7));
  }
};

struct OffsetFetchResponsePartition {
  int32_t partition_index = 0;
  int64_t committed_offset = 0;
  int32_t committed_leader_epoch = -1;
  std::string metadata;
  ErrorCode error_code = ErrorCode::kNone;

  void Specs(FieldSpecs& field) const {
    field(committed_leader_epoch, Since(5));
    field(metadata, Nullable());
  }
};

struct OffsetFetchResponseTopic {
  std::string name;
  std::vector<OffsetFetchResponsePartition> partitions;
};

struct OffsetFetchResponseGroup {
  std::string group_id;
  std::vector<OffsetFetchResponseTopic> topics;
  ErrorCode error_code = ErrorCode::kNone;

  void Specs(FieldSpecs& field) const {
    field(group_id, Since(8));
    field(topics, Since(8));
    field(error_code, Since(8));
  }
};

struct OffsetFetchResponse {
  int32_t throttle_time_ms = 0;
  std::vector<OffsetFetchResponseTopic> topics;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<OffsetFetchResponseGroup> groups;

  void Specs(FieldSpecs& field) const {
    field(throttle_time_ms, Since(3));
    field(topics, Until(7));
    field(error_code, Since(2).Until(7));
    field(groups, Since(8));
  }
};

// ---- OffsetDelete

struct OffsetDeleteRequestPartition {
  int32_t partition_index = 0;
};

struct OffsetDeleteRequestTopic {
  std::string name;
  std::vector<OffsetDeleteRequestPartition> partitions;
};

struct OffsetDeleteRequest {
  std::string group_id;
  std::vector<OffsetDeleteRequestTopic> topics;
};

struct OffsetDeleteResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
};

struct OffsetDeleteResponseTopic {
  std::string name;
  std::vector<OffsetDeleteResponsePartition> partitions;
};

struct OffsetDeleteResponse {
  ErrorCode error_code = ErrorCode::kNone;
  int32_t throttle_time_ms = 0;
  std::vector<OffsetDeleteResponseTopic> topics;
};

}  // namespace flotilla::gateway::wire
