// The messages for listing, describing and deleting groups. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"
#include "storage/base/bytes.h"

namespace flotilla::gateway::wire {

// ---- ListGroups

struct ListGroupsRequest {
  std::vector<std::string> states_filter;
  std::vector<std::string> types_filter;

  void Specs(FieldSpecs& field) const {
    field(states_filter, Since(4));
    field(types_filter, Since(5));
  }
};

struct ListGroupsResponseGroup {
  std::string group_id;
  std::string protocol_type;
  std::string group_state;
  std::string group_type;

  void Specs(FieldSpecs& field) const {
    field(group_state, Since(4));
    field(group_type, Since(5));
  }
};

struct ListGroupsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<ListGroupsResponseGroup> groups;

  void Specs(FieldSpecs& field) const { field(throttle_time_ms, Since(1)); }
};

// ---- DescribeGroups

struct DescribeGroupsRequest {
  std::vector<std::string> groups;
  bool include_authorized_operations = false;

  void Specs(FieldSpecs& field) const { field(include_authorized_operations, Since(3)); }
};

struct DescribeGroupsResponseMember {
  std::string member_id;
  std::optional<std::string> group_instance_id;
  std::string client_id;
  std::string client_host;
  Bytes member_metadata;
  Bytes member_assignment;

  void Specs(FieldSpecs& field) const { field(group_instance_id, Since(4).Nullable()); }
};

struct DescribeGroupsResponseGroup {
  ErrorCode error_code = ErrorCode::kNone;
  std::string group_id;
  std::string group_state;
  std::string protocol_type;
  std::string protocol_data;
  std::vector<DescribeGroupsResponseMember> members;
  int32_t authorized_operations = INT32_MIN;

  void Specs(FieldSpecs& field) const { field(authorized_operations, Since(3)); }
};

struct DescribeGroupsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribeGroupsResponseGroup> groups;

  void Specs(FieldSpecs& field) const { field(throttle_time_ms, Since(1)); }
};

// ---- ConsumerGroupDescribe

struct ConsumerGroupDescribeRequest {
  std::vector<std::string> group_ids;
  bool include_authorized_operations = false;
};

struct ConsumerGroupDescribeResponseTopic {
  Uuid topic_id = {};
  std::string topic_name;
  std::vector<int32_t> partitions;
};

struct ConsumerGroupDescribeResponseAssignment {
  std::vector<ConsumerGroupDescribeResponseTopic> topic_partitions;
};

struct ConsumerGroupDescribeResponseMember {
  std::string member_id;
  std::optional<std::string> instance_id;
  std::optional<std::string> rack_id;
  int32_t member_epoch = 0;
  std::string client_id;
  std::string client_host;
  std::vector<std::string> subscribed_topic_names;
  std::optional<std::string> subscribed_topic_regex;
  ConsumerGroupDescribeResponseAssignment assignment;
  ConsumerGroupDescribeResponseAssignment target_assignment;
  int8_t member_type = -1;

  void Specs(FieldSpecs& field) const { field(member_type, Since(1)); }
};

struct ConsumerGroupDescribeResponseGroup {
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::string group_id;
  std::string group_state;
  int32_t group_epoch = 0;
  int32_t assignment_epoch = 0;
  std::string assignor_name;
  std::vector<ConsumerGroupDescribeResponseMember> members;
  int32_t authorized_operations = INT32_MIN;
};

struct ConsumerGroupDescribeResponse {
  int32_t throttle_time_ms = 0;
  std::vector<ConsumerGroupDescribeResponseGroup> groups;
};

// ---- DeleteGroups

struct DeleteGroupsRequest {
  std::vector<std::string> groups_names;
};

struct DeleteGroupsResponseResult {
  std::string group_id;
  ErrorCode error_code = ErrorCode::kNone;
};

struct DeleteGroupsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DeleteGroupsResponseResult> results;
};

}  // namespace flotilla::gateway::wire
