// What requests about consumer groups may say, and what is said of groups.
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
// "10.0.0.1:4711" out of "ipv4:10.0.0.1:4711": for people.
std::string AddressText(const Caller* caller);
// Where a group can go on in several partitions at once.
Status CheckGroupStart(const v1::StartPosition& start, const char* field);

// Of requests that were checked: Poll and JoinGroup.
template <typename Request>
Duration SessionOf(const Request& request) {
  return request.session_ms() == 0 ? groups::limits::kSessionTimeoutDefault : std::chrono::milliseconds(request.session_ms());
}
// How long it waits for something, half a session at most.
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

// "a" at 10.0.0.1, "b" at 10.0.0.2 and 8 more: who has partitions.
std::string HoldersOf(const groups::Group& group);
// When the first session of a member with partitions ends, by the wall clock; 0: nobody has any.
int64_t HeldUntilMillis(const groups::Group& group, groups::Now now);
int64_t SessionLeftMillis(const groups::Group::Member& member, groups::Now now);
Status NoSuchGroup(const std::string& name);
Status NoSuchTopic(const std::string& name);

// Null: there is none, or it was deleted and may come back; nobody reads it then.
const metadata::Topic* TopicInUse(const metadata::Image& image, const Uuid& id);

}  // namespace flotilla::broker
