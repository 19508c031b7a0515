#include "server/broker/data/partition_reads.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/broker/routing/retry.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

// A fetch at a follower on another node waits and times out early, so that a frozen one costs its reader less than three seconds.
constexpr Duration kFollowerWaitMax = std::chrono::milliseconds(500);
constexpr Duration kFollowerTimeout = std::chrono::seconds(1);
// By then the metadata shows a frozen node as dead.
constexpr Duration kAvoidFollowerFor = std::chrono::seconds(10);

}  // namespace

Result<GroupId> GroupOf(const metadata::Image& image, const metadata::PartitionKey& key) {
  const metadata::Topic* topic = image.FindTopic(key.topic);
  if (topic == nullptr || topic->shelved) {
    return Refuse(Refusal::kTopicNotFound, "the topic with id " + key.topic.ToString() + " does not exist (any more)")
        .With("topic_id", key.topic.ToString());
  }
  if (key.partition >= topic->partitions.size()) {
    return Refuse(Refusal::kPartitionNotFound, "topic " + topic->name + " has partitions 0 to " +
                                                   std::to_string(topic->partitions.size() - 1) + ", not " + std::to_string(key.partition))
        .With("topic", topic->name)
        .With("partition", key.partition)
        .With("partition_count", topic->partitions.size());
  }
  return topic->partitions[key.partition]->group;
}

Result<GroupId> GroupForMarkers(const metadata::Image& image, const metadata::PartitionKey& key) {
  const metadata::Topic* topic = image.FindTopic(key.topic);
  if (topic != nullptr && key.partition < topic->partitions.size()) return topic->partitions[key.partition]->group;
  return GroupOf(image, key);
}

Status LeaderIsElsewhere(const metadata::Image& image, const metadata::PartitionKey& key, const Leader& leader) {
  const metadata::Topic* topic = image.FindTopic(key.topic);
  const std::string name = topic == nullptr ? key.topic.ToString() : topic->name;
  const metadata::Node* node = image.FindNode(leader.node);
  if (node == nullptr) {
    return Status(Reason::kNoLeader,
                  "partition " + name + "/" + std::to_string(key.partition) + " has no leader at the moment; try again shortly")
        .With("topic", name)
        .With("partition", key.partition);
  }
  return Status(Reason::kNotLeader, "node " + std::to_string(leader.node.value()) + " at " + node->description.client_address +
                                        " leads partition " + name + "/" + std::to_string(key.partition) + "; send the request there")
      .With("topic", name)
      .With("partition", key.partition)
      .With("leader_node_id", leader.node.value())
      .With("leader_address", node->description.client_address)
      .With("leader_epoch", leader.epoch.value());
}

uint64_t PartitionReads::Begin(const ReadCall& call, bool locate, const Caller& caller, uint64_t token, ReadSink& sink) {
  const uint64_t ticket = next_ticket_++;
  Row& row = rows_[ticket];
  row = {.call = call, .locate = locate, .caller = caller, .token = token, .sink = &sink};
  Try(ticket, &row, ChooseFollower(row));
  return ticket;
}

// The client's own rack does not matter. If it is another one, the records cross once wherever they come from, unless that is a third.
NodeId PartitionReads::ChooseFollower(const Row& row) const {
  if (row.caller.rack.empty() || row.locate || row.call.require_leader || !std::holds_alternative<Offset>(row.call.start)) return {};
  const metadata::Image& image = *around_.metadata.image();
  const metadata::Node* self = image.FindNode(around_.self);
  const Result<GroupId> group = GroupOf(image, row.call.partition);
  if (self == nullptr || self->description.rack.empty() || !group.ok()) return {};
  const auto is_near = [&](NodeId id) {
    const metadata::Node* node = image.FindNode(id);
    return node != nullptr && node->description.rack == self->description.rack;
  };
  if (is_near(around_.leaders.Of(*group).node)) return {};
  const metadata::Partition& partition = *image.FindPartition(*group);
  NodeId chosen;
  // A replica that a move is building has no records yet, and the one that it replaces still has them.
  for (const ReplicaId& replica : partition.movement ? partition.movement->settled : partition.replicas) {
    if (replica.node == around_.self) return replica.node;
    const auto avoided = avoided_until_.find(replica.node);
    const bool responds = avoided == avoided_until_.end() || avoided->second <= around_.time.now();
    if (responds && is_near(replica.node) && image.FindNode(replica.node)->alive) chosen = replica.node;
  }
  return chosen;
}

