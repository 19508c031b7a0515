#include "server/broker/coordinators/coordinator_router.h"

#include <algorithm>

#include "server/broker/routing/retry.h"
#include "server/errors/error_codec.h"

namespace flotilla::broker {
namespace {

constexpr Duration kAttemptTimeoutStep = std::chrono::seconds(1);

Status LevelTooLow(Refusal refusal, const std::string& what_needs, uint32_t needed, uint32_t level) {
  return Refuse(refusal, what_needs + " feature level " + std::to_string(needed) + ", and the cluster is at " + std::to_string(level) +
                             "; when all nodes run the new version, raise it with: flotilla cluster upgrade")
      .With("feature_level", level)
      .With("needed", needed);
}

Status CallEnded() { return Status(Reason::kCancelled, "the client cancelled the call or timed out"); }

// Such an error tells the client that nothing was applied.
bool IsSafeToRetry(const Status& error) { return ToError(error).retry() == v1::RETRY_SAFE; }

}  // namespace

Status CoordinatorRouter::Supported() const {
  const uint32_t needed = feature::kConsumerGroups.level;
  if (HasLevel(needed)) return {};
  return LevelTooLow(Refusal::kCoordinatorsMissing, "consumer groups need", needed, metadata_.image()->feature_level());
}

void CoordinatorRouter::RecheckLevel(uint32_t level, std::string_view what, std::function<void(const Status&)> then) {
  board_.SyncMetadata([this, level, what, done = std::move(then)](const Status& synced) {
    if (!synced.ok() || HasLevel(level)) return done(synced);
    done(LevelTooLow(Refusal::kUnsupported, std::string(what) + " needs", level, metadata_.image()->feature_level()));
  });
}

const CoordinatorRouter::Method& CoordinatorRouter::MethodOf(const Message& request) const {
  const auto found = methods_.find(typeid(request));
  CHECK(found != methods_.end()) << request.GetTypeName() << " has no route";
  return found->second;
}

void CoordinatorRouter::Forward(PendingCall call, SharedRequest request) {
  if (const Method& method = MethodOf(*request->message); method.check) {
    if (const Status valid = method.check(*request->message); !valid.ok()) return call.Fail(valid);
  }
  Send(call, std::move(request), [call](Result<std::string> result) { call.RespondBytes(std::move(result)); });
}

void CoordinatorRouter::Send(PendingCall call, SharedRequest request, CallDone done) {
  if (call.cancelled()) return done(CallEnded());
  Begin(call, *call.caller(), std::move(request), std::move(done));
}

void CoordinatorRouter::SendWithin(Duration timeout, SharedRequest request, CallDone done, const std::string& principal) {
  Begin({}, {.principal = principal, .address = "", .deadline = time_.clock().Now() + timeout}, std::move(request), std::move(done));
}

void CoordinatorRouter::Begin(PendingCall call, const Caller& caller, SharedRequest parsed, CallDone done) {
  const Message& request = *parsed->message;
  const Method& method = MethodOf(request);
  const uint64_t number = next_number_++;
  pending_.emplace(number, Pending{.method = &method,
                                   .request = std::move(parsed),
                                   .caller = caller,
                                   .call = call,
                                   .done = std::move(done),
                                   .idempotent = method.declared == nullptr || IsIdempotent(*method.declared, request),
                                   .wait = method.wait ? method.wait(request) : Duration::zero(),
                                   .attempt_timeout = service_.attempt_timeout});
  // This node checks the level too, because the coordinator may run a version that does not know the method.
  const uint32_t level = std::max(service_.level, method.level ? method.level(request) : 0);
  if (HasLevel(level)) return OnLevel(number, {});
  RecheckLevel(level, level == service_.level ? service_.feature : std::string_view(method.name),
               [this, number](const Status& checked) { OnLevel(number, checked); });
}

void CoordinatorRouter::OnLevel(uint64_t number, const Status& level) {
  if (const Status enabled = level.ok() ? Supported() : level; !enabled.ok()) return Finish(number, enabled);
  if (metadata_.image()->FindTopic(metadata::kSystemNamespace, metadata::kCoordinatorsTopic) != nullptr) return Attempt(number);
  board_.Begin(0, kMakeCoordinators, "", pending_.at(number).caller,
               [this, number](const Result<std::string>& made) { made.ok() ? Attempt(number) : Finish(number, made); });
}

void CoordinatorRouter::Attempt(uint64_t number) {
  Pending& pending = pending_.at(number);
  if (pending.call && pending.call.cancelled()) {
    return Finish(number, pending.failure.ok() ? CallEnded() : pending.failure);
  }
  Caller caller = pending.caller;
  if (pending.idempotent) caller.deadline = std::min(caller.deadline, time_.clock().Now() + pending.wait + pending.attempt_timeout);
  pending.attempt_timeout = std::min(pending.attempt_timeout + kAttemptTimeoutStep, service_.attempt_timeout_max);
  board_.Begin(pending.method->peer_method, pending.request, caller, /*retried=*/pending.idempotent,
               [this, number](Result<std::string> result) { OnResult(number, std::move(result)); });
}

void CoordinatorRouter::OnResult(uint64_t number, Result<std::string> result) {
  Pending& pending = pending_.at(number);
  const bool lost_leader = pending.failure.reason() == Reason::kOutcomeUnknown && result.status().reason() == Reason::kNoLeader;
  const bool keeps_unknown_outcome = lost_leader || service_.keeps_unknown_outcome || !pending.method->always_idempotent();
  const bool maybe_applied = keeps_unknown_outcome && !pending.failure.ok() && !IsSafeToRetry(pending.failure);
  if (maybe_applied && !result.ok() && IsSafeToRetry(result.status())) result = pending.failure;
  const bool in_time = time_.clock().Now() + std::max(service_.deadline_margin, time_.tick()) < pending.caller.deadline;
  if (result.ok() || !IsUnanswered(result.status()) || !pending.idempotent || !in_time) return Finish(number, std::move(result));
  pending.failure = result.status();
  retries_.push_back({.at = time_.In(service_.backoff), .number = number});
}

void CoordinatorRouter::Finish(uint64_t number, Result<std::string> result) { pending_.extract(number).mapped().done(std::move(result)); }

void CoordinatorRouter::Tick() {
  for (const Retry& retry : std::exchange(retries_, {})) retry.at <= time_.now() ? Attempt(retry.number) : retries_.push_back(retry);
}

}  // namespace flotilla::broker
