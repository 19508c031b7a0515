// Calls about replicas that change their nodes: one by one (AdminService), and many at once (ClusterService's balancing). All at the
// metadata leader; how far moves are is asked of the partitions' leaders.
#pragma once

#include <vector>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"
#include "server/broker/calls/group_descriptions.h"
#include "server/broker/calls/pace.h"
#include "server/broker/messages/describe.h"
#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class MoveCalls final : public CallService {
 public:
  MoveCalls(const MemberContext& member, Decisions& decisions, GroupDescriptions& descriptions);

 private:
  Reply<v1::MovePartitionResponse> Move(PendingCall call, const v1::MovePartitionRequest& request);
  Reply<v1::RebuildReplicaResponse> Rebuild(PendingCall call, const v1::RebuildReplicaRequest& request);
  Reply<v1::CancelMoveResponse> Cancel(PendingCall call, const v1::CancelMoveRequest& request);
  Reply<v1::ListMovesResponse> List(PendingCall call, const v1::ListMovesRequest& request);
  // Decides, or looks what it would be with validate_only, and answers with the move.
  template <typename Response, typename Request, typename Change>
  Reply<Response> Decide(PendingCall call, const Request& request, Change change);
  template <typename Response>
  void AnswerMove(PendingCall call, const v1::PartitionRef& ref, const metadata::Shared<metadata::Image>& image, LogIndex version);

  void StartBalance(PendingCall call, const v1::StartBalanceRequest& request);
  void GetBalance(PendingCall call, const v1::GetBalanceRequest& request);
  void CancelBalance(PendingCall call, const v1::CancelBalanceRequest& request);
  // Groups whose moves are of it.
  std::vector<GroupId> Balancing() const;

  // With how long it takes.
  v1::Move Describe(const PartitionPlace& place, const GroupDescriptions::Found& found);

  const MemberContext member_;
  Decisions& decisions_;
  GroupDescriptions& descriptions_;
  Paces moves_;
  Paces balancings_;
};

}  // namespace flotilla::broker
