#include "server/broker/locks/lock_handler.h"

#include <algorithm>
#include <iomanip>
#include <set>
#include <sstream>

#include "server/coordinator/locks/checks.h"
#include "server/coordinator/locks/keys.h"
#include "server/coordinator/locks/locks.h"
#include "server/coordinator/locks/sessions.h"
#include "server/feature_levels.h"
#include "server/metadata/config_schema.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

using internal::v1::AcquireRequest;
using internal::v1::ListOwnLocksRequest;
using internal::v1::ListOwnRootsRequest;
using internal::v1::ReadChangesRequest;
using internal::v1::ReadLeaderRequest;

constexpr Duration kSweepInterval = std::chrono::seconds(1);

std::string_view PathOf(const AcquireRequest& request) { return request.lock().name(); }
std::string_view PathOf(const ReadChangesRequest& request) { return locks::WatchedBy(request.watch()); }
std::string_view PathOf(const v1::GetRequest& request) { return request.key(); }
std::string_view PathOf(const v1::RangeRequest& request) { return request.prefix(); }
std::string_view PathOf(const v1::TransactRequest& request) {
  return request.writes().empty() ? std::string_view() : request.writes(0).key();
}
template <typename Request>
std::string_view PathOf(const Request& request) {
  if constexpr (requires { request.path(); }) {
    return request.path();
  } else {
    return request.name();
  }
}

Result<GroupId> RaftGroupOf(const CoordinatorRegistry& coordinators, const ListOwnLocksRequest& request) {
  const std::string& prefix = request.list().prefix();
  return locks::IsEveryRoot(prefix) ? coordinators.GroupFor(request.partition()) : coordinators.GroupForPath(prefix);
}
Result<GroupId> RaftGroupOf(const CoordinatorRegistry& coordinators, const ListOwnRootsRequest& request) {
  return coordinators.GroupFor(request.partition());
}
template <typename Request>
Result<GroupId> RaftGroupOf(const CoordinatorRegistry& coordinators, const Request& request) {
  if (PathOf(request).empty()) return Status(Reason::kInvalidArgument, "the request names no path");
  return coordinators.GroupForPath(PathOf(request));
}

void Count(const locks::Store& store, LockCounters* counters) {
  counters->sessions += store.rows().sessions.size();
  counters->keys += store.rows().keys.size();
  counters->key_bytes += store.rows().key_bytes;
  for (const auto& [name, queue] : store.rows().locks) {
    size_t waiters = 0;
    for (const auto& [position, claim] : queue) {
      if (claim->held()) continue;
      ++waiters;
      counters->longest_wait_ms = std::max(counters->longest_wait_ms, store.clock_ms() - claim->since_ms());
    }
    counters->waiters += waiters;
    if (waiters < queue.size()) ++counters->locks_held;
  }
}

}  // namespace

template <typename Request, typename Response>
CoordinatorRouter::Route<Call<Request, Response>> LockHandler::RouteToStore(const Serve<Request>& serve) {
  using Handle = Call<Request, Response>;
  CoordinatorRouter::Route<Handle> route{.group = [this](const Request& request) { return RaftGroupOf(coordinators_, request); }};
  if constexpr (requires(const Request& request) { locks::Check(request); }) {
    route.check = [](const Request& request) { return locks::Check(request); };
  }
  const auto receive = [this, serve](const Handle& call, Coordinator& coordinator) {
    Advance(coordinator);
    serve({.call = call, .coordinator = coordinator, .decided_before = coordinator.store().decided()}, call.request());
    Settle(coordinator);
  };
  return RouteTo<Handle>(coordinators_, receive, std::move(route));
}

template <typename Request, typename Response, typename State>
CoordinatorRouter::Route<Call<Request, Response>> LockHandler::RouteToRule(Result<Response> (*rule)(State&, const Request&)) {
  return RouteToStore<Request, Response>([this, rule](const CallContext& context, const Request& request) {
    Reply(context, Encoded(rule(context.coordinator.store(), request)));
  });
}

