#include "server/paths/sessions.h"

#include <algorithm>
#include <utility>

#include "server/errors/refusal.h"
#include "server/paths/checks.h"

namespace flotilla::paths {
namespace {

// While there are sessions the clock is written so often: a change of leaders adds at most this much to their lives.
constexpr int64_t kClockRecordMs = 500;
// More than a coordinator gives out. Revisions stay below 2^53, which JSON and JavaScript keep exact, until the year 2255.
constexpr int64_t kRevisionsPerMs = 1'000;

Status NotFound(const SessionRef& ref, const std::string& message) {
  return Refuse(Refusal::kSessionNotFound, message).With("path", std::string(RootOf(ref.path)));
}

// The lost records may have given out revisions, and may have given any lock to somebody else.
void BeginAfterLoss(Table& table, const Now& now) {
  // The recovery is noted last, so that a leader who gets only some of these records does it again.
  const int64_t beyond_the_lost = std::max(table.revision() + 1, now.wall_ms * kRevisionsPerMs);
  const Rows& rows = table.rows();
  table.SkipTo(beyond_the_lost, table.recovery());
  table.Commit();
  while (!rows.sessions.empty()) EndSession(table, rows.sessions.begin()->first);
  // A replica that was still being filled may have a session's rows without the session.
  while (!rows.belongings.empty()) EndSession(table, rows.belongings.begin()->first);
  table.SkipTo(table.revision() + 1, now.recovery);
  table.Commit();
}

void Renew(Table& table, SessionRow session) {
  // The clock is rounded down.
  session.set_expires_at_ms(table.clock_ms() + 1 + session.ttl_ms());
  PathRow row;
  *row.mutable_session() = std::move(session);
  table.Set(std::move(row));
  table.Commit();
}

}  // namespace

size_t Advance(Table& table, const Now& now) {
  const auto& by_end = table.rows().sessions_by_end;
  const size_t before = by_end.size();
  table.AdvanceClock(now.monotonic);
  if (now.recovery > table.recovery() || (!now.first_log && table.log().decided() == 0)) BeginAfterLoss(table, now);
  while (!by_end.empty() && by_end.begin()->first <= table.clock_ms()) EndSession(table, by_end.begin()->second);
  if (!by_end.empty() && table.clock_ms() - table.committed_clock_ms() >= kClockRecordMs) table.Commit();
  return before - by_end.size();
}

Result<v1::OpenSessionResponse> OpenSession(Table& table, const v1::OpenSessionRequest& request, const std::string& id) {
  FLOTILLA_RETURN_IF_ERROR(CheckLimit("path", "sessions at its coordinator", table.rows().sessions.size() + 1, limits::kSessionsMax));
  v1::OpenSessionResponse response;
  response.set_session(id);
  response.set_ttl_ms(request.ttl_ms() == 0 ? limits::kTtlMsDefault : request.ttl_ms());
  SessionRow session;
  session.set_id(id);
  session.set_root(std::string(RootOf(request.path())));
  session.set_owner(request.owner());
  session.set_ttl_ms(response.ttl_ms());
  Renew(table, std::move(session));
  return response;
}

Result<v1::KeepAliveResponse> KeepAlive(Table& table, const v1::KeepAliveRequest& request) {
  const Result<Shared<SessionRow>> session = FindLivingSession(table, {.path = request.path(), .id = request.session()});
  if (!session.ok()) return session.status();
  Renew(table, **session);
  v1::KeepAliveResponse response;
  response.set_ttl_ms((*session)->ttl_ms());
  return response;
}

Result<v1::CloseSessionResponse> CloseSession(Table& table, const v1::CloseSessionRequest& request) {
  if (FindSession(table, {.path = request.path(), .id = request.session()}).ok()) EndSession(table, request.session());
  return v1::CloseSessionResponse();
}

Result<Shared<SessionRow>> FindSession(const Table& table, const SessionRef& ref) {
  Shared<SessionRow> session = Find(table.rows().sessions, ref.id);
  if (session != nullptr && session->root() == RootOf(ref.path)) return session;
  return NotFound(ref,
                  "the session has ended, or was not opened for " + Quoted(RootOf(ref.path)) + "; it holds no lock there: open a new one");
}

Result<Shared<SessionRow>> FindLivingSession(const Table& table, const SessionRef& ref) {
  Result<Shared<SessionRow>> session = FindSession(table, ref);
  if (!session.ok() || (*session)->revoked_for().empty()) return session;
  return NotFound(ref, "lock " + Quoted((*session)->revoked_for()) + " was released by force; stop its work, then close the session");
}

void EndSession(Table& table, std::string id) {
  const Belongings belongings = table.rows().BelongingsOf(id);
  for (const auto& [name, claim] : belongings.claims) table.RemoveClaim(*claim);
  const int64_t revision = belongings.keys.empty() ? 0 : table.NextRevision();
  for (const std::string& key : belongings.keys) table.RemoveKey(key, revision);
  PathRow row;
  row.set_removed(true);
  row.mutable_session()->set_id(std::move(id));
  table.Set(std::move(row));
  table.Commit();
}

}  // namespace flotilla::paths
