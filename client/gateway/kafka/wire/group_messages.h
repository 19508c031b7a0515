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

  static void Fields(auto& m, auto& field) {
    field(m.name);
    field(m.metadata);
  }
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

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.session_timeout_ms);
    field(m.rebalance_timeout_ms, Since(1));
    field(m.member_id);
    field(m.group_instance_id, Since(5).Nullable());
    field(m.protocol_type);
    field(m.protocols);
    field(m.reason, Since(8).Nullable());
  }
};

struct JoinGroupResponseMember {
  std::string member_id;
  std::optional<std::string> group_instance_id;
  Bytes metadata;

  static void Fields(auto& m, auto& field) {
    field(m.member_id);
    field(m.group_instance_id, Since(5).Nullable());
    field(m.metadata);
  }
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

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(2));
    field(m.error_code);
    field(m.generation_id);
    field(m.protocol_type, Since(7).Nullable());
    field(m.protocol_name, NullableSince(7));
    field(m.leader);
    field(m.skip_assignment, Since(9));
    field(m.member_id);
    field(m.members);
  }
};

// ---- SyncGroup

struct SyncGroupRequestAssignment {
  std::string member_id;
  Bytes assignment;

  static void Fields(auto& m, auto& field) {
    field(m.member_id);
    field(m.assignment);
  }
};

struct SyncGroupRequest {
  std::string group_id;
  int32_t generation_id = 0;
  std::string member_id;
  std::optional<std::string> group_instance_id;
  std::optional<std::string> protocol_type;
  std::optional<std::string> protocol_name;
  std::vector<SyncGroupRequestAssignment> assignments;

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.generation_id);
    field(m.member_id);
    field(m.group_instance_id, Since(3).Nullable());
    field(m.protocol_type, Since(5).Nullable());
    field(m.protocol_name, Since(5).Nullable());
    field(m.assignments);
  }
};

struct SyncGroupResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> protocol_type;
  std::optional<std::string> protocol_name;
  Bytes assignment;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(1));
    field(m.error_code);
    field(m.protocol_type, Since(5).Nullable());
    field(m.protocol_name, Since(5).Nullable());
    field(m.assignment);
  }
};

// ---- Heartbeat

struct HeartbeatRequest {
  std::string group_id;
  int32_t generation_id = 0;
  std::string member_id;
  std::optional<std::string> group_instance_id;

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.generation_id);
    field(m.member_id);
    field(m.group_instance_id, Since(3).Nullable());
  }
};

struct HeartbeatResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(1));
    field(m.error_code);
  }
};

// ---- LeaveGroup

struct LeaveGroupRequestMember {
  std::string member_id;
  std::optional<std::string> group_instance_id;
  std::optional<std::string> reason;

  static void Fields(auto& m, auto& field) {
    field(m.member_id);
    field(m.group_instance_id, Nullable());
    field(m.reason, Since(5).Nullable());
  }
};

struct LeaveGroupRequest {
  std::string group_id;
  std::string member_id;
  std::vector<LeaveGroupRequestMember> members;

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.member_id, Until(2));
    field(m.members, Since(3));
  }
};

struct LeaveGroupResponseMember {
  std::string member_id;
  std::optional<std::string> group_instance_id;
  ErrorCode error_code = ErrorCode::kNone;

  static void Fields(auto& m, auto& field) {
    field(m.member_id);
    field(m.group_instance_id, Nullable());
    field(m.error_code);
  }
};

struct LeaveGroupResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::vector<LeaveGroupResponseMember> members;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms, Since(1));
    field(m.error_code);
    field(m.members, Since(3));
  }
};

// ---- ConsumerGroupHeartbeat

struct ConsumerGroupHeartbeatRequestTopic {
  Uuid topic_id = {};
  std::vector<int32_t> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic_id);
    field(m.partitions);
  }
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

  static void Fields(auto& m, auto& field) {
    field(m.group_id);
    field(m.member_id);
    field(m.member_epoch);
    field(m.instance_id, Nullable());
    field(m.rack_id, Nullable());
    field(m.rebalance_timeout_ms);
    field(m.subscribed_topic_names, Nullable());
    field(m.subscribed_topic_regex, Since(1).Nullable());
    field(m.server_assignor, Nullable());
    field(m.topic_partitions, Nullable());
  }
};

struct ConsumerGroupHeartbeatResponseTopic {
  Uuid topic_id = {};
  std::vector<int32_t> partitions;

  static void Fields(auto& m, auto& field) {
    field(m.topic_id);
    field(m.partitions);
  }
};

struct ConsumerGroupHeartbeatResponseAssignment {
  std::vector<ConsumerGroupHeartbeatResponseTopic> topic_partitions;

  static void Fields(auto& m, auto& field) { field(m.topic_partitions); }
};

struct ConsumerGroupHeartbeatResponse {
  int32_t throttle_time_ms = 0;
  ErrorCode error_code = ErrorCode::kNone;
  std::optional<std::string> error_message;
  std::optional<std::string> member_id;
  int32_t member_epoch = 0;
  int32_t heartbeat_interval_ms = 0;
  std::optional<ConsumerGroupHeartbeatResponseAssignment> assignment;

  static void Fields(auto& m, auto& field) {
    field(m.throttle_time_ms);
    field(m.error_code);
    field(m.error_message, Nullable());
    field(m.member_id, Nullable());
    field(m.member_epoch);
    field(m.heartbeat_interval_ms);
    field(m.assignment, Nullable());
  }
};

}  // namespace flotilla::gateway::wire
