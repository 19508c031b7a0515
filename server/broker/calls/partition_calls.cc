#include "server/broker/calls/partition_calls.h"

#include <algorithm>
#include <memory>
#include <string>
#include <utility>

#include "server/broker/calls/group_view.h"
#include "server/broker/calls/transaction_owners.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/partition/retention/trim_check.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

// A transfer that takes longer did not work: an election timeout, and room.
constexpr Duration kTransferTimeout = std::chrono::seconds(5);

// The metadata's group if the request names no partition.
template <typename Request>
Result<GroupId> GroupOrMetadata(const Request& request, const metadata::Image& image) {
  return request.has_partition() ? FindGroup(request.partition(), image) : metadata::kMetadataGroup;
}

template <typename Request>
Result<GroupId> GroupNamedBy(const Request& request, const metadata::Image& image) {
  FLOTILLA_RETURN_IF_ERROR(CheckHasPartition(request));
  return FindGroup(request.partition(), image);
}

Result<GroupId> GroupOfProducers(const v1::DescribeProducersRequest& request, const metadata::Image& image) {
  FLOTILLA_RETURN_IF_ERROR(metadata::CheckLevel("DescribeProducers", feature::kTransactions.level, image));
  return GroupNamedBy(request, image);
}

v1::TransferLeadershipResponse TransferredTo(const Leader& leader) {
  v1::TransferLeadershipResponse response;
  response.set_leader_node_id(static_cast<int32_t>(leader.node.value()));
  response.set_leader_epoch(static_cast<int64_t>(leader.epoch.value()));
  return response;
}

}  // namespace

PartitionCalls::PartitionCalls(const MemberContext& member, GroupDescriptions& descriptions)
    : member_(member), descriptions_(descriptions) {
  const auto at_leader = [this]<typename Request>(Result<GroupId> (*group_of)(const Request&, const metadata::Image&)) {
    const auto group = [this, group_of](const Request& request) { return group_of(request, member_.image()); };
    return CallBoard::Handler<Request>{.place = Place::kGroupLeader, .group = group};
  };
  member_.board.Register(this, &PartitionCalls::List, {.look = Look::kCopy});
  member_.board.Register(this, &PartitionCalls::Trim, at_leader(&GroupNamedBy<v1::TrimPartitionRequest>));
  member_.board.Register(this, &PartitionCalls::DescribeProducers, at_leader(&GroupOfProducers));
  member_.board.Register(this, &PartitionCalls::Quorum, at_leader(&GroupOrMetadata<v1::GetQuorumRequest>));
  member_.board.Register(this, &PartitionCalls::TransferTo, at_leader(&GroupOrMetadata<v1::TransferLeadershipRequest>));
}

PartitionCalls::~PartitionCalls() {
  member_.replicas.ForEachOpen(
      [this](GroupId, partition::Partition& partition) { partition.Forget(static_cast<partition::TrimSink&>(*this)); });
}

// --- Lists