template <typename Query>
void LockHandler::Await(const CallContext& context, std::string_view subject, const Query& query, Duration wait) {
  if (TryAnswer(context, query, wait <= Duration::zero())) return;
  const raft::Tick until = member_.time.In(std::min(wait, kLongPollTimeout));
  parked_.Park(context.call, {.coordinator = context.coordinator.group(), .subject = std::string(subject), .until = until},
               {.query = query});
}

LockHandler::LockHandler(const MemberContext& member, CoordinatorRegistry& coordinators, CoordinatorRouter& router,
                         std::function<uint64_t()> secret)
    : member_(member), coordinators_(coordinators), secret_(std::move(secret)) {
  coordinators.AddDropListener([this](GroupId group, const Status& why) {
    for (const PendingCall call : parked_.Of(group)) parked_.Fail(call, why);
  });
  router.Register("CloseSession", RouteToRule(locks::CloseSession));
  router.Register("Unlock", RouteToRule(locks::Unlock));
  router.Register("ForceUnlock", RouteToRule(locks::ForceUnlock));
  router.Register("DescribeLock", RouteToRule(locks::DescribeLock));
  router.Register("OpenSession",
                  RouteToStore<v1::OpenSessionRequest, v1::OpenSessionResponse>(std::bind_front(&LockHandler::OpenSession, this)));
  router.Register("KeepAlive", RouteToStore<v1::KeepAliveRequest, v1::KeepAliveResponse>(std::bind_front(&LockHandler::KeepAlive, this)));
  // LockCalls, the streams and the fence gate build these requests.
  router.RegisterInternal("Transact", RouteToRule(locks::Transact));
  router.RegisterInternal("Get", RouteToRule(locks::Get));
  router.RegisterInternal("Range", RouteToRule(locks::Range));
  router.RegisterInternal("Acquire", RouteToStore<AcquireRequest, v1::LockResponse>(std::bind_front(&LockHandler::Acquire, this)));
  router.RegisterInternal(
      "ListOwnLocks",
      RouteToStore<ListOwnLocksRequest, v1::ListLocksResponse>([this](const CallContext& context, const ListOwnLocksRequest& request) {
        Reply(context, locks::ListLocks(context.coordinator.store(), request.list()).SerializeAsString());
      }));
  router.RegisterInternal("ListOwnRoots",
                          RouteToStore<ListOwnRootsRequest, v1::ListRootsResponse>(std::bind_front(&LockHandler::ListOwnRoots, this)));
  router.RegisterInternal("CheckFence",
                          RouteToStore<v1::Fence, v1::RaiseFenceResponse>([this](const CallContext& context, const v1::Fence& fence) {
                            const Status holds = locks::CheckHolds(context.coordinator.store(), fence);
                            Reply(context, holds.ok() ? Result<std::string>(std::string()) : holds);
                          }));
  router.RegisterInternal(
      "ReadLeader",
      RouteToStore<ReadLeaderRequest, v1::ObserveLeaderResponse>([this](const CallContext& context, const ReadLeaderRequest& request) {
        Await(context, request.name(), request, request.has_known_token() ? kLongPollTimeout : Duration::zero());
      }));
  router.RegisterInternal("ReadChanges", RouteToStore<ReadChangesRequest, internal::v1::ReadChangesResponse>(
                                             [this](const CallContext& context, const ReadChangesRequest& request) {
                                               Await(context, locks::RootOf(PathOf(request)), request,
                                                     request.wait() ? kLongPollTimeout : Duration::zero());
                                             }));
}

// --- Requests

void LockHandler::OpenSession(const CallContext& context, v1::OpenSessionRequest request) {
  if (request.owner().empty()) request.set_owner(context.call.caller()->address);
  std::ostringstream id;
  id << std::hex << std::setfill('0') << std::setw(16) << secret_() << std::setw(16) << secret_();
  Reply(context, Encoded(locks::OpenSession(context.coordinator.store(), request, id.str())));
}

void LockHandler::KeepAlive(const CallContext& context, const v1::KeepAliveRequest& request) {
  // The session is not ended here, because its holder relies on the lock until the TTL expires.
  if (Status allowed = AuthorizeRenewal(context, request); !allowed.ok()) return Reply(context, std::move(allowed));
  Reply(context, Encoded(locks::KeepAlive(context.coordinator.store(), request)));
}

