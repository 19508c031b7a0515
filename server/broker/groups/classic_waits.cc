#include "server/broker/groups/classic_waits.h"

#include <utility>
#include <vector>

#include "server/broker/groups/group_access.h"
#include "server/coordinator/groups/classic_group.h"
#include "server/coordinator/groups/group_errors.h"

namespace flotilla::broker {

void ClassicWaits::Add(GroupId coordinator, const std::string& group, Wait wait) {
  const Key key{.coordinator = coordinator, .group = group, .member = wait.caller.member};
  const raft::Tick until = coordinators_.WaitUntil(wait.call, wait.timeout);
  const PendingCall earlier = std::exchange(waits_[key], {.wait = std::move(wait), .until = until}).wait.call;
  if (earlier) earlier.Fail(groups::RebalanceInProgress(group));
  MaybeRespond(key);
}

void ClassicWaits::MaybeRespond(const Key& key) {
  const auto found = waits_.find(key);
  if (found == waits_.end()) return;
  const Wait& wait = found->second.wait;
  groups::Group* group = coordinators_.CoordinatorOf(key.coordinator).groups().Find(key.group);
  if (group == nullptr) return RespondUnlessPending<v1::JoinClassicResponse>(key, groups::UnknownMember(key.group, key.member));
  const groups::ClassicGroup classic(*group);
  if (wait.sync_generation) return RespondUnlessPending(key, classic.SyncResponse(wait.caller, *wait.sync_generation));
  RespondUnlessPending(key, classic.JoinResponse(wait.caller));
}

template <typename Response>
void ClassicWaits::RespondUnlessPending(const Key& key, const Result<Response>& response) {
  if (response.ok() && response->pending() && member_.time.now() < waits_.at(key).until) return;
  const PendingCall call = waits_.extract(key).mapped().wait.call;
  // The caller may have lost its permission during the wait.
  const Status allowed = AuthorizeSubscription(member_, call.principal(), key.group, {});
  if (!allowed.ok()) return call.Fail(allowed);
  coordinators_.CoordinatorOf(key.coordinator).WhenConfirmed(call.BytesResponder(Encoded(response)));
}

// The loops below collect first, because a response changes `waits_`.

void ClassicWaits::OnDropped(GroupId coordinator, const Status& why) {
  std::vector<PendingCall> calls;
  std::erase_if(waits_, [&](const auto& entry) {
    if (entry.first.coordinator == coordinator) calls.push_back(entry.second.wait.call);
    return entry.first.coordinator == coordinator;
  });
  for (const PendingCall call : calls) call.Fail(why);
}

void ClassicWaits::OnGroupChanged(GroupId coordinator, const std::string& group) {
  std::vector<Key> keys;
  auto at = waits_.lower_bound({.coordinator = coordinator, .group = group, .member = ""});
  for (; at != waits_.end() && at->first.coordinator == coordinator && at->first.group == group; ++at) keys.push_back(at->first);
  for (const Key& key : keys) MaybeRespond(key);
}

void ClassicWaits::Tick() {
  std::vector<Key> due;
  for (const auto& [key, entry] : waits_) {
    if (entry.until <= member_.time.now()) due.push_back(key);
  }
  for (const Key& key : due) MaybeRespond(key);
}

}  // namespace flotilla::broker
