#include "server/coordinator/locks/locks.h"

#include <algorithm>
#include <limits>
#include <string>
#include <utility>
#include <vector>

#include "server/coordinator/locks/checks.h"
#include "server/coordinator/locks/sessions.h"
#include "server/errors/refusal.h"

namespace flotilla::locks {
namespace {

// A grant that was returned to more calls than this can no longer be withdrawn.
constexpr int kGrantedCallsMax = 64;
constexpr uint64_t kNeverWithdrawn = 0;

v1::LockMode ModeOf(const v1::LockRequest& request) {
  if (request.mode() != v1::LOCK_MODE_UNSPECIFIED) return request.mode();
  return request.permits() == 0 ? v1::LOCK_MODE_EXCLUSIVE : v1::LOCK_MODE_SEMAPHORE;
}

std::string KindOf(int32_t permits) { return permits == 0 ? "a lock" : "a semaphore of " + std::to_string(permits); }

template <typename Request>
Shared<ClaimRow> ClaimOf(const Store& store, const Request& request) {
  return Find(store.rows().ResourcesOf(request.session()).claims, std::pair(request.name(), request.claim()));
}

const SessionRow& SessionOf(const Store& store, const ClaimRow& claim) {
  const Shared<SessionRow> session = Find(store.rows().sessions, claim.session());
  return session == nullptr ? SessionRow::default_instance() : *session;
}

bool IsRevoked(const Store& store, const ClaimRow& claim) { return !SessionOf(store, claim).revoked_for().empty(); }

bool Knows(const ClaimRow& claim, uint64_t call) { return std::count(claim.calls().begin(), claim.calls().end(), call) != 0; }

// The first holder whose token is valid; null: there is none.
const ClaimRow* HolderOf(const Store& store, std::string_view name) {
  for (const auto& [position, claim] : store.rows().QueueOf(name)) {
    if (claim->held() && !IsRevoked(store, *claim)) return claim.get();
  }
  return nullptr;
}

bool MayHold(const Store& store, const ClaimRow& claim) {
  const Queue& queue = store.rows().QueueOf(claim.name());
  if (claim.mode() == v1::LOCK_MODE_SHARED) {
    // Joining revoked holders would make their token valid again.
    return std::none_of(queue.begin(), queue.end(), [&](const auto& entry) {
      const ClaimRow& other = *entry.second;
      return other.mode() == v1::LOCK_MODE_SHARED ? other.held() && IsRevoked(store, other) : other.place() < claim.place();
    });
  }
  int32_t free_permits = std::max(claim.permits(), 1);
  for (auto at = queue.begin(); free_permits > 0 && at != queue.end() && at->first < claim.place(); ++at) --free_permits;
  return free_permits > 0;
}

int64_t TokenFor(Store& store, const ClaimRow& claim) {
  if (claim.mode() == v1::LOCK_MODE_SEMAPHORE) return 0;
  const ClaimRow* sharer = HolderOf(store, claim.name());
  return sharer == nullptr ? store.NextRevision() : sharer->token();
}

void Write(Store& store, ClaimRow claim) {
  PathRow row;
  *row.mutable_claim() = std::move(claim);
  store.Set(std::move(row));
  store.Commit();
}

void End(Store& store, const ClaimRow& claim) {
  store.RemoveClaim(claim);
  store.Commit();
}

Status GivenUp(const std::string& name) {
  return Status(Reason::kCancelled, "the request for lock " + Quoted(name) + " was withdrawn from its queue");
}

Status CheckLimits(const Rows& rows, const v1::LockRequest& lock) {
  const size_t own = rows.ResourcesOf(lock.session()).claims.size();
  FLOTILLA_RETURN_IF_ERROR(CheckLimit("session", "locks held or waited for", own + 1, limits::kSessionClaimsMax));
  FLOTILLA_RETURN_IF_ERROR(CheckLimit("name", "holders and waiters", rows.QueueOf(lock.name()).size() + 1, limits::kLockClaimsMax));
  return CheckLimit("name", "holders and waiters at its coordinator", rows.claim_count + 1, limits::kClaimsMax);
}

Result<int64_t> Reattach(Store& store, ClaimRow claim, const AcquireRequest& request) {
  if (claim.mode() != ModeOf(request.lock())) {
    return WrongField("mode", "this session has asked for " + Quoted(claim.name()) + " in another mode; unlock it first");
  }
  const int64_t position = claim.place();
  if (claim.held() || Knows(claim, request.call())) return position;
  claim.clear_calls();
  claim.add_calls(request.call());
  Write(store, std::move(claim));
  return position;
}

v1::LockUser UserOf(const Store& store, const ClaimRow& claim) {
  v1::LockUser user;
  user.set_owner(claim.owner());
  user.set_mode(claim.mode());
  user.set_token(claim.token());
  user.set_age_ms(store.clock_ms() - claim.since_ms());
  user.set_expires_in_ms(SessionOf(store, claim).expires_at_ms() - store.clock_ms());
  if (claim.held()) user.set_value(claim.value());
  user.set_revoked(IsRevoked(store, claim));
  return user;
}

v1::LockState StateOf(const Store& store, const std::string& name, int users_max) {
  v1::LockState state;
  state.set_name(name);
  for (const auto& [position, claim] : store.rows().QueueOf(name)) {
    state.set_permits(claim->permits());
    state.set_holder_count(state.holder_count() + (claim->held() ? 1 : 0));
    state.set_waiter_count(state.waiter_count() + (claim->held() ? 0 : 1));
    auto& users = claim->held() ? *state.mutable_holders() : *state.mutable_waiters();
    if (users.size() < users_max) *users.Add() = UserOf(store, *claim);
  }
  return state;
}

void Revoke(Store& store, const ClaimRow& claim) {
  PathRow row;
  *row.mutable_session() = SessionOf(store, claim);
  row.mutable_session()->set_revoked_for(claim.name());
  store.Set(std::move(row));
  store.Commit();
}

}  // namespace

Result<int64_t> Enqueue(Store& store, const AcquireRequest& request) {
  const v1::LockRequest& lock = request.lock();
  FLOTILLA_ASSIGN_OR_RETURN(const Shared<SessionRow> session, FindLiveSession(store, {.path = lock.name(), .id = lock.session()}));
  if (store.IsCallFinished(request.call())) return GivenUp(lock.name());
  const Queue& queue = store.rows().QueueOf(lock.name());
  if (const int32_t permits = queue.empty() ? lock.permits() : queue.begin()->second->permits(); permits != lock.permits()) {
    return WrongField("permits", Quoted(lock.name()) + " is in use as " + KindOf(permits) + ", not as " + KindOf(lock.permits()) +
                                     "; all its users have to agree");
  }
  if (const Shared<ClaimRow> known = ClaimOf(store, lock)) return Reattach(store, *known, request);
  FLOTILLA_RETURN_IF_ERROR(CheckLimits(store.rows(), lock));
  ClaimRow claim;
  claim.set_name(lock.name());
  claim.set_place(store.revision() + 1);
  claim.set_session(lock.session());
  claim.set_claim(lock.claim());
  claim.set_owner(lock.owner().empty() ? session->owner() : lock.owner());
  claim.set_mode(ModeOf(lock));
  claim.set_permits(lock.permits());
  claim.set_value(request.value());
  claim.set_since_ms(store.clock_ms());
  claim.add_calls(request.call());
  if (lock.try_once() && !lock.keep_place() && !MayHold(store, claim)) return HeldByOthers(store, lock.name());
  const int64_t position = store.NextRevision();
  Write(store, std::move(claim));
  return position;
}

Result<std::optional<int64_t>> TryGrant(Store& store, const AcquireRequest& request, int64_t position) {
  const v1::LockRequest& lock = request.lock();
  FLOTILLA_RETURN_IF_ERROR(FindLiveSession(store, {.path = lock.name(), .id = lock.session()}).status());
  const Shared<ClaimRow> known = Find(store.rows().QueueOf(lock.name()), position);
  if (known == nullptr) return GivenUp(lock.name());
  if (known->held() && (Knows(*known, request.call()) || Knows(*known, kNeverWithdrawn))) return std::optional(known->token());
  if (!known->held() && !MayHold(store, *known)) {
    store.asked_at_ms()[position] = store.clock_ms();
    return std::optional<int64_t>();
  }
  ClaimRow claim = *known;
  if (!claim.held()) {
    claim.set_held(true);
    claim.set_token(TokenFor(store, claim));
    claim.set_since_ms(store.clock_ms());
    claim.clear_calls();
  }
  claim.add_calls(claim.calls_size() < kGrantedCallsMax ? request.call() : kNeverWithdrawn);
  const int64_t token = claim.token();
  Write(store, std::move(claim));
  return std::optional(token);
}

std::optional<int64_t> Withdraw(Store& store, const AcquireRequest& request) {
  store.NoteCallFinished(request.call());
  const Shared<ClaimRow> known = ClaimOf(store, request.lock());
  if (known == nullptr || request.call() == kNeverWithdrawn || !Knows(*known, request.call())) return std::nullopt;
  if (known->calls_size() == 1) {
    End(store, *known);
    return known->place();
  }
  ClaimRow claim = *known;
  claim.mutable_calls()->erase(std::find(claim.calls().begin(), claim.calls().end(), request.call()));
  Write(store, std::move(claim));
  return std::nullopt;
}

void DropAbsentWaiters(Store& store) {
  std::vector<Shared<ClaimRow>> absent;
  for (const auto& [name, queue] : store.rows().locks) {
    for (const auto& [position, claim] : queue) {
      if (claim->held()) continue;
      const int64_t asked_at_ms = store.asked_at_ms().try_emplace(position, store.clock_ms()).first->second;
      if (store.clock_ms() - asked_at_ms > limits::kWaiterTimeoutMs) absent.push_back(claim);
    }
  }
  for (const Shared<ClaimRow>& claim : absent) End(store, *claim);
}

Status HeldByOthers(const Store& store, std::string_view name) {
  const Queue& queue = store.rows().QueueOf(name);
  const ClaimRow& first = queue.empty() ? ClaimRow::default_instance() : *queue.begin()->second;
  return Refuse(Refusal::kLockHeld, "lock " + Quoted(name) + (first.held() ? " is held by " : " goes first to ") + Quoted(first.owner()))
      .With("name", std::string(name))
      .With("owner", first.owner());
}

Result<v1::UnlockResponse> Unlock(Store& store, const v1::UnlockRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(FindSession(store, {.path = request.name(), .id = request.session()}).status());
  const Shared<ClaimRow> claim = ClaimOf(store, request);
  v1::UnlockResponse response;
  response.set_released(claim != nullptr && (request.token() == 0 || request.token() == claim->token()));
  if (!response.released()) return response;
  for (const uint64_t call : claim->calls()) store.NoteCallFinished(call);
  End(store, *claim);
  return response;
}

Result<v1::ForceUnlockResponse> ForceUnlock(Store& store, const v1::ForceUnlockRequest& request) {
  v1::ForceUnlockResponse response;
  std::vector<Shared<ClaimRow>> holders;
  for (const auto& [position, claim] : store.rows().QueueOf(request.name())) {
    if (!claim->held() || (request.token() != 0 && request.token() != claim->token())) continue;
    holders.push_back(claim);
    *response.add_holders() = UserOf(store, *claim);
  }
  for (const Shared<ClaimRow>& claim : holders) {
    if (request.at_once()) {
      EndSession(store, claim->session());
    } else {
      Revoke(store, *claim);
    }
  }
  return response;
}

Status CheckHolds(const Store& store, const v1::Fence& fence) {
  const ClaimRow* holder = HolderOf(store, fence.name());
  if (holder != nullptr && holder->token() == fence.token()) return {};
  return Refuse(Refusal::kLockFenced, "token " + std::to_string(fence.token()) + " does not hold lock " + Quoted(fence.name()) +
                                          "; nothing was written: stop, or take the lock again")
      .With("name", fence.name())
      .With("token", std::to_string(fence.token()));
}

v1::ObserveLeaderResponse LeaderOf(const Store& store, std::string_view name) {
  v1::ObserveLeaderResponse response;
  const ClaimRow* holder = HolderOf(store, name);
  if (holder != nullptr && holder->mode() == v1::LOCK_MODE_EXCLUSIVE) *response.mutable_leader() = UserOf(store, *holder);
  return response;
}

Result<v1::DescribeLockResponse> DescribeLock(const Store& store, const v1::DescribeLockRequest& request) {
  v1::DescribeLockResponse response;
  *response.mutable_lock() = StateOf(store, request.name(), std::numeric_limits<int>::max());
  return response;
}

v1::ListLocksResponse ListLocks(const Store& store, const v1::ListLocksRequest& request) {
  const ByName<Queue>& locks = store.rows().locks;
  const std::string& prefix = request.prefix();
  v1::ListLocksResponse page;
  for (auto at = PageStart(locks, prefix, request.page_token()); at != locks.end() && at->first.starts_with(prefix); ++at) {
    if (!IsEveryRoot(prefix) && !IsUnder(at->first, prefix)) continue;
    if (page.locks_size() == PageSizeOf(request)) {
      page.set_next_page_token(page.locks().rbegin()->name());
      break;
    }
    *page.add_locks() = StateOf(store, at->first, 1);
  }
  return page;
}

}  // namespace flotilla::locks
