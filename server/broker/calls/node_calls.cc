#include "server/broker/calls/node_calls.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/broker/calls/group_view.h"
#include "server/broker/calls/node_view.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "storage/base/text.h"

namespace flotilla::broker {
namespace {

// Nodes whose evacuation somebody looks at.
constexpr size_t kPacesKept = 2 * flotilla::limits::kNodesMax;

NodeId IdOf(int32_t node_id) { return NodeId{static_cast<uint64_t>(std::max(node_id, 0))}; }

}  // namespace

NodeCalls::NodeCalls(const MemberContext& member, Decisions& decisions, GroupDescriptions& descriptions)
    : member_(member), decisions_(decisions), descriptions_(descriptions), paces_(kPacesKept) {
  member_.board.Register(this, &NodeCalls::List, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &NodeCalls::Get, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &NodeCalls::CheckSafeToStop, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &NodeCalls::Remove, {.place = Place::kMetadataLeader});
  RegisterModeChange<v1::DrainNodeRequest, v1::DrainNodeResponse>({.node = {}, .mode = metadata::NodeMode::kDraining});
  RegisterModeChange<v1::UndrainNodeRequest, v1::UndrainNodeResponse>({.node = {}, .mode = metadata::NodeMode::kActive});
  RegisterModeChange<v1::DecommissionNodeRequest, v1::DecommissionNodeResponse>({.node = {}, .mode = metadata::NodeMode::kDecommissioning});
  RegisterModeChange<v1::RecommissionNodeRequest, v1::RecommissionNodeResponse>(
      {.node = {}, .mode = metadata::NodeMode::kActive, .recommission = true});
}

// --- What nodes are used for

template <typename Request, typename Response>
void NodeCalls::RegisterModeChange(const metadata::ChangeNodeMode& change) {
  const auto describe = [this](int32_t node_id, const metadata::Answer& /*answer*/) -> Result<Response> {
    // A decommissioned node without replicas is gone already.
    FLOTILLA_ASSIGN_OR_RETURN(const metadata::Node* node, FindNode(node_id, member_.image()));
    Response response;
    *response.mutable_node() = Describe(*node, member_.controller.reports());
    return response;
  };
  const auto serve = [this, change, describe](const Call<Request, Response>& call) {
    const int32_t node_id = call.request().node_id();
    if (node_id <= 0) return call.Fail(NoSuchNode(node_id));
    metadata::ChangeNodeMode wanted = change;
    wanted.node = IdOf(node_id);
    wanted.validate_only = call.request().validate_only();
    decisions_.Serve(call, wanted, std::bind_front(describe, node_id));
  };
  member_.board.RegisterCall<Call<Request, Response>>(serve, {.place = Place::kMetadataLeader});
}

Reply<v1::RemoveNodeResponse> NodeCalls::Remove(PendingCall call, const v1::RemoveNodeRequest& request) {
  if (request.node_id() <= 0) return NoSuchNode(request.node_id());
  const NodeId node = IdOf(request.node_id());
  return decisions_.Serve(call, metadata::RemoveNode{.node = node, .validate_only = request.validate_only()},
                          [this, node, only_checked = request.validate_only()](const metadata::Answer& /*answer*/) {
                            v1::RemoveNodeResponse response;
                            response.set_removed(only_checked ? GroupsOn(node).empty() : member_.image().FindNode(node) == nullptr);
                            return response;
                          });
}

// --- Looks

v1::Node NodeCalls::Describe(const metadata::Node& node, const std::map<NodeId, metadata::NodeReport>& reports) const {
  v1::Node described = DescribeNode(node);
  const auto report = reports.find(node.id);
  int64_t last_seen = 0;
  if (const std::optional<raft::Tick> heard = member_.controller.LastHeard(node.id)) {
    last_seen = member_.time.clock().WallMillis() - member_.time.Millis(member_.time.now() - std::min(*heard, member_.time.now()));
  }
  if (report != reports.end()) AddReport(report->second, last_seen, &described);
  // A node that does not report still has the replicas that the metadata assigns to it.
  if (report == reports.end() || !node.alive) described.set_replica_count(static_cast<int32_t>(member_.image().LoadOf(node.id).replicas));
  return described;
}

Reply<v1::ListNodesResponse> NodeCalls::List(PendingCall /*call*/, const v1::ListNodesRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const Page page, PageOf(request.page_size(), request.page_token()));
  const std::optional<uint64_t> after = page.after.empty() ? 0 : ParseNumber<uint64_t>(page.after);
  if (!after) return InvalidPageToken(request.page_token());
  const std::map<NodeId, metadata::NodeReport> reports = member_.controller.reports();
  v1::ListNodesResponse response;
  member_.image().nodes.ForEach([&](NodeId node_id, const metadata::Shared<metadata::Node>& node) {
    if (node_id.value() <= *after) return;
    if (static_cast<size_t>(response.nodes_size()) < page.size) {
      *response.add_nodes() = Describe(*node, reports);
    } else if (response.next_page_token().empty()) {
      response.set_next_page_token(TokenAfter(std::to_string(response.nodes().rbegin()->node_id())));
    }
  });
  return response;
}