void PartitionReads::Try(uint64_t ticket, Row* row, NodeId follower) {
  row->wait = 0;
  row->follower = follower;
  row->tried_at = around_.time.now();
  const ReadCall& call = row->call;
  Attempt attempt{.partition = call.partition,
                  .deadline = call.deadline,
                  .caller = &row->caller,
                  .require_leader = call.require_leader,
                  .follower = follower,
                  .operation = ForwardLocate{.position = call.start, .isolation = call.isolation}};
  const Result<GroupId> group = GroupOf(*around_.metadata.image(), call.partition);
  // A group that does not exist has no leader: the dispatcher says so, and OnAttempt looks again.
  attempt.group = group.ok() ? *group : kNoGroup;
  if (!row->locate) {
    const bool forwards_to_follower = follower != NodeId{} && follower != around_.self;
    attempt.operation = ForwardFetch{.start = call.start,
                                     .min_bytes = call.min_bytes,
                                     .max_wait = forwards_to_follower ? std::min(call.max_wait, kFollowerWaitMax) : call.max_wait,
                                     .max_bytes = call.max_bytes,
                                     .read_since_ms = call.read_since_ms,
                                     .isolation = call.isolation,
                                     .follower_ok = follower != NodeId{}};
    if (call.deadline == raft::kNever) attempt.deadline = around_.time.In(call.max_wait + std::chrono::seconds(10));
    if (forwards_to_follower) attempt.deadline = std::min(attempt.deadline, around_.time.In(kFollowerTimeout));
  }
  row->attempt = around_.dispatcher.Start(std::move(attempt), ticket, *this);
}

void PartitionReads::FallBackToLeader(uint64_t ticket, Row* row, const AttemptAnswer& failed) {
  const bool lost = row->follower != around_.self && failed.remote == NodeId{} && failed.status.reason() == Reason::kNoLeader;
  if (lost) avoided_until_[row->follower] = around_.time.In(kAvoidFollowerFor);
  row->call.max_wait = around_.time.Until(row->tried_at + around_.time.Ticks(row->call.max_wait));
  Try(ticket, row, NodeId{});
}

void PartitionReads::OnAttempt(uint64_t ticket, AttemptAnswer answer) {
  const auto found = rows_.find(ticket);
  if (found == rows_.end()) return;
  Row& row = found->second;
  row.attempt = 0;
  if (row.follower != NodeId{} && !answer.status.ok()) return FallBackToLeader(ticket, &row, answer);
  ReadAnswer read{.status = answer.status, .result = {}, .remote = answer.remote, .epoch = answer.epoch};
  if (row.follower != NodeId{}) {
    const Result<GroupId> led = GroupOf(*around_.metadata.image(), row.call.partition);
    const Leader known = around_.leaders.Of(led.ok() ? *led : kNoGroup);
    read.remote = known.node == around_.self ? NodeId{} : known.node;
    read.epoch = known.epoch;
  }
  if (auto* result = std::get_if<partition::FetchResult>(&answer.result)) read.result = std::move(*result);
  // A stream outlasts an outage of the object store.
  const bool waits_for_store =
      answer.status.reason() == Reason::kStoreUnavailable && row.call.deadline == raft::kNever && !row.call.require_leader;
  if (!waits_for_store && !MayRetry(answer.status, Idempotence::kReadOnly)) return Finish(ticket, std::move(read));
  const metadata::Image& image = *around_.metadata.image();
  const Result<GroupId> group = GroupOf(image, row.call.partition);
  if (!group.ok()) return Finish(ticket, {.status = group.status()});
  const Leader leader = around_.leaders.Of(*group);
  if (row.call.require_leader) return Finish(ticket, {.status = LeaderIsElsewhere(image, row.call.partition, leader)});
  if (row.call.deadline <= around_.time.now()) {
    return Finish(ticket, {.status = LeaderIsElsewhere(image, row.call.partition, {})});
  }
  row.wait = around_.waits.Wait(*group, row.call.deadline, ticket, *this);
}

void PartitionReads::OnLeaderAwaited(uint64_t ticket) {
  const auto found = rows_.find(ticket);
  if (found != rows_.end()) Try(ticket, &found->second, ChooseFollower(found->second));
}

void PartitionReads::Finish(uint64_t ticket, ReadAnswer answer) {
  const auto found = rows_.find(ticket);
  const Row row = std::move(found->second);
  rows_.erase(found);
  row.sink->OnRead(row.token, std::move(answer));
}

void PartitionReads::Cancel(uint64_t ticket) {
  const auto found = rows_.find(ticket);
  if (found == rows_.end()) return;
  if (found->second.attempt != 0) around_.dispatcher.Cancel(found->second.attempt);
  if (found->second.wait != 0) around_.waits.Cancel(found->second.wait);
  rows_.erase(found);
}

bool PartitionReads::Leaderless(uint64_t ticket) const {
  const auto found = rows_.find(ticket);
  return found != rows_.end() && found->second.wait != 0;
}

}  // namespace flotilla::broker