Reply<v1::ListPartitionsResponse> PartitionCalls::List(PendingCall call, const v1::ListPartitionsRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const Page page, PageOf(request.page_size(), request.page_token()));
  const metadata::Image& image = member_.image();
  const metadata::Topic* only = nullptr;
  if (request.has_topic()) {
    FLOTILLA_ASSIGN_OR_RETURN(only, FindTopic(request.topic(), image));
  }
  const NodeId node{static_cast<uint64_t>(std::max(request.node_id(), 0))};
  if (request.node_id() != 0 && image.FindNode(node) == nullptr) return NoSuchNode(request.node_id());
  struct Row {
    Uuid topic;
    uint32_t partition;
    GroupId group;
  };
  std::vector<Row> rows;
  const auto consider = [&](const metadata::Topic& topic) {
    if (!security::Sees(image, call.principal(), topic)) return;
    for (const auto& partition : topic.partitions) {
      if (SortKeyOf(topic, partition->number) <= page.after) continue;
      if (node.value() != 0 && !partition->ReplicaOn(node).valid()) continue;
      if (request.filter() == v1::PARTITION_FILTER_LEADERLESS && member_.leaders.Of(partition->group).node.value() != 0) continue;
      rows.push_back({topic.id, partition->number, partition->group});
    }
  };
  if (only != nullptr) {
    consider(*only);
  } else {
    image.topic_names.ForEach([&](const metadata::TopicName&, const Uuid& topic) { consider(*image.FindTopic(topic)); });
  }
  // A filter that only leaders can judge looks at more than it shows.
  const bool judged = request.filter() == v1::PARTITION_FILTER_UNDER_REPLICATED;
  const size_t looked_at = std::min(rows.size(), judged ? limits::kRequestItemsMax : page.size);
  const bool more = looked_at < rows.size();
  rows.resize(looked_at);
  std::vector<GroupId> groups;
  for (const Row& row : rows) groups.push_back(row.group);
  descriptions_.Ask(groups, [this, call, rows, more, judged, size = page.size](const GroupDescriptions::Found& found) {
    v1::ListPartitionsResponse response;
    std::string last;
    bool full = false;
    for (const Row& row : rows) {
      const metadata::Topic* topic = member_.image().FindTopic(row.topic);
      if (topic == nullptr || row.partition >= topic->partitions.size()) continue;
      const auto described = found.find(row.group);
      const size_t wanted = WantedReplicas({topic, topic->partitions[row.partition].get()}, member_.image());
      if (judged &&
          (described == found.end() ? member_.leaders.Of(row.group).node.value() != 0 : !UnderReplicated(described->second, wanted))) {
        last = SortKeyOf(*topic, row.partition);
        continue;
      }
      if (static_cast<size_t>(response.partitions_size()) == size) {
        full = true;
        break;
      }
      last = SortKeyOf(*topic, row.partition);
      *response.add_partitions() = DetailsOf(*topic, *topic->partitions[row.partition], found);
    }
    if ((more || full) && !last.empty()) response.set_next_page_token(TokenAfter(last));
    AnswerWithOwners(call, std::move(response));
  });
  return kDeferred;
}

void PartitionCalls::AnswerWithOwners(PendingCall call, v1::ListPartitionsResponse response) {
  const Caller* caller = call.caller();
  if (caller == nullptr) return;
  const auto shared = std::make_shared<v1::ListPartitionsResponse>(std::move(response));
  std::vector<v1::OpenTransaction*> open;
  for (v1::PartitionDetails& details : *shared->mutable_partitions()) {
    if (details.has_oldest_open_transaction()) open.push_back(details.mutable_oldest_open_transaction());
  }
  AddTransactionOwners(member_, *caller, open, [call, shared] { call.RespondWith(*shared); });
}

