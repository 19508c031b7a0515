// Online migration between the classic protocol and KIP-848, as scenes between a coordinator and members of both protocols.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/coordinator/groups/classic_group.h"
#include "server/coordinator/groups/embedded_protocol.h"
#include "server/coordinator/groups/limits.h"
#include "tests/unit/coordinator/consumer_scene.h"

namespace flotilla::groups {
namespace {

using namespace std::string_literals;

// A classic consumer of the topic "orders". An eager one gives up its partitions before it joins.
struct ClassicConsumer {
  enum class Next : uint8_t { kJoin, kSync, kHeartbeat };

  std::string id;
  std::string instance = {};
  bool cooperative = true;
  std::vector<std::string> protocols = {"range"};
  Next next = Next::kJoin;
  bool is_new = true;
  v1::JoinClassicResponse joined = {};
  PartitionIds owned = {};

  MemberIdentity identity() const { return {.member = id, .instance = instance}; }
};

class MigrationScene : public ConsumerCoordinator {
 public:
  explicit MigrationScene(feature::Feature newest = feature::kGroupMigration) : ConsumerCoordinator(newest) {}

  ClassicGroup Classic() {
    group().Expire(now());
    return ClassicGroup(group());
  }
  static std::string Encoded(const PartitionIds& partitions) {
    std::set<uint32_t> numbers;
    for (const PartitionId& id : partitions) numbers.insert(id.partition);
    return EncodeAssignment({{"orders", numbers}});
  }
  // The partitions of an assignment have the encoding of a subscription's owned partitions.
  static std::string Subscription(const std::string& assignment) {
    return "\0\1\0\0\0\1\0\6orders\xff\xff\xff\xff"s + assignment.substr(2, assignment.size() - 6);
  }
  PartitionIds OwnedIn(const std::string& subscription) const {
    PartitionsByTopic by_topic = DecodeOwnedPartitions(subscription).value();
    PartitionIds partitions;
    for (const uint32_t number : by_topic["orders"]) partitions.insert(Partition(number));
    return partitions;
  }

  static ClassicJoin JoinCallOf(const ClassicConsumer& consumer) {
    ClassicJoin call{.member = {}, .protocol_type = "consumer", .new_member = consumer.is_new};
    call.member.set_member(consumer.id);
    call.member.set_instance(consumer.instance);
    call.member.set_session_ms(kConsumerSession / std::chrono::milliseconds(1));
    call.member.set_rebalance_timeout_ms(kConsumerRebalanceTimeout / std::chrono::milliseconds(1));
    call.member.add_topics("orders");
    call.member.mutable_classic()->set_subscription_known(true);
    for (const std::string& name : consumer.protocols) {
      internal::v1::ClassicProtocolRow& protocol = *call.member.mutable_classic()->add_protocols();
      protocol.set_name(name);
      protocol.set_metadata(Subscription(Encoded(consumer.owned)));
    }
    return call;
  }
  // A leader assigns round-robin, and withholds the partitions that another member owns.
  ClassicSync SyncCallOf(const ClassicConsumer& consumer) const {
    ClassicSync call{.from = consumer.identity(), .generation = consumer.joined.generation(), .protocol = consumer.joined.protocol()};
    const auto& members = consumer.joined.members();
    for (uint32_t number = 0; !members.empty() && number < topics().at("orders").partitions; ++number) {
      const std::string& target = members[static_cast<int>(number) % members.size()].member();
      const auto owns = [&](const auto& other) {
        return other.member() != target && OwnedIn(other.metadata()).contains(Partition(number));
      };
      if (std::none_of(members.begin(), members.end(), owns)) call.assignments[target].partitions.insert(Partition(number));
    }
    for (const v1::ClassicMember& member : members) {
      call.assignments[member.member()].bytes = Encoded(call.assignments[member.member()].partitions);
    }
    return call;
  }

  // Sends the consumer's next request. A pending request is repeated in the next step.
  Status Step(ClassicConsumer& consumer) {
    using Next = ClassicConsumer::Next;
    Status status = consumer.next == Next::kJoin   ? Join(consumer)
                    : consumer.next == Next::kSync ? Sync(consumer)
                                                   : Classic().Heartbeat(consumer.identity(), consumer.joined.generation(), now());
    if (!status.ok()) consumer.next = Next::kJoin;
    return status;
  }
  Status Step(KafkaConsumer& consumer) {
    consumer.FinishRevocation();
    const Result<ConsumerAssignment> response = Heartbeat(consumer.NextCall());
    consumer.Receive(response);
    return response.status();
  }
  template <typename... Consumers>
  void Settle(Consumers&... consumers) {
    for (int round = 0; round < 16; ++round) ((void)Step(consumers), ...);
    EXPECT_TRUE((Step(consumers).ok() && ...));
  }

