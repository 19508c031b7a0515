// The messages for version negotiation, SASL and cluster metadata. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"
#include "storage/base/bytes.h"

namespace flotilla::gateway::wire {

// ---- ApiVersions

struct ApiVersionsRequest {
  std::string client_software_name;
  std::string client_software_version;

  static void Fields(auto& m, auto& field) {
    field(m.client_software_name, Since(3));
    field(m.client_software_version, Since(3));
  }
};

struct ApiVersionsResponseApiKey {
  int16_t api_key = 0;
  int16_t min_version = 0;
  int16_t max_version = 0;

  static void Fields(auto& m, auto& field) {
    field(m.api_key);
    field(m.min_version);
    field(m.max_version);
  }
};

struct ApiVersionsResponseSupportedFeature {
  std::string name;
  int16_t min_version = 0;
  int16_t max_version = 0;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.min_version);
    field(m.max_version);
  }
};

struct ApiVersionsResponseFinalizedFeature {
  std::string name;
  int16_t max_version_level = 0;
  int16_t min_version_level = 0;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.max_version_level);
    field(m.min_version_level);
  }
};

struct ApiVersionsResponse {
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<ApiVersionsResponseApiKey> api_keys;
  int32_t throttle_time_ms = 0;
  std::optional<std::vector<ApiVersionsResponseSupportedFeature>> supported_features;
  std::optional<int64_t> finalized_features_epoch;
  std::optional<std::vector<ApiVersionsResponseFinalizedFeature>> finalized_features;
  std::optional<bool> zk_migration_ready;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.api_keys);
    field(m.throttle_time_ms, Since(1));
    field(m.supported_features, Since(3).Tag(0));
    field(m.finalized_features_epoch, Since(3).Tag(1));
    field(m.finalized_features, Since(3).Tag(2));
    field(m.zk_migration_ready, Since(3).Tag(3));
  }
};

// ---- SaslHandshake

struct SaslHandshakeRequest {
  std::string mechanism;

  static void Fields(auto& m, auto& field) { field(m.mechanism); }
};

struct SaslHandshakeResponse {
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<std::string> mechanisms;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.mechanisms);
  }
};

// ---- SaslAuthenticate

struct SaslAuthenticateRequest {
  Bytes auth_bytes;

  static void Fields(auto& m, auto& field) { field(m.auth_bytes); }
};

struct SaslAuthenticateResponse {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  Bytes auth_bytes;
  int64_t session_lifetime_ms = 0;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.auth_bytes);
    field(m.session_lifetime_ms, Since(1));
  }
};

// ---- DescribeUserScramCredentials

struct ScramUserName {
  std::string name;

  static void Fields(auto& m, auto& field) { field(m.name); }
};

struct DescribeUserScramCredentialsRequest {
  std::vector<ScramUserName> users;

  static void Fields(auto& m, auto& field) { field(m.users, Nullable()); }
};

struct ScramCredentialInfo {
  int8_t mechanism = 0;
  int32_t iterations = 0;

  static void Fields(auto& m, auto& field) {
    field(m.mechanism);
    field(m.iterations);
  }
};

struct ScramUser {
  std::string user;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<ScramCredentialInfo> credential_infos;

  static void Fields(auto& m, auto& field) {
    field(m.user);
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.credential_infos);
  }
};

struct DescribeUserScramCredentialsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<ScramUser> results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.results);
  }
};

// ---- AlterUserScramCredentials

struct ScramDeletion {
  std::string name;
  int8_t mechanism = 0;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.mechanism);
  }
};

struct ScramUpsertion {
  std::string name;
  int8_t mechanism = 0;
  int32_t iterations = 0;
  Bytes salt;
  Bytes salted_password;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.mechanism);
    field(m.iterations);
    field(m.salt);
    field(m.salted_password);
  }
};

struct AlterUserScramCredentialsRequest {
  std::vector<ScramDeletion> deletions;
  std::vector<ScramUpsertion> upsertions;

  static void Fields(auto& m, auto& field) {
    field(m.deletions);
    field(m.upsertions);
  }
};

struct AlteredScramUser {
  std::string user;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;

  static void Fields(auto& m, auto& field) {
    field(m.user);
    field(m.error_code);
    field(m.error_message, Nullable());
  }
};

struct AlterUserScramCredentialsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<AlteredScramUser> results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.results);
  }
};

// ---- Metadata

struct MetadataRequestTopic {
  Uuid topic_id = {};
  std::optional<std::string> name;

  static void Fields(auto& m, auto& field) {
    field(m.topic_id, Since(10));
    field(m.name, NullableSince(10));
  }
};

struct MetadataRequest {
  std::optional<std::vector<MetadataRequestTopic>> topics;
  bool allow_auto_topic_creation = true;
  bool include_cluster_authorized_operations = false;
  bool include_topic_authorized_operations = false;

  static void Fields(auto& m, auto& field) {
    field(m.topics, NullableSince(1));
    field(m.allow_auto_topic_creation, Since(4));
    field(m.include_cluster_authorized_operations, Since(8).Until(10));
    field(m.include_topic_authorized_operations, Since(8));
  }
};

struct MetadataResponseBroker {
  int32_t node_id = 0;
  std::string host;
  int32_t port = 0;
  std::optional<std::string> rack;

  static void Fields(auto& m, auto& field) {
    field(m.node_id);
    field(m.host);
    field(m.port);
    field(m.rack, Since(1).Nullable());
  }
};

