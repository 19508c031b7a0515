#include "server/broker/locks/relay.h"

#include <algorithm>
#include <utility>

#include "server/broker/limits.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kMakeCoordinators = "/flotilla.internal.v1.GroupService/MakeCoordinators";

}  // namespace

bool IsUnanswered(const Status& status) {
  return RefusalOf(status) == Refusal::kDeadlineExceeded || status.reason() == Reason::kOutcomeUnknown ||
         status.reason() == Reason::kNoLeader;
}

void Relay::AskFor(uint64_t call, Question question, CallDone done) {
  const Caller* caller = member_.board.CallerOf(call);
  if (caller == nullptr) return done(Status(Reason::kCancelled, "the client has gone"));
  Begin({.question = std::move(question), .caller = *caller, .call = call, .done = std::move(done)});
}

void Relay::AskWithin(Duration timeout, Question question, CallDone done) {
  Caller node;
  node.principal = question.principal;
  node.deadline = member_.time.clock().Now() + timeout;
  Begin({.question = std::move(question), .caller = node, .done = std::move(done)});
}

void Relay::PassOn(uint64_t call, Question question) {
  AskFor(call, std::move(question), [this, call](Result<std::string> answer) {
    if (!answer.ok()) return member_.board.Fail(call, answer.status());
    member_.board.AnswerBytes(call, *std::move(answer));
  });
}

void Relay::Begin(Errand errand) {
  const uint64_t number = next_number_++;
  errands_.emplace(number, std::move(errand));
  if (member_.image().feature_level() >= kPathsLevel) return OnLevel(number, {});
  coordinators_.WhenLevel(kPathsLevel, "a lock, a fence or a small key", [this, number](const Status& level) { OnLevel(number, level); });
}

void Relay::OnLevel(uint64_t number, const Status& level) {
  if (!level.ok()) return Finish(number, level);
  if (coordinators_.topic() != nullptr) return Try(number);
  member_.board.Begin(0, kMakeCoordinators, "", errands_.at(number).caller,
                      [this, number](const Result<std::string>& made) { made.ok() ? Try(number) : Finish(number, made); });
}

void Relay::Try(uint64_t number) {
  Errand& errand = errands_.at(number);
  Caller caller = errand.caller;
  if (errand.question.repeatable) caller.deadline = std::min(caller.deadline, member_.time.clock().Now() + errand.patience);
  // A coordinator that is only slow gets its time in the end.
  errand.patience = std::min(errand.patience + kPathTurn, 2 * limits::kRepeatAfter);
  member_.board.Begin(0, errand.question.method, errand.question.request, caller,
                      [this, number](Result<std::string> answer) { OnAnswer(number, std::move(answer)); });
}

void Relay::OnAnswer(uint64_t number, Result<std::string> answer) {
  Errand& errand = errands_.at(number);
  const bool in_time = member_.time.clock().Now() + member_.time.tick() < errand.caller.deadline;
  if (answer.ok() || !IsUnanswered(answer.status()) || !errand.question.repeatable || !in_time) return Finish(number, std::move(answer));
  errand.failure = answer.status();
  again_.push_back(number);
}

void Relay::Finish(uint64_t number, Result<std::string> answer) { errands_.extract(number).mapped().done(std::move(answer)); }

void Relay::Tick() {
  for (const uint64_t number : std::exchange(again_, {})) {
    const Errand& errand = errands_.at(number);
    const bool wanted = errand.call == 0 || member_.board.CallerOf(errand.call) != nullptr;
    wanted ? Try(number) : Finish(number, errand.failure);
  }
}

}  // namespace flotilla::broker
