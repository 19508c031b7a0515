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
  const uint64_t earlier = std::exchange(waits_[key], {.wait = std::move(wait), .until = until}).wait.call;
  if (earlier != 0) member_.board.Fail(earlier, groups::RebalanceInProgress(group));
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
  const uint64_t call = waits_.extract(key).mapped().wait.call;
  // The caller may have lost its permission during the wait.
  const Status allowed = AuthorizeSubscription(member_, member_.board.PrincipalOf(call), key.group, {});
  if (!allowed.ok()) return member_.board.Fail(call, allowed);
  coordinators_.CoordinatorOf(key.coordinator).WhenConfirmed([this, call, response](const Status& confirmed) {
    if (!confirmed.ok()) return member_.board.Fail(call, confirmed);
    response.ok() ? member_.board.Answer(call, *response) : member_.board.Fail(call, response.status());
  });
}

// The loops below collect first, because a response changes `waits_`.

void ClassicWaits::OnDropped(GroupId coordinator, const Status& why) {
  std::vector<uint64_t> calls;
  std::erase_if(waits_, [&](const auto& entry) {
    if (entry.first.coordinator == coordinator) calls.push_back(entry.second.wait.call);
    return entry.first.coordinator == coordinator;
  });
  for (const uint64_t call : calls) member_.board.Fail(call, why);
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
