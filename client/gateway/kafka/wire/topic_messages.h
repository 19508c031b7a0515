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

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.broker_ids);
  }
};

struct CreateTopicsRequestConfig {
  std::string name;
  std::optional<std::string> value;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.value, Nullable());
  }
};

struct CreateTopicsRequestTopic {
  std::string name;
  int32_t num_partitions = 0;
  int16_t replication_factor = 0;
  std::vector<CreateTopicsRequestAssignment> assignments;
  std::vector<CreateTopicsRequestConfig> configs;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.num_partitions);
    field(m.replication_factor);
    field(m.assignments);
    field(m.configs);
  }
};

struct CreateTopicsRequest {
  std::vector<CreateTopicsRequestTopic> topics;
  int32_t timeout_ms = 60000;
  bool validate_only = false;

  static void Fields(auto& m, auto& field) {
    field(m.topics);
    field(m.timeout_ms);
    field(m.validate_only);
  }
};

struct CreateTopicsResponseConfig {
  std::string name;
  std::optional<std::string> value;
  bool read_only = false;
  int8_t config_source = -1;
  bool is_sensitive = false;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.value, Nullable());
    field(m.read_only);
    field(m.config_source);
    field(m.is_sensitive);
  }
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

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.topic_id, Since(7));
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.topic_config_error_code, Since(5).Tag(0));
    field(m.num_partitions, Since(5));
    field(m.replication_factor, Since(5));
    field(m.configs, Since(5).Nullable());
  }
};

struct CreateTopicsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<CreateTopicsResponseTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.topics);
  }
};

// ---- DeleteTopics

struct DeleteTopicsRequestTopic {
  std::optional<std::string> name;
  Uuid topic_id = {};

  static void Fields(auto& m, auto& field) {
    field(m.name, Nullable());
    field(m.topic_id);
  }
};

struct DeleteTopicsRequest {
  std::vector<DeleteTopicsRequestTopic> topics;
  std::vector<std::string> topic_names;
  int32_t timeout_ms = 0;

  static void Fields(auto& m, auto& field) {
    field(m.topics, Since(6));
    field(m.topic_names, Until(5));
    field(m.timeout_ms);
  }
};

struct DeleteTopicsResponseTopic {
  std::optional<std::string> name;
  Uuid topic_id = {};
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;

  static void Fields(auto& m, auto& field) {
    field(m.name, NullableSince(6));
    field(m.topic_id, Since(6));
    field(m.error_code);
    field(m.error_message, Since(5).Nullable());
  }
};

struct DeleteTopicsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DeleteTopicsResponseTopic> responses;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.responses);
  }
};

// ---- CreatePartitions

struct CreatePartitionsRequestAssignment {
  std::vector<int32_t> broker_ids;

  static void Fields(auto& m, auto& field) { field(m.broker_ids); }
};

struct CreatePartitionsRequestTopic {
  std::string name;
  int32_t count = 0;
  std::optional<std::vector<CreatePartitionsRequestAssignment>> assignments;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.count);
    field(m.assignments, Nullable());
  }
};

struct CreatePartitionsRequest {
  std::vector<CreatePartitionsRequestTopic> topics;
  int32_t timeout_ms = 0;
  bool validate_only = false;

  static void Fields(auto& m, auto& field) {
    field(m.topics);
    field(m.timeout_ms);
    field(m.validate_only);
  }
};

struct CreatePartitionsResponseResult {
  std::string name;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.error_code);
    field(m.error_message, Nullable());
  }
};

struct CreatePartitionsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<CreatePartitionsResponseResult> results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.results);
  }
};

// ---- DeleteRecords

struct DeleteRecordsRequestPartition {
  int32_t partition_index = 0;
  int64_t offset = 0;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.offset);
  }
};

struct DeleteRecordsRequestTopic {
  std::string name;
  std::vector<DeleteRecordsRequestPartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct DeleteRecordsRequest {
  std::vector<DeleteRecordsRequestTopic> topics;
  int32_t timeout_ms = 0;

  static void Fields(auto& m, auto& field) {
    field(m.topics);
    field(m.timeout_ms);
  }
};

struct DeleteRecordsResponsePartition {
  int32_t partition_index = 0;
  int64_t low_watermark = 0;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.partition_index);
    field(m.low_watermark);
    field(m.error_code);
  }
};

struct DeleteRecordsResponseTopic {
  std::string name;
  std::vector<DeleteRecordsResponsePartition> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.partitions);
  }
};

struct DeleteRecordsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DeleteRecordsResponseTopic> topics;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.topics);
  }
};

}  // namespace flotilla::gateway::wire
