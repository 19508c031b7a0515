#include "server/broker/groups/joins.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/broker/coordinators/subscriptions.h"
#include "server/broker/groups/group_access.h"
#include "server/broker/groups/group_rules.h"
#include "server/broker/messages/describe.h"

namespace flotilla::broker {
namespace {

using groups::Group;
using groups::HeldPartition;
using groups::PartitionId;

// A partition without a leader delays a response by at most this long. Its start offset is looked up again later.
constexpr Duration kSearchTimeout = std::chrono::milliseconds(500);
constexpr Duration kSearchAgainAfter = std::chrono::seconds(1);
// A member that still reads a revoked partition may have missed the response. The revocation is sent again after this long.
constexpr Duration kResendRevocationAfter = std::chrono::seconds(1);

groups::JoinCall CallOf(const v1::JoinGroupRequest& request, const Caller& caller) {
  groups::JoinCall call{.from = MemberCallOf(request, &caller), .reads = {}};
  for (const v1::HeldPartition& held : request.held()) {
    const PartitionId id{.topic = *Uuid::FromText(held.topic().topic_id()), .partition = static_cast<uint32_t>(held.partition())};
    call.reads[id] = static_cast<groups::Epoch>(held.epoch());
  }
  return call;
}

}  // namespace

void Joins::Begin(const JoinGroupCall& call) {
  if (Status status = CheckJoin(call.request()); !status.ok()) return call.Fail(status);
  coordinators_.WhenReady(call, coordinators_.GroupFor(call.request().group()), std::bind_front(&Joins::Serve, this, call, false));
}

void Joins::Serve(const JoinGroupCall& call, bool synced, Coordinator& coordinator) {
  const v1::JoinGroupRequest& request = call.request();
  const Caller* client = call.caller();
  const SubscriptionMatch asked = MatchSubscription(member_.image(), request.topics());
  if (asked.missing && !synced) {
    // The topic may just have been created through another node.
    return member_.board.SyncMetadata([this, call, group = coordinator.group()](const Status&) {
      coordinators_.WhenReady(call, group, std::bind_front(&Joins::Serve, this, call, true));
    });
  }
  const Group* known = coordinator.groups().Find(request.group());
  const bool first = known == nullptr || !known->members().contains(request.member());
  if (asked.nothing_there && first) return call.Fail(NoSuchTopic(*asked.missing));

  JoinState join{.call = CallOf(request, *client), .start = request.start(), .caller = *client, .response = {}};
  for (const auto& [partition, epoch] : join.call.reads) {
    if (Status status = AuthorizePartition(member_.image(), member_.authorizer, client->principal, partition); !status.ok())
      return call.Fail(status);
  }
  join.caller.require_leader = false;  // it applied to the coordinator only
  if (asked.missing) AddMissing(*asked.missing, join.response.mutable_notices());
  Group& group = coordinator.groups().Make(request.group());
  const groups::Now now = coordinator.now();
  group.SetClusterView(ViewOf(member_.metadata));
  Status status = FollowSubscription(member_.image(), request.topics(), &group, now);
  if (status.ok()) status = group.Join(join.call, now);
  const std::vector<HeldPartition> held = group.HeldBy(request.member());
  if (status.ok()) resolver_.FollowRecoveries(held, &group, now, join.response.mutable_notices());
  const bool changed = group.changed();
  coordinator.WriteSoon();
  if (!status.ok()) return call.Fail(status);

  join.notified_revoked = group.members().at(request.member()).notified_revoked;
  const bool reads_revoked = std::any_of(join.notified_revoked.begin(), join.notified_revoked.end(),
                                         [&join](const PartitionId& revoked) { return join.call.reads.contains(revoked); });
  const Duration wait = reads_revoked ? std::min(WaitOf(request), kResendRevocationAfter) : WaitOf(request);
  joins_.Park(call, {.coordinator = coordinator.group(), .subject = request.group(), .until = coordinators_.WaitUntil(call, wait)},
              std::move(join));
  if (changed) coordinators_.NoteChange(coordinator.group(), request.group());
  MaybeAnswer(call);
}

bool Joins::IsReadable(const Join& join, const HeldPartition& held) const {
  if (!held.next || TopicInUse(member_.image(), held.id.topic) == nullptr) return false;
  if (!held.has_pending_offset) return true;
  const auto reads = join.call.reads.find(held.id);
  return reads != join.call.reads.end() && reads->second == held.epoch;
}

void Joins::MaybeAnswer(PendingCall call) {
  if (const Join* found = joins_.Find(call); found == nullptr || found->ending || found->searching) return;
  Join& join = joins_.at(call);
  const std::string& member = join.call.from.member;
  Coordinator& coordinator = coordinators_.CoordinatorOf(join.coordinator);
  Group* group = coordinator.ready() ? coordinator.groups().Find(join.subject) : nullptr;
  if (group == nullptr) return End(call, {}, nullptr);  // the group was deleted; the next call creates it again
  if (Status status = group->CheckNotDeparted(member); !status.ok()) return joins_.Fail(call, status);
  group->Grant(member, coordinator.now());
  if (group->changed()) coordinator.WriteSoon();
  const std::vector<HeldPartition> held = group->HeldBy(member);
  const bool lacks_offset = std::any_of(held.begin(), held.end(),
                                        [](const HeldPartition& partition) { return !partition.next && !partition.has_pending_offset; });
  if (lacks_offset && join.search_at <= member_.time.now()) return Search(call, held);
  if (!lacks_offset) join.search_at = 0;
  const bool expired = !group->members().contains(member);
  if (expired || join.until <= member_.time.now() || AssignmentChanged(join, held)) End(call, held, group);
}

void Joins::Search(PendingCall call, const std::vector<HeldPartition>& held) {
  Join& join = joins_.at(call);
  join.searching = true;
  join.search_at = member_.time.In(kSearchAgainAfter);
  resolver_.Find({.coordinator = join.coordinator,
                  .group = join.subject,
                  .start = join.start,
                  .caller = join.caller,
                  .deadline = member_.time.In(kSearchTimeout)},
                 held, [this, call] {
                   if (Join* searched = joins_.Find(call)) searched->searching = false;
                   MaybeAnswer(call);
                 });
}

bool Joins::AssignmentChanged(const Join& join, const std::vector<HeldPartition>& held) const {
  size_t known = 0;
  for (const HeldPartition& partition : held) {
    if (!IsReadable(join, partition)) continue;
    const auto reads = join.call.reads.find(partition.id);
    if (reads == join.call.reads.end() || reads->second != partition.epoch) return true;
    if (partition.revoked != join.notified_revoked.contains(partition.id)) return true;
    ++known;
  }
  return known != join.call.reads.size();
}

void Joins::End(PendingCall call, const std::vector<HeldPartition>& held, Group* group) {
  Join& join = joins_.at(call);
  join.ending = true;
  v1::JoinGroupResponse& response = join.response;
  join.caller.group = join.subject;
  std::set<PartitionId> revoked;
  for (const HeldPartition& partition : held) {
    if (!IsReadable(join, partition)) {
      if (!partition.revoked) response.set_withheld_partition_count(response.withheld_partition_count() + 1);
      continue;
    }
    member_.authorizer.Use(join.caller, partition.id.topic);  // the member's fetches do not name the group
    v1::AssignedPartition& row = *response.add_partitions();
    *row.mutable_topic() = RefOf(*member_.image().FindTopic(partition.id.topic));
    row.set_partition(static_cast<int32_t>(partition.id.partition));
    row.set_epoch(static_cast<int64_t>(partition.epoch));
    row.set_offset(static_cast<int64_t>(partition.next->value()));
    row.set_revoked(partition.revoked);
    row.set_lost_deliveries(static_cast<int32_t>(partition.lost_deliveries));
    if (partition.revoked) revoked.insert(partition.id);
  }
  std::sort(response.mutable_partitions()->begin(), response.mutable_partitions()->end(),
            [](const v1::AssignedPartition& a, const v1::AssignedPartition& b) {
              return std::pair(a.topic().name(), a.partition()) < std::pair(b.topic().name(), b.partition());
            });
  if (group != nullptr) {
    const std::string& member = join.call.from.member;
    group->NoteRevocationsSent(member, std::move(revoked));
    if (held.empty() && response.notices().empty() && !group->NeedsRebalance(member)) {
      AddNothingAssigned(HoldersOf(*group), response.mutable_notices());
    }
  }
  coordinators_.CoordinatorOf(join.coordinator).WhenConfirmed([this, call](const Status& status) {
    if (!status.ok()) return joins_.Fail(call, status);
    if (joins_.Find(call) != nullptr) call.RespondBytes(joins_.Unpark(call).response.SerializeAsString());
  });
}

void Joins::OnDropped(GroupId group, const Status& why) {
  for (const PendingCall call : joins_.Of(group)) joins_.Fail(call, why);
}

void Joins::OnGroupChanged(GroupId group, const std::string& name) {
  for (const PendingCall call : joins_.On(group, name)) MaybeAnswer(call);
}

void Joins::Tick() {
  const auto authorize = [this](const Join& join) {
    return AuthorizeSubscription(member_, join.caller.principal, join.subject, join.call.from.topics);
  };
  for (const auto& [call, denial] : joins_.NewlyDenied(member_.image().version, authorize)) joins_.Fail(call, denial);
  const raft::Tick now = member_.time.now();
  const auto due = [now](const Join& join) { return join.until <= now || (join.search_at != 0 && join.search_at <= now); };
  for (const PendingCall call : joins_.Where(due)) MaybeAnswer(call);
}

}  // namespace flotilla::broker
