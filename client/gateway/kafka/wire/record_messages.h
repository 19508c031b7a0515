// The messages for producing and fetching records, and looking up offsets. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"
#include "storage/base/bytes.h"

namespace flotilla::gateway::wire {

// The isolation level of Fetch and ListOffsets. 0 is read uncommitted.
inline constexpr int8_t kReadCommitted = 1;

// ---- Produce

struct ProduceRequestPartition {
  int32_t index = 0;
  Bytes records;

  static void Fields(auto& m, auto& field) {
    field(m.index);
    field(m.records, Nullable());
  }
};

struct ProduceRequestTopic {
  std::string name;
  std::vector<ProduceRequestPartition> partition_data;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partition_data);
  }
};

struct ProduceRequest {
  std::optional<std::string> transactional_id;
  int16_t acks = 0;
  int32_t timeout_ms = 0;
  std::vector<ProduceRequestTopic> topic_data;

  static void Fields(auto& m, auto& field) {
    field(m.transactional_id, Nullable());
    field(m.acks);
    field(m.timeout_ms);
    field(m.topic_data);
  }
};

struct ProduceResponseRecordError {
  int32_t batch_index = 0;
  std::optional<std::string> batch_index_error_message;

  static void Fields(auto& m, auto& field) {
    field(m.batch_index);
    field(m.batch_index_error_message, Nullable());
  }
};

struct ProduceResponseCurrentLeader {
  int32_t leader_id = -1;
  int32_t leader_epoch = -1;

  static void Fields(auto& m, auto& field) {
    field(m.leader_id);
    field(m.leader_epoch);
  }
};

struct ProduceResponsePartition {
  int32_t index = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int64_t base_offset = 0;
  int64_t log_append_time_ms = -1;
  int64_t log_start_offset = -1;
  std::vector<ProduceResponseRecordError> record_errors;
  std::optional<std::string> error_message;
  std::optional<ProduceResponseCurrentLeader> current_leader;

  static void Fields(auto& m, auto& field) {
    field(m.index);
    field(m.error_code);
    field(m.base_offset);
    field(m.log_append_time_ms);
    field(m.log_start_offset, Since(5));
    field(m.record_errors, Since(8));
    field(m.error_message, Since(8).Nullable());
    field(m.current_leader, Since(10).Tag(0));
  }
};

struct ProduceResponseTopic {
  std::string name;
  std::vector<ProduceResponsePartition> partition_responses;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partition_responses);
  }
};

struct ProduceResponseNodeEndpoint {
  int32_t node_id = 0;
  std::string host;
  int32_t port = 0;
  std::optional<std::string> rack;

  static void Fields(auto& m, auto& field) {
    field(m.node_id);
    field(m.host);
    field(m.port);
    field(m.rack, Nullable());
  }
};

struct ProduceResponse {
  std::vector<ProduceResponseTopic> responses;
  int32_t throttle_time_ms = 0;
  std::optional<std::vector<ProduceResponseNodeEndpoint>> node_endpoints;

  static void Fields(auto& m, auto& field) {
    field(m.responses);
    field(m.throttle_time_ms);
    field(m.node_endpoints, Since(10).Tag(0));
  }
};

// ---- Fetch

struct FetchRequestPartition {
  int32_t partition = 0;
  int32_t current_leader_epoch = -1;
  int64_t fetch_offset = 0;
  int32_t last_fetched_epoch = -1;
  int64_t log_start_offset = -1;
  int32_t partition_max_bytes = 0;

  static void Fields(auto& m, auto& field) {
    field(m.partition);
    field(m.current_leader_epoch, Since(9));
    field(m.fetch_offset);
    field(m.last_fetched_epoch, Since(12));
    field(m.log_start_offset, Since(5));
    field(m.partition_max_bytes);
  }
};

struct FetchRequestTopic {
  std::string topic;
  std::vector<FetchRequestPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic);
    field(m.partitions);
  }
};

struct FetchRequestForgottenTopic {
  std::string topic;
  std::vector<int32_t> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic);
    field(m.partitions);
  }
};

struct FetchRequest {
  std::optional<std::string> cluster_id;
  int32_t replica_id = -1;
  int32_t max_wait_ms = 0;
  int32_t min_bytes = 0;
  int32_t max_bytes = INT32_MAX;
  int8_t isolation_level = 0;
  int32_t session_id = 0;
  int32_t session_epoch = -1;
  std::vector<FetchRequestTopic> topics;
  std::vector<FetchRequestForgottenTopic> forgotten_topics_data;
  std::string rack_id;

  static void Fields(auto& m, auto& field) {
    field(m.cluster_id, Since(12).Nullable().Tag(0));
    field(m.replica_id);
    field(m.max_wait_ms);
    field(m.min_bytes);
    field(m.max_bytes);
    field(m.isolation_level);
    field(m.session_id, Since(7));
    field(m.session_epoch, Since(7));
    field(m.topics);
    field(m.forgotten_topics_data, Since(7));
    field(m.rack_id, Since(11));
  }
};

struct FetchResponseDivergingEpoch {
  int32_t epoch = -1;
  int64_t end_offset = -1;

  static void Fields(auto& m, auto& field) {
    field(m.epoch);
    field(m.end_offset);
  }
};

