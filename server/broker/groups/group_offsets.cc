// GroupService.GetOffsets and DeleteOffsets, on the group's coordinator.
#include <algorithm>
#include <optional>
#include <set>

#include "server/broker/groups/group_calls.h"
#include "server/broker/groups/group_rules.h"
#include "server/broker/messages/describe.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

using groups::Group;

v1::GroupOffset OffsetOf(const metadata::Topic& topic, uint32_t partition, const Group::Partition& committed) {
  v1::GroupOffset offset;
  *offset.mutable_topic() = RefOf(topic);
  offset.set_partition(static_cast<int32_t>(partition));
  offset.set_offset(static_cast<int64_t>(committed.next->value()));
  offset.set_metadata(committed.metadata);
  return offset;
}

// The partitions of one topic are added in a row.
void AddPendingPartition(const metadata::Topic& topic, uint32_t partition, v1::GetOffsetsResponse* response) {
  if (response->pending().empty() || response->pending().rbegin()->topic().name() != topic.name) {
    *response->add_pending()->mutable_topic() = RefOf(topic);
  }
  response->mutable_pending()->rbegin()->add_partitions(static_cast<int32_t>(partition));
}

Status StillSubscribed(const Group& group, const Group::Member& member, const std::string& topic) {
  return Refuse(Refusal::kConsumerGroupActive, "member " + Quoted(member.row.member()) + " of group " + Quoted(group.name()) +
                                                   " subscribes to topic " + Quoted(topic) +
                                                   "; stop the members that read it, or reset the group's offsets instead")
      .With("consumer_group", group.name())
      .With("members", group.members().size());
}

}  // namespace

// Without the sync, the committed offsets of a topic that this node does not know yet would be omitted, and its consumer would start over.
template <typename Handle>
void GroupCalls::WithAllKnown(const Handle& call, Serve<Handle> serve) {
  member_.board.SyncMetadata([this, call, serve](const Status& synced) {
    if (!synced.ok()) return call.Fail(synced);
    WithGroups(call, call.request().group(), std::bind_front(&GroupCalls::WhenLeaderConfirmed<Handle>, this, call, serve));
  });
}

void GroupCalls::GetOffsets(const GetOffsetsCall& call) { WithAllKnown(call, &GroupCalls::AnswerGetOffsets); }

void GroupCalls::AnswerGetOffsets(const GetOffsetsCall& call, Coordinator& coordinator) {
  const v1::GetOffsetsRequest& request = call.request();
  std::optional<Uuid> only;
  if (request.has_topic()) {
    const Result<const metadata::Topic*> found = FindTopic(request.topic(), member_.image());
    if (!found.ok()) return call.Fail(found.status());
    only = (*found)->id;
  }
  v1::GetOffsetsResponse response;
  const Group* group = coordinator.groups().Find(request.group());
  if (group == nullptr) return coordinator.WhenWritten(call.Responder(response));
  const auto listed_topic = [&](const groups::PartitionId& partition) -> const metadata::Topic* {
    const metadata::Topic* topic = TopicInUse(member_.image(), partition.topic);
    if (topic == nullptr || (only && *only != topic->id)) return nullptr;
    return security::Sees(member_.image(), call.principal(), *topic) ? topic : nullptr;
  };
  for (const auto& [partition, state] : group->partitions()) {
    const metadata::Topic* topic = state.next ? listed_topic(partition) : nullptr;
    if (topic == nullptr) continue;
    v1::GroupOffset& offset = *response.add_offsets() = OffsetOf(*topic, partition.partition, state);
    if (request.with_leader_epochs() && state.leader_epoch) offset.set_leader_epoch(*state.leader_epoch);
  }
  for (const auto& [partition, pending] : group->pending().ByPartition()) {
    if (const metadata::Topic* topic = listed_topic(partition)) AddPendingPartition(*topic, partition.partition, &response);
  }
  const auto by_topic = [](const auto& a, const auto& b) { return a.topic().name() < b.topic().name(); };
  std::stable_sort(response.mutable_offsets()->begin(), response.mutable_offsets()->end(), by_topic);
  std::sort(response.mutable_pending()->begin(), response.mutable_pending()->end(), by_topic);
  coordinator.WhenWritten(call.Responder(response));
}

void GroupCalls::DeleteOffsets(const DeleteOffsetsCall& call) { WithAllKnown(call, &GroupCalls::AnswerDeleteOffsets); }

void GroupCalls::AnswerDeleteOffsets(const DeleteOffsetsCall& call, Coordinator& coordinator) {
  const v1::DeleteOffsetsRequest& request = call.request();
  const Result<const metadata::Topic*> found = FindTopic(request.topic(), member_.image());
  if (!found.ok()) return call.Fail(found.status());
  const metadata::Topic& topic = **found;
  std::set<uint32_t> only;
  for (const int32_t number : request.partitions()) {
    const Result<metadata::PartitionKey> key = FindPartition(request.topic(), number, member_.image());
    if (!key.ok()) return call.Fail(key.status());
    only.insert(key->partition);
  }
  Group* group = Current(coordinator, request.group());
  if (group == nullptr) return call.Fail(NoSuchGroup(request.group()));
  if (const Group::Member* asker = group->SubscriberOf(topic.name)) return call.Fail(StillSubscribed(*group, *asker, topic.name));
  v1::DeleteOffsetsResponse response;
  std::vector<groups::PartitionId> ids;
  const auto is_named = [&](const groups::PartitionId& partition) {
    return partition.topic == topic.id && (only.empty() || only.contains(partition.partition));
  };
  for (const auto& [partition, pending] : group->pending().ByPartition()) {
    if (is_named(partition) && !group->partitions().contains(partition)) ids.push_back(partition);
  }
  for (const auto& [partition, state] : group->partitions()) {
    if (!is_named(partition)) continue;
    ids.push_back(partition);
    if (state.next) *response.add_offsets() = OffsetOf(topic, partition.partition, state);
  }
  if (!request.validate_only() && !ids.empty()) group->DeleteOffsets(topic.name, ids, coordinator.now());
  coordinator.WhenWritten(call.Responder(response));
}

}  // namespace flotilla::broker
