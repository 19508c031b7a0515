// The messages for topic administration. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"

namespace flotilla::gateway::wire {

// ---- CreateTopics

struct CreateTopicsRequestAssignment {
  int32_t partition_index = 0;
  std::vector<int32_t> broker_ids;
};

struct CreateTopicsRequestConfig {
  std::string name;
  std::optional<std::string> value;
};

struct CreateTopicsRequestTopic {
  std::string name;
  int32_t num_partitions = 0;
  int16_t replication_factor = 0;
  std::vector<CreateTopicsRequestAssignment> assignments;
  std::vector<CreateTopicsRequestConfig> configs;
};

struct CreateTopicsRequest {
  std::vector<CreateTopicsRequestTopic> topics;
  int32_t timeout_ms = 60000;
  bool validate_only = false;
};

struct CreateTopicsResponseConfig {
  std::string name;
  std::optional<std::string> value;
  bool read_only = false;
  int8_t config_source = -1;
  bool is_sensitive = false;
};

struct CreateTopicsResponseTopic {
  std::string name;
  Uuid topic_id = {};
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::optional<ErrorCode> topic_config_error_code;
  int32_t num_partitions = -1;
  int16_t replication_factor = -1;
  std::optional<std::vector<CreateTopicsResponseConfig>> configs;

  void Specs(FieldSpecs& field) const {
    field(topic_id, Since(7));
    field(topic_config_error_code, Since(5).Tag(0));
    field(num_partitions, Since(5));
    field(replication_factor, Since(5));
    field(configs, Since(5).Nullable());
  }
};

struct CreateTopicsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<CreateTopicsResponseTopic> topics;
};

// ---- DeleteTopics

struct DeleteTopicsRequestTopic {
  std::optional<std::string> name;
  Uuid topic_id = {};
};

struct DeleteTopicsRequest {
  std::vector<DeleteTopicsRequestTopic> topics;
  std::vector<std::string> topic_names;
  int32_t timeout_ms = 0;

  void Specs(FieldSpecs& field) const {
    field(topics, Since(6));
    field(topic_names, Until(5));
  }
};

struct DeleteTopicsResponseTopic {
  std::optional<std::string> name;
  Uuid topic_id = {};
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;

  void Specs(FieldSpecs& field) const {
    field(name, NullableSince(6));
    field(topic_id, Since(6));
    field(error_message, Since(5).Nullable());
  }
};

struct DeleteTopicsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DeleteTopicsResponseTopic> responses;
};

// ---- CreatePartitions

struct CreatePartitionsRequestAssignment {
  std::vector<int32_t> broker_ids;
};

struct CreatePartitionsRequestTopic {
  std::string name;
  int32_t count = 0;
  std::optional<std::vector<CreatePartitionsRequestAssignment>> assignments;
};

struct CreatePartitionsRequest {
  std::vector<CreatePartitionsRequestTopic> topics;
  int32_t timeout_ms = 0;
  bool validate_only = false;
};

struct CreatePartitionsResponseResult {
  std::string name;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
};

struct CreatePartitionsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<CreatePartitionsResponseResult> results;
};

// ---- DeleteRecords

struct DeleteRecordsRequestPartition {
  int32_t partition_index = 0;
  int64_t offset = 0;
};

struct DeleteRecordsRequestTopic {
  std::string name;
  std::vector<DeleteRecordsRequestPartition> partitions;
};

struct DeleteRecordsRequest {
  std::vector<DeleteRecordsRequestTopic> topics;
  int32_t timeout_ms = 0;
};

struct DeleteRecordsResponsePartition {
  int32_t partition_index = 0;
  int64_t low_watermark = 0;
  ErrorCode error_code = ErrorCode::kNone;
};

struct DeleteRecordsResponseTopic {
  std::string name;
  std::vector<DeleteRecordsResponsePartition> partitions;
};

struct DeleteRecordsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DeleteRecordsResponseTopic> topics;
};

}  // namespace flotilla::gateway::wire
