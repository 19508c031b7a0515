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
};

struct DescribeAclsResponseAcl {
  std::string principal;
  std::string host;
  int8_t operation = 0;
  int8_t permission_type = 0;
};

struct DescribeAclsResponseResource {
  int8_t resource_type = 0;
  std::string resource_name;
  int8_t pattern_type = 3;
  std::vector<DescribeAclsResponseAcl> acls;
};

struct DescribeAclsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<DescribeAclsResponseResource> resources;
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
};

struct CreateAclsRequest {
  std::vector<CreateAclsRequestCreation> creations;
};

struct CreateAclsResponseResult {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
};

struct CreateAclsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<CreateAclsResponseResult> results;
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
};

struct DeleteAclsRequest {
  std::vector<DeleteAclsRequestFilter> filters;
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
};

struct DeleteAclsResponseFilterResult {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::vector<DeleteAclsResponseMatchingAcl> matching_acls;
};

struct DeleteAclsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DeleteAclsResponseFilterResult> filter_results;
};

}  // namespace flotilla::gateway::wire
