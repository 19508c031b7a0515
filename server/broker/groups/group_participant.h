// Consumer groups as participants of transactions: transactional tokens, enlistments, transaction markers, and the reports of transactions
// that stay open.
//
//   participant.WhenEnlisted(coordinator, group, transaction, [&](const Status& enlisted) {
//     ... fence the caller, and add its pending offsets, in this task ...
//   });
//
// Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <utility>

#include "flotilla/internal/v1/transaction_state.pb.h"
#include "server/broker/coordinators/coordinator_registry.h"
#include "server/broker/groups/group_transactions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class GroupParticipant final : public GroupTransactions {
 public:
  using Then = std::function<void(const Status&)>;

  // Registers WriteGroupMarkers with the router. References outlive this.
  GroupParticipant(const MemberContext& member, CoordinatorRouter& router, CoordinatorRegistry& coordinators);

  Result<groups::TokenVerdict> CheckToken(Coordinator& coordinator, const TokenCommit& commit) override;
  void CommitToken(Coordinator& coordinator, const TokenCommit& commit, TransactionId id) override;
  void WriteMarker(const std::string& group, const TransactionMarker& marker, Then done) override;

  // Enlists the group unless the transaction is open there. Requires coordinator.ready(). Calls `then` once, perhaps at once. OK: the
  // coordinator is ready, and the transaction's marker is still to come. TRANSACTION_ENDED, LIMIT_EXCEEDED, NO_LEADER.
  void WhenEnlisted(Coordinator& coordinator, const std::string& group, TransactionId id, Then then);

  void Tick();

 private:
  using MarkersCall = Call<internal::v1::WriteGroupMarkersRequest, internal::v1::WriteGroupMarkersResponse>;
  // A group's name, and a transaction in it.
  using Participation = std::pair<std::string, TransactionId>;
  struct Enlistment {
    Participation participation;
    uint64_t generation = 0;  // of the group's coordinator when the enlistment was sent
    // The outcome of a marker that arrived while the enlistment was in flight.
    std::optional<TransactionOutcome> ended = {};
    Then then;
  };

  TransactionCoordinators& transaction_coordinators() const;
  void OnEnlisted(uint64_t ticket, Coordinator& coordinator, const Status& status);
  void ApplyMarkers(const MarkersCall& call, Coordinator& coordinator);

  const MemberContext member_;
  CoordinatorRouter& router_;
  CoordinatorRegistry& coordinators_;
  uint64_t next_ticket_ = 1;
  std::map<uint64_t, Enlistment> enlistments_;  // in flight, by ticket
  raft::Tick report_at_ = 0;
  std::set<Participation> open_at_last_report_;
};

}  // namespace flotilla::broker
