#include "tests/sim/broker/access_clients.h"

#include <algorithm>
#include <functional>
#include <utility>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/security.pb.h"
#include "server/errors/refusal.h"
#include "server/metadata/limits.h"

namespace flotilla::sim::broker {
namespace {

constexpr char kGuest[] = "guest";
enum Step : uint8_t { kMakeUser, kMakeGuest, kMakeAdministrator, kEnable };

}  // namespace

void AccessClients::Start() {
  recurring_.Every("administer", 300 * kMillisecond, [this] { Administer(); });
  recurring_.Every("trespass", kSecond, [this] { CallUnauthorized(AnyMachine()); });
  recurring_.Always("knock", 50 * kMillisecond, [this] {
    for (const auto& machine : world_.machines()) CallUnauthenticated(*machine);
  });
}

void AccessClients::Stop() {
  stopped_ = true;
  recurring_.Stop();
}

void AccessClients::Administer() {
  step_began_ms_ = std::min(step_began_ms_, world_.EarliestWallMillis());
  if (std::exchange(asking_, true)) return;
  if (step_ == kMakeUser || step_ == kMakeGuest) {
    v1::CreateUserRequest request;
    request.set_user(step_ == kMakeUser ? kSimulatedUser : kGuest);
    return Ask("CreateUser", request);
  }
  if (step_ == kEnable) {
    v1::UpdateAuthRequest request;
    request.mutable_settings()->set_mode(v1::AUTH_MODE_ON);
    return Ask("UpdateAuth", request);
  }
  const bool first = step_ == kMakeAdministrator;
  v1::AddGrantsRequest add;
  add.set_subject(first ? kSimulatedUser : kGuest);
  add.add_grants()->set_action(first ? v1::ACTION_ADMIN : v1::ACTION_DESCRIBE);
  add.mutable_grants(0)->set_kind(v1::RESOURCE_KIND_CLUSTER);
  if (step_ % 2 == 0) return Ask("AddGrants", add);
  v1::RemoveGrantsRequest remove;
  remove.set_subject(kGuest);
  *remove.mutable_grants() = add.grants();
  Ask("RemoveGrants", remove);
}

template <typename Request>
void AccessClients::Ask(const std::string& method, Request request) {
  request.set_request_id("gate-" + std::to_string(step_));
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.SecurityService/" + method, request.SerializeAsString(), 4 * kSecond,
                            std::bind_front(&AccessClients::OnOutcome, this, method));
}

void AccessClients::OnOutcome(const std::string& method, const CallOutcome& outcome) {
  asking_ = false;
  // The controller expires request ids by its wall clock, so a retry after a long jump is a new request.
  const bool id_expired = world_.LatestWallMillis() - step_began_ms_ > limits::kRememberedRequestMillis;
  const bool refused = outcome.error && outcome.error->retry() == v1::RETRY_NEVER;
  const bool done_before =
      refused && id_expired &&
      (outcome.error->reason() == v1::ERROR_REASON_GRANT_NOT_FOUND || outcome.error->reason() == v1::ERROR_REASON_USER_EXISTS);
  if (refused && !done_before) world_.verdict().Violated("a change of permissions is done once", method, ": ", outcome.ToString());
  if (!outcome.ok() && !done_before) return;
  step_began_ms_ = world_.EarliestWallMillis();
  if (step_++ != kEnable) return;
  world_.tally().Add("permissions in force");
  for (const auto& machine : world_.machines()) closed_from_.emplace(machine->place(), machine->life() + 1);
}

void AccessClients::CallUnauthenticated(Machine& machine) {
  if (!machine.serving() || machine.broker().metadata() == nullptr) return;
  const Status answer =
      machine.broker().NewCallContext({.method = "ConsumeService/Fetch", .address = "stranger", .encrypted = true})->Admit();
  if (RefusalOf(answer) == Refusal::kUnauthenticated) closed_from_[machine.place()] = machine.life();
  const auto closed = closed_from_.find(machine.place());
  if (!answer.ok() || closed == closed_from_.end() || machine.life() < closed->second) return;
  world_.verdict().Violated("strangers stay out", "machine ", machine.place(), " lets one in, in its life ", machine.life());
}

void AccessClients::CallUnauthorized(Machine& machine) {
  if (step_ <= kEnable || !machine.serving()) return;
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name("forbidden");
  world_.connections().Call(
      place_, machine, "/flotilla.v1.AdminService/CreateTopic", request.SerializeAsString(), 4 * kSecond,
      [this](const CallOutcome& outcome) {
        if (outcome.ok()) world_.verdict().Violated("the leader decides again", "the guest has made a topic");
        if (outcome.error && outcome.error->reason() == v1::ERROR_REASON_PERMISSION_DENIED)
          world_.tally().Add("guest refused by the leader");
      },
      kGuest);
}

}  // namespace flotilla::sim::broker
