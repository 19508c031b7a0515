#include "server/broker/calls/recovery_calls.h"

#include <glog/logging.h>

#include <algorithm>
#include <optional>
#include <string_view>
#include <tuple>
#include <utility>

#include "raft/core/quorum.h"
#include "server/broker/calls/group_view.h"
#include "server/broker/calls/preview.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kInspectReplicas = "/flotilla.internal.v1.MembershipService/InspectReplicas";

std::string NodesText(const std::vector<NodeId>& nodes) {
  std::string text;
  for (const NodeId node : nodes) text += (text.empty() ? "" : ", ") + std::to_string(node.value());
  return text;
}

v1::LeftReplica Describe(NodeId node, const internal::v1::StoredReplica& stored) {
  v1::LeftReplica left;
  left.set_node_id(static_cast<int32_t>(node.value()));
  left.set_last_epoch(static_cast<int64_t>(stored.last_term()));
  left.set_log_start_offset(static_cast<int64_t>(stored.log_start_offset()));
  left.set_log_end_offset(static_cast<int64_t>(stored.log_end_offset()));
  left.set_high_watermark(static_cast<int64_t>(stored.high_watermark()));
  left.set_fault(stored.fault());
  return left;
}

}  // namespace

RecoveryCalls::RecoveryCalls(const MemberContext& member, Decisions& decisions) : member_(member), decisions_(decisions) {
  member_.board.Register(this, &RecoveryCalls::Inspect, {.name = kInspectReplicas, .repeatable = true});
  member_.board.Register(this, &RecoveryCalls::Recover, {.place = Place::kMetadataLeader});
}

// --- What is left

std::optional<internal::v1::StoredReplica> RecoveryCalls::StoredHere(GroupId group) const {
  StoredReplica replica;
  replica.set_group(group.value());
  const Result<storage::GroupState> stored = member_.replicas.Stored(group);
  if (stored.status().reason() == Reason::kGroupNotFound) return std::nullopt;
  if (!stored.ok()) {
    replica.set_fault(stored.status().ToString());
    return replica;
  }
  const storage::LogBounds& bounds = stored->bounds;
  replica.set_incarnation(stored->identity.self.incarnation);
  replica.set_last_term(bounds.end.last.term.value());
  replica.set_last_index(bounds.last_index().value());
  replica.set_log_start_offset(bounds.start.end_offset.value());
  replica.set_log_end_offset(bounds.end.end_offset.value());
  replica.set_high_watermark(bounds.start.end_offset.value());
  const Bytes& configuration = stored->configurations.empty() ? stored->snapshot.configuration : stored->configurations.back().payload;
  replica.set_configuration(std::string(configuration.view()));
  if (const partition::Partition* partition = member_.replicas.Find(group)) {
    const partition::PartitionStatus status = partition->status();
    replica.set_log_start_offset(status.log_start_offset.value());
    replica.set_high_watermark(status.high_watermark.value());
  }
  replica.set_fault(member_.replicas.Problem(group));
  return replica;
}

Reply<internal::v1::InspectReplicasResponse> RecoveryCalls::Inspect(PendingCall /*call*/,
                                                                    const internal::v1::InspectReplicasRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckGroupCount(request.groups_size()));
  internal::v1::InspectReplicasResponse response;
  for (const uint64_t group : request.groups()) {
    if (auto stored = StoredHere(GroupId{group})) *response.add_replicas() = *std::move(stored);
  }
  return response;
}

void RecoveryCalls::Ask(const metadata::Partition& partition, std::function<void(Inspection)> then) {
  const auto question = std::make_shared<Question>();
  question->group = partition.group;
  question->then = std::move(then);
  std::vector<const metadata::Node*> others;
  for (const ReplicaId& replica : partition.Existing()) {
    const metadata::Node* node = member_.image().FindNode(replica.node);
    if (node == nullptr || !node->alive) continue;
    if (node->id != member_.self) {
      others.push_back(node);
    } else if (auto stored = StoredHere(partition.group)) {
      question->found.left.push_back({.id = {node->id, stored->incarnation()}, .stored = *std::move(stored)});
    }
  }
  if (others.empty()) return question->then(std::move(question->found));
  question->waiting = others.size();
  internal::v1::InspectReplicasRequest request;
  request.add_groups(partition.group.value());
  for (const metadata::Node* node : others) {
    member_.network.Call(node->description.peer_address, kInspectReplicas, request.SerializeAsString(), limits::kDescribeTimeout,
                         [this, question, id = node->id](const Result<std::string>& answer) { OnAnswer(question, id, answer); });
  }
}

void RecoveryCalls::OnAnswer(const std::shared_ptr<Question>& question, NodeId node, const Result<std::string>& answer) {
  internal::v1::InspectReplicasResponse response;
  if (!answer.ok() || !response.ParseFromString(*answer)) {
    question->found.silent.push_back(node);
  } else if (response.replicas_size() == 1) {
    StoredReplica& stored = *response.mutable_replicas(0);
    question->found.left.push_back({.id = {node, stored.incarnation()}, .stored = std::move(stored)});
  }
  if (--question->waiting != 0) return;
  std::sort(question->found.silent.begin(), question->found.silent.end());
  question->then(std::move(question->found));
}

// --- What goes on

