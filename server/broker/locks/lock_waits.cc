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

void LockWaits::Begin(uint64_t call, const v1::LockRequest& request, const std::string& value) {
  Status valid = locks::Check(request);
  if (valid.ok()) valid = locks::CheckLimit("value", "bytes", value.size(), locks::limits::kLeaderValueBytesMax);
  if (!valid.ok()) return member_.board.Fail(call, valid);
  const MonotonicTime now = member_.time.clock().Now();
  Wait& wait = waits_[call];
  *wait.request.mutable_lock() = request;
  wait.request.set_value(value);
  wait.request.set_call(request.keep_place() ? 0 : random_.Next() | 1);
  wait.until = now + LongestWaitOf(request, member_.board.CallerOf(call)->deadline - now);
  SendAcquire(call);
}

void LockWaits::SendAcquire(uint64_t call) {
  Wait& wait = waits_.at(call);
  const Duration turn = std::clamp<Duration>(wait.until - member_.time.clock().Now(), Duration::zero(), kLongPollTimeout);
  wait.request.mutable_lock()->set_max_wait_ms(static_cast<int32_t>(std::chrono::ceil<milliseconds>(turn).count()));
  relay_.AskFor(call, {.method = lock_methods::kAcquire, .request = wait.request.SerializeAsString()},
                [this, call](const Result<std::string>& answer) { OnAcquireAnswer(call, answer); });
}

void LockWaits::OnAcquireAnswer(uint64_t call, const Result<std::string>& answer) {
  const auto found = waits_.find(call);
  if (found == waits_.end()) return;
  const bool wanted = member_.board.CallerOf(call) != nullptr;
  const bool held = RefusalOf(answer.status()) == Refusal::kLockHeld;
  if (wanted && held && member_.time.clock().Now() < found->second.until) return SendAcquire(call);
  internal::v1::AcquireRequest request = std::move(found->second.request);
  waits_.erase(found);
  if (wanted && answer.ok()) return member_.board.AnswerBytes(call, *answer);
  // Withdraws even if Tick already has, because that withdrawal may have overtaken this Acquire.
  Withdraw(call, std::move(request), answer.status());
}

void LockWaits::Withdraw(uint64_t call, internal::v1::AcquireRequest request, const Status& why) {
  if (request.lock().keep_place()) return member_.board.Fail(call, why);
  // Only LOCK_HELD promises that the claim is withdrawn, so only it waits for the withdrawal.
  if (RefusalOf(why) != Refusal::kLockHeld) member_.board.Fail(call, why);
  request.set_withdraw(true);
  relay_.AskWithin(kWithdrawWithin, {.method = lock_methods::kAcquire, .request = request.SerializeAsString()},
                   [this, call, why](const Result<std::string>& answer) { member_.board.Fail(call, answer.ok() ? why : answer.status()); });
}

void LockWaits::Tick() {
  std::map<uint64_t, internal::v1::AcquireRequest> given_up;
  for (auto& [call, wait] : waits_) {
    if (member_.board.CallerOf(call) == nullptr && !std::exchange(wait.withdrawn, true)) given_up.emplace(call, wait.request);
  }
  for (auto& [call, request] : given_up) Withdraw(call, std::move(request), {});
}

void LockWaits::EndAll(const Status& why) {
  for (const auto& [call, wait] : std::exchange(waits_, {})) member_.board.Fail(call, why);
}

}  // namespace flotilla::broker
