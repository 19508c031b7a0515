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

  void Specs(FieldSpecs& field) const { field(records, Nullable()); }
};

struct ProduceRequestTopic {
  std::string name;
  std::vector<ProduceRequestPartition> partition_data;
};

struct ProduceRequest {
  std::optional<std::string> transactional_id;
  int16_t acks = 0;
  int32_t timeout_ms = 0;
  std::vector<ProduceRequestTopic> topic_data;
};

struct ProduceResponseRecordError {
  int32_t batch_index = 0;
  std::optional<std::string> batch_index_error_message;
};

struct ProduceResponseCurrentLeader {
  int32_t leader_id = -1;
  int32_t leader_epoch = -1;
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

  void Specs(FieldSpecs& field) const {
    field(log_start_offset, Since(5));
    field(record_errors, Since(8));
    field(error_message, Since(8).Nullable());
    field(current_leader, Since(10).Tag(0));
  }
};

struct ProduceResponseTopic {
  std::string name;
  std::vector<ProduceResponsePartition> partition_responses;
};

struct ProduceResponseNodeEndpoint {
  int32_t node_id = 0;
  std::string host;
  int32_t port = 0;
  std::optional<std::string> rack;
};

struct ProduceResponse {
  std::vector<ProduceResponseTopic> responses;
  int32_t throttle_time_ms = 0;
  std::optional<std::vector<ProduceResponseNodeEndpoint>> node_endpoints;

  void Specs(FieldSpecs& field) const { field(node_endpoints, Since(10).Tag(0)); }
};

// ---- Fetch

struct FetchRequestPartition {
  int32_t partition = 0;
  int32_t current_leader_epoch = -1;
  int64_t fetch_offset = 0;
  int32_t last_fetched_epoch = -1;
  int64_t log_start_offset = -1;
  int32_t partition_max_bytes = 0;

  void Specs(FieldSpecs& field) const {
    field(current_leader_epoch, Since(9));
    field(last_fetched_epoch, Since(12));
    field(log_start_offset, Since(5));
  }
};

struct FetchRequestTopic {
  std::string topic;
  std::vector<FetchRequestPartition> partitions;
};

struct FetchRequestForgottenTopic {
  std::string topic;
  std::vector<int32_t> partitions;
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

  void Specs(FieldSpecs& field) const {
    field(cluster_id, Since(12).Nullable().Tag(0));
    field(session_id, Since(7));
    field(session_epoch, Since(7));
    field(forgotten_topics_data, Since(7));
    field(rack_id, Since(11));
  }
};

struct FetchResponseDivergingEpoch {
  int32_t epoch = -1;
  int64_t end_offset = -1;
};

struct FetchResponseCurrentLeader {
  int32_t leader_id = -1;
  int32_t leader_epoch = -1;
};

struct FetchResponseSnapshotId {
  int64_t end_offset = -1;
  int32_t epoch = -1;
};

struct FetchResponseAbortedTransaction {
  int64_t producer_id = 0;
  int64_t first_offset = 0;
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

  void Specs(FieldSpecs& field) const {
    field(log_start_offset, Since(5));
    field(diverging_epoch, Since(12).Tag(0));
    field(current_leader, Since(12).Tag(1));
    field(snapshot_id, Since(12).Tag(2));
    field(aborted_transactions, Nullable());
    field(preferred_read_replica, Since(11));
    field(records, Nullable());
  }
};

struct FetchResponseTopic {
  std::string topic;
  std::vector<FetchResponsePartition> partitions;
};

struct FetchResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int32_t session_id = 0;
  std::vector<FetchResponseTopic> responses;

  void Specs(FieldSpecs& field) const {
    field(error_code, Since(7));
    field(session_id, Since(7));
  }
};

// ---- ListOffsets

struct ListOffsetsRequestPartition {
  int32_t partition_index = 0;
  int32_t current_leader_epoch = -1;
  int64_t timestamp = 0;

  void Specs(FieldSpecs& field) const { field(current_leader_epoch, Since(4)); }
};

struct ListOffsetsRequestTopic {
  std::string name;
  std::vector<ListOffsetsRequestPartition> partitions;
};

struct ListOffsetsRequest {
  int32_t replica_id = 0;
  int8_t isolation_level = 0;
  std::vector<ListOffsetsRequestTopic> topics;
  int32_t timeout_ms = 0;

  void Specs(FieldSpecs& field) const {
    field(isolation_level, Since(2));
    field(timeout_ms, Since(10));
  }
};

struct ListOffsetsResponsePartition {
  int32_t partition_index = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int64_t timestamp = -1;
  int64_t offset = -1;
  int32_t leader_epoch = -1;

  void Specs(FieldSpecs& field) const { field(leader_epoch, Since(4)); }
};

struct ListOffsetsResponseTopic {
  std::string name;
  std::vector<ListOffsetsResponsePartition> partitions;
};

struct ListOffsetsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<ListOffsetsResponseTopic> topics;

  void Specs(FieldSpecs& field) const { field(throttle_time_ms, Since(2)); }
};

// ---- InitProducerId

struct InitProducerIdRequest {
  std::optional<std::string> transactional_id;
  int32_t transaction_timeout_ms = 0;
  int64_t producer_id = -1;
  int16_t producer_epoch = -1;

  void Specs(FieldSpecs& field) const {
    field(producer_id, Since(3));
    field(producer_epoch, Since(3));
  }
};

struct InitProducerIdResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int64_t producer_id = -1;
  int16_t producer_epoch = 0;
};

// ---- OffsetForLeaderEpoch

struct OffsetForLeaderEpochRequestPartition {
  int32_t partition = 0;
  int32_t current_leader_epoch = -1;
  int32_t leader_epoch = 0;
};

struct OffsetForLeaderEpochRequestTopic {
  std::string topic;
  std::vector<OffsetForLeaderEpochRequestPartition> partitions;
};

struct OffsetForLeaderEpochRequest {
  int32_t replica_id = -2;
  std::vector<OffsetForLeaderEpochRequestTopic> topics;

  void Specs(FieldSpecs& field) const { field(replica_id, Since(3)); }
};

struct OffsetForLeaderEpochResponsePartition {
  ErrorCode error_code = ErrorCode::kNone;
  int32_t partition = 0;
  int32_t leader_epoch = -1;
  int64_t end_offset = -1;
};

struct OffsetForLeaderEpochResponseTopic {
  std::string topic;
  std::vector<OffsetForLeaderEpochResponsePartition> partitions;
};

struct OffsetForLeaderEpochResponse {
  int32_t throttle_time_ms = 0;
  std::vector<OffsetForLeaderEpochResponseTopic> topics;
};

}  // namespace flotilla::gateway::wire
