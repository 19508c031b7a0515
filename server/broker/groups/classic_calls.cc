// The calls of classic members, on the group's coordinator. Their commits are in group_commits.cc.
#include <algorithm>
#include <chrono>
#include <utility>
#include <vector>

#include "server/broker/groups/group_calls.h"
#include "server/broker/groups/group_rules.h"
#include "server/coordinator/groups/classic_group.h"
#include "server/coordinator/groups/group_errors.h"
#include "server/errors/error_codec.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::broker {
namespace {

// `caller` may be null.
groups::ClassicJoin ClassicJoinOf(const v1::JoinClassicRequest& request, const Caller* caller) {
  internal::v1::MemberRow row;
  row.set_member(request.member());
  row.set_instance(request.instance());
  row.set_address(AddressText(caller));
  row.set_client_id(request.client_id());
  row.set_session_ms(SessionOf(request) / std::chrono::milliseconds(1));
  row.set_rebalance_timeout_ms(request.rebalance_timeout_ms() == 0 ? row.session_ms() : request.rebalance_timeout_ms());
  for (const std::string& topic : request.topics().names()) {
    // Kafka admits a member that subscribes to an invalid name. Such a name must not be read as a prefix.
    if (metadata::CheckTopicName(topic).ok()) row.add_topics(topic);
  }
  row.mutable_classic()->set_subscription_known(request.has_topics());
  for (const v1::ClassicProtocol& protocol : request.protocols()) {
    internal::v1::ClassicProtocolRow& stored = *row.mutable_classic()->add_protocols();
    stored.set_name(protocol.name());
    stored.set_metadata(protocol.metadata());
  }
  return {.member = std::move(row),
          .protocol_type = request.protocol_type(),
          .new_member = request.new_member(),
          .initial_delay = std::chrono::milliseconds(request.initial_delay_ms()),
          .wait = RequestedWaitOf(request)};
}

const metadata::Topic* AssignedTopic(const v1::TopicPartitions& assigned, const metadata::Image& image) {
  return image.FindTopic(metadata::kDefaultNamespace, assigned.topic().name());
}

bool KnowsAssignedPartitions(const v1::SyncClassicRequest& request, const metadata::Image& image) {
  for (const v1::ClassicAssignment& assignment : request.assignments()) {
    for (const v1::TopicPartitions& assigned : assignment.partitions().topics()) {
      const metadata::Topic* topic = AssignedTopic(assigned, image);
      const auto exists = [topic](int32_t number) { return topic != nullptr && std::cmp_less(number, topic->partitions.size()); };
      if (!std::all_of(assigned.partitions().begin(), assigned.partitions().end(), exists)) return false;
    }
  }
  return true;
}

groups::ClassicSync::Assignment AssignmentOf(const v1::ClassicAssignment& sent, const metadata::Image& image) {
  groups::ClassicSync::Assignment assignment{.bytes = sent.assignment()};
  for (const v1::TopicPartitions& assigned : sent.partitions().topics()) {
    const metadata::Topic* topic = AssignedTopic(assigned, image);
    if (topic == nullptr) continue;
    for (const int32_t number : assigned.partitions()) {
      if (number < 0 || std::cmp_greater_equal(number, topic->partitions.size())) continue;
      assignment.partitions.insert({.topic = topic->id, .partition = static_cast<uint32_t>(number)});
    }
  }
  return assignment;
}

groups::ClassicSync ClassicSyncOf(const v1::SyncClassicRequest& request, const metadata::Image& image) {
  groups::ClassicSync call{.from = IdentityOf(request), .generation = request.generation(), .wait = RequestedWaitOf(request)};
  if (request.has_protocol_type()) call.protocol_type = request.protocol_type();
  if (request.has_protocol()) call.protocol = request.protocol();
  for (const v1::ClassicAssignment& sent : request.assignments()) call.assignments[sent.member()] = AssignmentOf(sent, image);
  return call;
}

}  // namespace

void GroupCalls::JoinClassic(uint64_t id, const v1::JoinClassicRequest& request) {
  if (Status status = CheckJoinClassic(request); !status.ok()) return member_.board.Fail(id, status);
  WithGroups(id, request.group(), [this, id, request](Coordinator& coordinator) { ServeJoinClassic(id, request, coordinator); });
}

