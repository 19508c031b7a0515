// ClusterService's calls about single nodes: lists, draining, decommissioning, removal, and whether one may stop. All at the
// metadata leader.
#pragma once

#include <map>
#include <vector>

#include "flotilla/v1/cluster.pb.h"
#include "server/broker/calls/group_descriptions.h"
#include "server/broker/calls/pace.h"
#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

class NodeCalls final : public CallService {
 public:
  NodeCalls(const MemberContext& member, Decisions& decisions, GroupDescriptions& descriptions);

 private:
  Reply<v1::ListNodesResponse> List(PendingCall call, const v1::ListNodesRequest& request);
  Reply<v1::GetNodeResponse> Get(PendingCall call, const v1::GetNodeRequest& request);
  Result<v1::GetNodeResponse> DescribeWithEvacuation(int32_t node_id, const GroupDescriptions::Found& found);
  Reply<v1::CheckSafeToStopResponse> CheckSafeToStop(PendingCall call, const v1::CheckSafeToStopRequest& request);
  Reply<v1::RemoveNodeResponse> Remove(PendingCall call, const v1::RemoveNodeRequest& request);
  template <typename Request, typename Response>
  void RegisterModeChange(const metadata::ChangeNodeMode& change);

  v1::Node Describe(const metadata::Node& node, const std::map<NodeId, metadata::NodeReport>& reports) const;
  std::vector<GroupId> GroupsOn(NodeId node) const;

  const MemberContext member_;
  Decisions& decisions_;
  GroupDescriptions& descriptions_;
  Paces paces_;
};

}  // namespace flotilla::broker