v1::PartitionDetails PartitionCalls::DetailsOf(const metadata::Topic& topic, const metadata::Partition& partition,
                                               const GroupDescriptions::Found& found) const {
  v1::PartitionDetails details;
  *details.mutable_topic() = RefOf(topic);
  *details.mutable_partition() = DescribePartition(partition, member_.leaders);
  const metadata::Shared<metadata::Survival>* survival = member_.image().survivals.Find(partition.group);
  if (survival != nullptr) *details.mutable_unsafe_recovery() = DescribeSurvival(**survival);
  const auto at = found.find(partition.group);
  if (at == found.end()) return details;
  const internal::v1::GroupDescription& group = at->second;
  details.set_leader_answered(true);
  details.set_log_start_offset(static_cast<int64_t>(group.log_start_offset()));
  details.set_high_watermark(static_cast<int64_t>(group.high_watermark()));
  details.set_size_bytes(static_cast<int64_t>(group.log_bytes()));
  details.set_oldest_append_time_ms(group.oldest_append_time_ms());
  details.set_next_expiry_time_ms(group.next_expiry_time_ms());
  details.set_next_expiry_bytes(static_cast<int64_t>(group.next_expiry_bytes()));
  if (group.has_tier()) *details.mutable_tier() = group.tier();
  if (group.has_oldest_open_transaction()) {
    details.set_last_stable_offset(group.oldest_open_transaction().first_offset());
    details.set_open_transaction_count(static_cast<int32_t>(group.open_transaction_count()));
    *details.mutable_oldest_open_transaction() = group.oldest_open_transaction();
  }
  for (v1::Replica& replica : *details.mutable_partition()->mutable_replicas()) {
    for (const auto& described : group.replicas()) {
      if (described.node_id() != static_cast<uint64_t>(replica.node_id())) continue;
      replica.set_role(described.voter() ? v1::REPLICA_ROLE_VOTER : v1::REPLICA_ROLE_LEARNER);
      replica.set_state(StateOf(described));
      replica.set_lag_entries(static_cast<int64_t>(described.lag_entries()));
    }
  }
  return details;
}

// --- Producers

Reply<v1::DescribeProducersResponse> PartitionCalls::DescribeProducers(PendingCall /*call*/, const v1::DescribeProducersRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const GroupId group, GroupOfProducers(request, member_.image()));
  const partition::Partition* replica = member_.replicas.Find(group);
  if (replica == nullptr) return Status(Reason::kNoLeader, "this node does not have the partition (any more)");
  FLOTILLA_RETURN_IF_ERROR(replica->MayServe());
  v1::DescribeProducersResponse response;
  for (const partition::ActiveProducer& producer : replica->ActiveProducers()) {
    v1::ActiveProducer& described = *response.add_producers();
    described.set_producer_id(static_cast<int64_t>(producer.producer_id));
    described.set_producer_epoch(static_cast<int32_t>(producer.epoch));
    described.set_last_sequence(static_cast<int64_t>(producer.last_sequence));
    described.set_last_timestamp_ms(producer.last_append_ms);
  }
  for (const partition::OpenTransaction& open : replica->transactions().Open()) {
    *response.add_open_transactions() = DescribeOpenTransaction(open);
  }
  return response;
}

// --- Trim

Reply<v1::TrimPartitionResponse> PartitionCalls::Trim(PendingCall call, const v1::TrimPartitionRequest& request) {
  if (request.before_offset() < 0) {
    return InvalidField("before_offset", std::to_string(request.before_offset()) + " is negative; offsets begin at 0");
  }
  // Not of the cluster's own topics, which see to their logs themselves.
  FLOTILLA_RETURN_IF_ERROR(FindPartition(request.partition().topic(), request.partition().partition(), member_.image()).status());
  FLOTILLA_ASSIGN_OR_RETURN(const GroupId group, FindGroup(request.partition(), member_.image()));
  partition::Partition* partition = member_.replicas.Find(group);
  if (partition == nullptr) return Status(Reason::kNoLeader, "this node does not have the partition (any more)");
  const Offset before{static_cast<uint64_t>(request.before_offset())};
  if (request.validate_only()) {
    FLOTILLA_RETURN_IF_ERROR(partition->MayServe());
    if (before > partition->high_watermark()) {
      return Status(Reason::kOffsetOutOfRange, "the log ends at " + std::to_string(partition->high_watermark().value()) +
                                                   "; it cannot begin at " + std::to_string(before.value()))
          .With("offset", before.value())
          .With("log_start_offset", partition->log_start().value())
          .With("high_watermark", partition->high_watermark().value());
    }
    FLOTILLA_RETURN_IF_ERROR(partition::CheckTrimIsStable(before, partition->transactions()));
    v1::TrimPartitionResponse response;
    response.set_log_start_offset(static_cast<int64_t>(std::max(before, partition->log_start()).value()));
    response.set_high_watermark(static_cast<int64_t>(partition->high_watermark().value()));
    return response;
  }
  trims_.try_emplace(call.id(), call, group);
  partition->Trim(before, call.id(), *this);
  return kDeferred;
}

