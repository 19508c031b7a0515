// The messages for ACLs. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"

namespace flotilla::gateway::wire {

// ---- DescribeAcls

struct DescribeAclsRequest {
  int8_t resource_type_filter = 0;
  std::optional<std::string> resource_name_filter;
  int8_t pattern_type_filter = 3;
  std::optional<std::string> principal_filter;
  std::optional<std::string> host_filter;
  int8_t operation = 0;
  int8_t permission_type = 0;

  static void Fields(auto& m, auto& field) {
    field(m.resource_type_filter);
    field(m.resource_name_filter, Nullable());
    field(m.pattern_type_filter);
    field(m.principal_filter, Nullable());
    field(m.host_filter, Nullable());
    field(m.operation);
    field(m.permission_type);
  }
};

struct DescribeAclsResponseAcl {
  std::string principal;
  std::string host;
  int8_t operation = 0;
  int8_t permission_type = 0;

  static void Fields(auto& m, auto& field) {
    field(m.principal);
    field(m.host);
    field(m.operation);
    field(m.permission_type);
  }
};

struct DescribeAclsResponseResource {
  int8_t resource_type = 0;
  std::string resource_name;
  int8_t pattern_type = 3;
  std::vector<DescribeAclsResponseAcl> acls;

  static void Fields(auto& m, auto& field) {
    field(m.resource_type);
    field(m.resource_name);
    field(m.pattern_type);
    field(m.acls);
  }
};

struct DescribeAclsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<DescribeAclsResponseResource> resources;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.resources);
  }
};

// ---- CreateAcls

struct CreateAclsRequestCreation {
  int8_t resource_type = 0;
  std::string resource_name;
  int8_t resource_pattern_type = 3;
  std::string principal;
  std::string host;
  int8_t operation = 0;
  int8_t permission_type = 0;

  static void Fields(auto& m, auto& field) {
    field(m.resource_type);
    field(m.resource_name);
    field(m.resource_pattern_type);
    field(m.principal);
    field(m.host);
    field(m.operation);
    field(m.permission_type);
  }
};

struct CreateAclsRequest {
  std::vector<CreateAclsRequestCreation> creations;

  static void Fields(auto& m, auto& field) { field(m.creations); }
};

struct CreateAclsResponseResult {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
  }
};

struct CreateAclsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<CreateAclsResponseResult> results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.results);
  }
};

// ---- DeleteAcls

struct DeleteAclsRequestFilter {
  int8_t resource_type_filter = 0;
  std::optional<std::string> resource_name_filter;
  int8_t pattern_type_filter = 3;
  std::optional<std::string> principal_filter;
  std::optional<std::string> host_filter;
  int8_t operation = 0;
  int8_t permission_type = 0;

  static void Fields(auto& m, auto& field) {
    field(m.resource_type_filter);
    field(m.resource_name_filter, Nullable());
    field(m.pattern_type_filter);
    field(m.principal_filter, Nullable());
    field(m.host_filter, Nullable());
    field(m.operation);
    field(m.permission_type);
  }
};

struct DeleteAclsRequest {
  std::vector<DeleteAclsRequestFilter> filters;

  static void Fields(auto& m, auto& field) { field(m.filters); }
};

struct DeleteAclsResponseMatchingAcl {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  int8_t resource_type = 0;
  std::string resource_name;
  int8_t pattern_type = 3;
  std::string principal;
  std::string host;
  int8_t operation = 0;
  int8_t permission_type = 0;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.resource_type);
    field(m.resource_name);
    field(m.pattern_type);
    field(m.principal);
    field(m.host);
    field(m.operation);
    field(m.permission_type);
  }
};

struct DeleteAclsResponseFilterResult {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<DeleteAclsResponseMatchingAcl> matching_acls;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.matching_acls);
  }
};

struct DeleteAclsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DeleteAclsResponseFilterResult> filter_results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.filter_results);
  }
};

}  // namespace flotilla::gateway::wire
