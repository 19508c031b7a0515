// The rules of locks, semaphores and elections. Requests have passed checks.h.
//
// A lock is a queue of claims. A claim may hold when it can share the lock with every claim before it. It is granted only to a call that
// asks for it at that moment, so a caller that has gone is never made a holder:
//
//   place = Enqueue(table, request);
//   token = TakeTurn(table, request, *place);      // at once, and whenever the lock was touched
#pragma once

#include <cstdint>
#include <optional>
#include <string_view>

#include "server/paths/table.h"

namespace flotilla::paths {

using internal::v1::AcquireRequest;

// Finds or makes the caller's claim and returns its place. SESSION_NOT_FOUND, INVALID_ARGUMENT, LIMIT_EXCEEDED; LOCK_HELD for one that
// tries once and would have to wait.
Result<int64_t> Enqueue(Table& table, const AcquireRequest& request);
// The token; nothing: the claim has to wait. SESSION_NOT_FOUND; CANCELLED: the claim was given up.
Result<std::optional<int64_t>> TakeTurn(Table& table, const AcquireRequest& request, int64_t place);
// The call is over and its client knows of no grant. Ends the claim unless another call has taken it up. Returns the place that was freed.
std::optional<int64_t> Withdraw(Table& table, const AcquireRequest& request);
// Ends the waiting claims that nobody has asked for in limits::kPlaceKeptMs.
void DropAbsentWaiters(Table& table);
// LOCK_HELD, naming who is first.
Status HeldByOthers(const Table& table, std::string_view name);

// SESSION_NOT_FOUND.
Result<v1::UnlockResponse> Unlock(Table& table, const v1::UnlockRequest& request);
Result<v1::ForceUnlockResponse> ForceUnlock(Table& table, const v1::ForceUnlockRequest& request);

// LOCK_FENCED unless the token holds the lock.
Status CheckHolds(const Table& table, const v1::Fence& fence);
v1::ObserveLeaderResponse LeaderOf(const Table& table, std::string_view name);
Result<v1::DescribeLockResponse> DescribeLock(const Table& table, const v1::DescribeLockRequest& request);
v1::ListLocksResponse ListLocks(const Table& table, const v1::ListLocksRequest& request);

}  // namespace flotilla::paths
