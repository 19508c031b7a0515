// The messages for group membership, in the classic protocol and in that of KIP-848. field.h explains the notation.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/error_code.h"
#include "client/gateway/kafka/wire/field.h"
#include "storage/base/bytes.h"

namespace flotilla::gateway::wire {

// ---- JoinGroup

struct JoinGroupRequestProtocol {
  std::string name;
  Bytes metadata;
};

struct JoinGroupRequest {
  std::string group_id;
  int32_t session_timeout_ms = 0;
  int32_t rebalance_timeout_ms = -1;
  std::string member_id;
  std::optional<std::string> group_instance_id;
  std::string protocol_type;
  std::vector<JoinGroupRequestProtocol> protocols;
  std::optional<std::string> reason;

  void Specs(FieldSpecs& field) const {
    field(rebalance_timeout_ms, Since(1));
    field(group_instance_id, Since(5).Nullable());
    field(reason, Since(8).Nullable());
  }
};

struct JoinGroupResponseMember {
  std::string member_id;
  std::optional<std::string> group_instance_id;
  Bytes metadata;

  void Specs(FieldSpecs& field) const { field(group_instance_id, Since(5).Nullable()); }
};

struct JoinGroupResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  int32_t generation_id = -1;
  std::optional<std::string> protocol_type;
  std::optional<std::string> protocol_name;
  std::string leader;
  bool skip_assignment = false;
  std::string member_id;
  std::vector<JoinGroupResponseMember> members;

  void Specs(FieldSpecs& field) const {
    field(throttle_time_ms, Since(2));
    field(protocol_type, Since(7).Nullable());
    field(protocol_name, NullableSince(7));
    field(skip_assignment, Since(9));
  }
};

// ---- SyncGroup

struct SyncGroupRequestAssignment {
  std::string member_id;
  Bytes assignment;
};

struct SyncGroupRequest {
  std::string group_id;
  int32_t generation_id = 0;
  std::string member_id;
  std::optional<std::string> group_instance_id;
  std::optional<std::string> protocol_type;
  std::optional<std::string> protocol_name;
  std::vector<SyncGroupRequestAssignment> assignments;

  void Specs(FieldSpecs& field) const {
    field(group_instance_id, Since(3).Nullable());
    field(protocol_type, Since(5).Nullable());
    field(protocol_name, Since(5).Nullable());
  }
};

struct SyncGroupResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> protocol_type;
  std::optional<std::string> protocol_name;
  Bytes assignment;

  void Specs(FieldSpecs& field) const {
    field(throttle_time_ms, Since(1));
    field(protocol_type, Since(5).Nullable());
    field(protocol_name, Since(5).Nullable());
  }
};

// ---- Heartbeat

struct HeartbeatRequest {
  std::string group_id;
  int32_t generation_id = 0;
  std::string member_id;
  std::optional<std::string> group_instance_id;

  void Specs(FieldSpecs& field) const { field(group_instance_id, Since(3).Nullable()); }
};

struct HeartbeatResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;

  void Specs(FieldSpecs& field) const { field(throttle_time_ms, Since(1)); }
};

// ---- LeaveGroup

struct LeaveGroupRequestMember {
  std::string member_id;
  std::optional<std::string> group_instance_id;
  std::optional<std::string> reason;

  void Specs(FieldSpecs& field) const { field(reason, Since(5).Nullable()); }
};

struct LeaveGroupRequest {
  std::string group_id;
  std::string member_id;
  std::vector<LeaveGroupRequestMember> members;

  void Specs(FieldSpecs& field) const {
    field(member_id, Until(2));
    field(members, Since(3));
  }
};

struct LeaveGroupResponseMember {
  std::string member_id;
  std::optional<std::string> group_instance_id;
  ErrorCode error_code = ErrorCode::kNone;
};

struct LeaveGroupResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<LeaveGroupResponseMember> members;

  void Specs(FieldSpecs& field) const {
    field(throttle_time_ms, Since(1));
    field(members, Since(3));
  }
};

// ---- ConsumerGroupHeartbeat

struct ConsumerGroupHeartbeatRequestTopic {
  Uuid topic_id = {};
  std::vector<int32_t> partitions;
};

struct ConsumerGroupHeartbeatRequest {
  std::string group_id;
  std::string member_id;
  int32_t member_epoch = 0;
  std::optional<std::string> instance_id;
  std::optional<std::string> rack_id;
  int32_t rebalance_timeout_ms = -1;
  std::optional<std::vector<std::string>> subscribed_topic_names;
  std::optional<std::string> subscribed_topic_regex;
  std::optional<std::string> server_assignor;
  std::optional<std::vector<ConsumerGroupHeartbeatRequestTopic>> topic_partitions;

  void Specs(FieldSpecs& field) const { field(subscribed_topic_regex, Since(1).Nullable()); }
};

struct ConsumerGroupHeartbeatResponseTopic {
  Uuid topic_id = {};
  std::vector<int32_t> partitions;
};

struct ConsumerGroupHeartbeatResponseAssignment {
  std::vector<ConsumerGroupHeartbeatResponseTopic> topic_partitions;
};

struct ConsumerGroupHeartbeatResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::optional<std::string> member_id;
  int32_t member_epoch = 0;
  int32_t heartbeat_interval_ms = 0;
  std::optional<ConsumerGroupHeartbeatResponseAssignment> assignment;
};

}  // namespace flotilla::gateway::wire
