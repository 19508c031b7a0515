#include "server/broker/locks/path_desk.h"

#include <algorithm>
#include <iomanip>
#include <set>
#include <sstream>

#include "server/broker/locks/relay.h"
#include "server/coordinator/locks/checks.h"
#include "server/coordinator/locks/keys.h"
#include "server/coordinator/locks/locks.h"
#include "server/coordinator/locks/sessions.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

using internal::v1::AcquireRequest;
using internal::v1::ListOwnLocksRequest;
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

Result<GroupId> CoordinatorOf(const CoordinatorRegistry& coordinators, const ListOwnLocksRequest& request) {
  const std::string& prefix = request.list().prefix();
  return locks::IsEveryRoot(prefix) ? coordinators.GroupFor(request.partition()) : coordinators.GroupForPath(prefix);
}
template <typename Request>
Result<GroupId> CoordinatorOf(const CoordinatorRegistry& coordinators, const Request& request) {
  if (PathOf(request).empty()) return Status(Reason::kInvalidArgument, "the request names no path");
  return coordinators.GroupForPath(PathOf(request));
}

template <typename Response>
Result<std::string> Encoded(const Result<Response>& response) {
  if (!response.ok()) return response.status();
  return response->SerializeAsString();
}

Status NotLedHere() { return Status(Reason::kNoLeader, "this node does not lead the coordinator any more; ask again shortly"); }

void Count(const locks::Store& table, PathCounters* counters) {
  counters->sessions += table.rows().sessions.size();
  counters->keys += table.rows().keys.size();
  counters->key_bytes += table.rows().key_bytes;
  for (const auto& [name, queue] : table.rows().locks) {
    size_t waiters = 0;
    for (const auto& [place, claim] : queue) {
      if (claim->held()) continue;
      ++waiters;
      counters->longest_wait_ms = std::max(counters->longest_wait_ms, table.clock_ms() - claim->since_ms());
    }
    counters->waiters += waiters;
    if (waiters < queue.size()) ++counters->locks_held;
  }
}

}  // namespace

template <typename Request>
void PathDesk::Register(std::string_view method, Serve<Request> serve) {
  member_.board.Register<Request>(method, {.place = Place::kGroupLeader,
                                           .serve = [this, serve](uint64_t call, const Request& request) { Receive(call, request, serve); },
                                           .group = [this](const Request& request) { return CoordinatorOf(coordinators_, request); }});
}

template <typename Request, typename Response, typename Table>
void PathDesk::RegisterRule(std::string_view method, Result<Response> (*rule)(Table&, const Request&)) {
  Register<Request>(
      method, [this, rule](const Visit& visit, const Request& request) { Reply(visit, Encoded(rule(visit.keeper.paths(), request))); });
}

template <typename Request>
void PathDesk::Receive(uint64_t call, const Request& request, const Serve<Request>& serve) {
  const Result<GroupId> group = CoordinatorOf(coordinators_, request);
  if (!group.ok()) return member_.board.Fail(call, group.status());
  Coordinator& keeper = coordinators_.KeeperOf(*group);
  if (!keeper.current()) {
    return keeper.WhenReady([this, call, request, &serve](const Status& ready) {
      if (!ready.ok()) return member_.board.Fail(call, ready);
      if (member_.board.CallerOf(call) != nullptr) Receive(call, request, serve);
    });
  }
  Advance(keeper);
  serve({.call = call, .keeper = keeper, .decided_before = keeper.paths().log().decided()}, request);
  Settle(keeper);
}

template <typename Question>
void PathDesk::Await(const Visit& visit, std::string_view subject, const Question& question, Duration wait) {
  if (Look(visit, question, wait <= Duration::zero())) return;
  parked_[{visit.keeper.group(), std::string(subject)}].insert_or_assign(
      visit.call, Parked{.question = question, .until = member_.time.In(std::min(wait, kPathTurn)), .reading = visit.keeper.reading()});
}

