// One node's Replicas on a disk in memory, with the metadata that a test gives it.
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <span>
#include <string>
#include <variant>
#include <vector>

#include "server/broker/replicas/replicas.h"
#include "tests/raft_node/host_cluster.h"
#include "tests/support/entry_maker.h"
#include "tests/support/manual_clock.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::broker {

inline constexpr GroupId kPartition{1};

class NoNetwork final : public raft::Transport {
 public:
  void Send(raft::Channel, raft::PeerMessage message) override {
    for (const raft::Message& one : message.messages) {
      const auto* reply = std::get_if<raft::VoteReply>(&one.body);
      if (reply != nullptr && reply->granted) ++votes_granted;
    }
  }

  int votes_granted = 0;
};

// Node 1, by itself: nobody answers its messages, so that it leads what it is alone in.
class ReplicasTest : public testing::Test {
 protected:
  using Image = metadata::Shared<metadata::Image>;

  ReplicasTest() {
    scene_.Found({.nodes = 4});
    Boot();
  }
  ~ReplicasTest() override { Kill(); }

  // --- the process
  void Boot() {
    store_ = *storage::MemoryStore::Open(disk_);
    raft::HostOptions options;
    options.node = NodeId{1};
    options.boot = ++boots_;
    host_ = std::make_unique<raft::RaftHost>(options, executor_, readers_, *store_, network_, Random(boots_));
    leaders_ = std::make_unique<LeaderTable>();
    replicas_ = std::make_unique<Replicas>(
        Replicas::Surroundings{
            .host = *host_,
            .store = *store_,
            .executor = executor_,
            .readers = readers_,
            .time = time_,
            .leaders = *leaders_,
            .compare = [this](GroupId, std::function<void(const Status&)> done) { comparisons_.push_back(std::move(done)); }},
        NodeId{1}, partition::PartitionOptions{});
  }
  void Kill() {
    comparisons_.clear();
    replicas_.reset();
    host_.reset();
    while (executor_.RunOne() || readers_.RunOne()) {
    }
    leaders_.reset();
    store_.reset();
  }
  void Restart() {
    Kill();
    disk_.PowerCut(0);
    Boot();
  }
  void Settle() {
    while (executor_.RunOne() || readers_.RunOne() || store_->SyncOnce() || AnswerComparison()) {
    }
  }
  bool AnswerComparison() {
    if (comparisons_.empty() || !leaders_answer_) return false;
    const auto done = std::move(comparisons_.back());
    comparisons_.pop_back();
    done(*leaders_answer_);
    return true;
  }
  void Ticks(uint64_t count) {
    for (; count > 0; --count) {
      host_->Tick();
      time_.Advance(host_->now());
      replicas_->Tick();
      Settle();
    }
  }
  // As a node that has been up for a while.
  void BeginAndConfirm() {
    replicas_->Begin(scene_.shared());
    replicas_->Confirm();
    Settle();
  }
  void Follow() {
    replicas_->Follow(scene_.shared());
    Settle();
  }

