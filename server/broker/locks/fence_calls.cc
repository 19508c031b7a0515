#include "server/broker/locks/fence_calls.h"

#include <functional>
#include <utility>

#include "server/broker/messages/describe.h"
#include "server/coordinator/locks/checks.h"
#include "server/partition/utf8.h"

namespace flotilla::broker {
namespace {

using internal::v1::RaiseOwnFenceRequest;

// The longest that an append waits at the fence gate. After that the node that received it retries.
constexpr Duration kAskWithin = std::chrono::seconds(2);
constexpr size_t kRequestsInFlightMax = 32;

v1::Fence CheckFenceRequest(const Fence& fence) {
  v1::Fence request;
  request.set_name(fence.name);
  request.set_token(fence.token);
  return request;
}

}  // namespace

FenceCalls::FenceCalls(const MemberContext& member, CoordinatorRouter& router, LeadershipChecks& leadership)
    : member_(member), router_(router), leadership_(leadership) {
  member_.dispatcher.fences().AskWith(std::bind_front(&FenceCalls::AskCoordinator, this));
  member_.board.Register<v1::RaiseFenceRequest>("/flotilla.v1.CoordinationService/RaiseFence",
                                                {.serve = std::bind_front(&FenceCalls::Raise, this)});
  router_.RegisterInternal<RaiseOwnFenceRequest>("RaiseOwnFence",
                                                 {.group = [](const RaiseOwnFenceRequest& request) { return GroupId{request.group()}; },
                                                  .serve = std::bind_front(&FenceCalls::RaiseOwn, this)});
}

void FenceCalls::AskCoordinator(const Fence& fence, const std::function<void(const Status&)>& then) {
  if (const Status valid = locks::CheckFence(fence.name, fence.token); !valid.ok()) return then(valid);
  // Produce requests are not parsed by generated code, which would have checked this.
  if (!partition::IsUtf8(fence.name)) return then(Status(Reason::kInvalidArgument, "fence.name is not UTF-8").With("field", "fence.name"));
  router_.SendWithin(kAskWithin, CheckFenceRequest(fence), [then](const Result<std::string>& answer) {
    const Refusal refusal = RefusalOf(answer.status());
    if (answer.ok() || refusal == Refusal::kLockFenced || refusal == Refusal::kUnsupported) return then(answer.status());
    then(Status(Reason::kNoLeader, "the lock's coordinator could not check the fencing token: " + std::string(answer.status().message())));
  });
}

// --- On the node that the client called

void FenceCalls::Raise(uint64_t call, const v1::RaiseFenceRequest& request) {
  if (const Status valid = locks::CheckFence(request.name(), request.token()); !valid.ok()) return member_.board.Fail(call, valid);
  router_.Send(call, CheckFenceRequest({.name = request.name(), .token = request.token()}),
               std::bind_front(&FenceCalls::OnChecked, this, call, request));
}

void FenceCalls::OnChecked(uint64_t call, const v1::RaiseFenceRequest& request, const Result<std::string>& holds) {
  if (!holds.ok()) return member_.board.Fail(call, holds.status());
  // A partition that is added after this sync checks with the coordinator, which already knows the token.
  member_.board.SyncMetadata(std::bind_front(&FenceCalls::NotifyPartitions, this, call, request));
}

void FenceCalls::NotifyPartitions(uint64_t call, const v1::RaiseFenceRequest& request, const Status& synced) {
  if (!synced.ok()) return member_.board.Fail(call, synced);
  const Result<const metadata::Topic*> topic = FindTopic(request.topic(), member_.image());
  if (!topic.ok()) return member_.board.Fail(call, topic.status());
  Raising& raising = raisings_[call];
  raising.request.set_name(request.name());
  raising.request.set_token(request.token());
  for (const auto& partition : (*topic)->partitions) raising.unnotified.push_back(partition->group);
  raising.unanswered = raising.unnotified.size();
  for (size_t i = 0; i < kRequestsInFlightMax; ++i) NotifyNext(call);
}

void FenceCalls::NotifyNext(uint64_t call) {
  const auto found = raisings_.find(call);
  if (found == raisings_.end() || found->second.unnotified.empty()) return;
  Raising& raising = found->second;
  raising.request.set_group(raising.unnotified.back().value());
  raising.unnotified.pop_back();
  router_.Send(call, raising.request, std::bind_front(&FenceCalls::OnNotified, this, call));
}

void FenceCalls::OnNotified(uint64_t call, const Result<std::string>& answer) {
  const auto found = raisings_.find(call);
  if (found == raisings_.end()) return;
  if (answer.ok() && --found->second.unanswered != 0) return NotifyNext(call);
  raisings_.erase(found);
  answer.ok() ? member_.board.Answer(call, v1::RaiseFenceResponse()) : member_.board.Fail(call, answer.status());
}

// --- At the leader of a partition

void FenceCalls::RaiseOwn(uint64_t call, const RaiseOwnFenceRequest& request) {
  const GroupId group{request.group()};
  member_.dispatcher.fences().Admit(group, Fence{.name = request.name(), .token = request.token()}, {},
                                    std::bind_front(&FenceCalls::OnAdmitted, this, call, group));
}

void FenceCalls::OnAdmitted(uint64_t call, GroupId group, const FenceGate::Check& check) {
  // The gate knows a token only while this node leads.
  if (const Status known = check(); !known.ok()) return member_.board.Fail(call, known);
  const raft::RaftCore& core = *member_.host.Find(group);
  Drain({.call = call, .group = group, .term = *TermLed(member_.replicas, group), .end = core.log().end().end_offset});
}

void FenceCalls::Drain(const Draining& draining) {
  if (member_.board.CallerOf(draining.call) == nullptr) return;
  const bool leads = TermLed(member_.replicas, draining.group) == draining.term;
  if (leads && member_.replicas.Find(draining.group)->high_watermark() < draining.end) return draining_.push_back(draining);
  leadership_.Confirm(draining.group, draining.term, [this, call = draining.call](const Status& led) {
    led.ok() ? member_.board.Answer(call, v1::RaiseFenceResponse()) : member_.board.Fail(call, led);
  });
}

void FenceCalls::Tick() {
  for (const Draining& draining : std::exchange(draining_, {})) Drain(draining);
}

}  // namespace flotilla::broker
