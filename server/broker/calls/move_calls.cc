#include "server/broker/calls/move_calls.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "server/broker/calls/move_view.h"
#include "server/broker/calls/preview.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "server/metadata/replication.h"

namespace flotilla::broker {
namespace {

// Moves whose speed is remembered: more than run at once unless somebody asks for them one by one.
constexpr size_t kPacesKept = 1000;
constexpr size_t kPlannedShownMax = 1000;

bool Touches(const metadata::Partition& partition, NodeId node) {
  const std::vector<ReplicaId> arriving = Arriving(partition);
  const std::vector<NodeId> left = NodesLeft(partition);
  return std::find(left.begin(), left.end(), node) != left.end() ||
         std::any_of(arriving.begin(), arriving.end(), [node](const ReplicaId& replica) { return replica.node == node; });
}

Paces::Key MoveKeyOf(const metadata::Partition& partition) {
  return {.what = partition.group.value(), .since = static_cast<int64_t>(partition.placement_epoch)};
}

int32_t CountWaiting(const metadata::Image& image) {
  int32_t count = 0;
  image.topics.ForEach([&](const Uuid&, const metadata::Shared<metadata::Topic>& topic) {
    if (topic->shelved) return;
    for (const auto& partition : topic->partitions) count += !partition->movement && NeedsResizing(image, *topic, *partition) ? 1 : 0;
  });
  return count;
}

}  // namespace

MoveCalls::MoveCalls(const MemberContext& member, Decisions& decisions, GroupDescriptions& descriptions)
    : member_(member), decisions_(decisions), descriptions_(descriptions), moves_(kPacesKept), balancings_(1) {
  member_.board.Register(this, &MoveCalls::Move, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &MoveCalls::Rebuild, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &MoveCalls::Cancel, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &MoveCalls::List, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &MoveCalls::StartBalance, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &MoveCalls::GetBalance, {.place = Place::kMetadataLeader});
  member_.board.Register(this, &MoveCalls::CancelBalance, {.place = Place::kMetadataLeader});
}

// --- One by one

Reply<v1::MovePartitionResponse> MoveCalls::Move(PendingCall call, const v1::MovePartitionRequest& request) {
  if (request.from_node_id() <= 0) return NoSuchNode(request.from_node_id());
  if (request.to_node_id() < 0) return NoSuchNode(request.to_node_id());
  return Decide<v1::MovePartitionResponse>(call, request,
                                           metadata::MoveReplica{.topic = {},
                                                                 .from = NodeId{static_cast<uint64_t>(request.from_node_id())},
                                                                 .to = NodeId{static_cast<uint64_t>(request.to_node_id())}});
}

Reply<v1::RebuildReplicaResponse> MoveCalls::Rebuild(PendingCall call, const v1::RebuildReplicaRequest& request) {
  if (request.node_id() <= 0) return NoSuchNode(request.node_id());
  return Decide<v1::RebuildReplicaResponse>(
      call, request, metadata::RebuildReplica{.topic = {}, .node = NodeId{static_cast<uint64_t>(request.node_id())}});
}

Reply<v1::CancelMoveResponse> MoveCalls::Cancel(PendingCall call, const v1::CancelMoveRequest& request) {
  return Decide<v1::CancelMoveResponse>(call, request, metadata::CancelMove{.topic = {}});
}

template <typename Response, typename Request, typename Change>
Reply<Response> MoveCalls::Decide(PendingCall call, const Request& request, Change change) {
  FLOTILLA_RETURN_IF_ERROR(CheckHasPartition(request));
  FLOTILLA_ASSIGN_OR_RETURN(change.topic, SelectorOf(request.partition().topic()));
  change.partition = request.partition().partition();
  change.tag = TagOf(request);
  if (request.validate_only()) {
    FLOTILLA_ASSIGN_OR_RETURN(const metadata::Shared<metadata::Image> after, ImageAfter(change, member_));
    AnswerMove<Response>(call, request.partition(), after, {});
    return kDeferred;
  }
  decisions_.Submit(change, [this, call, ref = request.partition()](const metadata::Answer& answer) {
    if (!answer.status.ok()) return call.Fail(answer.status);
    AnswerMove<Response>(call, ref, member_.metadata.image(), answer.version);
  });
  return kDeferred;
}

template <typename Response>
void MoveCalls::AnswerMove(PendingCall call, const v1::PartitionRef& ref, const metadata::Shared<metadata::Image>& image,
                           LogIndex version) {
  const Result<GroupId> group = FindGroup(ref, *image);
  if (!group.ok()) return call.Fail(group.status());
  descriptions_.Ask({*group}, [this, call, group = *group, image, version](const GroupDescriptions::Found& found) {
    Response response;
    *response.mutable_move() = Describe(PlaceOf(group, *image), found);
    call.RespondAfter(version, response);
  });
}

v1::Move MoveCalls::Describe(const PartitionPlace& place, const GroupDescriptions::Found& found) {
  const GroupId group = place.partition->group;
  const auto at = found.find(group);
  v1::Move move = DescribeMove(*place.topic, *place.partition, at == found.end() ? nullptr : &at->second);
  if (at == found.end()) return move;
  const Paces::Key key = MoveKeyOf(*place.partition);
  // By entries: how many bytes there are is not always known.
  move.set_remaining_ms(moves_.Look(key, CopyOf(*place.partition, at->second).entries_left, member_.time.clock().Now()).remaining_ms);
  return move;
}

Reply<v1::ListMovesResponse> MoveCalls::List(PendingCall call, const v1::ListMovesRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const Page page, PageOf(request.page_size(), request.page_token()));
  const NodeId node{static_cast<uint64_t>(std::max(request.node_id(), 0))};
  if (request.node_id() != 0 && member_.image().FindNode(node) == nullptr) return NoSuchNode(request.node_id());
  std::map<std::string, GroupId> rows;
  member_.image().moving.ForEach([&](GroupId group, metadata::MoveCause) {
    const PartitionPlace place = PlaceOf(group, member_.image());
    if (node.value() != 0 && !Touches(*place.partition, node)) return;
    const std::string name = SortKeyOf(*place.topic, place.partition->number);
    if (name > page.after) rows.emplace(name, group);
  });
  v1::ListMovesResponse start;
  if (page.after.empty()) start.set_waiting_count(CountWaiting(member_.image()));
  if (rows.size() > page.size) {
    rows.erase(std::next(rows.begin(), static_cast<ptrdiff_t>(page.size)), rows.end());
    start.set_next_page_token(TokenAfter(rows.rbegin()->first));
  }
  std::vector<GroupId> groups;
  for (const auto& [name, group] : rows) groups.push_back(group);
  descriptions_.Ask(groups, [this, call, groups, response = std::move(start)](const GroupDescriptions::Found& found) mutable {
    for (const GroupId group : groups) {
      const PartitionPlace place = PlaceOf(group, member_.image());
      if (place.partition == nullptr || !place.partition->movement) continue;
      v1::Move& move = *response.add_moves();
      move = Describe(place, found);
      // During a leader change nobody knows what the new replicas have. Not in Describe: a dry run has the key of the next real move.
      move.set_percent(moves_.HighestPercent(MoveKeyOf(*place.partition), move.percent()));
    }
    call.RespondWith(response);
  });
  return kDeferred;
}

