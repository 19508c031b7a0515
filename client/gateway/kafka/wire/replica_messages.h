// The messages about replicas and leaders. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"

namespace flotilla::gateway::wire {

struct NamedPartitions {
  std::string topic;
  std::vector<int32_t> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic);
    field(m.partitions);
  }
};

// ---- DescribeLogDirs

struct DescribeLogDirsRequest {
  std::optional<std::vector<NamedPartitions>> topics;

  static void Fields(auto& m, auto& field) { field(m.topics, Nullable()); }
};

struct LogDirPartition {
  int32_t partition_index = 0;
  int64_t partition_size = 0;
  int64_t offset_lag = 0;
  bool is_future_key = false;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.partition_size);
    field(m.offset_lag);
    field(m.is_future_key);
  }
};

struct LogDirTopic {
  std::string name;
  std::vector<LogDirPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct LogDir {
  ErrorCode error_code = ErrorCode::kNone;
  std::string log_dir;
  std::vector<LogDirTopic> topics;
  int64_t total_bytes = -1;
  int64_t usable_bytes = -1;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.log_dir);
    field(m.topics);
    field(m.total_bytes, Since(4));
    field(m.usable_bytes, Since(4));
  }
};

struct DescribeLogDirsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<LogDir> results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code, Since(3));
    field(m.results);
  }
};

// ---- ElectLeaders

struct ElectLeadersRequest {
  int8_t election_type = 0;
  std::optional<std::vector<NamedPartitions>> topics;
  int32_t timeout_ms = 0;

  static void Fields(auto& m, auto& field) {
    field(m.election_type, Since(1));
    field(m.topics, Nullable());
    field(m.timeout_ms);
  }
};

struct ElectedPartition {
  int32_t partition_id = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;

  static void Fields(auto& m, auto& field) {
    field(m.partition_id);
    field(m.error_code);
    field(m.error_message, Nullable());
  }
};

struct ElectedTopic {
  std::string name;
  std::vector<ElectedPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct ElectLeadersResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<ElectedTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code, Since(1));
    field(m.topics);
  }
};

// ---- ListPartitionReassignments

struct ListPartitionReassignmentsRequest {
  int32_t timeout_ms = 0;
  std::optional<std::vector<NamedPartitions>> topics;

  static void Fields(auto& m, auto& field) {
    field(m.timeout_ms);
    field(m.topics, Nullable());
  }
};

struct ReassignedPartition {
  int32_t partition_index = 0;
  std::vector<int32_t> replicas;
  std::vector<int32_t> adding_replicas;
  std::vector<int32_t> removing_replicas;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.replicas);
    field(m.adding_replicas);
    field(m.removing_replicas);
  }
};

struct ReassignedTopic {
  std::string name;
  std::vector<ReassignedPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct ListPartitionReassignmentsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<ReassignedTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.topics);
  }
};

// ---- DescribeQuorum

struct DescribeQuorumRequestPartition {
  int32_t partition_index = 0;

  static void Fields(auto& m, auto& field) { field(m.partition_index); }
};

struct DescribeQuorumRequestTopic {
  std::string topic_name;
  std::vector<DescribeQuorumRequestPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic_name);
    field(m.partitions);
  }
};

struct DescribeQuorumRequest {
  std::vector<DescribeQuorumRequestTopic> topics;

  static void Fields(auto& m, auto& field) { field(m.topics); }
};

struct QuorumReplica {
  int32_t replica_id = 0;
  int64_t log_end_offset = 0;
  int64_t last_fetch_timestamp = -1;
  int64_t last_caught_up_timestamp = -1;

  static void Fields(auto& m, auto& field) {
    field(m.replica_id);
    field(m.log_end_offset);
    field(m.last_fetch_timestamp, Since(1));
    field(m.last_caught_up_timestamp, Since(1));
  }
};

struct QuorumPartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int32_t leader_id = -1;
  int32_t leader_epoch = -1;
  int64_t high_watermark = -1;
  std::vector<QuorumReplica> current_voters;
  std::vector<QuorumReplica> observers;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.error_code);
    field(m.leader_id);
    field(m.leader_epoch);
    field(m.high_watermark);
    field(m.current_voters);
    field(m.observers);
  }
};

struct QuorumTopic {
  std::string topic_name;
  std::vector<QuorumPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic_name);
    field(m.partitions);
  }
};

struct DescribeQuorumResponse {
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<QuorumTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.topics);
  }
};

}  // namespace flotilla::gateway::wire
