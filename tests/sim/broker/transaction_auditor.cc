#include "tests/sim/broker/transaction_auditor.h"

#include <algorithm>
#include <array>
#include <iterator>
#include <utility>
#include <vector>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::sim::broker {

void TransactionAuditor::Start() { CreateTopic(0); }

void TransactionAuditor::CreateTopic(size_t index) {
  static constexpr std::array<const char*, 3> kTopics = {kInputTopic, kOutputTopic, kCompactedTopic};
  if (index == kTopics.size()) {
    facts_.topics_exist = true;
    CheckReplicas();
    return AwaitRecords();
  }
  if (stopped_) {
    facts_.finished = true;
    return;
  }
  const std::string name = kTopics.at(index);
  const int32_t partitions = name == kCompactedTopic ? 1 : kPartitions;
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(name);
  request.set_partition_count(partitions);
  request.set_replication_factor(3);
  request.set_request_id(name);
  (*request.mutable_config())["transactions"] = "true";
  if (name == kCompactedTopic) (*request.mutable_config())["cleanup"] = "compact";
  Call<v1::CreateTopicResponse>("AdminService/CreateTopic", request, [=, this](const auto& outcome, const auto& created) {
    // There is no cluster yet, or its feature level is too low.
    if (!outcome.ok()) return Soon(std::bind_front(&TransactionAuditor::CreateTopic, this, index));
    for (int32_t i = 0; i < partitions; ++i) {
      world_.other_partitions.emplace_back(created.topic().topic().topic_id(), i);
      Follow({name, i}, 0);
    }
    CreateTopic(index + 1);
  });
}

void TransactionAuditor::Follow(const TransactionLedger::TopicPartition& partition, int64_t offset) {
  if (facts_.finished) return;
  Fetch(partition, offset, [this, partition, offset](const std::optional<Fetched>& fetched) {
    int64_t next = fetched ? fetched->next_offset : offset;
    // Another leader must return the same records.
    // Tiny objects end each fetch, so this reader would never arrive.
    if (random_.OneIn(10) && !(stopped_ && world_.swarm().tiering))
      next = static_cast<int64_t>(random_.Below(static_cast<uint64_t>(next) + 1));
    Soon(std::bind_front(&TransactionAuditor::Follow, this, partition, next));
  });
}

// --- Replicas

void TransactionAuditor::CheckReplicas() {
  if (facts_.finished) return;
  unsettled_replica_.clear();
  const metadata::Image& image = *world_.moves().newest();
  for (const std::string name : {kInputTopic, kOutputTopic, kCompactedTopic}) {
    for (const auto& placement : image.FindTopic(metadata::kDefaultNamespace, name)->partitions) {
      std::vector<partition::AbortedTransactions> aborted;
      for (const auto& machine : world_.machines()) {
        const bool usable = machine->serving() && machine->sound() && !machine->removed();
        const partition::Partition* replica = usable ? machine->broker().PartitionOf(placement->group) : nullptr;
        if (replica == nullptr || !replica->fault().ok()) continue;
        if (replica->transactions().open_count() != 0) unsettled_replica_ = "a replica of " + name + " has an open transaction";
        // A compacted or tiered log is truncated, so a new replica does not pass through the same states.
        if (name == kCompactedTopic || world_.swarm().tiering) continue;
        CheckReplica(placement->group, *replica);
        aborted.push_back(replica->transactions().AbortedIn(Offset{0}, Offset{UINT64_MAX}));
      }
      if (std::unique(aborted.begin(), aborted.end()) - aborted.begin() > 1) {
        unsettled_replica_ = "the replicas of " + name + " have different aborted transactions";
      }
    }
  }
  Soon([this] { CheckReplicas(); });
}

void TransactionAuditor::CheckReplica(GroupId group, const partition::Partition& replica) {
  const ReplicaState state{.last_stable_offset = replica.last_stable_offset(), .open = replica.transactions().Open()};
  std::map<LogIndex, ReplicaState>& states = states_[group];
  const auto known = states.emplace(replica.status().applied, state).first;
  if (known->second != state) {
    world_.verdict().Violated("replicas agree on transactions", "group ", group, " at index ", known->first, " has last stable offsets ",
                              known->second.last_stable_offset, " and ", state.last_stable_offset);
  }
  const bool below_earlier = known != states.begin() && state.last_stable_offset < std::prev(known)->second.last_stable_offset;
  const bool above_later = std::next(known) != states.end() && state.last_stable_offset > std::next(known)->second.last_stable_offset;
  if (below_earlier || above_later) {
    world_.verdict().Violated("the last stable offset never decreases", "group ", group, " at index ", known->first);
  }
}