struct FetchResponseCurrentLeader {
  int32_t leader_id = -1;
  int32_t leader_epoch = -1;

  static void Fields(auto& m, auto& field) {
    field(m.leader_id);
    field(m.leader_epoch);
  }
};

struct FetchResponseSnapshotId {
  int64_t end_offset = -1;
  int32_t epoch = -1;

  static void Fields(auto& m, auto& field) {
    field(m.end_offset);
    field(m.epoch);
  }
};

struct FetchResponseAbortedTransaction {
  int64_t producer_id = 0;
  int64_t first_offset = 0;

  static void Fields(auto& m, auto& field) {
    field(m.producer_id);
    field(m.first_offset);
  }
};

struct FetchResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int64_t high_watermark = 0;
  int64_t last_stable_offset = -1;
  int64_t log_start_offset = -1;
  std::optional<FetchResponseDivergingEpoch> diverging_epoch;
  std::optional<FetchResponseCurrentLeader> current_leader;
  std::optional<FetchResponseSnapshotId> snapshot_id;
  std::vector<FetchResponseAbortedTransaction> aborted_transactions;
  int32_t preferred_read_replica = -1;
  Bytes records;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.error_code);
    field(m.high_watermark);
    field(m.last_stable_offset);
    field(m.log_start_offset, Since(5));
    field(m.diverging_epoch, Since(12).Tag(0));
    field(m.current_leader, Since(12).Tag(1));
    field(m.snapshot_id, Since(12).Tag(2));
    field(m.aborted_transactions, Nullable());
    field(m.preferred_read_replica, Since(11));
    field(m.records, Nullable());
  }
};

struct FetchResponseTopic {
  std::string topic;
  std::vector<FetchResponsePartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic);
    field(m.partitions);
  }
};

struct FetchResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int32_t session_id = 0;
  std::vector<FetchResponseTopic> responses;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code, Since(7));
    field(m.session_id, Since(7));
    field(m.responses);
  }
};

// ---- ListOffsets

struct ListOffsetsRequestPartition {
  int32_t partition_index = 0;
  int32_t current_leader_epoch = -1;
  int64_t timestamp = 0;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.current_leader_epoch, Since(4));
    field(m.timestamp);
  }
};

struct ListOffsetsRequestTopic {
  std::string name;
  std::vector<ListOffsetsRequestPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct ListOffsetsRequest {
  int32_t replica_id = 0;
  int8_t isolation_level = 0;
  std::vector<ListOffsetsRequestTopic> topics;
  int32_t timeout_ms = 0;

  static void Fields(auto& m, auto& field) {
    field(m.replica_id);
    field(m.isolation_level, Since(2));
    field(m.topics);
    field(m.timeout_ms, Since(10));
  }
};

struct ListOffsetsResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int64_t timestamp = -1;
  int64_t offset = -1;
  int32_t leader_epoch = -1;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.error_code);
    field(m.timestamp);
    field(m.offset);
    field(m.leader_epoch, Since(4));
  }
};

struct ListOffsetsResponseTopic {
  std::string name;
  std::vector<ListOffsetsResponsePartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct ListOffsetsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<ListOffsetsResponseTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(2));
    field(m.topics);
  }
};

// ---- InitProducerId

struct InitProducerIdRequest {
  std::optional<std::string> transactional_id;
  int32_t transaction_timeout_ms = 0;
  int64_t producer_id = -1;
  int16_t producer_epoch = -1;

  static void Fields(auto& m, auto& field) {
    field(m.transactional_id, Nullable());
    field(m.transaction_timeout_ms);
    field(m.producer_id, Since(3));
    field(m.producer_epoch, Since(3));
  }
};

struct InitProducerIdResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int64_t producer_id = -1;
  int16_t producer_epoch = 0;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.producer_id);
    field(m.producer_epoch);
  }
};

// ---- OffsetForLeaderEpoch

struct OffsetForLeaderEpochRequestPartition {
  int32_t partition = 0;
  int32_t current_leader_epoch = -1;
  int32_t leader_epoch = 0;

  static void Fields(auto& m, auto& field) {
    field(m.partition);
    field(m.current_leader_epoch);
    field(m.leader_epoch);
  }
};

struct OffsetForLeaderEpochRequestTopic {
  std::string topic;
  std::vector<OffsetForLeaderEpochRequestPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic);
    field(m.partitions);
  }
};

struct OffsetForLeaderEpochRequest {
  int32_t replica_id = -2;
  std::vector<OffsetForLeaderEpochRequestTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.replica_id, Since(3));
    field(m.topics);
  }
};

struct OffsetForLeaderEpochResponsePartition {
  ErrorCode error_code = ErrorCode::kNone;
  int32_t partition = 0;
  int32_t leader_epoch = -1;
  int64_t end_offset = -1;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.partition);
    field(m.leader_epoch);
    field(m.end_offset);
  }
};

struct OffsetForLeaderEpochResponseTopic {
  std::string topic;
  std::vector<OffsetForLeaderEpochResponsePartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic);
    field(m.partitions);
  }
};

struct OffsetForLeaderEpochResponse {
  int32_t throttle_time_ms = 0;
  std::vector<OffsetForLeaderEpochResponseTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.topics);
  }
};

}  // namespace flotilla::gateway::wire