std::vector<GroupId> NodeCalls::GroupsOn(NodeId node) const {
  std::vector<GroupId> groups;
  member_.image().ForEachReplicaOn(node, [&groups](GroupId group, const ReplicaId&) { groups.push_back(group); });
  return groups;
}

Reply<v1::GetNodeResponse> NodeCalls::Get(PendingCall call, const v1::GetNodeRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::Node* node, FindNode(request.node_id(), member_.image()));
  if (node->mode == metadata::NodeMode::kActive) return DescribeWithEvacuation(request.node_id(), {});
  descriptions_.Ask(GroupsOn(node->id), [this, call, node_id = request.node_id()](const GroupDescriptions::Found& found) {
    call.RespondBytes(Encoded(DescribeWithEvacuation(node_id, found)));
  });
  return kDeferred;
}

Result<v1::GetNodeResponse> NodeCalls::DescribeWithEvacuation(int32_t node_id, const GroupDescriptions::Found& found) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::Node* node, FindNode(node_id, member_.image()));
  v1::GetNodeResponse response;
  *response.mutable_node() = Describe(*node, member_.controller.reports());
  if (node->mode == metadata::NodeMode::kActive) return response;
  const metadata::MovePlanOptions plan;
  const metadata::GroupSizes& sizes = member_.controller.sizes();
  const NodeView view{.image = member_.image(),
                      .leaders = member_.leaders,
                      .groups = found,
                      .metadata_group = DescribeGroup(member_, metadata::kMetadataGroup)};
  v1::Evacuation& evacuation = *response.mutable_evacuation();
  evacuation = DescribeEvacuation(*node, view, sizes, PlanMoves(member_.image(), sizes, plan).obstacles);
  // Replicas count beyond their bytes, as they do for the plan; a node that is only drained has leaderships to give.
  const uint64_t left =
      node->mode == metadata::NodeMode::kDraining
          ? static_cast<uint64_t>(evacuation.leaders_left() - evacuation.leaders_stuck())
          : static_cast<uint64_t>(evacuation.bytes_left()) + static_cast<uint64_t>(evacuation.replicas_left()) * plan.replica_cost_bytes;
  const Pace pace = paces_.Look({.what = node->id.value(), .since = node->mode_changed_at_ms}, left, member_.time.clock().Now());
  evacuation.set_percent(evacuation.complete() ? 100 : pace.most == 0 ? 0 : static_cast<int32_t>(99 * (pace.most - left) / pace.most));
  evacuation.set_remaining_ms(pace.remaining_ms);
  return response;
}

Reply<v1::CheckSafeToStopResponse> NodeCalls::CheckSafeToStop(PendingCall call, const v1::CheckSafeToStopRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::Node* node, FindNode(request.node_id(), member_.image()));
  descriptions_.Ask(GroupsOn(node->id), [this, call, node_id = node->id](const GroupDescriptions::Found& found) {
    call.RespondWith(JudgeStop(node_id, {.image = member_.image(),
                                         .leaders = member_.leaders,
                                         .groups = found,
                                         .metadata_group = DescribeGroup(member_, metadata::kMetadataGroup)}));
  });
  return kDeferred;
}

}  // namespace flotilla::broker
