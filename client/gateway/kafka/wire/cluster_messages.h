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

  void Specs(FieldSpecs& field) const {
    field(client_software_name, Since(3));
    field(client_software_version, Since(3));
  }
};

struct ApiVersionsResponseApiKey {
  int16_t api_key = 0;
  int16_t min_version = 0;
  int16_t max_version = 0;
};

struct ApiVersionsResponseSupportedFeature {
  std::string name;
  int16_t min_version = 0;
  int16_t max_version = 0;
};

struct ApiVersionsResponseFinalizedFeature {
  std::string name;
  int16_t max_version_level = 0;
  int16_t min_version_level = 0;
};

struct ApiVersionsResponse {
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<ApiVersionsResponseApiKey> api_keys;
  int32_t throttle_time_ms = 0;
  std::optional<std::vector<ApiVersionsResponseSupportedFeature>> supported_features;
  std::optional<int64_t> finalized_features_epoch;
  std::optional<std::vector<ApiVersionsResponseFinalizedFeature>> finalized_features;
  std::optional<bool> zk_migration_ready;

  void Specs(FieldSpecs& field) const {
    field(throttle_time_ms, Since(1));
    field(supported_features, Since(3).Tag(0));
    field(finalized_features_epoch, Since(3).Tag(1));
    field(finalized_features, Since(3).Tag(2));
    field(zk_migration_ready, Since(3).Tag(3));
  }
};

// ---- SaslHandshake

struct SaslHandshakeRequest {
  std::string mechanism;
};

struct SaslHandshakeResponse {
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<std::string> mechanisms;
};

// ---- SaslAuthenticate

struct SaslAuthenticateRequest {
  Bytes auth_bytes;
};

struct SaslAuthenticateResponse {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  Bytes auth_bytes;
  int64_t session_lifetime_ms = 0;

  void Specs(FieldSpecs& field) const { field(session_lifetime_ms, Since(1)); }
};

// ---- DescribeUserScramCredentials

struct ScramUserName {
  std::string name;
};

struct DescribeUserScramCredentialsRequest {
  std::vector<ScramUserName> users;

  void Specs(FieldSpecs& field) const { field(users, Nullable()); }
};

struct ScramCredentialInfo {
  int8_t mechanism = 0;
  int32_t iterations = 0;
};

struct ScramUser {
  std::string user;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<ScramCredentialInfo> credential_infos;
};

struct DescribeUserScramCredentialsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<ScramUser> results;
};

// ---- AlterUserScramCredentials

struct ScramDeletion {
  std::string name;
  int8_t mechanism = 0;
};

struct ScramUpsertion {
  std::string name;
  int8_t mechanism = 0;
  int32_t iterations = 0;
  Bytes salt;
  Bytes salted_password;
};

struct AlterUserScramCredentialsRequest {
  std::vector<ScramDeletion> deletions;
  std::vector<ScramUpsertion> upsertions;
};

struct AlteredScramUser {
  std::string user;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
};

struct AlterUserScramCredentialsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<AlteredScramUser> results;
};

// ---- Metadata

struct MetadataRequestTopic {
  Uuid topic_id = {};
  std::optional<std::string> name;

  void Specs(FieldSpecs& field) const {
    field(topic_id, Since(10));
    field(name, NullableSince(10));
  }
};

struct MetadataRequest {
  std::optional<std::vector<MetadataRequestTopic>> topics;
  bool allow_auto_topic_creation = true;
  bool include_cluster_authorized_operations = false;
  bool include_topic_authorized_operations = false;

  void Specs(FieldSpecs& field) const {
    field(topics, NullableSince(1));
    field(allow_auto_topic_creation, Since(4));
    field(include_cluster_authorized_operations, Since(8).Until(10));
    field(include_topic_authorized_operations, Since(8));
  }
};

struct MetadataResponseBroker {
  int32_t node_id = 0;
  std::string host;
  int32_t port = 0;
  std::optional<std::string> rack;

  void Specs(FieldSpecs& field) const { field(rack, Since(1).Nullable()); }
};