 private:
  Status Join(ClassicConsumer& consumer) {
    if (!consumer.cooperative) consumer.owned.clear();
    FLOTILLA_RETURN_IF_ERROR(Classic().Join(JoinCallOf(consumer), now()));
    consumer.is_new = false;
    FLOTILLA_ASSIGN_OR_RETURN(consumer.joined, ClassicGroup(group()).JoinResponse(consumer.identity()));
    if (!consumer.joined.pending()) consumer.next = ClassicConsumer::Next::kSync;
    return {};
  }
  Status Sync(ClassicConsumer& consumer) {
    FLOTILLA_RETURN_IF_ERROR(Classic().Sync(SyncCallOf(consumer), now()));
    FLOTILLA_ASSIGN_OR_RETURN(const v1::SyncClassicResponse synced,
                              ClassicGroup(group()).SyncResponse(consumer.identity(), consumer.joined.generation()));
    if (synced.pending()) return {};
    EXPECT_EQ(synced.protocol(), consumer.joined.protocol());
    const PartitionIds assigned = OwnedIn(Subscription(synced.assignment()));
    const bool revokes = !std::ranges::includes(assigned, consumer.owned);
    consumer.owned = assigned;
    consumer.next = revokes ? ClassicConsumer::Next::kJoin : ClassicConsumer::Next::kHeartbeat;
    return {};
  }
};

class ClassicMigrationTest : public testing::Test, protected MigrationScene {
 protected:
  Status CommitAs(const ClassicConsumer& consumer, int32_t generation, const PartitionId& partition) {
    return ConsumerGroup(group()).AcceptCommit(consumer.identity(), generation, {{partition, {.next = Offset{7}}}}, now());
  }

