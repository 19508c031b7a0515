#include "server/broker/locks/fence_calls.h"

#include <functional>
#include <utility>

#include "server/broker/messages/describe.h"
#include "server/coordinator/locks/checks.h"
#include "server/errors/refusal.h"
#include "storage/base/utf8.h"

namespace flotilla::broker {
namespace {

using internal::v1::RaiseOwnFenceRequest;

// The longest that an append waits at the fence gate. After that the node that received it retries.
constexpr Duration kAskWithin = std::chrono::seconds(2);
constexpr size_t kRequestsInFlightMax = 32;

SharedRequest CheckFenceRequest(const Fence& fence) {
  v1::Fence request;
  request.set_name(fence.name);
  request.set_token(fence.token);
  return ShareRequest(request);
}

}  // namespace

FenceCalls::FenceCalls(const MemberContext& member, CoordinatorRouter& router, LeadershipChecks& leadership)
    : member_(member), router_(router), leadership_(leadership) {
  member_.dispatcher.fences().AskWith(std::bind_front(&FenceCalls::AskCoordinator, this));
  router_.RegisterLocal<RaiseFenceCall>("RaiseFence", std::bind_front(&FenceCalls::Raise, this));
  router_.RegisterInternal<RaiseOwnCall>("RaiseOwnFence",
                                         {.group = [](const RaiseOwnFenceRequest& request) { return GroupId{request.group()}; },
                                          .serve = std::bind_front(&FenceCalls::RaiseOwn, this)});
}

void FenceCalls::AskCoordinator(const Fence& fence, const std::function<void(const Status&)>& then) {
  if (const Status valid = locks::CheckFence(fence.name, fence.token); !valid.ok()) return then(valid);
  // Produce requests are not parsed by generated code, which would have checked this.
  if (!IsUtf8(fence.name)) return then(InvalidField("fence.name", "is not UTF-8"));
  router_.SendWithin(kAskWithin, CheckFenceRequest(fence), [then](const Result<std::string>& answer) {
    const Refusal refusal = RefusalOf(answer.status());
    if (answer.ok() || refusal == Refusal::kLockFenced || refusal == Refusal::kUnsupported) return then(answer.status());
    then(Status(Reason::kNoLeader, "the lock's coordinator could not check the fencing token: " + std::string(answer.status().message())));
  });
}

// --- On the node that the client called

void FenceCalls::Raise(const RaiseFenceCall& call) {
  const v1::RaiseFenceRequest& request = call.request();
  if (const Status valid = locks::CheckFence(request.name(), request.token()); !valid.ok()) return call.Fail(valid);
  router_.Send(call, CheckFenceRequest({.name = request.name(), .token = request.token()}),
               std::bind_front(&FenceCalls::OnChecked, this, call));
}

void FenceCalls::OnChecked(const RaiseFenceCall& call, const Result<std::string>& holds) {
  if (!holds.ok()) return call.Fail(holds.status());
  // A partition that is added after this sync checks with the coordinator, which already knows the token.
  member_.board.SyncMetadata(std::bind_front(&FenceCalls::NotifyPartitions, this, call));
}

void FenceCalls::NotifyPartitions(const RaiseFenceCall& call, const Status& synced) {
  const v1::RaiseFenceRequest& request = call.request();
  if (!synced.ok()) return call.Fail(synced);
  const Result<const metadata::Topic*> topic = FindTopic(request.topic(), member_.image());
  if (!topic.ok()) return call.Fail(topic.status());
  Raising& raising = raisings_[call];
  raising.request.set_name(request.name());
  raising.request.set_token(request.token());
  for (const auto& partition : (*topic)->partitions) raising.unnotified.push_back(partition->group);
  raising.unanswered = raising.unnotified.size();
  for (size_t i = 0; i < kRequestsInFlightMax; ++i) NotifyNext(call);
}

void FenceCalls::NotifyNext(const RaiseFenceCall& call) {
  const auto found = raisings_.find(call);
  if (found == raisings_.end() || found->second.unnotified.empty()) return;
  Raising& raising = found->second;
  raising.request.set_group(raising.unnotified.back().value());
  raising.unnotified.pop_back();
  router_.Send(call, ShareRequest(raising.request), std::bind_front(&FenceCalls::OnNotified, this, call));
}

void FenceCalls::OnNotified(const RaiseFenceCall& call, const Result<std::string>& answer) {
  const auto found = raisings_.find(call);
  if (found == raisings_.end()) return;
  if (answer.ok() && --found->second.unanswered != 0) return NotifyNext(call);
  raisings_.erase(found);
  answer.ok() ? call.Respond(v1::RaiseFenceResponse()) : call.Fail(answer.status());
}

// --- At the leader of a partition

void FenceCalls::RaiseOwn(const RaiseOwnCall& call) {
  const RaiseOwnFenceRequest& request = call.request();
  const GroupId group{request.group()};
  member_.dispatcher.fences().Admit(group, Fence{.name = request.name(), .token = request.token()}, {},
                                    std::bind_front(&FenceCalls::OnAdmitted, this, call, group));
}

void FenceCalls::OnAdmitted(const RaiseOwnCall& call, GroupId group, const FenceGate::Check& check) {
  // The gate knows a token only while this node leads.
  if (const Status known = check(); !known.ok()) return call.Fail(known);
  const raft::RaftCore& core = *member_.host.Find(group);
  Drain({.call = call, .group = group, .term = *TermLed(member_.replicas, group), .end = core.log().end().end_offset});
}

void FenceCalls::Drain(const Draining& draining) {
  if (draining.call.cancelled()) return;
  const bool leads = TermLed(member_.replicas, draining.group) == draining.term;
  if (leads && member_.replicas.Find(draining.group)->high_watermark() < draining.end) return draining_.push_back(draining);
  leadership_.Confirm(draining.group, draining.term, draining.call.Responder(v1::RaiseFenceResponse()));
}

void FenceCalls::Tick() {
  for (const Draining& draining : std::exchange(draining_, {})) Drain(draining);
}

}  // namespace flotilla::broker