struct MetadataResponsePartition {
  ErrorCode error_code = ErrorCode::kNone;
  int32_t partition_index = 0;
  int32_t leader_id = 0;
  int32_t leader_epoch = -1;
  std::vector<int32_t> replica_nodes;
  std::vector<int32_t> isr_nodes;
  std::vector<int32_t> offline_replicas;

  void Specs(FieldSpecs& field) const {
    field(leader_epoch, Since(7));
    field(offline_replicas, Since(5));
  }
};

struct MetadataResponseTopic {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> name;
  Uuid topic_id = {};
  bool is_internal = false;
  std::vector<MetadataResponsePartition> partitions;
  int32_t topic_authorized_operations = INT32_MIN;

  void Specs(FieldSpecs& field) const {
    field(name, NullableSince(12));
    field(topic_id, Since(10));
    field(is_internal, Since(1));
    field(topic_authorized_operations, Since(8));
  }
};

struct MetadataResponse {
  int32_t throttle_time_ms = 0;
  std::vector<MetadataResponseBroker> brokers;
  std::optional<std::string> cluster_id;
  int32_t controller_id = -1;
  std::vector<MetadataResponseTopic> topics;
  int32_t cluster_authorized_operations = INT32_MIN;

  void Specs(FieldSpecs& field) const {
    field(throttle_time_ms, Since(3));
    field(cluster_id, Since(2).Nullable());
    field(controller_id, Since(1));
    field(cluster_authorized_operations, Since(8).Until(10));
  }
};

// ---- DescribeCluster

struct DescribeClusterRequest {
  bool include_cluster_authorized_operations = false;
  int8_t endpoint_type = 1;
  bool include_fenced_brokers = false;

  void Specs(FieldSpecs& field) const {
    field(endpoint_type, Since(1));
    field(include_fenced_brokers, Since(2));
  }
};

struct DescribeClusterResponseBroker {
  int32_t broker_id = 0;
  std::string host;
  int32_t port = 0;
  std::optional<std::string> rack;
  bool is_fenced = false;

  void Specs(FieldSpecs& field) const { field(is_fenced, Since(2)); }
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

  void Specs(FieldSpecs& field) const { field(endpoint_type, Since(1)); }
};

// ---- FindCoordinator

struct FindCoordinatorRequest {
  std::string key;
  int8_t key_type = 0;
  std::vector<std::string> coordinator_keys;

  void Specs(FieldSpecs& field) const {
    field(key, Until(3));
    field(key_type, Since(1));
    field(coordinator_keys, Since(4));
  }
};

struct FindCoordinatorResponseCoordinator {
  std::string key;
  int32_t node_id = 0;
  std::string host;
  int32_t port = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
};

struct FindCoordinatorResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int32_t node_id = 0;
  std::string host;
  int32_t port = 0;
  std::vector<FindCoordinatorResponseCoordinator> coordinators;

  void Specs(FieldSpecs& field) const {
    field(throttle_time_ms, Since(1));
    field(error_code, Until(3));
    field(error_message, Since(1).Until(3).Nullable());
    field(node_id, Until(3));
    field(host, Until(3));
    field(port, Until(3));
    field(coordinators, Since(4));
  }
};

// ---- DescribeTopicPartitions

struct PartitionCursor {
  std::string topic_name;
  int32_t partition_index = 0;
};

struct DescribeTopicPartitionsRequestTopic {
  std::string name;
};

struct DescribeTopicPartitionsRequest {
  std::vector<DescribeTopicPartitionsRequestTopic> topics;
  int32_t response_partition_limit = 0;
  std::optional<PartitionCursor> cursor;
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

  void Specs(FieldSpecs& field) const {
    field(eligible_leader_replicas, Nullable());
    field(last_known_elr, Nullable());
  }
};

struct DescribedTopic {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> name;
  Uuid topic_id = {};
  bool is_internal = false;
  std::vector<DescribedPartition> partitions;
  int32_t topic_authorized_operations = INT32_MIN;
};

struct DescribeTopicPartitionsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribedTopic> topics;
  std::optional<PartitionCursor> next_cursor;
};

}  // namespace flotilla::gateway::wire
