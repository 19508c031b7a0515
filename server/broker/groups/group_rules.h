// Validation of consumer group requests, and helpers for their responses.
#pragma once

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>

#include "flotilla/v1/group.pb.h"
#include "server/broker/caller.h"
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
Status CheckPoll(const v1::PollRequest& request);
Status CheckJoin(const v1::JoinGroupRequest& request);
// Returns "10.0.0.1:4711" for "ipv4:10.0.0.1:4711", for display.
std::string AddressText(const Caller* caller);
// Checks that the start position applies to several partitions at once. An absolute offset does not.
Status CheckGroupStart(const v1::StartPosition& start, const char* field);

// The session timeout of a validated request.
template <typename Request>
Duration SessionOf(const Request& request) {
  return request.session_ms() == 0 ? groups::limits::kSessionTimeoutDefault : std::chrono::milliseconds(request.session_ms());
}
// The long-poll wait of a request: at most half the session timeout.
template <typename Request>
Duration WaitOf(const Request& request) {
  constexpr int32_t kDefaultMillis = 5000;
  constexpr int32_t kMostMillis = 60'000;
  const int32_t millis = request.has_max_wait_ms() ? std::min(request.max_wait_ms(), kMostMillis) : kDefaultMillis;
  return std::min<Duration>(std::chrono::milliseconds(millis), SessionOf(request) / 2);
}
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
Status NoSuchGroup(const std::string& name);
Status NoSuchTopic(const std::string& name);

// Null: the topic does not exist, or is deleted and can still be restored. No group reads such a topic.
const metadata::Topic* TopicInUse(const metadata::Image& image, const Uuid& id);

}  // namespace flotilla::broker