struct MetadataResponsePartition {
  ErrorCode error_code = ErrorCode::kNone;
  int32_t partition_index = 0;
  int32_t leader_id = 0;
  int32_t leader_epoch = -1;
  std::vector<int32_t> replica_nodes;
  std::vector<int32_t> isr_nodes;
  std::vector<int32_t> offline_replicas;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.partition_index);
    field(m.leader_id);
    field(m.leader_epoch, Since(7));
    field(m.replica_nodes);
    field(m.isr_nodes);
    field(m.offline_replicas, Since(5));
  }
};

struct MetadataResponseTopic {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> name;
  Uuid topic_id = {};
  bool is_internal = false;
  std::vector<MetadataResponsePartition> partitions;
  int32_t topic_authorized_operations = INT32_MIN;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.name, NullableSince(12));
    field(m.topic_id, Since(10));
    field(m.is_internal, Since(1));
    field(m.partitions);
    field(m.topic_authorized_operations, Since(8));
  }
};

struct MetadataResponse {
  int32_t throttle_time_ms = 0;
  std::vector<MetadataResponseBroker> brokers;
  std::optional<std::string> cluster_id;
  int32_t controller_id = -1;
  std::vector<MetadataResponseTopic> topics;
  int32_t cluster_authorized_operations = INT32_MIN;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(3));
    field(m.brokers);
    field(m.cluster_id, Since(2).Nullable());
    field(m.controller_id, Since(1));
    field(m.topics);
    field(m.cluster_authorized_operations, Since(8).Until(10));
  }
};

// ---- DescribeCluster

struct DescribeClusterRequest {
  bool include_cluster_authorized_operations = false;
  int8_t endpoint_type = 1;
  bool include_fenced_brokers = false;

  static void Fields(auto& m, auto& field) {
    field(m.include_cluster_authorized_operations);
    field(m.endpoint_type, Since(1));
    field(m.include_fenced_brokers, Since(2));
  }
};

struct DescribeClusterResponseBroker {
  int32_t broker_id = 0;
  std::string host;
  int32_t port = 0;
  std::optional<std::string> rack;
  bool is_fenced = false;

  static void Fields(auto& m, auto& field) {
    field(m.broker_id);
    field(m.host);
    field(m.port);
    field(m.rack, Nullable());
    field(m.is_fenced, Since(2));
  }
};

struct DescribeClusterResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int8_t endpoint_type = 1;
  std::string cluster_id;
  int32_t controller_id = -1;
  std::vector<DescribeClusterResponseBroker> brokers;
  int32_t cluster_authorized_operations = INT32_MIN;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.endpoint_type, Since(1));
    field(m.cluster_id);
    field(m.controller_id);
    field(m.brokers);
    field(m.cluster_authorized_operations);
  }
};

// ---- FindCoordinator

struct FindCoordinatorRequest {
  std::string key;
  int8_t key_type = 0;
  std::vector<std::string> coordinator_keys;

  static void Fields(auto& m, auto& field) {
    field(m.key, Until(3));
    field(m.key_type, Since(1));
    field(m.coordinator_keys, Since(4));
  }
};

struct FindCoordinatorResponseCoordinator {
  std::string key;
  int32_t node_id = 0;
  std::string host;
  int32_t port = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;

  static void Fields(auto& m, auto& field) {
    field(m.key);
    field(m.node_id);
    field(m.host);
    field(m.port);
    field(m.error_code);
    field(m.error_message, Nullable());
  }
};

struct FindCoordinatorResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int32_t node_id = 0;
  std::string host;
  int32_t port = 0;
  std::vector<FindCoordinatorResponseCoordinator> coordinators;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(1));
    field(m.error_code, Until(3));
    field(m.error_message, Since(1).Until(3).Nullable());
    field(m.node_id, Until(3));
    field(m.host, Until(3));
    field(m.port, Until(3));
    field(m.coordinators, Since(4));
  }
};

// ---- DescribeTopicPartitions

struct PartitionCursor {
  std::string topic_name;
  int32_t partition_index = 0;

  static void Fields(auto& m, auto& field) {
    field(m.topic_name);
    field(m.partition_index);
  }
};

struct DescribeTopicPartitionsRequestTopic {
  std::string name;

  static void Fields(auto& m, auto& field) { field(m.name); }
};

struct DescribeTopicPartitionsRequest {
  std::vector<DescribeTopicPartitionsRequestTopic> topics;
  int32_t response_partition_limit = 0;
  std::optional<PartitionCursor> cursor;

  static void Fields(auto& m, auto& field) {
    field(m.topics);
    field(m.response_partition_limit);
    field(m.cursor, Nullable());
  }
};

struct DescribedPartition {
  ErrorCode error_code = ErrorCode::kNone;
  int32_t partition_index = 0;
  int32_t leader_id = -1;
  int32_t leader_epoch = -1;
  std::vector<int32_t> replica_nodes;
  std::vector<int32_t> isr_nodes;
  std::vector<int32_t> eligible_leader_replicas;
  std::vector<int32_t> last_known_elr;
  std::vector<int32_t> offline_replicas;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.partition_index);
    field(m.leader_id);
    field(m.leader_epoch);
    field(m.replica_nodes);
    field(m.isr_nodes);
    field(m.eligible_leader_replicas, Nullable());
    field(m.last_known_elr, Nullable());
    field(m.offline_replicas);
  }
};

struct DescribedTopic {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> name;
  Uuid topic_id = {};
  bool is_internal = false;
  std::vector<DescribedPartition> partitions;
  int32_t topic_authorized_operations = INT32_MIN;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.name, Nullable());
    field(m.topic_id);
    field(m.is_internal);
    field(m.partitions);
    field(m.topic_authorized_operations);
  }
};

struct DescribeTopicPartitionsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribedTopic> topics;
  std::optional<PartitionCursor> next_cursor;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.topics);
    field(m.next_cursor, Nullable());
  }
};

}  // namespace flotilla::gateway::wire