void GroupCalls::ServeJoinClassic(uint64_t id, const v1::JoinClassicRequest& request, Coordinator& coordinator) {
  const Caller* caller = member_.board.CallerOf(id);
  if (caller == nullptr) return;  // the call has timed out
  const groups::ClassicJoin call = ClassicJoinOf(request, caller);
  if (Current(coordinator, request.group()) == nullptr && !request.new_member()) {
    return FailWhenConfirmed(coordinator, id, groups::UnknownMember(request.group(), request.member()));
  }
  groups::ClassicGroup classic(coordinator.groups().Make(request.group()));
  const Status status = request.reserve_only() ? classic.Reserve(call, coordinator.now()) : classic.Join(call, coordinator.now());
  if (!status.ok()) return FailWhenConfirmed(coordinator, id, status);
  if (request.reserve_only()) return AnswerWhenWritten(coordinator, id, v1::JoinClassicResponse());
  coordinator.WriteSoon();
  classic_waits_.Add(coordinator.group(), request.group(), {.call = id, .caller = IdentityOf(request), .timeout = call.wait});
  OnGroupChanged(coordinator.group(), request.group());
}

void GroupCalls::SyncClassic(uint64_t id, const v1::SyncClassicRequest& request) {
  if (Status status = CheckSyncClassic(request); !status.ok()) return member_.board.Fail(id, status);
  const auto serve = [this, id, request](Coordinator& coordinator) { ServeSyncClassic(id, request, coordinator); };
  if (KnowsAssignedPartitions(request, member_.image())) return WithGroups(id, request.group(), serve);
  // A partition may just have been created through another node.
  member_.board.SyncMetadata([this, id, group = request.group(), serve](const Status&) { WithGroups(id, group, serve); });
}

void GroupCalls::ServeSyncClassic(uint64_t id, const v1::SyncClassicRequest& request, Coordinator& coordinator) {
  if (member_.board.CallerOf(id) == nullptr) return;  // the call has timed out
  groups::Group* group = Current(coordinator, request.group());
  if (group == nullptr) return FailWhenConfirmed(coordinator, id, groups::UnknownMember(request.group(), request.member()));
  const groups::ClassicSync call = ClassicSyncOf(request, member_.image());
  const Status status = groups::ClassicGroup(*group).Sync(call, coordinator.now());
  if (!status.ok()) return FailWhenConfirmed(coordinator, id, status);
  const bool changed = group->changed();
  coordinator.WriteSoon();
  classic_waits_.Add(coordinator.group(), request.group(),
                     {.call = id, .caller = call.from, .sync_generation = call.generation, .timeout = call.wait});
  if (changed) OnGroupChanged(coordinator.group(), request.group());
}

void GroupCalls::HeartbeatClassic(uint64_t id, const v1::HeartbeatRequest& request) {
  if (Status status = CheckFencedMember(IdentityOf(request), request.generation()); !status.ok()) return member_.board.Fail(id, status);
  WithGroups(id, request.group(), [this, id, request](Coordinator& coordinator) {
    groups::Group* group = Current(coordinator, request.group());
    const Status status = group == nullptr
                              ? groups::UnknownMember(request.group(), request.member())
                              : groups::ClassicGroup(*group).Heartbeat(IdentityOf(request), request.generation(), coordinator.now());
    status.ok() ? AnswerWhenWritten(coordinator, id, v1::HeartbeatResponse()) : FailWhenConfirmed(coordinator, id, status);
  });
}

void GroupCalls::LeaveMembers(uint64_t id, const v1::LeaveGroupRequest& request) {
  if (Status status = CheckLeavingMembers(request); !status.ok()) return member_.board.Fail(id, status);
  WithGroups(id, request.group(), [this, id, request](Coordinator& coordinator) { ServeLeaveMembers(id, request, coordinator); });
}

void GroupCalls::ServeLeaveMembers(uint64_t id, const v1::LeaveGroupRequest& request, Coordinator& coordinator) {
  std::vector<groups::MemberIdentity> leaving;
  std::vector<Status> results;
  for (const v1::LeavingMember& member : request.members()) leaving.push_back(IdentityOf(member));
  if (groups::Group* group = Current(coordinator, request.group())) {
    results = group->RemoveKafkaMembers(leaving, coordinator.now());
    OnGroupChanged(coordinator.group(), request.group());
  } else {
    for (const groups::MemberIdentity& member : leaving) results.push_back(groups::UnknownMember(request.group(), member.member));
  }
  v1::LeaveGroupResponse response;
  for (const Status& result : results) {
    v1::LeaveResult& entry = *response.add_results();
    if (!result.ok()) *entry.mutable_error() = ToError(result);
  }
  coordinator.WhenConfirmed([this, id, response](const Status& confirmed) {
    confirmed.ok() ? member_.board.Answer(id, response) : member_.board.Fail(id, confirmed);
  });
}

}  // namespace flotilla::broker