Status LockHandler::AuthorizeRenewal(const CallContext& context, const v1::KeepAliveRequest& request) const {
  const std::string principal = context.call.principal();
  const locks::Store& store = context.coordinator.store();
  if (!member_.authorizer.Enforces(principal) || !locks::FindSession(store, {.path = request.path(), .id = request.session()}).ok())
    return {};
  const auto may_write = [&](const std::string& path) {
    return member_.authorizer.Check(principal, {.action = security::Action::kWrite, .kind = security::Kind::kPath, .name = path});
  };
  const locks::SessionResources& resources = store.rows().ResourcesOf(request.session());
  for (const auto& [name, claim] : resources.claims) {
    // A waiter is authorized with each of its Acquire requests.
    if (claim->held()) FLOTILLA_RETURN_IF_ERROR(may_write(claim->name()));
  }
  for (const std::string& key : resources.keys) FLOTILLA_RETURN_IF_ERROR(may_write(key));
  return {};
}

void LockHandler::ListOwnRoots(const CallContext& context, const ListOwnRootsRequest& request) {
  const std::string principal = context.call.principal();
  const auto may_read = [&](std::string name, security::Extent extent) {
    const security::Need need{.action = security::Action::kRead, .kind = security::Kind::kPath, .name = std::move(name), .extent = extent};
    return security::Judge(member_.image(), principal, need).allowed;
  };
  const bool enforced = member_.authorizer.Enforces(principal);
  const auto visible = [&](const std::string& root) {
    const auto& keys = context.coordinator.store().rows().keys;
    if (!enforced || (keys.contains(root) && may_read(root, security::Extent::kOne))) return true;
    const std::string below = root + "/";
    if (!may_read(below, security::Extent::kSome)) return false;
    for (auto key = keys.lower_bound(below); key != keys.end() && key->first.starts_with(below); ++key) {
      if (may_read(key->first, security::Extent::kOne)) return true;
    }
    return false;
  };
  Reply(context, locks::ListRoots(context.coordinator.store(), request.list(), visible).SerializeAsString());
}

void LockHandler::Acquire(const CallContext& context, const AcquireRequest& request) {
  if (request.withdraw()) return Withdraw(context, request);
  const Result<int64_t> position = locks::Enqueue(context.coordinator.store(), request);
  if (!position.ok()) return Reply(context, position.status());
  Await(context, PathOf(request), Claimant{.request = request, .position = *position},
        std::chrono::milliseconds(request.lock().max_wait_ms()));
}

void LockHandler::Withdraw(const CallContext& context, const AcquireRequest& request) {
  const Status held = locks::HeldByOthers(context.coordinator.store(), PathOf(request));
  const std::optional<int64_t> freed = locks::Withdraw(context.coordinator.store(), request);
  // Ends this call's long poll, and those of other calls at the freed position. Their clients, if still connected, enqueue again.
  for (const PendingCall call : parked_.On(context.coordinator.group(), request.lock().name())) {
    const auto* claimant = std::get_if<Claimant>(&parked_.at(call).query);
    if (claimant == nullptr || (claimant->request.call() != request.call() && claimant->position != freed)) continue;
    parked_.Unpark(call);
    Reply({.call = call, .coordinator = context.coordinator, .decided_before = context.decided_before}, held);
  }
  Reply(context, std::string());
}

bool LockHandler::TryAnswer(const CallContext& context, const Claimant& claimant, bool last) {
  const Result<std::optional<int64_t>> token = locks::TryGrant(context.coordinator.store(), claimant.request, claimant.position);
  if (token.ok() && token->has_value()) {
    v1::LockResponse granted;
    granted.set_token(**token);
    Reply(context, granted.SerializeAsString());
    return true;
  }
  if (token.ok() && !last) return false;
  Reply(context, token.ok() ? locks::HeldByOthers(context.coordinator.store(), PathOf(claimant.request)) : token.status());
  return true;
}