Reply<v1::UnsafeRecoverPartitionResponse> RecoveryCalls::Recover(PendingCall call, const v1::UnsafeRecoverPartitionRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckHasPartition(request));
  if (request.keep_node_id() < 0) return NoSuchNode(request.keep_node_id());
  if (request.begin_anew() && request.keep_node_id() != 0) {
    return WrongField("keep_node_id", "begin_anew resets the partition and keeps no replica; leave out keep_node_id");
  }
  if (!request.accept_data_loss() && !request.validate_only()) {
    return WrongField("accept_data_loss",
                      "acknowledged records may be lost, and transactions may lose their atomicity; check which records with "
                      "validate_only, then set accept_data_loss");
  }
  FLOTILLA_ASSIGN_OR_RETURN(const metadata::TopicSelector topic, SelectorOf(request.partition().topic()));
  FLOTILLA_ASSIGN_OR_RETURN(const GroupId group, FindGroup(request.partition(), member_.image()));
  Ask(*member_.image().FindPartition(group), [this, call, request, topic](const Inspection& found) {
    if (const auto reply = Choose(call, request, topic, found)) call.RespondBytes(Encoded(*reply));
  });
  return kDeferred;
}

Reply<v1::UnsafeRecoverPartitionResponse> RecoveryCalls::Choose(PendingCall call, const v1::UnsafeRecoverPartitionRequest& request,
                                                                const metadata::TopicSelector& topic, const Inspection& found) {
  // One of them may have a newer log, or make a majority.
  if (!found.silent.empty()) {
    return Status(Reason::kNoLeader,
                  "node " + NodesText(found.silent) + " is alive and did not report the state of its replica; retry, or stop the node");
  }
  if (request.begin_anew()) return ResetPartition(call, request, topic, found);
  std::vector<Left> left = found.left;
  std::sort(left.begin(), left.end(), [](const Left& a, const Left& b) {
    const auto rank = [](const Left& l) { return std::tuple(l.stored.fault().empty(), l.stored.last_term(), l.stored.last_index()); };
    return rank(a) != rank(b) ? rank(a) > rank(b) : a.id < b.id;
  });
  metadata::ChooseSurvivor change{.topic = topic, .partition = request.partition().partition(), .tag = TagOf(request)};
  v1::UnsafeRecoverPartitionResponse response;
  std::vector<raft::ReplicaOnDisk> sound;
  for (const Left& one : left) {
    *response.add_replicas() = Describe(one.id.node, one.stored);
    if (!one.stored.fault().empty()) continue;
    change.sound.push_back(one.id);
    const Result<raft::Configuration> configuration = raft::DecodeConfiguration(one.stored.configuration());
    sound.push_back({.id = one.id,
                     .last = {.term = Term{one.stored.last_term()}, .index = LogIndex{one.stored.last_index()}},
                     .configuration = configuration.ok() ? *configuration : raft::Configuration{}});
  }
  change.quorum_alive = raft::CanElect(sound);
  change.keep = change.asked_for = NodeId{static_cast<uint64_t>(request.keep_node_id())};
  if (request.keep_node_id() == 0) change.keep = left.empty() ? member_.self : left.front().id.node;
  for (const Left& one : left) {
    if (one.id.node != change.keep) continue;
    change.end = Offset{one.stored.log_end_offset()};
    change.committed = Offset{one.stored.high_watermark()};
  }
  const auto describe = [ref = request.partition()](const metadata::Image& image, v1::UnsafeRecoverPartitionResponse* out) {
    FLOTILLA_ASSIGN_OR_RETURN(const GroupId group, FindGroup(ref, image));
    *out->mutable_recovery() = DescribeSurvival(**image.survivals.Find(group));
    return Status();
  };
  if (request.validate_only()) {
    FLOTILLA_ASSIGN_OR_RETURN(const metadata::Shared<metadata::Image> after, ImageAfter(change, member_));
    FLOTILLA_RETURN_IF_ERROR(describe(*after, &response));
    return response;
  }
  return decisions_.Serve(
      call, change, [this, response, describe](const metadata::Answer& /*answer*/) mutable -> Result<v1::UnsafeRecoverPartitionResponse> {
        FLOTILLA_RETURN_IF_ERROR(describe(member_.image(), &response));
        LOG(WARNING) << "a partition was recovered without its majority: " << response.recovery().ShortDebugString();
        return response;
      });
}

Reply<v1::UnsafeRecoverPartitionResponse> RecoveryCalls::ResetPartition(PendingCall call, const v1::UnsafeRecoverPartitionRequest& request,
                                                                        const metadata::TopicSelector& topic, const Inspection& found) {
  metadata::ResetPartition change{.topic = topic, .partition = request.partition().partition(), .tag = TagOf(request)};
  v1::UnsafeRecoverPartitionResponse response;
  for (const Left& one : found.left) {
    *response.add_replicas() = Describe(one.id.node, one.stored);
    if (one.stored.fault().empty()) change.sound.push_back(one.id);
  }
  FLOTILLA_ASSIGN_OR_RETURN(const GroupId group, FindGroup(request.partition(), member_.image()));
  for (const ReplicaId& lost : member_.image().FindPartition(group)->Existing()) {
    response.mutable_recovery()->add_lost_node_ids(static_cast<int32_t>(lost.node.value()));
  }
  response.mutable_recovery()->set_time_ms(member_.time.clock().WallMillis());
  if (request.validate_only()) {
    FLOTILLA_RETURN_IF_ERROR(ImageAfter(change, member_).status());
    return response;
  }
  return decisions_.Serve(call, change, [response](const metadata::Answer& /*answer*/) {
    LOG(WARNING) << "a partition was reset to empty: " << response.recovery().ShortDebugString();
    return response;
  });
}

}  // namespace flotilla::broker
