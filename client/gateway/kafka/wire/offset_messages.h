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

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.committed_offset);
    field(m.committed_leader_epoch, Since(6));
    field(m.committed_metadata, Nullable());
  }
};

struct OffsetCommitRequestTopic {
  std::string name;
  std::vector<OffsetCommitRequestPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct OffsetCommitRequest {
  std::string group_id;
  int32_t generation_id_or_member_epoch = -1;
  std::string member_id;
  std::optional<std::string> group_instance_id;
  int64_t retention_time_ms = -1;
  std::vector<OffsetCommitRequestTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.generation_id_or_member_epoch);
    field(m.member_id);
    field(m.group_instance_id, Since(7).Nullable());
    field(m.retention_time_ms, Until(4));
    field(m.topics);
  }
};

struct OffsetCommitResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.error_code);
  }
};

struct OffsetCommitResponseTopic {
  std::string name;
  std::vector<OffsetCommitResponsePartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct OffsetCommitResponse {
  int32_t throttle_time_ms = 0;
  std::vector<OffsetCommitResponseTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(3));
    field(m.topics);
  }
};

// ---- OffsetFetch

struct OffsetFetchRequestTopic {
  std::string name;
  std::vector<int32_t> partition_indexes;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partition_indexes);
  }
};

struct OffsetFetchRequestGroup {
  std::string group_id;
  std::optional<std::string> member_id;
  int32_t member_epoch = -1;
  std::optional<std::vector<OffsetFetchRequestTopic>> topics;

  static void Fields(auto& m, auto& field) {
    field(m.group_id, Since(8));
    field(m.member_id, Since(9).Nullable());
    field(m.member_epoch, Since(9));
    field(m.topics, Since(8).Nullable());
  }
};

struct OffsetFetchRequest {
  std::string group_id;
  std::optional<std::vector<OffsetFetchRequestTopic>> topics;
  std::vector<OffsetFetchRequestGroup> groups;
  bool require_stable = false;

  static void Fields(auto& m, auto& field) {
    field(m.group_id, Until(7));
    field(m.topics, Until(7).NullableSince(2));
    field(m.groups, Since(8));
    field(m.require_stable, Since(7));
  }
};

struct OffsetFetchResponsePartition {
  int32_t partition_index = 0;
  int64_t committed_offset = 0;
  int32_t committed_leader_epoch = -1;
  std::string metadata;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.committed_offset);
    field(m.committed_leader_epoch, Since(5));
    field(m.metadata, Nullable());
    field(m.error_code);
  }
};

struct OffsetFetchResponseTopic {
  std::string name;
  std::vector<OffsetFetchResponsePartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct OffsetFetchResponseGroup {
  std::string group_id;
  std::vector<OffsetFetchResponseTopic> topics;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.group_id, Since(8));
    field(m.topics, Since(8));
    field(m.error_code, Since(8));
  }
};

struct OffsetFetchResponse {
  int32_t throttle_time_ms = 0;
  std::vector<OffsetFetchResponseTopic> topics;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<OffsetFetchResponseGroup> groups;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(3));
    field(m.topics, Until(7));
    field(m.error_code, Since(2).Until(7));
    field(m.groups, Since(8));
  }
};

// ---- OffsetDelete

struct OffsetDeleteRequestPartition {
  int32_t partition_index = 0;

  static void Fields(auto& m, auto& field) { field(m.partition_index); }
};

struct OffsetDeleteRequestTopic {
  std::string name;
  std::vector<OffsetDeleteRequestPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct OffsetDeleteRequest {
  std::string group_id;
  std::vector<OffsetDeleteRequestTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.topics);
  }
};

struct OffsetDeleteResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.error_code);
  }
};

struct OffsetDeleteResponseTopic {
  std::string name;
  std::vector<OffsetDeleteResponsePartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct OffsetDeleteResponse {
  ErrorCode error_code = ErrorCode::kNone;
  int32_t throttle_time_ms = 0;
  std::vector<OffsetDeleteResponseTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.throttle_time_ms);
    field(m.topics);
  }
};

}  // namespace flotilla::gateway::wire