// --- Many at once

std::vector<GroupId> MoveCalls::Balancing() const {
  std::vector<GroupId> groups;
  member_.image().moving.ForEach([&groups](GroupId group, metadata::MoveCause cause) {
    if (cause == metadata::MoveCause::kBalance) groups.push_back(group);
  });
  return groups;
}

void MoveCalls::StartBalance(PendingCall call, const v1::StartBalanceRequest& request) {
  const metadata::MovePlan plan = PlanBalance(member_.image(), member_.controller.sizes(), {});
  v1::StartBalanceResponse response;
  response.set_move_count(static_cast<int32_t>(plan.moves.size()));
  response.set_leader_change_count(static_cast<int32_t>(plan.leaders.size()));
  int64_t bytes = 0;
  for (const metadata::PlannedMove& planned : plan.moves) {
    bytes += static_cast<int64_t>(planned.bytes);
    if (static_cast<size_t>(response.moves_size()) == kPlannedShownMax) continue;
    v1::PlannedMove& out = *response.add_moves();
    *out.mutable_partition() = RefOf(PlaceOf(planned.group, member_.image()));
    out.set_from_node_id(static_cast<int32_t>(planned.from.value()));
    out.set_to_node_id(static_cast<int32_t>(planned.to.value()));
    out.set_bytes(static_cast<int64_t>(planned.bytes));
  }
  response.set_bytes_total(bytes);
  const bool even = plan.moves.empty() && plan.leaders.empty();
  const metadata::StartBalance start{.planned_moves = plan.moves.size(), .validate_only = request.validate_only() || even};
  decisions_.Submit(start, [call, response, only_checked = start.validate_only](const metadata::Answer& answer) {
    if (!answer.status.ok()) return call.Fail(answer.status);
    if (only_checked) return call.RespondWith(response);
    call.RespondAfter(answer.version, response);
  });
}