void PartitionCalls::OnTrimmed(uint64_t token, const Status& status, Offset log_start_offset) {
  member_.executor.Post([this, token, status, log_start_offset] {
    const auto trim = trims_.extract(token);
    if (!trim) return;
    const auto [call, group] = trim.mapped();
    if (!status.ok()) return call.Fail(status);
    v1::TrimPartitionResponse response;
    response.set_log_start_offset(static_cast<int64_t>(log_start_offset.value()));
    if (const partition::Partition* partition = member_.replicas.Find(group)) {
      response.set_high_watermark(static_cast<int64_t>(partition->high_watermark().value()));
    }
    call.RespondWith(response);
  });
}

// --- Quorums and leaders

Reply<v1::GetQuorumResponse> PartitionCalls::Quorum(PendingCall /*call*/, const v1::GetQuorumRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const GroupId group, GroupOrMetadata(request, member_.image()));
  const std::optional<internal::v1::GroupDescription> described = DescribeGroup(member_, group);
  if (!described) return Status(Reason::kNotLeader, "this node does not lead the group");
  return QuorumOf(*described, member_.self);
}

Reply<v1::TransferLeadershipResponse> PartitionCalls::TransferTo(PendingCall call, const v1::TransferLeadershipRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const GroupId group, GroupOrMetadata(request, member_.image()));
  const raft::RaftCore* core = member_.host.Find(group);
  if (core == nullptr || core->role() != raft::Role::kLeader) {
    return Status(Reason::kNotLeader, "this node does not lead the group");
  }
  ReplicaId target = kNoReplica;
  if (request.to_node_id() != 0) {
    for (const ReplicaId& voter : core->configuration().voters) {
      if (voter.node.value() == static_cast<uint64_t>(request.to_node_id())) target = voter;
    }
    FLOTILLA_ASSIGN_OR_RETURN(const metadata::Node* node, FindNode(request.to_node_id(), member_.image()));
    if (node->mode != metadata::NodeMode::kActive && node->id != member_.self) {
      return WrongField("to_node_id",
                        "node " + std::to_string(request.to_node_id()) +
                            " is drained or being decommissioned, and would give the leadership away at once; choose another");
    }
    if (!target.valid()) {
      return WrongField("to_node_id",
                        "node " + std::to_string(request.to_node_id()) + " has no voting replica of it; choose one of its replicas");
    }
  }
  const Transfer transfer{.call = call,
                          .group = group,
                          .target = target.node,
                          .from = core->term(),
                          .until = std::min(call.deadline(), member_.time.In(kTransferTimeout))};
  if (request.validate_only() || target.node == member_.self) return TransferredTo({.node = member_.self, .epoch = core->term()});
  FLOTILLA_RETURN_IF_ERROR(member_.host.TransferLeadership(group, target));
  transfers_.push_back(transfer);
  return kDeferred;
}

void PartitionCalls::OnLeader(GroupId group) {
  const Leader leader = member_.leaders.Of(group);
  transfers_.remove_if([&](const Transfer& transfer) {
    if (transfer.group != group || leader.node.value() == 0 || leader.epoch <= transfer.from) return false;
    transfer.call.RespondWith(TransferredTo(leader));
    return true;
  });
}

void PartitionCalls::Tick() {
  transfers_.remove_if([this](const Transfer& transfer) {
    if (transfer.until > member_.time.now()) return false;
    const std::string message = "node " + std::to_string(transfer.target.value()) +
                                " did not take over in time; it may be too far behind or down; nothing was lost";
    transfer.call.Fail(Status(Reason::kNotCaughtUp, message).With("node_id", transfer.target.value()));
    return true;
  });
}

}  // namespace flotilla::broker