  // --- the metadata
  void Create(uint64_t replication_factor) {
    // On the nodes with the lowest ids.
    scene_.Replay(CreationOf(replication_factor));
  }
  static std::vector<metadata::Record> CreationOf(uint64_t replication_factor) {
    std::vector<metadata::Record> records(2);
    auto& topic = *records[0].mutable_topic_created();
    const Uuid id = metadata::UuidOf(77);
    topic.set_topic_id(std::string(id.bytes()));
    topic.set_namespace_("default");
    topic.set_name("orders");
    topic.set_partition_count(1);
    topic.set_replication_factor(static_cast<uint32_t>(replication_factor));
    auto& partition = *records[1].mutable_partition_created();
    partition.set_topic_id(std::string(id.bytes()));
    partition.set_group_id(kPartition.value());
    for (uint64_t node = 1; node <= replication_factor; ++node) partition.add_replicas()->set_node_id(node);
    return records;
  }
  void Delete() {
    metadata::Record out;
    out.mutable_topic_deleted()->set_topic_id(std::string(metadata::UuidOf(77).bytes()));
    scene_.Replay({out});
  }
  void Retarget(const std::vector<ReplicaId>& replicas, metadata::record::MoveCause cause = metadata::record::MOVE_CAUSE_REQUESTED) {
    metadata::Record out;
    auto& target = *out.mutable_replicas_retargeted();
    target.set_group_id(kPartition.value());
    target.set_placement_epoch(++epoch_);
    for (const ReplicaId& id : replicas) {
      auto& replica = *target.add_replicas();
      replica.set_node_id(id.node.value());
      replica.set_incarnation(id.incarnation);
    }
    target.set_preferred_leader(replicas.front().node.value());
    target.set_cause(cause);
    scene_.Replay({out});
  }
  void ChooseSurvivor(const ReplicaId& kept, uint64_t next_incarnation) {
    metadata::Record out;
    auto& chosen = *out.mutable_survivor_chosen();
    chosen.set_group_id(kPartition.value());
    chosen.set_placement_epoch(++epoch_);
    chosen.mutable_kept()->set_node_id(kept.node.value());
    chosen.mutable_kept()->set_incarnation(kept.incarnation);
    chosen.set_next_incarnation(next_incarnation);
    scene_.Replay({out});
  }
  void SettleTarget() {
    metadata::Record out;
    out.mutable_replicas_settled()->set_group_id(kPartition.value());
    out.mutable_replicas_settled()->set_placement_epoch(epoch_);
    scene_.Replay({out});
  }

  // Node 2 leads and has another life of the replica here for a member.
  void HearALeaderSpeakTo(const ReplicaId& life) {
    raft::PeerMessage message{.from = NodeId{2}, .to = NodeId{1}};
    message.messages.push_back({.group = kPartition, .from = On(2), .to = life, .term = Term{5}, .body = raft::AppendRequest{}});
    host_->Receive(std::move(message));
    Settle();
  }

  void HearFromNode2(Term term, const auto& body) {
    raft::PeerMessage message{.from = NodeId{2}, .to = NodeId{1}};
    message.messages.push_back({.group = kPartition, .from = On(2), .to = On(1), .term = term, .body = body});
    replicas_->Receive(std::move(message));
    Settle();
  }
  bool GrantsPreVote() {
    network_.votes_granted = 0;
    HearFromNode2(Term{5}, raft::VoteRequest{.pre_vote = true, .campaign_term = Term{6}, .last = {}});
    return network_.votes_granted != 0;
  }
  void RestartUnconfirmedWithAReplica() {
    Create(3);
    BeginAndConfirm();
    Restart();
    replicas_->Begin(scene_.shared());
    Ticks(50);
  }

  // --- what is there
  // "1", "1.2"; "none".
  std::string Stored() {
    const auto state = store_->Load(kPartition);
    return state.ok() ? "1." + std::to_string(state->identity.self.incarnation) : "none";
  }
  std::string Members() {
    const raft::RaftCore* core = host_->Find(kPartition);
    return core == nullptr ? "not open" : ToString(core->configuration());
  }
  bool Open() { return replicas_->Find(kPartition) != nullptr; }

  static ReplicaId On(uint64_t node, uint64_t life = 0) { return {NodeId{node}, life}; }

  metadata::Scene scene_;
  storage::MemoryDisk disk_;
  ManualClock clock_;
  TickClock time_{clock_, std::chrono::milliseconds(50)};
  NoNetwork network_;
  raft::ManualExecutor executor_;
  raft::ManualExecutor readers_;
  std::unique_ptr<storage::MemoryStore> store_;
  std::unique_ptr<raft::RaftHost> host_;
  std::unique_ptr<LeaderTable> leaders_;
  std::unique_ptr<Replicas> replicas_;
  std::vector<std::function<void(const Status&)>> comparisons_;
  std::optional<Status> leaders_answer_ = Status();  // nothing: the partition has no leader
  uint64_t boots_ = 0;
  uint64_t epoch_ = 0;
};

}  // namespace flotilla::broker
