// The rules of sessions. Requests have passed checks.h.
//
// A session expires by the coordinator's clock. The clock and every renewal are in the log. So a new leader knows how much time each
// session has left, and a deposed leader can neither renew nor expire a session.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/coordinator/locks/store.h"

namespace flotilla::locks {

struct Now {
  MonotonicTime monotonic;
  int64_t wall_ms = 0;
  // The last unsafe recovery of the log; 0: none.
  uint64_t recovery = 0;
  // False if this log replaces one that was lost.
  bool first_log = true;
  // The cluster's setting: new revisions and fencing tokens are larger.
  int64_t revision_min = 0;
};

// Advances the clock, handles a loss of the log, and ends the expired sessions. Returns the number of sessions ended.
size_t Advance(Store& store, const Now& now);

// `id` is new and cannot be guessed. LIMIT_EXCEEDED.
Result<v1::OpenSessionResponse> OpenSession(Store& store, const v1::OpenSessionRequest& request, const std::string& id);
// SESSION_NOT_FOUND.
Result<v1::KeepAliveResponse> KeepAlive(Store& store, const v1::KeepAliveRequest& request);
Result<v1::CloseSessionResponse> CloseSession(Store& store, const v1::CloseSessionRequest& request);

// --- for the other rules
struct SessionRef {
  std::string_view path;
  std::string_view id;
};
// SESSION_NOT_FOUND: the session has ended, or belongs to another root.
Result<Shared<SessionRow>> FindSession(const Store& store, const SessionRef& ref);
// As FindSession, and also fails if one of the session's locks was released by force.
Result<Shared<SessionRow>> FindLiveSession(const Store& store, const SessionRef& ref);
// Removes the session with its claims and keys, as one decision.
void EndSession(Store& store, std::string id);

}  // namespace flotilla::locks
