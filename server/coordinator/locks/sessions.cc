#include "server/coordinator/locks/sessions.h"

#include <algorithm>
#include <utility>

#include "server/coordinator/locks/checks.h"
#include "server/errors/refusal.h"

namespace flotilla::locks {
namespace {

// The clock is written at this interval while sessions exist. A leader change extends a session by at most this much.
constexpr int64_t kClockRecordMs = 500;
// More than a coordinator can issue. Revisions stay below 2^53, which JSON and JavaScript keep exact, until the year 2255.
constexpr int64_t kRevisionsPerMs = 1'000;

Status NotFound(const SessionRef& ref, const std::string& message) {
  return Refuse(Refusal::kSessionNotFound, message).With("path", std::string(RootOf(ref.path)));
}

// The lost records may have issued revisions, and may have granted any lock to another session.
void BeginAfterLoss(Store& store, const Now& now) {
  // The recovery is recorded last, so a leader that gets only some of these records repeats it.
  const int64_t beyond_the_lost = std::max(store.revision() + 1, now.wall_ms * kRevisionsPerMs);
  const Rows& rows = store.rows();
  store.SkipTo(beyond_the_lost, store.recovery());
  store.Commit();
  while (!rows.sessions.empty()) EndSession(store, rows.sessions.begin()->first);
  // A replica that was still catching up may have a session's rows without the session.
  while (!rows.resources.empty()) EndSession(store, rows.resources.begin()->first);
  store.SkipTo(store.revision() + 1, now.recovery);
  store.Commit();
}

void Renew(Store& store, SessionRow session) {
  // The clock is rounded down.
  session.set_expires_at_ms(store.clock_ms() + 1 + session.ttl_ms());
  PathRow row;
  *row.mutable_session() = std::move(session);
  store.Set(std::move(row));
  store.Commit();
}

}  // namespace

size_t Advance(Store& store, const Now& now) {
  const auto& by_end = store.rows().sessions_by_end;
  const size_t before = by_end.size();
  store.AdvanceClock(now.monotonic);
  if (now.recovery > store.recovery() || (!now.first_log && store.decided() == 0)) BeginAfterLoss(store, now);
  store.RaiseRevision(now.revision_min);
  while (!by_end.empty() && by_end.begin()->first <= store.clock_ms()) EndSession(store, by_end.begin()->second);
  if (!by_end.empty() && store.clock_ms() - store.committed_clock_ms() >= kClockRecordMs) store.Commit();
  return before - by_end.size();
}

Result<v1::OpenSessionResponse> OpenSession(Store& store, const v1::OpenSessionRequest& request, const std::string& id) {
  FLOTILLA_RETURN_IF_ERROR(CheckLimit("path", "sessions at its coordinator", store.rows().sessions.size() + 1, limits::kSessionsMax));
  v1::OpenSessionResponse response;
  response.set_session(id);
  response.set_ttl_ms(request.ttl_ms() == 0 ? limits::kTtlMsDefault : request.ttl_ms());
  SessionRow session;
  session.set_id(id);
  session.set_root(std::string(RootOf(request.path())));
  session.set_owner(request.owner());
  session.set_ttl_ms(response.ttl_ms());
  Renew(store, std::move(session));
  return response;
}

Result<v1::KeepAliveResponse> KeepAlive(Store& store, const v1::KeepAliveRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const Shared<SessionRow> session, FindLiveSession(store, {.path = request.path(), .id = request.session()}));
  Renew(store, *session);
  v1::KeepAliveResponse response;
  response.set_ttl_ms(session->ttl_ms());
  return response;
}

Result<v1::CloseSessionResponse> CloseSession(Store& store, const v1::CloseSessionRequest& request) {
  if (FindSession(store, {.path = request.path(), .id = request.session()}).ok()) EndSession(store, request.session());
  return v1::CloseSessionResponse();
}

Result<Shared<SessionRow>> FindSession(const Store& store, const SessionRef& ref) {
  Shared<SessionRow> session = Find(store.rows().sessions, ref.id);
  if (session != nullptr && session->root() == RootOf(ref.path)) return session;
  return NotFound(ref,
                  "the session has ended, or was not opened for " + Quoted(RootOf(ref.path)) + "; it holds no lock there: open a new one");
}

Result<Shared<SessionRow>> FindLiveSession(const Store& store, const SessionRef& ref) {
  Result<Shared<SessionRow>> session = FindSession(store, ref);
  if (!session.ok() || (*session)->revoked_for().empty()) return session;
  return NotFound(ref, "lock " + Quoted((*session)->revoked_for()) + " was released by force; stop its work, then close the session");
}

void EndSession(Store& store, std::string id) {
  const SessionResources resources = store.rows().ResourcesOf(id);
  for (const auto& [name, claim] : resources.claims) store.RemoveClaim(*claim);
  const int64_t revision = resources.keys.empty() ? 0 : store.NextRevision();
  for (const std::string& key : resources.keys) store.RemoveKey(key, revision);
  PathRow row;
  row.set_removed(true);
  row.mutable_session()->set_id(std::move(id));
  store.Set(std::move(row));
  store.Commit();
}

}  // namespace flotilla::locks
