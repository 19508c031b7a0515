// Consumer groups as the transaction coordinator sees them. Executor only.
//
// A Commit runs on its group's coordinator. It checks the token before it writes, and again when it decides:
//
//   Result<groups::TokenVerdict> verdict = groups.CheckToken(coordinator, commit);
//   coordinator.WriteAtomically([&] { ... decide ...; groups.CommitToken(coordinator, commit, id); }, ... respond ...);
#pragma once

#include <functional>
#include <string>

#include "server/broker/coordinators/coordinator.h"
#include "server/transaction_types.h"

namespace flotilla::broker {

// The group's part of a CommitRequest.
struct TokenCommit {
  std::string group;
  std::string member;
  groups::PollToken token;
  std::string principal;
};

class GroupTransactions {
 public:
  virtual ~GroupTransactions() = default;

  // The next two require coordinator.ready().
  //
  // An unknown group or an expired member gives kOutdated. PERMISSION_DENIED: the principal may not read a topic of the token.
  // INVALID_ARGUMENT: the token is not transactional. May expire members, and then schedules that write itself.
  virtual Result<groups::TokenVerdict> CheckToken(Coordinator& coordinator, const TokenCommit& commit) = 0;
  // Call inside WriteAtomically, in the task in which CheckToken returned kValid. Renews the session. `id` is 0 without writes.
  virtual void CommitToken(Coordinator& coordinator, const TokenCommit& commit, TransactionId id) = 0;

  // Writes the marker at the group's coordinator, on any node. Calls `done` once, in a later task. OK: it is durable, or the group does not
  // exist. Any other result comes within limits::kPeerCallTimeout: write the marker again.
  virtual void WriteMarker(const std::string& group, const TransactionMarker& marker, std::function<void(const Status&)> done) = 0;
};

}  // namespace flotilla::broker
