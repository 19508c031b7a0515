// The messages for describing and altering configs. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"

namespace flotilla::gateway::wire {

// ---- DescribeConfigs

struct DescribeConfigsRequestResource {
  int8_t resource_type = 0;
  std::string resource_name;
  std::optional<std::vector<std::string>> configuration_keys;
};

struct DescribeConfigsRequest {
  std::vector<DescribeConfigsRequestResource> resources;
  bool include_synonyms = false;
  bool include_documentation = false;

  void Specs(FieldSpecs& field) const { field(include_documentation, Since(3)); }
};

struct DescribeConfigsResponseSynonym {
  std::string name;
  std::optional<std::string> value;
  int8_t source = 0;
};

struct DescribeConfigsResponseConfig {
  std::string name;
  std::optional<std::string> value;
  bool read_only = false;
  int8_t config_source = -1;
  bool is_sensitive = false;
  std::vector<DescribeConfigsResponseSynonym> synonyms;
  int8_t config_type = 0;
  std::optional<std::string> documentation;

  void Specs(FieldSpecs& field) const {
    field(config_type, Since(3));
    field(documentation, Since(3).Nullable());
  }
};

struct DescribeConfigsResponseResult {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int8_t resource_type = 0;
  std::string resource_name;
  std::vector<DescribeConfigsResponseConfig> configs;
};

struct DescribeConfigsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribeConfigsResponseResult> results;
};

// ---- AlterConfigs

struct AlterConfigsRequestConfig {
  std::string name;
  std::optional<std::string> value;
};

struct AlterConfigsRequestResource {
  int8_t resource_type = 0;
  std::string resource_name;
  std::vector<AlterConfigsRequestConfig> configs;
};

struct AlterConfigsRequest {
  std::vector<AlterConfigsRequestResource> resources;
  bool validate_only = false;
};

struct AlterConfigsResponseResource {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int8_t resource_type = 0;
  std::string resource_name;
};

struct AlterConfigsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<AlterConfigsResponseResource> responses;
};

// ---- IncrementalAlterConfigs

struct IncrementalAlterConfigsRequestConfig {
  std::string name;
  int8_t config_operation = 0;
  std::optional<std::string> value;
};

struct IncrementalAlterConfigsRequestResource {
  int8_t resource_type = 0;
  std::string resource_name;
  std::vector<IncrementalAlterConfigsRequestConfig> configs;
};

struct IncrementalAlterConfigsRequest {
  std::vector<IncrementalAlterConfigsRequestResource> resources;
  bool validate_only = false;
};

struct IncrementalAlterConfigsResponseResource {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int8_t resource_type = 0;
  std::string resource_name;
};

struct IncrementalAlterConfigsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<IncrementalAlterConfigsResponseResource> responses;
};

// ---- ListConfigResources

struct ListConfigResourcesRequest {
  std::vector<int8_t> resource_types;

  void Specs(FieldSpecs& field) const { field(resource_types, Since(1)); }
};

struct ListedConfigResource {
  std::string resource_name;
  int8_t resource_type = 0;

  void Specs(FieldSpecs& field) const { field(resource_type, Since(1)); }
};

struct ListConfigResourcesResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<ListedConfigResource> config_resources;
};

}  // namespace flotilla::gateway::wire