bool LockHandler::TryAnswer(const CallContext& context, const ReadLeaderRequest& request, bool last) {
  const v1::ObserveLeaderResponse response = locks::LeaderOf(context.coordinator.store(), request.name());
  if (!last && response.leader().token() == request.known_token()) return false;
  Reply(context, response.SerializeAsString());
  return true;
}

bool LockHandler::TryAnswer(const CallContext& context, const ReadChangesRequest& request, bool last) {
  const internal::v1::ReadChangesResponse response = locks::ReadChanges(context.coordinator.store(), request);
  if (!response.message().changes().empty()) {
    // Committed changes are valid under any leader, so no leadership check is needed.
    ReplyWhenWritten(context, response.SerializeAsString());
    return true;
  }
  if (!last && !response.message().starts_over()) return false;
  Reply(context, response.SerializeAsString());
  return true;
}

void LockHandler::RetryParked(PendingCall call) {
  const auto& parked = parked_.at(call);
  Coordinator& coordinator = coordinators_.CoordinatorOf(parked.coordinator);
  const CallContext context{.call = call, .coordinator = coordinator, .decided_before = coordinator.store().decided()};
  const bool last = parked.until <= member_.time.now();
  if (call.cancelled() || std::visit([&](const auto& query) { return TryAnswer(context, query, last); }, parked.query))
    parked_.Unpark(call);
}

// --- Responses: always sent in a later task, so that no callback runs during an iteration over the parked queries.

void LockHandler::ReplyWhenWritten(const CallContext& context, Result<std::string> answer) {
  context.coordinator.WhenWritten(context.call.BytesResponder(std::move(answer)));
}

void LockHandler::Reply(const CallContext& context, Result<std::string> answer) {
  if (context.coordinator.store().decided() != context.decided_before) return ReplyWhenWritten(context, std::move(answer));
  context.coordinator.WhenConfirmed(context.call.BytesResponder(std::move(answer)));
}

// --- Time

void LockHandler::Advance(Coordinator& coordinator) {
  const auto* survival = member_.image().survivals.Find(coordinator.group());
  const metadata::Partition* partition = member_.image().FindPartition(coordinator.group());
  const int64_t revision_min = metadata::IntegerOf(metadata::EffectiveSetting(member_.image(), "revision_min"));
  // A partition that restarted with an empty log has a later incarnation. So has one whose replicas were moved, which does no harm.
  sessions_lost_ += locks::Advance(coordinator.store(), {.monotonic = member_.time.clock().Now(),
                                                         .wall_ms = member_.time.clock().WallMillis(),
                                                         .recovery = survival == nullptr ? 0 : (*survival)->next_life.incarnation,
                                                         .first_log = partition != nullptr && partition->next_incarnation == 1,
                                                         .revision_min = revision_min});
}

void LockHandler::Settle(Coordinator& coordinator) {
  for (std::set<std::string> touched = coordinator.store().TakeTouched(); !touched.empty(); touched = coordinator.store().TakeTouched()) {
    for (const std::string& subject : touched) {
      for (const PendingCall call : parked_.On(coordinator.group(), subject)) RetryParked(call);
    }
  }
  if (coordinator.store().changed()) coordinator.WriteSoon();
}

void LockHandler::Tick() {
  if (member_.image().feature_level() < feature::kLocks.level) return;
  for (const PendingCall call : parked_.Due(member_.time.now())) RetryParked(call);
  const bool sweep = sweep_at_ <= member_.time.now();
  if (sweep) sweep_at_ = member_.time.In(kSweepInterval);
  for (Coordinator* coordinator : coordinators_.Ready()) {
    if (coordinator->store().rows().sessions.empty()) continue;
    Advance(*coordinator);
    if (sweep) locks::DropAbsentWaiters(coordinator->store());
    Settle(*coordinator);
  }
}

LockCounters LockHandler::counters() const {
  LockCounters all{.sessions_lost = sessions_lost_};
  for (Coordinator* coordinator : coordinators_.Ready()) Count(coordinator->store(), &all);
  return all;
}

}  // namespace flotilla::broker