  ClassicConsumer classic_{.id = "classic"};
  ClassicConsumer second_{.id = "second"};
  KafkaConsumer modern_{.id = "modern"};
};

TEST(EmbeddedProtocolTest, AnAssignmentHasKafkasEncoding) {
  const std::string bytes = "\0\0\0\0\0\1\0\1t\0\0\0\2\0\0\0\3\0\0\1\0\xff\xff\xff\xff"s;
  EXPECT_EQ(EncodeAssignment({{"t", {3, 256}}}), bytes);
  EXPECT_TRUE(IsPlainAssignment(bytes));
  for (size_t size = 0; size < bytes.size(); ++size) EXPECT_FALSE(IsPlainAssignment(bytes.substr(0, size))) << size;
}

TEST(EmbeddedProtocolTest, ASubscriptionHasOwnedPartitionsFromVersion1On) {
  const std::string fields = "\0\0\0\1\0\1t\0\0\0\2ud\0\0\0\1\0\1t\0\0\0\1\0\0\0\5"s;
  EXPECT_EQ(DecodeOwnedPartitions("\0\0"s + fields), PartitionsByTopic());
  EXPECT_EQ(DecodeOwnedPartitions("\0\x09"s + fields + "later fields"), (PartitionsByTopic{{"t", {5}}}));
  for (size_t size = 0; size < fields.size(); ++size) EXPECT_FALSE(DecodeOwnedPartitions("\0\1"s + fields.substr(0, size))) << size;
}

TEST_F(ClassicMigrationTest, ACooperativeMemberKeepsARevokedPartitionUntilItRejoinsWithoutIt) {
  Settle(classic_);
  ASSERT_TRUE(Step(modern_).ok());
  EXPECT_FALSE(group().IsActiveClassic());
  EXPECT_EQ(RefusalOf(Step(classic_)), Refusal::kRebalanceInProgress);
  ASSERT_TRUE(Step(classic_).ok() && Step(classic_).ok());
  EXPECT_EQ(classic_.owned.size(), 2U);
  Settle(modern_);
  EXPECT_EQ(modern_.owned.size(), 0U);
  Settle(classic_, modern_);
  EXPECT_EQ(modern_.owned.size(), 2U);
}

TEST_F(ClassicMigrationTest, AnEagerMemberReleasesInOneRejoin) {
  classic_.cooperative = false;
  Settle(classic_);
  Settle(modern_);
  EXPECT_EQ(RefusalOf(Step(classic_)), Refusal::kRebalanceInProgress);
  ASSERT_TRUE(Step(classic_).ok() && Step(classic_).ok());
  Settle(modern_);
  EXPECT_EQ(classic_.owned.size(), 2U);
  EXPECT_EQ(modern_.owned.size(), 2U);
}

TEST_F(ClassicMigrationTest, AnUpgradeDuringARebalanceKeepsTheOwnersAndTheSelectedProtocol) {
  classic_.protocols = {"sticky", "range"};
  Settle(classic_);
  ASSERT_TRUE(Step(second_).ok());
  EXPECT_EQ(RefusalOf(Step(classic_)), Refusal::kRebalanceInProgress);
  ASSERT_TRUE(Step(classic_).ok() && Step(second_).ok() && Step(second_).ok());
  Settle(modern_);
  EXPECT_EQ(modern_.owned.size(), 0U);
  EXPECT_EQ(RefusalOf(Classic().SyncResponse(second_.identity(), second_.joined.generation()).status()), Refusal::kRebalanceInProgress);
  EXPECT_EQ(classic_.joined.protocol(), "range");
  EXPECT_TRUE(Step(classic_).ok());
  EXPECT_EQ(classic_.owned.size(), 2U);
}

TEST_F(ClassicMigrationTest, ADelayedJoinReleasesNothing) {
  const ClassicJoin delayed = JoinCallOf({.id = classic_.id, .is_new = false});
  Settle(classic_);
  Settle(modern_);
  ASSERT_TRUE(Classic().Join(delayed, now()).ok());
  Settle(modern_);
  EXPECT_EQ(modern_.owned.size(), 0U);
}

TEST_F(ClassicMigrationTest, AFailoverStartsNoRebalanceAndAStableHeartbeatWritesNothing) {
  Settle(modern_);
  Settle(classic_, modern_);
  FailOver();
  EXPECT_TRUE(Step(classic_).ok());
  EXPECT_FALSE(group().changed());
  EXPECT_EQ(classic_.owned.size(), 2U);
}

TEST_F(ClassicMigrationTest, ACommitNeedsTheGenerationAndNoPartitionOfAnotherMember) {
  Settle(classic_);
  const int32_t generation = classic_.joined.generation();
  Settle(modern_, classic_);
  EXPECT_TRUE(CommitAs(classic_, generation, *classic_.owned.begin()).ok());
  EXPECT_EQ(RefusalOf(CommitAs(classic_, generation + 1, *classic_.owned.begin())), Refusal::kIllegalGeneration);
  EXPECT_EQ(RefusalOf(CommitAs(classic_, generation, *modern_.owned.begin())), Refusal::kIllegalGeneration);
}

TEST_F(ClassicMigrationTest, TheLastLeaveDowngradesAndMembersCommitUntilTheyRejoin) {
  Settle(modern_);
  Settle(classic_, second_, modern_);
  group().Overwrite({{Partition(0), {.next = Offset{7}}}}, now());
  ASSERT_TRUE(Leave(modern_, false).ok());
  EXPECT_EQ(RefusalOf(Step(classic_)), Refusal::kRebalanceInProgress);
  FailOver();
  ASSERT_TRUE(group().IsActiveClassic());
  EXPECT_TRUE(Classic().AcceptCommit(second_.identity(), second_.joined.generation(), now()).ok());
  Settle(classic_, second_);
  EXPECT_GT(classic_.joined.generation(), modern_.epoch);
  EXPECT_EQ(classic_.owned, (PartitionIds{Partition(0), Partition(2)}));
  EXPECT_EQ(group().partitions().at(Partition(0)).next, Offset{7});
}

TEST_F(ClassicMigrationTest, AClassicMemberThatDoesNotRejoinInTimeIsRemoved) {
  Settle(classic_);
  Settle(modern_);
  EXPECT_EQ(RefusalOf(Step(classic_)), Refusal::kRebalanceInProgress);
  Wait(kConsumerRebalanceTimeout);
  EXPECT_TRUE(group().members().contains(classic_.id));
  Wait(std::chrono::milliseconds(1));
  Settle(modern_);
  EXPECT_EQ(modern_.owned.size(), 4U);
}

TEST_F(ClassicMigrationTest, AStaticMemberKeepsItsPartitionsInBothDirections) {
  classic_.instance = modern_.instance = "pod-0";
  KafkaConsumer other{.id = "other"};
  Settle(classic_);
  Settle(other, classic_);
  ASSERT_TRUE(Step(modern_).ok());
  EXPECT_EQ(modern_.owned, classic_.owned);
  EXPECT_EQ(RefusalOf(Step(classic_)), Refusal::kMemberReplaced);

  second_.instance = "pod-0";
  ASSERT_TRUE(Step(second_).ok() && Step(second_).ok());
  EXPECT_EQ(second_.owned, classic_.owned);
  EXPECT_EQ(RefusalOf(Step(modern_)), Refusal::kMemberReplaced);
  EXPECT_EQ(RefusalOf(Step(modern_)), Refusal::kMemberReplaced) << "it has rejoined with epoch 0";
}

TEST_F(ClassicMigrationTest, AClassicMemberRejoinsForANewPartitionAndADeletedTopic) {
  modern_.topics = {};
  Settle(modern_);
  Settle(classic_);
  AddPartition("orders");
  Settle(classic_);
  EXPECT_EQ(classic_.owned.size(), 5U);
  EXPECT_FALSE(group().partitions().at(Partition(4)).next);
  DeleteTopic("orders");
  EXPECT_EQ(RefusalOf(Step(classic_)), Refusal::kRebalanceInProgress);
}

TEST_F(ClassicMigrationTest, AnotherProtocolTypeNeitherJoinsNorIsUpgraded) {
  ClassicJoin connect = JoinCallOf(classic_);
  connect.protocol_type = "connect";
  Settle(modern_);
  EXPECT_EQ(RefusalOf(Classic().Join(connect, now())), Refusal::kInconsistentGroupProtocol);
  ASSERT_TRUE(Leave(modern_, false).ok());
  ASSERT_TRUE(Classic().Join(connect, now()).ok());
  modern_.Reset();
  EXPECT_EQ(RefusalOf(Step(modern_)), Refusal::kInconsistentGroupProtocol);
}

TEST_F(ClassicMigrationTest, ClassicMembersOfAConsumerGroupShareAProtocol) {
  Settle(modern_, classic_);
  second_.protocols = {"sticky"};
  EXPECT_EQ(RefusalOf(Step(second_)), Refusal::kInconsistentGroupProtocol);
}

TEST_F(ClassicMigrationTest, UserDataInAnAssignmentPreventsTheUpgrade) {
  ASSERT_TRUE(Step(classic_).ok());
  ClassicSync sync = SyncCallOf(classic_);
  sync.assignments[classic_.id].bytes = "\0\0\0\0\0\0\0\0\0\5tasks"s;
  ASSERT_TRUE(Classic().Sync(sync, now()).ok());
  EXPECT_EQ(RefusalOf(Step(modern_)), Refusal::kInconsistentGroupProtocol);
}

TEST_F(ClassicMigrationTest, TheUserDataOfTheCooperativeStickyAssignorDoesNotPreventTheUpgrade) {
  classic_.protocols = {"cooperative-sticky"};
  ASSERT_TRUE(Step(classic_).ok());
  ClassicSync sync = SyncCallOf(classic_);
  sync.assignments[classic_.id].bytes = "\0\0\0\0\0\0\0\0\0\5owned"s;
  ASSERT_TRUE(Classic().Sync(sync, now()).ok());
  EXPECT_TRUE(Step(modern_).ok());
  EXPECT_FALSE(group().IsActiveClassic());
}

TEST_F(ClassicMigrationTest, AJoinOverTheLimitLeavesTheClassicGroupStable) {
  Settle(classic_);
  CreateTopic("huge", limits::kPartitionsMax);
  modern_.topics = {"huge"};
  EXPECT_EQ(Step(modern_).reason(), Reason::kLimitExceeded);
  EXPECT_TRUE(group().IsActiveClassic());
  EXPECT_TRUE(Step(classic_).ok());
}

TEST(MigrationLevelTest, NeitherDirectionWorksBelowTheFeatureLevel) {
  ClassicConsumer classic{.id = "classic"};
  KafkaConsumer modern{.id = "modern"};
  MigrationScene up(feature::kRangeAssignor);
  up.Settle(classic);
  EXPECT_EQ(RefusalOf(up.Step(modern)), Refusal::kInconsistentGroupProtocol);
  MigrationScene down(feature::kRangeAssignor);
  down.Settle(modern);
  classic = {.id = "classic"};
  EXPECT_EQ(RefusalOf(down.Step(classic)), Refusal::kInconsistentGroupProtocol);
}

// Three processes restart with a random protocol at any point of a rebalance, with lost responses, delayed syncs and failovers.
class RandomMigration : public MigrationScene {
 public:
  explicit RandomMigration(uint64_t seed) : chance_(seed) {
    for (size_t i = 0; i < processes_.size(); ++i) Start(i);
  }