void MoveCalls::GetBalance(PendingCall call, const v1::GetBalanceRequest& /*request*/) {
  descriptions_.Ask(Balancing(), [this, call](const GroupDescriptions::Found& found) {
    const metadata::Image& image = member_.image();
    const metadata::MovePlanOptions options;
    v1::GetBalanceResponse response;
    response.set_active(image.balancing.has_value());
    uint64_t bytes = 0;
    int32_t running = 0;
    for (const GroupId group : Balancing()) {
      ++running;
      const auto at = found.find(group);
      if (at != found.end()) bytes += CopyOf(*PlaceOf(group, image).partition, at->second).bytes_left;
    }
    response.set_moves_running(running);
    if (image.balancing) {
      response.set_start_time_ms(image.balancing->since_ms);
      const metadata::MovePlan plan = PlanBalance(image, member_.controller.sizes(), options);
      response.set_moves_waiting(static_cast<int32_t>(plan.moves.size()));
      // Balancing that a join has started has no plan on record.
      const auto planned = static_cast<int32_t>(image.balancing->planned_moves);
      response.set_moves_planned(planned != 0 ? planned : running + response.moves_waiting());
      for (const metadata::PlannedMove& move : plan.moves) bytes += move.bytes;
    }
    response.set_bytes_left(static_cast<int64_t>(bytes));
    // A move is work beyond its bytes, as it is for the plan.
    const uint64_t left = bytes + static_cast<uint64_t>(running + response.moves_waiting()) * options.replica_cost_bytes;
    const Pace pace = balancings_.Look({.what = 0, .since = response.start_time_ms()}, left, member_.time.clock().Now());
    response.set_percent(left == 0 ? 100 : static_cast<int32_t>(99 * (pace.most - left) / pace.most));
    response.set_remaining_ms(pace.remaining_ms);
    call.RespondWith(response);
  });
}

void MoveCalls::CancelBalance(PendingCall call, const v1::CancelBalanceRequest& /*request*/) {
  const auto running = static_cast<int32_t>(Balancing().size());
  decisions_.Submit(metadata::CancelBalance{}, [call, running](const metadata::Answer& answer) {
    if (!answer.status.ok()) return call.Fail(answer.status);
    v1::CancelBalanceResponse response;
    if (answer.outcome.repeated) return call.RespondWith(response);
    response.set_moves_cancelled(running);
    call.RespondAfter(answer.version, response);
  });
}

}  // namespace flotilla::broker
