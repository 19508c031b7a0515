// Membership in classic groups: JoinGroup, SyncGroup, Heartbeat and LeaveGroup. The group's coordinator holds all state, so any gateway
// serves any member.
#include <algorithm>
#include <optional>
#include <span>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/gateway/kafka/admin/topic_creation.h"
#include "client/gateway/kafka/groups/group_calls.h"
#include "client/gateway/kafka/groups/group_fields.h"
#include "client/gateway/kafka/handlers.h"
#include "client/gateway/kafka/wire/consumer_protocol.h"
#include "client/gateway/kafka/wire/group_messages.h"
#include "flotilla/v1/group.pb.h"
#include "storage/base/utf8.h"

namespace flotilla::gateway::kafka {
namespace {

constexpr int16_t kMemberIdRequiredSinceVersion = 4;  // of JoinGroup
constexpr int16_t kSkipAssignmentSinceVersion = 9;    // of JoinGroup
constexpr int16_t kLeavingMembersSinceVersion = 3;    // of LeaveGroup
// Before JoinGroup v9, a static leader that restarts is given this leader id, so that it computes no assignment. No member has the id.
constexpr std::string_view kReplacedLeaderId = "replaced-leader";

// For SyncGroup and Heartbeat.
template <typename Request>
wire::ErrorCode CheckClassicMember(const Request& request) {
  if (!IsValidGroupId(request.group_id)) return wire::ErrorCode::kInvalidGroupId;
  if (!IsValidMemberId(request.member_id)) return wire::ErrorCode::kUnknownMemberId;
  if (!IsValidInstanceId(request.group_instance_id.value_or(""))) return wire::ErrorCode::kUnknownMemberId;
  return request.generation_id < 0 ? wire::ErrorCode::kIllegalGeneration : wire::ErrorCode::kNone;
}

CallOptions RebalanceCallOptions() {
  CallOptions options;
  options.wait = kRebalanceCallWait;
  return options;
}

// The gateway checks the size itself, because a call with far more data would exceed the nodes' limit for a message.
std::string MemberDataExcess(size_t bytes) {
  return std::to_string(bytes) + " bytes; the limit for a group is " + std::to_string(kGroupMemberDataBytesMax);
}

// ---- JoinGroup

wire::ErrorCode CheckJoinGroup(const wire::JoinGroupRequest& request) {
  if (!IsValidGroupId(request.group_id)) return wire::ErrorCode::kInvalidGroupId;
  if (request.session_timeout_ms <= 0) return wire::ErrorCode::kInvalidSessionTimeout;
  if (!request.member_id.empty() && !IsValidMemberId(request.member_id)) return wire::ErrorCode::kUnknownMemberId;
  if (!IsValidInstanceId(request.group_instance_id.value_or(""))) return wire::ErrorCode::kInvalidRequest;
  const auto has_utf8_name = [](const wire::JoinGroupRequestProtocol& protocol) { return IsUtf8(protocol.name); };
  const bool has_type = !request.protocol_type.empty() && IsUtf8(request.protocol_type);
  const bool has_protocols = !request.protocols.empty() && std::all_of(request.protocols.begin(), request.protocols.end(), has_utf8_name);
  return has_type && has_protocols ? wire::ErrorCode::kNone : wire::ErrorCode::kInconsistentGroupProtocol;
}

wire::ErrorCode CheckJoinSize(Context& context, const wire::JoinGroupRequest& request) {
  if (context.connection().oversized_group == request.group_id) {
    context.connection().oversized_group.clear();
    return wire::ErrorCode::kGroupMaxSizeReached;
  }
  size_t bytes = 0;
  for (const wire::JoinGroupRequestProtocol& protocol : request.protocols) bytes += protocol.metadata.size();
  if (bytes <= kGroupMemberDataBytesMax) return wire::ErrorCode::kNone;
  context.LogWarning("rejected a member's metadata: group=" + Escaped(request.group_id), MemberDataExcess(bytes));
  return wire::ErrorCode::kGroupMaxSizeReached;
}

// Nothing: the subscription is not known. A consumer lists the same topics in each of its protocols.
std::optional<v1::TopicNames> ClassicSubscription(const wire::JoinGroupRequest& request) {
  if (request.protocol_type != kConsumerProtocolType) return std::nullopt;
  const Result<wire::ConsumerSubscription> subscription = wire::DecodeSubscription(request.protocols.front().metadata);
  if (!subscription.ok() || subscription->topics.size() > kSubscribedTopicsMax) return std::nullopt;
  v1::TopicNames topics;
  for (const std::string& topic : subscription->topics) {
    if (IsLegalTopicName(topic)) topics.add_names(topic);
  }
  return topics;
}

v1::JoinClassicRequest ToJoinClassic(const Context& context, const wire::JoinGroupRequest& request) {
  v1::JoinClassicRequest call;
  call.set_group(request.group_id);
  call.set_new_member(request.member_id.empty());
  call.set_member(call.new_member() ? NewMemberId(context.client_id()) : request.member_id);
  call.set_instance(request.group_instance_id.value_or(""));
  call.set_reserve_only(call.new_member() && call.instance().empty() && context.version() >= kMemberIdRequiredSinceVersion);
  call.set_protocol_type(request.protocol_type);
  for (const wire::JoinGroupRequestProtocol& protocol : request.protocols) {
    v1::ClassicProtocol* added = call.add_protocols();
    added->set_name(protocol.name);
    added->set_metadata(std::string(protocol.metadata.view()));
  }
  call.set_session_ms(request.session_timeout_ms);
  call.set_rebalance_timeout_ms(std::max(request.rebalance_timeout_ms, 0));
  call.set_initial_delay_ms(static_cast<int32_t>(context.settings().initial_rebalance_delay / std::chrono::milliseconds(1)));
  call.set_client_id(StoredClientId(context.client_id()));
  call.set_max_wait_ms(static_cast<int32_t>(kRebalanceCallWait.count()));
  if (std::optional<v1::TopicNames> topics = ClassicSubscription(request)) *call.mutable_topics() = *std::move(topics);
  return call;
}

wire::JoinGroupResponse FailedJoin(wire::ErrorCode code, const std::string& member_id) {
  return {.error_code = code, .member_id = member_id};
}

wire::JoinGroupResponse CompletedJoin(const v1::JoinClassicResponse& joined, const std::string& member_id, int16_t version) {
  wire::JoinGroupResponse response{.generation_id = joined.generation(),
                                   .protocol_type = joined.protocol_type(),
                                   .protocol_name = joined.protocol(),
                                   .leader = joined.leader(),
                                   .skip_assignment = joined.skip_assignment(),
                                   .member_id = member_id};
  if (joined.skip_assignment() && version < kSkipAssignmentSinceVersion) {
    response.leader = kReplacedLeaderId;
    return response;
  }
  for (const v1::ClassicMember& member : joined.members()) {
    wire::JoinGroupResponseMember& added = response.members.emplace_back();
    added.member_id = member.member();
    if (!member.instance().empty()) added.group_instance_id = member.instance();
    added.metadata = Bytes::Copy(member.metadata());
  }
  return response;
}

Task<wire::JoinGroupResponse> HandleJoinGroup(Context& context, const wire::JoinGroupRequest& request) {
  const wire::ErrorCode invalid = CheckJoinGroup(request);
  if (invalid != wire::ErrorCode::kNone) co_return FailedJoin(invalid, request.member_id);
  if (const wire::ErrorCode code = CheckJoinSize(context, request); code != wire::ErrorCode::kNone) {
    co_return FailedJoin(code, request.member_id);
  }
  v1::JoinClassicRequest call = ToJoinClassic(context, request);
  const CallOptions options = RebalanceCallOptions();
  v1::JoinClassicResponse joined;
  do {
    const client::Error error = co_await context.Call(call, joined, options);
    if (!error.ok()) co_return FailedJoin(ToGroupError(context, error, ErrorScope::kClassicGroup), request.member_id);
    // A repeated call must not join anew: a static member that was replaced meanwhile would fence its successor.
    call.set_new_member(false);
  } while (joined.pending());
  if (call.reserve_only()) co_return FailedJoin(wire::ErrorCode::kMemberIdRequired, call.member());
  co_return CompletedJoin(joined, call.member(), context.version());
}

// ---- SyncGroup

// Adds the partitions of a consumer's assignment, at most `*partitions_left`. They only inform GetGroup, so bad bytes are no error.
void AddAssignedPartitions(const Bytes& assignment, size_t* partitions_left, v1::ClassicAssignment* assigned) {
  const Result<wire::ConsumerAssignment> decoded = wire::DecodeAssignment(assignment);
  if (!decoded.ok()) return;
  for (const wire::ConsumerAssignmentTopic& topic : decoded->assigned_partitions) {
    if (!IsLegalTopicName(topic.topic) || topic.partitions.empty() || topic.partitions.size() > *partitions_left) continue;
    *partitions_left -= topic.partitions.size();
    v1::TopicPartitions* added = assigned->mutable_partitions()->add_topics();
    added->mutable_topic()->set_name(topic.topic);
    for (const int32_t partition : topic.partitions) {
      if (partition >= 0) added->add_partitions(partition);
    }
  }
}

v1::SyncClassicRequest ToSyncClassic(const wire::SyncGroupRequest& request) {
  v1::SyncClassicRequest call;
  call.set_group(request.group_id);
  call.set_member(request.member_id);
  call.set_instance(request.group_instance_id.value_or(""));
  call.set_generation(request.generation_id);
  if (request.protocol_type.has_value()) call.set_protocol_type(*request.protocol_type);
  if (request.protocol_name.has_value()) call.set_protocol(*request.protocol_name);
  call.set_max_wait_ms(static_cast<int32_t>(kRebalanceCallWait.count()));
  // Before v5 the request does not name its protocol type.
  const bool may_be_consumer = !request.protocol_type.has_value() || *request.protocol_type == kConsumerProtocolType;
  size_t partitions_left = kGroupPartitionsMax;
  for (const wire::SyncGroupRequestAssignment& assignment : request.assignments) {
    if (!IsValidMemberId(assignment.member_id)) continue;
    v1::ClassicAssignment* added = call.add_assignments();
    added->set_member(assignment.member_id);
    added->set_assignment(std::string(assignment.assignment.view()));
    if (may_be_consumer) AddAssignedPartitions(assignment.assignment, &partitions_left, added);
  }
  return call;
}

wire::ErrorCode CheckSyncGroup(const wire::SyncGroupRequest& request) {
  const bool utf8 = IsUtf8(request.protocol_type.value_or("")) && IsUtf8(request.protocol_name.value_or(""));
  return utf8 ? CheckClassicMember(request) : wire::ErrorCode::kInconsistentGroupProtocol;
}

// librdkafka rejoins silently after a SyncGroup error, and reports only JoinGroup errors. So the leader's next JoinGroup fails too.
wire::SyncGroupResponse RejectAssignments(Context& context, const std::string& group, std::string_view cause) {
  context.LogWarning("rejected the assignments, so the rebalance cannot complete: group=" + Escaped(group), cause);
  context.connection().oversized_group = group;
  wire::SyncGroupResponse response;
  response.error_code = wire::ErrorCode::kGroupMaxSizeReached;
  return response;
}

Task<wire::SyncGroupResponse> HandleSyncGroup(Context& context, const wire::SyncGroupRequest& request) {
  wire::SyncGroupResponse response;
  response.error_code = CheckSyncGroup(request);
  if (response.error_code != wire::ErrorCode::kNone) co_return response;
  size_t bytes = 0;
  for (const wire::SyncGroupRequestAssignment& assignment : request.assignments) bytes += assignment.assignment.size();
  if (bytes > kGroupMemberDataBytesMax) co_return RejectAssignments(context, request.group_id, MemberDataExcess(bytes));
  const v1::SyncClassicRequest call = ToSyncClassic(request);
  const CallOptions options = RebalanceCallOptions();
  v1::SyncClassicResponse synced;
  do {
    const client::Error error = co_await context.Call(call, synced, options);
    if (error.reason() == client::reasons::kLimitExceeded) co_return RejectAssignments(context, request.group_id, error.message());
    response.error_code = ToGroupError(context, error, ErrorScope::kClassicGroup);
    if (!error.ok()) co_return response;
  } while (synced.pending());
  response.protocol_type = synced.protocol_type();
  response.protocol_name = synced.protocol();
  response.assignment = Bytes::Copy(synced.assignment());
  co_return response;
}

// ---- Heartbeat

Task<wire::HeartbeatResponse> HandleHeartbeat(Context& context, const wire::HeartbeatRequest& request) {
  wire::HeartbeatResponse response;
  response.error_code = CheckClassicMember(request);
  if (response.error_code != wire::ErrorCode::kNone) co_return response;
  v1::HeartbeatRequest call;
  call.set_group(request.group_id);
  call.set_member(request.member_id);
  call.set_instance(request.group_instance_id.value_or(""));
  call.set_generation(request.generation_id);
  v1::HeartbeatResponse renewed;
  const client::Error error = co_await context.Call(call, renewed);
  response.error_code = ToGroupError(context, error, ErrorScope::kClassicGroup);
  co_return response;
}

// ---- LeaveGroup

// An administrator names a static member by its instance id alone.
bool NamesAMember(const wire::LeaveGroupResponseMember& member) {
  const std::string instance = member.group_instance_id.value_or("");
  return IsValidInstanceId(instance) && (member.member_id.empty() ? !instance.empty() : IsValidMemberId(member.member_id));
}

// Sets each member's error code, and returns the error of the whole request. The arguments outlive the task.
Task<wire::ErrorCode> RemoveMembers(Context& context, const std::string& group, std::span<wire::LeaveGroupResponseMember> members) {
  v1::LeaveGroupRequest call;
  call.set_group(group);
  std::vector<wire::ErrorCode*> codes;
  for (wire::LeaveGroupResponseMember& member : members) {
    member.error_code = wire::ErrorCode::kUnknownMemberId;
    if (!NamesAMember(member)) continue;
    v1::LeavingMember* leaving = call.add_members();
    leaving->set_member(member.member_id);
    leaving->set_instance(member.group_instance_id.value_or(""));
    codes.push_back(&member.error_code);
  }
  if (codes.empty()) co_return wire::ErrorCode::kNone;
  v1::LeaveGroupResponse left;
  const client::Error error = co_await context.Call(call, left);
  if (!error.ok()) co_return ToGroupError(context, error, ErrorScope::kClassicGroup);
  if (left.results_size() != call.members_size()) co_return wire::ErrorCode::kUnknownServerError;
  for (size_t i = 0; i < codes.size(); ++i) {
    const v1::LeaveResult& result = left.results(static_cast<int>(i));
    *codes[i] = result.has_error() ? ToKafkaError(client::Error::From(result.error()), ErrorScope::kClassicGroup) : wire::ErrorCode::kNone;
  }
  co_return wire::ErrorCode::kNone;
}

Task<wire::LeaveGroupResponse> HandleLeaveGroup(Context& context, const wire::LeaveGroupRequest& request) {
  const bool single_member = context.version() < kLeavingMembersSinceVersion;
  wire::LeaveGroupResponse response;
  if (single_member) response.members.emplace_back().member_id = request.member_id;
  for (const wire::LeaveGroupRequestMember& member : request.members) {
    wire::LeaveGroupResponseMember& added = response.members.emplace_back();
    added.member_id = member.member_id;
    added.group_instance_id = member.group_instance_id;
  }
  const std::string& group = request.group_id;
  if (!IsValidGroupId(group)) response.error_code = wire::ErrorCode::kInvalidGroupId;
  std::span<wire::LeaveGroupResponseMember> remaining(response.members);
  while (!remaining.empty() && response.error_code == wire::ErrorCode::kNone) {
    const std::span<wire::LeaveGroupResponseMember> chunk = remaining.first(std::min(remaining.size(), kGroupCallItemsMax));
    const wire::ErrorCode code = co_await RemoveMembers(context, group, chunk);
    response.error_code = code;
    remaining = remaining.subspan(chunk.size());
  }
  if (response.error_code != wire::ErrorCode::kNone) {
    response.members.clear();
  } else if (single_member) {
    response.error_code = response.members.front().error_code;
  }
  co_return response;
}

}  // namespace

void RegisterGroupHandlers(DispatchTable& table) {
  table.Add(&HandleJoinGroup);
  table.Add(&HandleSyncGroup);
  table.Add(&HandleHeartbeat);
  table.Add(&HandleLeaveGroup);
}

}  // namespace flotilla::gateway::kafka