  void RandomStep() {
    const size_t i = chance_.Below(processes_.size());
    switch (chance_.Below(24)) {
      case 0: return FailOver();
      case 1: return Restart(i);
      case 2: return chance_.OneIn(4) ? AddPartition("orders") : void();
      case 3: return DeliverDelayedSync();
      case 4: return LoseResponse(processes_[i]);
      default: return Send(processes_[i]);
    }
  }
  void RoundWithoutFaults() {
    for (Process& process : processes_) Send(process);
  }
  std::map<PartitionId, int> Owners() const {
    std::map<PartitionId, int> owners;
    for (const Process& process : processes_) {
      for (const PartitionId& id : process.is_classic ? process.classic.owned : process.modern.owned) ++owners[id];
    }
    return owners;
  }
  bool AllAreClassic() const { return std::ranges::all_of(processes_, &Process::is_classic); }

 private:
  struct Process {
    bool is_classic = false;
    ClassicConsumer classic;
    KafkaConsumer modern;
  };

  void Start(size_t i) {
    const std::string id = "member-" + std::to_string(++started_);
    const std::string instance = i == 0 ? "pod-0" : "";
    processes_[i] = {.is_classic = !chance_.OneIn(3),
                     .classic = {.id = id, .instance = instance, .cooperative = !chance_.OneIn(3)},
                     .modern = {.id = id, .instance = instance}};
  }
  void Restart(size_t i) {
    const Process& process = processes_[i];
    if (!process.is_classic) EXPECT_TRUE(Leave(process.modern, true).ok());
    if (process.is_classic && process.classic.instance.empty()) group().RemoveKafkaMembers({process.classic.identity()}, now());
    Start(i);
  }
  void Send(Process& process) {
    if (process.is_classic && process.classic.next == ClassicConsumer::Next::kSync) delayed_.push_back(SyncCallOf(process.classic));
    const Status status = process.is_classic ? Step(process.classic) : Step(process.modern);
    const bool rejoins = RefusalOf(status) == Refusal::kRebalanceInProgress || RefusalOf(status) == Refusal::kIllegalGeneration;
    EXPECT_TRUE(status.ok() || rejoins) << status.ToString();
  }
  void LoseResponse(Process& process) {
    if (!process.is_classic) return;
    if (!process.classic.cooperative && process.classic.next == ClassicConsumer::Next::kJoin) process.classic.owned.clear();
    ClassicConsumer copy = process.classic;
    (void)Step(copy);
  }
  void DeliverDelayedSync() {
    if (!delayed_.empty()) (void)Classic().Sync(delayed_[chance_.Below(delayed_.size())], now());
  }

