#include "server/broker/locks/relay.h"

#include <algorithm>
#include <utility>

#include "server/broker/limits.h"
#include "server/feature_levels.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kMakeCoordinators = "/flotilla.internal.v1.GroupService/MakeCoordinators";

}  // namespace

bool IsUnanswered(const Status& status) {
  return RefusalOf(status) == Refusal::kDeadlineExceeded || status.reason() == Reason::kOutcomeUnknown ||
         status.reason() == Reason::kNoLeader;
}

void Relay::AskFor(uint64_t call, Request request, CallDone done) {
  const Caller* caller = member_.board.CallerOf(call);
  if (caller == nullptr) return done(Status(Reason::kCancelled, "the client cancelled the call or timed out"));
  Begin({.request = std::move(request), .caller = *caller, .call = call, .done = std::move(done)});
}

void Relay::AskWithin(Duration timeout, Request request, CallDone done) {
  Caller node;
  node.principal = request.principal;
  node.deadline = member_.time.clock().Now() + timeout;
  Begin({.request = std::move(request), .caller = node, .done = std::move(done)});
}

void Relay::PassOn(uint64_t call, Request request) {
  AskFor(call, std::move(request), [this, call](Result<std::string> answer) {
    if (!answer.ok()) return member_.board.Fail(call, answer.status());
    member_.board.AnswerBytes(call, *std::move(answer));
  });
}

void Relay::Begin(PendingRequest pending) {
  const uint64_t number = next_number_++;
  pending_.emplace(number, std::move(pending));
  if (member_.image().feature_level() >= feature::kLocks.level) return OnLevel(number, {});
  coordinators_.WhenLevel(feature::kLocks.level, "a lock, a fence or the key-value store",
                          [this, number](const Status& level) { OnLevel(number, level); });
}

void Relay::OnLevel(uint64_t number, const Status& level) {
  if (!level.ok()) return Finish(number, level);
  if (coordinators_.topic() != nullptr) return Try(number);
  member_.board.Begin(0, kMakeCoordinators, "", pending_.at(number).caller,
                      [this, number](const Result<std::string>& made) { made.ok() ? Try(number) : Finish(number, made); });
}

void Relay::Try(uint64_t number) {
  PendingRequest& pending = pending_.at(number);
  Caller caller = pending.caller;
  if (pending.request.repeatable) caller.deadline = std::min(caller.deadline, member_.time.clock().Now() + pending.attempt_timeout);
  // The timeout grows, so a coordinator that is merely slow eventually gets enough time.
  pending.attempt_timeout = std::min(pending.attempt_timeout + kLongPollTimeout, 2 * limits::kRepeatAfter);
  member_.board.Begin(0, pending.request.method, pending.request.request, caller,
                      [this, number](Result<std::string> answer) { OnAnswer(number, std::move(answer)); });
}

void Relay::OnAnswer(uint64_t number, Result<std::string> answer) {
  PendingRequest& pending = pending_.at(number);
  const bool in_time = member_.time.clock().Now() + member_.time.tick() < pending.caller.deadline;
  if (answer.ok() || !IsUnanswered(answer.status()) || !pending.request.repeatable || !in_time) return Finish(number, std::move(answer));
  pending.failure = answer.status();
  again_.push_back(number);
}

void Relay::Finish(uint64_t number, Result<std::string> answer) { pending_.extract(number).mapped().done(std::move(answer)); }

void Relay::Tick() {
  for (const uint64_t number : std::exchange(again_, {})) {
    const PendingRequest& pending = pending_.at(number);
    const bool wanted = pending.call == 0 || member_.board.CallerOf(pending.call) != nullptr;
    wanted ? Try(number) : Finish(number, pending.failure);
  }
}

}  // namespace flotilla::broker
