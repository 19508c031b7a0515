#include "server/broker/groups/classic_waits.h"

#include <utility>

#include "server/broker/groups/group_access.h"
#include "server/coordinator/groups/classic_group.h"
#include "server/coordinator/groups/group_errors.h"

namespace flotilla::broker {

void ClassicWaits::Add(GroupId coordinator, const std::string& group, Wait wait) {
  PendingCall earlier;
  for (const PendingCall other : waits_.On(coordinator, group)) {
    if (waits_.at(other).caller.member == wait.caller.member) earlier = other;
  }
  const PendingCall call = wait.call;
  const raft::Tick until = coordinators_.WaitUntil(call, wait.timeout);
  waits_.Park(call, {.coordinator = coordinator, .subject = group, .until = until}, std::move(wait));
  waits_.Fail(earlier, groups::RebalanceInProgress(group));
  MaybeRespond(call);
}

void ClassicWaits::MaybeRespond(PendingCall call) {
  const auto* wait = waits_.Find(call);
  if (wait == nullptr) return;
  groups::Group* group = coordinators_.CoordinatorOf(wait->coordinator).groups().Find(wait->subject);
  if (group == nullptr)
    return RespondUnlessPending<v1::JoinClassicResponse>(call, groups::UnknownMember(wait->subject, wait->caller.member));
  const groups::ClassicGroup classic(*group);
  if (wait->sync_generation) return RespondUnlessPending(call, classic.SyncResponse(wait->caller, *wait->sync_generation));
  RespondUnlessPending(call, classic.JoinResponse(wait->caller));
}

template <typename Response>
void ClassicWaits::RespondUnlessPending(PendingCall call, const Result<Response>& response) {
  if (response.ok() && response->pending() && member_.time.now() < waits_.at(call).until) return;
  const auto wait = waits_.Unpark(call);
  // The caller may have lost its permission during the wait.
  const Status allowed = AuthorizeSubscription(member_, call.principal(), wait.subject, {});
  if (!allowed.ok()) return call.Fail(allowed);
  coordinators_.CoordinatorOf(wait.coordinator).WhenConfirmed(call.BytesResponder(Encoded(response)));
}

void ClassicWaits::OnDropped(GroupId coordinator, const Status& why) {
  for (const PendingCall call : waits_.Of(coordinator)) waits_.Fail(call, why);
}

void ClassicWaits::OnGroupChanged(GroupId coordinator, const std::string& group) {
  for (const PendingCall call : waits_.On(coordinator, group)) MaybeRespond(call);
}

void ClassicWaits::Tick() {
  for (const PendingCall call : waits_.Due(member_.time.now())) MaybeRespond(call);
}

}  // namespace flotilla::broker