  Random chance_;
  std::array<Process, 3> processes_;
  std::vector<ClassicSync> delayed_;
  int started_ = 0;
};

// No time passes, so no timeout hides a rebalance that is stuck.
TEST(RandomMigrationTest, NoPartitionHasTwoOwnersAndEveryRebalanceEnds) {
  const auto has_one_owner = testing::Each(testing::Pair(testing::_, 1));
  for (uint64_t seed = 1; seed <= 300; ++seed) {
    RandomMigration scene(seed);
    for (int step = 0; step < 500; ++step) {
      scene.RandomStep();
      ASSERT_THAT(scene.Owners(), has_one_owner) << "seed " << seed << ", step " << step;
    }
    for (int round = 0; round < 30; ++round) {
      scene.RoundWithoutFaults();
      ASSERT_THAT(scene.Owners(), has_one_owner) << "seed " << seed << ", round " << round;
    }
    ASSERT_EQ(scene.group().IsActiveClassic(), scene.AllAreClassic()) << "seed " << seed;
    // In a classic group it is the leader that watches for new partitions, which this one does not.
    ASSERT_GE(scene.Owners().size(), scene.AllAreClassic() ? 4 : scene.topics().at("orders").partitions) << "seed " << seed;
  }
}

}  // namespace
}  // namespace flotilla::groups
