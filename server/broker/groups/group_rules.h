// Validation of consumer group requests, and helpers for their responses.
#pragma once

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>

#include "flotilla/v1/group.pb.h"
#include "server/broker/caller.h"
#include "server/broker/coordinators/request_rules.h"
#include "server/coordinator/groups/group.h"
#include "server/coordinator/groups/limits.h"
#include "server/metadata/image.h"
#include "server/metadata/metadata_machine.h"
#include "storage/base/clock.h"
#include "storage/base/status.h"

namespace flotilla::broker {

// INVALID_ARGUMENT, LIMIT_EXCEEDED.
Status CheckGroupName(std::string_view name);
Status CheckMemberId(std::string_view id, const char* field);
// An empty id is valid: the member is not static.
Status CheckInstanceId(std::string_view id);
Status CheckSessionTimeout(int32_t session_ms);
Status CheckPoll(const v1::PollRequest& request);
Status CheckJoin(const v1::JoinGroupRequest& request);
Status CheckConsumerHeartbeat(const v1::ConsumerHeartbeatRequest& request);
Status CheckJoinClassic(const v1::JoinClassicRequest& request);
Status CheckSyncClassic(const v1::SyncClassicRequest& request);
// Checks how a member of Kafka's protocols names itself, and its generation.
Status CheckFencedMember(const groups::MemberIdentity& member, int32_t generation);
Status CheckLeavingMembers(const v1::LeaveGroupRequest& request);
// Checks all but the single offsets, and one of those.
Status CheckCommit(const v1::CommitOffsetsRequest& request);
Status CheckCommittedOffset(const v1::CommitOffsetsRequest& request, const v1::GroupOffset& offset);
// Whether the text is valid, but only from feature level 6 on.
bool IsWideGroupName(std::string_view name);
bool IsLongInstanceId(std::string_view id);

// The session timeout of a validated request.
template <typename Request>
Duration SessionOf(const Request& request) {
  return request.session_ms() == 0 ? groups::limits::kSessionTimeoutDefault : std::chrono::milliseconds(request.session_ms());
}
// RequestedWaitOf for a call that does not renew the session while it waits: at most half the session timeout.
template <typename Request>
Duration WaitOf(const Request& request) {
  return std::min<Duration>(RequestedWaitOf(request), SessionOf(request) / 2);
}
template <typename Request>
groups::MemberIdentity IdentityOf(const Request& request) {
  return {.member = request.member(), .instance = request.instance()};
}
inline bool IsFencedByEpoch(const v1::CommitOffsetsRequest& request) { return !request.member().empty() && !request.has_generation(); }
// `caller` may be null.
template <typename Request>
groups::MemberCall MemberCallOf(const Request& request, const Caller* caller) {
  return {.member = request.member(),
          .instance = request.instance(),
          .address = AddressText(caller),
          .topics = {request.topics().begin(), request.topics().end()},
          .session = SessionOf(request),
          .rack = request.rack(),
          .principal = caller == nullptr ? std::string() : caller->principal};
}
// `metadata` outlives the view.
groups::ClusterView ViewOf(const metadata::MetadataMachine& metadata);

// Lists the members that own partitions: "a" at 10.0.0.1, "b" at 10.0.0.2 and 8 more.
std::string HoldersOf(const groups::Group& group);
// The wall time of the earliest session timeout among the members that own partitions; 0: no member owns any.
int64_t HeldUntilMillis(const groups::Group& group, groups::Now now);
int64_t SessionLeftMillis(const groups::Group::Member& member, groups::Now now);
Status HasMembers(const groups::Group& group);
// HasMembers, for the calls that have the field `force`.
Status ForceRequired(const groups::Group& group);
Status NoSuchGroup(const std::string& name);

}  // namespace flotilla::broker