// --- The final checks

void TransactionAuditor::StillMissing(std::string what) {
  missing_ = std::move(what);
  if (!facts_.finished) Soon([this] { AwaitRecords(); });
}

// If the checks started over after each failed call, they would rarely all pass in a row.
void TransactionAuditor::RepeatStep(std::string what, std::function<void()> step) {
  missing_ = std::move(what);
  if (!facts_.finished) Soon(std::move(step));
}

void TransactionAuditor::AwaitRecords() {
  if (!stopped_ || facts_.input_writers != 0) return StillMissing("a transactional writer has not finished");
  if (std::string record = ledger_.MissingRecord(); !record.empty()) return StillMissing(std::move(record));
  AwaitGroup(kCommitGroup);
}

void TransactionAuditor::AwaitGroup(const std::string& group) {
  v1::GetOffsetsRequest request;
  request.set_group(group);
  Call<v1::GetOffsetsResponse>("GroupService/GetOffsets", request, [this, group](const auto& outcome, const auto& response) {
    if (!outcome.ok() && !Is(outcome, v1::ERROR_REASON_CONSUMER_GROUP_NOT_FOUND))
      return RepeatStep("GetOffsets fails: " + outcome.ToString(), std::bind_front(&TransactionAuditor::AwaitGroup, this, group));
    if (!response.pending().empty()) return StillMissing("group " + group + " has pending offsets");
    std::map<int32_t, int64_t> committed;
    for (const v1::GroupOffset& offset : response.offsets()) committed[offset.partition()] = offset.offset();
    for (int32_t i = 0; i < kPartitions; ++i) {
      std::string output = ledger_.MissingOutput(group, {kInputTopic, i}, committed[i]);
      if (!output.empty()) return StillMissing(std::move(output));
    }
    if (group == kCommitGroup) return AwaitGroup(kProducerGroup);
    facts_.input_processed = true;
    LookUpKeys({facts_.keys.begin(), facts_.keys.end()});
  });
}

void TransactionAuditor::LookUpKeys(const std::vector<std::string>& keys) {
  if (keys.empty()) return AwaitNoTransactions();
  Lookup(keys.back(), [this, keys](bool succeeded) {
    if (succeeded) return LookUpKeys({keys.begin(), keys.end() - 1});
    RepeatStep("a transactional key cannot be looked up", std::bind_front(&TransactionAuditor::LookUpKeys, this, keys));
  });
}

void TransactionAuditor::AwaitNoTransactions() {
  const auto on_response = [this](const CallOutcome& outcome, const v1::ListTransactionsResponse& response) {
    if (!outcome.ok()) return RepeatStep("ListTransactions fails: " + outcome.ToString(), [this] { AwaitNoTransactions(); });
    if (!response.transactions().empty()) return StillMissing("unfinished: " + response.transactions(0).ShortDebugString());
    if (!unsettled_replica_.empty()) return StillMissing(unsettled_replica_);
    ReadCompactedTopic(0, {});
  };
  Call<v1::ListTransactionsResponse>("TransactionService/ListTransactions", v1::ListTransactionsRequest(), on_response);
}

void TransactionAuditor::ReadCompactedTopic(int64_t offset, const std::map<std::string, uint64_t>& values) {
  Fetch({kCompactedTopic, 0}, offset, [this, offset, values](const std::optional<Fetched>& fetched) {
    if (!fetched) {
      return RepeatStep("the compacted topic of the transactions cannot be read",
                        std::bind_front(&TransactionAuditor::ReadCompactedTopic, this, offset, values));
    }
    std::map<std::string, uint64_t> latest = fetched->values;
    latest.insert(values.begin(), values.end());
    if (fetched->next_offset < fetched->high_watermark) return ReadCompactedTopic(fetched->next_offset, latest);
    if (std::string record = ledger_.MissingRecord(); !record.empty()) return StillMissing(std::move(record));
    for (const std::string& key : facts_.keys) ledger_.LookedUp(key, ledger_.LatestCommitted(key), latest[key]);
    world_.tally().Add("transactions audited");
    facts_.finished = true;
  });
}

}  // namespace flotilla::sim::broker