PathDesk::PathDesk(const MemberContext& member, CoordinatorRegistry& coordinators, LeadProofs& proofs, std::function<uint64_t()> secret)
    : member_(member), coordinators_(coordinators), proofs_(proofs), secret_(std::move(secret)) {
  RegisterRule(path_methods::kCloseSession, locks::CloseSession);
  RegisterRule(path_methods::kUnlock, locks::Unlock);
  RegisterRule(path_methods::kForceUnlock, locks::ForceUnlock);
  RegisterRule(path_methods::kDescribeLock, locks::DescribeLock);
  RegisterRule(path_methods::kTransact, locks::Transact);
  RegisterRule(path_methods::kGet, locks::Get);
  RegisterRule(path_methods::kRange, locks::Range);
  Register<v1::OpenSessionRequest>(path_methods::kOpenSession, std::bind_front(&PathDesk::OpenSession, this));
  Register<v1::KeepAliveRequest>(path_methods::kKeepAlive, std::bind_front(&PathDesk::KeepAlive, this));
  Register<AcquireRequest>(path_methods::kAcquire, std::bind_front(&PathDesk::Acquire, this));
  Register<ListOwnLocksRequest>(path_methods::kListOwnLocks, [this](const Visit& visit, const ListOwnLocksRequest& request) {
    Reply(visit, locks::ListLocks(visit.keeper.paths(), request.list()).SerializeAsString());
  });
  Register<v1::Fence>(path_methods::kCheckFence, [this](const Visit& visit, const v1::Fence& fence) {
    const Status holds = locks::CheckHolds(visit.keeper.paths(), fence);
    Reply(visit, holds.ok() ? Result<std::string>(std::string()) : holds);
  });
  Register<ReadLeaderRequest>(path_methods::kReadLeader, [this](const Visit& visit, const ReadLeaderRequest& request) {
    Await(visit, request.name(), request, request.has_known_token() ? kPathTurn : Duration::zero());
  });
  Register<ReadChangesRequest>(path_methods::kReadChanges, [this](const Visit& visit, const ReadChangesRequest& request) {
    Await(visit, locks::RootOf(PathOf(request)), request, request.wait() ? kPathTurn : Duration::zero());
  });
}

// --- Questions

void PathDesk::OpenSession(const Visit& visit, v1::OpenSessionRequest request) {
  if (request.owner().empty()) request.set_owner(member_.board.CallerOf(visit.call)->address);
  std::ostringstream id;
  id << std::hex << std::setfill('0') << std::setw(16) << secret_() << std::setw(16) << secret_();
  Reply(visit, Encoded(locks::OpenSession(visit.keeper.paths(), request, id.str())));
}

void PathDesk::KeepAlive(const Visit& visit, const v1::KeepAliveRequest& request) {
  // The session is not ended here: its holder counts on the lock until the TTL is over.
  if (Status allowed = AuthorizeRenewal(visit, request); !allowed.ok()) return Reply(visit, std::move(allowed));
  Reply(visit, Encoded(locks::KeepAlive(visit.keeper.paths(), request)));
}

Status PathDesk::AuthorizeRenewal(const Visit& visit, const v1::KeepAliveRequest& request) const {
  const std::string principal = member_.board.PrincipalOf(visit.call);
  const locks::Store& table = visit.keeper.paths();
  if (!member_.authorizer.Enforces(principal) || !locks::FindSession(table, {.path = request.path(), .id = request.session()}).ok())
    return {};
  const auto may_write = [&](const std::string& path) {
    return member_.authorizer.Check(principal, {.action = security::Action::kWrite, .kind = security::Kind::kPath, .name = path});
  };
  const locks::Belongings& belongings = table.rows().BelongingsOf(request.session());
  for (const auto& [name, claim] : belongings.claims) {
    // A waiter is authorized with each of its turns.
    if (claim->held()) FLOTILLA_RETURN_IF_ERROR(may_write(claim->name()));
  }
  for (const std::string& key : belongings.keys) FLOTILLA_RETURN_IF_ERROR(may_write(key));
  return {};
}

void PathDesk::Acquire(const Visit& visit, const AcquireRequest& request) {
  if (request.withdraw()) return Withdraw(visit, request);
  const Result<int64_t> place = locks::Enqueue(visit.keeper.paths(), request);
  if (!place.ok()) return Reply(visit, place.status());
  Await(visit, PathOf(request), Claimant{.request = request, .place = *place}, std::chrono::milliseconds(request.lock().max_wait_ms()));
}

void PathDesk::Withdraw(const Visit& visit, const AcquireRequest& request) {
  const Status held = locks::HeldByOthers(visit.keeper.paths(), PathOf(request));
  const std::optional<int64_t> freed = locks::Withdraw(visit.keeper.paths(), request);
  // The turn of this call ends, and so do those of other calls at its place: if their clients are still there, they queue again.
  std::erase_if(parked_[{visit.keeper.group(), request.lock().name()}], [&](const auto& entry) {
    const auto* claimant = std::get_if<Claimant>(&entry.second.question);
    if (claimant == nullptr || (claimant->request.call() != request.call() && claimant->place != freed)) return false;
    Reply({.call = entry.first, .keeper = visit.keeper, .decided_before = visit.decided_before}, held);
    return true;
  });
  Reply(visit, std::string());
}

bool PathDesk::Look(const Visit& visit, const Claimant& claimant, bool last) {
  const Result<std::optional<int64_t>> token = locks::TakeTurn(visit.keeper.paths(), claimant.request, claimant.place);
  if (token.ok() && token->has_value()) {
    v1::LockResponse granted;
    granted.set_token(**token);
    Reply(visit, granted.SerializeAsString());
    return true;
  }
  if (token.ok() && !last) return false;
  Reply(visit, token.ok() ? locks::HeldByOthers(visit.keeper.paths(), PathOf(claimant.request)) : token.status());
  return true;
}

