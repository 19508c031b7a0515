// The rules of locks, semaphores and elections. Requests have passed checks.h.
//
// A lock is a queue of claims. A claim may hold the lock when it is compatible with every claim before it. The lock is granted only to a
// pending call, so a caller that has disappeared never becomes a holder:
//
//   position = Enqueue(store, request);
//   token = TryGrant(store, request, *position);  // at once, and whenever the lock's queue changes
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/coordinator/locks/store.h"

namespace flotilla::locks {

using internal::v1::AcquireRequest;

// Finds or creates the caller's claim and returns its queue position. SESSION_NOT_FOUND, INVALID_ARGUMENT, LIMIT_EXCEEDED; LOCK_HELD if the
// request has `try_once` and would have to wait.
Result<int64_t> Enqueue(Store& store, const AcquireRequest& request);
// Returns the fencing token, or nothing if the claim must wait. SESSION_NOT_FOUND; CANCELLED: the claim was withdrawn.
Result<std::optional<int64_t>> TryGrant(Store& store, const AcquireRequest& request, int64_t position);
// For a call that ended without its client seeing a grant. Removes the claim unless another call uses it. Returns the freed position.
std::optional<int64_t> Withdraw(Store& store, const AcquireRequest& request);
// Removes the waiting claims that no call has asked for within limits::kWaiterTimeoutMs.
void DropAbsentWaiters(Store& store);
// LOCK_HELD, with the owner of the first claim.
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
