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

  static void Fields(auto& m, auto& field) {
    field(m.resource_type);
    field(m.resource_name);
    field(m.configuration_keys, Nullable());
  }
};

struct DescribeConfigsRequest {
  std::vector<DescribeConfigsRequestResource> resources;
  bool include_synonyms = false;
  bool include_documentation = false;

  static void Fields(auto& m, auto& field) {
    field(m.resources);
    field(m.include_synonyms);
    field(m.include_documentation, Since(3));
  }
};

struct DescribeConfigsResponseSynonym {
  std::string name;
  std::optional<std::string> value;
  int8_t source = 0;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.value, Nullable());
    field(m.source);
  }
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

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.value, Nullable());
    field(m.read_only);
    field(m.config_source);
    field(m.is_sensitive);
    field(m.synonyms);
    field(m.config_type, Since(3));
    field(m.documentation, Since(3).Nullable());
  }
};

struct DescribeConfigsResponseResult {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int8_t resource_type = 0;
  std::string resource_name;
  std::vector<DescribeConfigsResponseConfig> configs;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.resource_type);
    field(m.resource_name);
    field(m.configs);
  }
};

struct DescribeConfigsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribeConfigsResponseResult> results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.results);
  }
};

// ---- AlterConfigs

struct AlterConfigsRequestConfig {
  std::string name;
  std::optional<std::string> value;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.value, Nullable());
  }
};

struct AlterConfigsRequestResource {
  int8_t resource_type = 0;
  std::string resource_name;
  std::vector<AlterConfigsRequestConfig> configs;

  static void Fields(auto& m, auto& field) {
    field(m.resource_type);
    field(m.resource_name);
    field(m.configs);
  }
};

struct AlterConfigsRequest {
  std::vector<AlterConfigsRequestResource> resources;
  bool validate_only = false;

  static void Fields(auto& m, auto& field) {
    field(m.resources);
    field(m.validate_only);
  }
};

struct AlterConfigsResponseResource {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int8_t resource_type = 0;
  std::string resource_name;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.resource_type);
    field(m.resource_name);
  }
};

struct AlterConfigsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<AlterConfigsResponseResource> responses;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.responses);
  }
};

// ---- IncrementalAlterConfigs

struct IncrementalAlterConfigsRequestConfig {
  std::string name;
  int8_t config_operation = 0;
  std::optional<std::string> value;

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.config_operation);
    field(m.value, Nullable());
  }
};

struct IncrementalAlterConfigsRequestResource {
  int8_t resource_type = 0;
  std::string resource_name;
  std::vector<IncrementalAlterConfigsRequestConfig> configs;

  static void Fields(auto& m, auto& field) {
    field(m.resource_type);
    field(m.resource_name);
    field(m.configs);
  }
};

struct IncrementalAlterConfigsRequest {
  std::vector<IncrementalAlterConfigsRequestResource> resources;
  bool validate_only = false;

  static void Fields(auto& m, auto& field) {
    field(m.resources);
    field(m.validate_only);
  }
};

struct IncrementalAlterConfigsResponseResource {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int8_t resource_type = 0;
  std::string resource_name;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.resource_type);
    field(m.resource_name);
  }
};

struct IncrementalAlterConfigsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<IncrementalAlterConfigsResponseResource> responses;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.responses);
  }
};

// ---- ListConfigResources

struct ListConfigResourcesRequest {
  std::vector<int8_t> resource_types;

  static void Fields(auto& m, auto& field) { field(m.resource_types, Since(1)); }
};

struct ListedConfigResource {
  std::string resource_name;
  int8_t resource_type = 0;

  static void Fields(auto& m, auto& field) {
    field(m.resource_name);
    field(m.resource_type, Since(1));
  }
};

struct ListConfigResourcesResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<ListedConfigResource> config_resources;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.config_resources);
  }
};

}  // namespace flotilla::gateway::wire