bool PathDesk::Look(const Visit& visit, const ReadLeaderRequest& request, bool last) {
  const v1::ObserveLeaderResponse response = locks::LeaderOf(visit.keeper.paths(), request.name());
  if (!last && response.leader().token() == request.known_token()) return false;
  Reply(visit, response.SerializeAsString());
  return true;
}

bool PathDesk::Look(const Visit& visit, const ReadChangesRequest& request, bool last) {
  const internal::v1::ReadChangesResponse response = locks::ReadChanges(visit.keeper.paths(), request);
  if (!response.message().changes().empty()) {
    // Committed changes are true whoever leads.
    ReplyWhenWritten(visit, response.SerializeAsString());
    return true;
  }
  if (!last && !response.message().starts_over()) return false;
  Reply(visit, response.SerializeAsString());
  return true;
}

bool PathDesk::LookAgain(Coordinator& keeper, uint64_t call, const Parked& parked) {
  if (member_.board.CallerOf(call) == nullptr) return true;
  if (parked.reading != keeper.reading()) {
    member_.executor.Post([this, call] { member_.board.Fail(call, NotLedHere()); });
    return true;
  }
  const Visit visit{.call = call, .keeper = keeper, .decided_before = keeper.paths().log().decided()};
  const bool last = parked.until <= member_.time.now();
  return std::visit([&](const auto& question) { return Look(visit, question, last); }, parked.question);
}

// --- Answers: always in a later turn, so that nobody calls back into a look at what is parked.

Coordinator::Then PathDesk::Telling(uint64_t call, Result<std::string> answer) {
  return [this, call, told = std::move(answer)](const Status& sure) mutable {
    if (!sure.ok() || !told.ok()) return member_.board.Fail(call, sure.ok() ? told.status() : sure);
    member_.board.AnswerBytes(call, *std::move(told));
  };
}

void PathDesk::ReplyWhenWritten(const Visit& visit, Result<std::string> answer) {
  visit.keeper.WhenWritten(Telling(visit.call, std::move(answer)));
}

void PathDesk::Reply(const Visit& visit, Result<std::string> answer) {
  if (visit.keeper.paths().log().decided() != visit.decided_before) return ReplyWhenWritten(visit, std::move(answer));
  visit.keeper.WhenWritten([this, group = visit.keeper.group(), term = visit.keeper.term(),
                            tell = Telling(visit.call, std::move(answer))](const Status& written) mutable {
    written.ok() ? proofs_.Prove(group, term, std::move(tell)) : tell(written);
  });
}

// --- Time

void PathDesk::Advance(Coordinator& keeper) {
  const auto* survival = member_.image().survivals.Find(keeper.group());
  const metadata::Partition* partition = member_.image().FindPartition(keeper.group());
  // A partition that began anew has counted an incarnation; so has one whose replicas were moved, which does no harm.
  sessions_lost_ += locks::Advance(keeper.paths(), {.monotonic = member_.time.clock().Now(),
                                                    .wall_ms = member_.time.clock().WallMillis(),
                                                    .recovery = survival == nullptr ? 0 : (*survival)->next_life.incarnation,
                                                    .first_log = partition != nullptr && partition->next_incarnation == 1});
}

void PathDesk::Settle(Coordinator& keeper) {
  for (std::set<std::string> touched = keeper.paths().TakeTouched(); !touched.empty(); touched = keeper.paths().TakeTouched()) {
    for (const std::string& subject : touched) {
      const auto waiting = parked_.find({keeper.group(), subject});
      if (waiting == parked_.end()) continue;
      std::erase_if(waiting->second, [&](const auto& entry) { return LookAgain(keeper, entry.first, entry.second); });
    }
  }
  if (keeper.paths().changed()) keeper.WriteSoon();
}

void PathDesk::Tick() {
  if (member_.image().feature_level() < kPathsLevel) return;
  for (auto& [subject, waiting] : parked_) {
    Coordinator& keeper = coordinators_.KeeperOf(subject.first);
    std::erase_if(waiting, [&](const auto& entry) {
      const bool due = entry.second.until <= member_.time.now() || entry.second.reading != keeper.reading();
      return due && LookAgain(keeper, entry.first, entry.second);
    });
  }
  std::erase_if(parked_, [](const auto& entry) { return entry.second.empty(); });
  const bool sweep = sweep_at_ <= member_.time.now();
  if (sweep) sweep_at_ = member_.time.In(kSweepInterval);
  for (Coordinator* keeper : coordinators_.Ready()) {
    if (keeper->paths().rows().sessions.empty()) continue;
    Advance(*keeper);
    if (sweep) locks::DropAbsentWaiters(keeper->paths());
    Settle(*keeper);
  }
}

PathCounters PathDesk::counters() const {
  PathCounters all{.sessions_lost = sessions_lost_};
  for (Coordinator* keeper : coordinators_.Ready()) Count(keeper->paths(), &all);
  return all;
}

}  // namespace flotilla::broker
