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

  static void Fields(auto& m, auto& field) {
    field(m.states_filter, Since(4));
    field(m.types_filter, Since(5));
  }
};

struct ListGroupsResponseGroup {
  std::string group_id;
  std::string protocol_type;
  std::string group_state;
  std::string group_type;

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.protocol_type);
    field(m.group_state, Since(4));
    field(m.group_type, Since(5));
  }
};

struct ListGroupsResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<ListGroupsResponseGroup> groups;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(1));
    field(m.error_code);
    field(m.groups);
  }
};

// ---- DescribeGroups

struct DescribeGroupsRequest {
  std::vector<std::string> groups;
  bool include_authorized_operations = false;

  static void Fields(auto& m, auto& field) {
    field(m.groups);
    field(m.include_authorized_operations, Since(3));
  }
};

struct DescribeGroupsResponseMember {
  std::string member_id;
  std::optional<std::string> group_instance_id;
  std::string client_id;
  std::string client_host;
  Bytes member_metadata;
  Bytes member_assignment;

  static void Fields(auto& m, auto& field) {
    field(m.member_id);
    field(m.group_instance_id, Since(4).Nullable());
    field(m.client_id);
    field(m.client_host);
    field(m.member_metadata);
    field(m.member_assignment);
  }
};

struct DescribeGroupsResponseGroup {
  ErrorCode error_code = ErrorCode::kNone;
  std::string group_id;
  std::string group_state;
  std::string protocol_type;
  std::string protocol_data;
  std::vector<DescribeGroupsResponseMember> members;
  int32_t authorized_operations = INT32_MIN;

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.group_id);
    field(m.group_state);
    field(m.protocol_type);
    field(m.protocol_data);
    field(m.members);
    field(m.authorized_operations, Since(3));
  }
};

struct DescribeGroupsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DescribeGroupsResponseGroup> groups;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(1));
    field(m.groups);
  }
};

// ---- ConsumerGroupDescribe

struct ConsumerGroupDescribeRequest {
  std::vector<std::string> group_ids;
  bool include_authorized_operations = false;

  static void Fields(auto& m, auto& field) {
    field(m.group_ids);
    field(m.include_authorized_operations);
  }
};

struct ConsumerGroupDescribeResponseTopic {
  Uuid topic_id = {};
  std::string topic_name;
  std::vector<int32_t> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic_id);
    field(m.topic_name);
    field(m.partitions);
  }
};

struct ConsumerGroupDescribeResponseAssignment {
  std::vector<ConsumerGroupDescribeResponseTopic> topic_partitions;

  static void Fields(auto& m, auto& field) { field(m.topic_partitions); }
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

  static void Fields(auto& m, auto& field) {
    field(m.member_id);
    field(m.instance_id, Nullable());
    field(m.rack_id, Nullable());
    field(m.member_epoch);
    field(m.client_id);
    field(m.client_host);
    field(m.subscribed_topic_names);
    field(m.subscribed_topic_regex, Nullable());
    field(m.assignment);
    field(m.target_assignment);
    field(m.member_type, Since(1));
  }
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

  static void Fields(auto& m, auto& field) {
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.group_id);
    field(m.group_state);
    field(m.group_epoch);
    field(m.assignment_epoch);
    field(m.assignor_name);
    field(m.members);
    field(m.authorized_operations);
  }
};

struct ConsumerGroupDescribeResponse {
  int32_t throttle_time_ms = 0;
  std::vector<ConsumerGroupDescribeResponseGroup> groups;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.groups);
  }
};

// ---- DeleteGroups

struct DeleteGroupsRequest {
  std::vector<std::string> groups_names;

  static void Fields(auto& m, auto& field) { field(m.groups_names); }
};

struct DeleteGroupsResponseResult {
  std::string group_id;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.error_code);
  }
};

struct DeleteGroupsResponse {
  int32_t throttle_time_ms = 0;
  std::vector<DeleteGroupsResponseResult> results;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.results);
  }
};

}  // namespace flotilla::gateway::wire
