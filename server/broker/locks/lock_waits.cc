#include "server/broker/locks/lock_waits.h"

#include <algorithm>
#include <utility>

#include "server/broker/limits.h"
#include "server/coordinator/locks/checks.h"

namespace flotilla::broker {
namespace {

using std::chrono::milliseconds;

constexpr Duration kWithdrawWithin = std::chrono::seconds(15);

// The client gets LOCK_HELD before its own deadline ends the call.
Duration LongestWaitOf(const v1::LockRequest& request, Duration until_deadline) {
  if (request.try_once()) return Duration::zero();
  const Duration possible = until_deadline - std::min(limits::kLongPollMargin, until_deadline / 4);
  return request.max_wait_ms() == 0 ? possible : std::min<Duration>(possible, milliseconds(request.max_wait_ms()));
}

}  // namespace

void LockWaits::Begin(PendingCall call, const v1::LockRequest& request, const std::string& value) {
  Status valid = locks::Check(request);
  if (valid.ok()) valid = locks::CheckLimit("value", "bytes", value.size(), locks::limits::kLeaderValueBytesMax);
  if (!valid.ok()) return call.Fail(valid);
  const MonotonicTime now = clock_.Now();
  Wait& wait = waits_[call];
  *wait.request.mutable_lock() = request;
  wait.request.set_value(value);
  wait.request.set_call(request.keep_place() ? 0 : random_.Next() | 1);
  wait.until = now + LongestWaitOf(request, call.caller()->deadline - now);
  SendAcquire(call);
}

void LockWaits::SendAcquire(PendingCall call) {
  Wait& wait = waits_.at(call);
  const Duration turn = std::clamp<Duration>(wait.until - clock_.Now(), Duration::zero(), kLongPollTimeout);
  wait.request.mutable_lock()->set_max_wait_ms(static_cast<int32_t>(std::chrono::ceil<milliseconds>(turn).count()));
  router_.Send(call, ShareRequest(wait.request), [this, call](const Result<std::string>& answer) { OnAcquireAnswer(call, answer); });
}

void LockWaits::OnAcquireAnswer(PendingCall call, const Result<std::string>& answer) {
  const auto found = waits_.find(call);
  if (found == waits_.end()) return;
  const bool wanted = !call.cancelled();
  const bool held = RefusalOf(answer.status()) == Refusal::kLockHeld;
  if (wanted && held && clock_.Now() < found->second.until) return SendAcquire(call);
  internal::v1::AcquireRequest request = std::move(found->second.request);
  waits_.erase(found);
  if (wanted && answer.ok()) return call.RespondBytes(*answer);
  // Withdraws even if Tick already has, because that withdrawal may have overtaken this Acquire.
  Withdraw(call, std::move(request), answer.status());
}

void LockWaits::Withdraw(PendingCall call, internal::v1::AcquireRequest request, const Status& why) {
  if (request.lock().keep_place()) return call.Fail(why);
  // Only LOCK_HELD promises that the claim is withdrawn, so only it waits for the withdrawal.
  if (RefusalOf(why) != Refusal::kLockHeld) call.Fail(why);
  request.set_withdraw(true);
  router_.SendWithin(kWithdrawWithin, ShareRequest(request),
                     [call, why](const Result<std::string>& answer) { call.Fail(answer.ok() ? why : answer.status()); });
}

void LockWaits::Tick() {
  std::map<PendingCall, internal::v1::AcquireRequest> given_up;
  for (auto& [call, wait] : waits_) {
    if (call.cancelled() && !std::exchange(wait.withdrawn, true)) given_up.emplace(call, wait.request);
  }
  for (auto& [call, request] : given_up) Withdraw(call, std::move(request), {});
}

void LockWaits::EndAll(const Status& why) {
  for (const auto& [call, wait] : std::exchange(waits_, {})) call.Fail(why);
}

}  // namespace flotilla::broker
