// The rules of locks, semaphores and elections. Requests have passed checks.h.
//
// A lock is a queue of claims. A claim may hold when it can share the lock with every claim before it. It is granted only to a call that
// asks for it at that moment, so a caller that has gone is never made a holder:
//
//   place = Enqueue(store, request);
//   token = TryGrant(store, request, *place);      // at once, and whenever the lock was touched
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/coordinator/locks/store.h"

namespace flotilla::locks {

using internal::v1::AcquireRequest;

// Finds or makes the caller's claim and returns its place. SESSION_NOT_FOUND, INVALID_ARGUMENT, LIMIT_EXCEEDED; LOCK_HELD for one that
// tries once and would have to wait.
Result<int64_t> Enqueue(Store& store, const AcquireRequest& request);
// The token; nothing: the claim has to wait. SESSION_NOT_FOUND; CANCELLED: the claim was given up.
Result<std::optional<int64_t>> TryGrant(Store& store, const AcquireRequest& request, int64_t position);
// The call is over and its client knows of no grant. Ends the claim unless another call has taken it up. Returns the place that was freed.
std::optional<int64_t> Withdraw(Store& store, const AcquireRequest& request);
// Ends the waiting claims that nobody has asked for in limits::kWaiterTimeoutMs.
void DropAbsentWaiters(Store& store);
// LOCK_HELD, naming who is first.
Status HeldByOthers(const Store& store, std::string_view name);

// SESSION_NOT_FOUND.
Result<v1::UnlockResponse> Unlock(Store& store, const v1::UnlockRequest& request);
Result<v1::ForceUnlockResponse> ForceUnlock(Store& store, const v1::ForceUnlockRequest& request);

// LOCK_FENCED unless the token holds the lock.
Status CheckHolds(const Store& store, const v1::Fence& fence);
v1::ObserveLeaderResponse LeaderOf(const Store& store, std::string_view name);
Result<v1::DescribeLockResponse> DescribeLock(const Store& store, const v1::DescribeLockRequest& request);
v1::ListLocksResponse ListLocks(const Store& store, const v1::ListLocksRequest& request);

}  // namespace flotilla::locks
