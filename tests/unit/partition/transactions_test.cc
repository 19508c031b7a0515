// Transactions in a replicated partition: markers, read-committed fetches, deduplication, retention and recovery.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

class PartitionTransactionsTest : public testing::Test {
 protected:
  static constexpr TransactionId kFirst{11};
  static constexpr TransactionId kSecond{12};
  static constexpr TransactionId kNone{};

  void Start(uint64_t nodes = 1, PartitionCluster::Options options = {}) {
    options.config.transactions = true;
    cluster_ = std::make_unique<PartitionCluster>(nodes, options);
    leader_ = cluster_->WaitForLeader();
  }
  Partition& leader() { return cluster_->partition(leader_); }
  void MoveLeadership(uint64_t to) {
    ASSERT_TRUE(cluster_->host(leader_).TransferLeadership(kGroup, {NodeId{to}, 1}).ok());
    cluster_->Ticks(10);
    leader_ = cluster_->WaitForLeader();
    ASSERT_EQ(leader_, to);
  }
  void Restart() {
    cluster_->Restart(leader_);
    leader_ = cluster_->WaitForLeader();
  }

  static ProduceCall BatchIn(TransactionId id, const std::string& set = SetOf(1)) { return {.batch = Prepared(set), .transaction = id}; }
  static ProduceCall SequenceIn(TransactionId id, uint64_t sequence, uint64_t producer_id = 5) {
    ProduceCall call = BatchIn(id);
    call.producer = {.producer_id = producer_id, .base_sequence = sequence, .scope = SequenceScope::kPartition};
    return call;
  }
  std::string Outcome(uint64_t token) {
    cluster_->Settle();
    return cluster_->Produced(leader_, token);
  }
  std::string Produce(ProduceCall call) { return Outcome(cluster_->Produce(leader_, std::move(call))); }
  void Append(TransactionId id, const std::string& set = SetOf(1)) { ASSERT_THAT(Produce(BatchIn(id, set)), testing::StartsWith("OK")); }

  uint64_t SendMarker(TransactionId id, TransactionOutcome outcome) {
    const uint64_t token = ++marker_token_;
    const Status taken = leader().WriteMarkers({TransactionMarker{id, outcome}}, raft::kNever, token, cluster_->node(leader_).sinks);
    EXPECT_TRUE(taken.ok()) << taken;
    return token;
  }
  void Commit(TransactionId id) { ASSERT_THAT(Outcome(SendMarker(id, TransactionOutcome::kCommitted)), testing::StartsWith("OK")); }
  void Abort(TransactionId id) { ASSERT_THAT(Outcome(SendMarker(id, TransactionOutcome::kAborted)), testing::StartsWith("OK")); }

  std::string Fetched(uint64_t token) {
    cluster_->Settle();
    return cluster_->Fetched(leader_, token);
  }
  std::string Read(const FetchCall& call = {}) {
    fetch_token_ = cluster_->Fetch(leader_, call);
    return Fetched(fetch_token_);
  }
  std::string ReadUncommitted(const StartPosition& start = Earliest{}) {
    return Read({.start = start, .isolation = IsolationLevel::kReadUncommitted});
  }
  // Of the last Read.
  const FetchResult& result() { return cluster_->node(leader_).sinks.fetched.at(fetch_token_); }

  std::unique_ptr<PartitionCluster> cluster_;
  uint64_t leader_ = 0;
  uint64_t marker_token_ = 1'000'000;
  uint64_t fetch_token_ = 0;
};

// --- Fetch

TEST_F(PartitionTransactionsTest, ReadCommittedStopsAtTheOldestOpenTransaction) {
  Start();
  Append(kNone);
  Append(kFirst);
  Append(kSecond);
  Append(kNone);
  Commit(kSecond);
  EXPECT_EQ(Read(), "[0,1) next 1");
  EXPECT_EQ(result().oldest_open->id, kFirst);
  EXPECT_EQ(result().last_stable_offset(), Offset{1});
  EXPECT_EQ(result().high_watermark, Offset{4});
  EXPECT_EQ(ReadUncommitted(), "[0,1) [1,2) [2,3) [3,4) next 4");
  Commit(kFirst);
  EXPECT_EQ(Read(), "[0,1) [1,2) [2,3) [3,4) next 4");
  EXPECT_EQ(result().oldest_open, std::nullopt);
  EXPECT_EQ(result().batches[1].header.transaction, kNone);
  EXPECT_EQ(result().batches[1].records.view(), SetOf(1));
}

TEST_F(PartitionTransactionsTest, AHeldBackReaderIsNeitherCaughtUpNorOutOfRange) {
  Start();
  Append(kFirst, SetOf(3));
  EXPECT_EQ(Read({.start = Offset{0}}), "next 0");
  EXPECT_FALSE(result().caught_up);
  EXPECT_EQ(Read({.start = Offset{2}}), "next 2");
  EXPECT_FALSE(result().caught_up);
  EXPECT_EQ(Read({.start = Offset{4}}), "OFFSET_OUT_OF_RANGE");
}

TEST_F(PartitionTransactionsTest, ReadCommittedSkipsOnlyTheAbortedBatches) {
  Start();
  for (const TransactionId id : {kFirst, kSecond, kNone, kFirst, kSecond, kFirst}) Append(id);
  Abort(kFirst);
  Commit(kSecond);
  EXPECT_EQ(Read(), "[1,2) [2,3) [4,5) next 6");
  EXPECT_EQ(Read({.max_bytes = 1}), "[1,2) next 2");
  EXPECT_EQ(ReadUncommitted(Offset{3}), "[3,4) [4,5) [5,6) next 6");
}

TEST_F(PartitionTransactionsTest, ACommitMarkerWakesAWaitingFetch) {
  Start(3);
  const uint64_t fetch = cluster_->Fetch(leader_, {.deadline = raft::kNever});
  Append(kFirst);
  Append(kNone);
  EXPECT_EQ(Fetched(fetch), "waiting");
  Commit(kFirst);
  EXPECT_EQ(Fetched(fetch), "[0,1) [1,2) next 2");
}

TEST_F(PartitionTransactionsTest, AnAbortMarkerWakesAWaitingFetchWithTheNextOffset) {
  Start(3);
  Append(kFirst, SetOf(2));
  const uint64_t fetch = cluster_->Fetch(leader_, {.deadline = raft::kNever});
  Abort(kFirst);
  EXPECT_EQ(Fetched(fetch), "next 2");
}

TEST_F(PartitionTransactionsTest, OnlyVisibleBytesCountForMinBytes) {
  Start();
  const std::string large = SetOf(1, std::string(500, 'x'));
  Append(kNone);
  Append(kFirst, large);
  const uint64_t fetch = cluster_->Fetch(leader_, {.min_bytes = 400, .deadline = raft::kNever});
  EXPECT_EQ(Fetched(fetch), "waiting");
  Abort(kFirst);
  Append(kSecond, large);
  EXPECT_EQ(Fetched(fetch), "waiting");
  Commit(kSecond);
  EXPECT_EQ(Fetched(fetch), "[0,1) [2,3) next 3");
}

TEST_F(PartitionTransactionsTest, AHeldBackFetchEndsAtItsDeadline) {
  Start();
  Append(kFirst);
  const uint64_t fetch = cluster_->Fetch(leader_, {.deadline = cluster_->now(leader_) + 3});
  cluster_->Ticks(2);
  EXPECT_EQ(Fetched(fetch), "waiting");
  cluster_->Ticks(1);
  EXPECT_EQ(Fetched(fetch), "next 0");
}

TEST_F(PartitionTransactionsTest, ALongAbortedStretchIsPassedInBoundedSteps) {
  Start();
  for (int i = 0; i < 12; ++i) Append(kFirst, SetOf(1, std::string(limits::kAbortedSkipBytesMax / 8, 'x')));
  Append(kNone);
  Abort(kFirst);
  EXPECT_EQ(Read({.start = Offset{0}, .max_bytes = 1, .deadline = raft::kNever}), "next 8");
  EXPECT_EQ(Read({.start = Offset{8}, .max_bytes = 1, .deadline = raft::kNever}), "[12,13) next 13");
}

TEST_F(PartitionTransactionsTest, RelativeStartsEndAtTheLastStableOffset) {
  Start();
  Append(kNone, SetOf(2));
  cluster_->Ticks(1);
  Append(kFirst);
  cluster_->Ticks(1);
  const AtTime later{cluster_->clock.wall_ms};
  Append(kNone);
  EXPECT_EQ(Fetched(cluster_->Locate(leader_, Latest{})), "next 2");
  EXPECT_EQ(Fetched(cluster_->Locate(leader_, LastRecords{1})), "next 1");
  EXPECT_EQ(Fetched(cluster_->Locate(leader_, later)), "next 2");
  EXPECT_EQ(ReadUncommitted(Latest{}), "next 4");
  EXPECT_EQ(ReadUncommitted(later), "[3,4) next 4");
}

// --- Produce

TEST_F(PartitionTransactionsTest, ProposalsOpenAndEndATransactionAtOnce) {
  Start(3);
  EXPECT_FALSE(leader().IsTransactionOpen(kFirst));
  cluster_->Produce(leader_, BatchIn(kFirst));
  EXPECT_TRUE(leader().IsTransactionOpen(kFirst));
  cluster_->Ticks(2);
  EXPECT_TRUE(leader().IsTransactionOpen(kFirst));
  EXPECT_FALSE(cluster_->partition(2).IsTransactionOpen(kFirst));
  SendMarker(kFirst, TransactionOutcome::kAborted);
  EXPECT_FALSE(leader().IsTransactionOpen(kFirst));
  EXPECT_EQ(leader().last_stable_offset(), Offset{0});
}

TEST_F(PartitionTransactionsTest, ALostProposalLeavesNoTransactionOpenInALaterTerm) {
  Start(3);
  cluster_->Isolate(1);
  for (int i = 0; i < 10; ++i) cluster_->Produce(1, BatchIn(kFirst));
  cluster_->Ticks(100);
  cluster_->Heal();
  cluster_->Ticks(40);
  leader_ = cluster_->WaitForLeader();
  MoveLeadership(1);
  EXPECT_FALSE(leader().IsTransactionOpen(kFirst));
}

TEST_F(PartitionTransactionsTest, ABatchIsADuplicateOnlyWithinItsTransaction) {
  Start();
  EXPECT_EQ(Produce(SequenceIn(kFirst, 0)), "OK at 0");
  EXPECT_EQ(Produce(SequenceIn(kFirst, 0)), "duplicate at 0");
  EXPECT_EQ(Produce(SequenceIn(kNone, 0)), "SEQUENCE_REUSED");
  EXPECT_EQ(Produce(SequenceIn(kSecond, 1)), "OK at 1");
  EXPECT_EQ(Produce(SequenceIn(kSecond, 0)), "SEQUENCE_REUSED");
}

TEST_F(PartitionTransactionsTest, TheSequenceOfAnAbortedBatchIsNoDuplicateEvenAfterATrim) {
  Start();
  Produce(SequenceIn(kFirst, 0));
  Abort(kFirst);
  EXPECT_EQ(Produce(SequenceIn(kSecond, 0)), "SEQUENCE_REUSED");
  cluster_->Trim(leader_, 1);
  EXPECT_EQ(Produce(SequenceIn(kSecond, 1)), "OK at 1");
  EXPECT_EQ(Produce(SequenceIn(kSecond, 0)), "SEQUENCE_REUSED");
}

TEST_F(PartitionTransactionsTest, TransactionalBatchesAreNotCoalesced) {
  Start(3);
  for (int i = 0; i < 8; ++i) cluster_->Produce(leader_, BatchIn(kNone));
  cluster_->Produce(leader_, BatchIn(kFirst));
  cluster_->Produce(leader_, BatchIn(kNone));
  cluster_->Ticks(1);
  Abort(kFirst);
  EXPECT_EQ(Read({.start = Offset{8}}), "[9,10) next 10");
}

TEST_F(PartitionTransactionsTest, ATransactionNeedsTheSettingAndAcksQuorum) {
  Start();
  ProduceCall unsafe = BatchIn(kFirst);
  unsafe.acks = Acks::kLeader;
  EXPECT_EQ(Produce(unsafe), "INVALID_ARGUMENT");
  cluster_->Configure({});
  EXPECT_EQ(Produce(BatchIn(kFirst)), "TRANSACTIONS_DISABLED");
  EXPECT_EQ(leader().high_watermark(), Offset{0});
}

TEST_F(PartitionTransactionsTest, KeyConditionsAreRejected) {
  Start(1, {.config = {.keeps_keys = true}});
  EXPECT_EQ(Produce({.batch = Prepared(EncodeSet({{.key = "k", .value = "v"}})), .key_condition = KeyCondition{}}), "UNSUPPORTED");
}

TEST_F(PartitionTransactionsTest, TheNumberOfOpenTransactionsIsLimited) {
  Start();
  for (uint64_t id = 1; id <= limits::kOpenTransactionsMax; ++id) cluster_->Produce(leader_, BatchIn(TransactionId{id}));
  const TransactionId another{limits::kOpenTransactionsMax + 1};
  EXPECT_EQ(Produce(BatchIn(another)), "OVERLOADED");
  EXPECT_EQ(Produce(BatchIn(another)), "OVERLOADED");
  EXPECT_EQ(Produce(BatchIn(kFirst)), "OK at 1000");
  SendMarker(kFirst, TransactionOutcome::kCommitted);
  EXPECT_EQ(Produce(BatchIn(another)), "OK at 1001");
}

TEST_F(PartitionTransactionsTest, AProducerWithAnOpenTransactionIsNotForgotten) {
  Start(1, {.partition = {.producers = {.producers_max = 3, .idle_ms_max = 1000, .producers_kept = 1}}});
  Produce(SequenceIn(kFirst, 0));
  for (uint64_t producer = 6; producer <= 9; ++producer) Produce(SequenceIn(kNone, 0, producer));
  const auto has_id = [](uint64_t id) { return testing::Field(&ActiveProducer::producer_id, id); };
  EXPECT_THAT(leader().ActiveProducers(), testing::ElementsAre(has_id(5), has_id(8), has_id(9)));
  cluster_->clock.wall_ms += 5000;
  Append(kNone);
  EXPECT_THAT(leader().ActiveProducers(), testing::ElementsAre(has_id(5), has_id(9)));
  Commit(kFirst);
  Append(kNone);
  EXPECT_THAT(leader().ActiveProducers(), testing::ElementsAre(has_id(9)));
}

// --- Markers

TEST_F(PartitionTransactionsTest, ADeposedLeaderDoesNotAcknowledgeAMarkerForAnUnknownTransaction) {
  Start(3);
  cluster_->Isolate(1);
  const uint64_t marker = SendMarker(kFirst, TransactionOutcome::kCommitted);
  EXPECT_EQ(Outcome(marker), "waiting");
  cluster_->Ticks(200);
  EXPECT_EQ(Outcome(marker), "OUTCOME_UNKNOWN");
}

TEST_F(PartitionTransactionsTest, AFollowerRedirectsMarkers) {
  Start(3);
  cluster_->Ticks(2);
  leader_ = 2;
  EXPECT_EQ(Outcome(SendMarker(kFirst, TransactionOutcome::kCommitted)), "NOT_LEADER");
}

TEST_F(PartitionTransactionsTest, AnEmptyListOfMarkersIsRejected) {
  Start();
  EXPECT_EQ(leader().WriteMarkers({}, raft::kNever, 1, cluster_->node(leader_).sinks).reason(), Reason::kInvalidArgument);
}

TEST_F(PartitionTransactionsTest, ADeletedTopicOnAFullDiskTakesMarkers) {
  Start();
  Append(kFirst);
  cluster_->Configure({.transactions = true, .shelved = true});
  cluster_->disks.refused = {Need::kRecords};
  Commit(kFirst);
  cluster_->Configure({.transactions = true});
  EXPECT_EQ(Read(), "[0,1) next 1");
}

// --- Retention

TEST_F(PartitionTransactionsTest, ATrimPastTheLastStableOffsetIsRefusedUntilTheTransactionEnds) {
  Start();
  for (const TransactionId id : {kNone, kFirst, kNone}) Append(id);
  const auto trim = [this](uint64_t log_start) {
    const uint64_t token = cluster_->Trim(leader_, log_start);
    cluster_->Settle();
    return cluster_->node(leader_).sinks.trimmed.at(token);
  };
  const Status refused = trim(2);
  EXPECT_EQ(refused.reason(), Reason::kNotCaughtUp);
  EXPECT_THAT(std::string(refused.message()), testing::HasSubstr("transaction 11 is open from offset 1"));
  EXPECT_EQ(leader().log_start(), Offset{0});
  EXPECT_EQ(trim(4).reason(), Reason::kOffsetOutOfRange);
  EXPECT_TRUE(trim(1).ok());
  EXPECT_EQ(leader().log_start(), Offset{1});
  Abort(kFirst);
  EXPECT_TRUE(trim(3).ok());
  EXPECT_EQ(leader().log_start(), Offset{3});
}

TEST_F(PartitionTransactionsTest, RetentionWaitsForAnOpenTransactionWithoutWritingEntries) {
  Start(1, {.config = {.retention_ms = 1000}});
  for (const TransactionId id : {kNone, kFirst, kNone}) Append(id);
  cluster_->Ticks(100);
  EXPECT_EQ(leader().log_start(), Offset{1});
  const LogIndex applied = leader().status().applied;
  cluster_->Ticks(100);
  EXPECT_EQ(leader().status().applied, applied);
  Abort(kFirst);
  EXPECT_TRUE(leader().transactions().IsAborted(kFirst, Offset{1}));
  cluster_->Ticks(100);
  EXPECT_EQ(leader().log_start(), Offset{3});
  EXPECT_TRUE(leader().transactions().AbortedIn(Offset{0}, Offset{3}).empty());
}

// --- Recovery

TEST_F(PartitionTransactionsTest, ANewLeaderHidesWhatWasOpenWhenTheOldOneDied) {
  Start(3);
  Append(kFirst);
  Append(kNone);
  cluster_->Kill(leader_);
  leader_ = cluster_->WaitForLeader();
  EXPECT_TRUE(leader().IsTransactionOpen(kFirst));
  EXPECT_EQ(Read(), "next 0");
  Abort(kFirst);
  EXPECT_EQ(Read(), "[1,2) next 2");
}

TEST_F(PartitionTransactionsTest, ARestartKeepsOpenAndAbortedTransactionsWhereverItsCheckpointIs) {
  for (const uint64_t checkpoint_entries : {1, 2, 3, 4, 5, 1000}) {
    SCOPED_TRACE(checkpoint_entries);
    Start(1, {.partition = {.checkpoint_entries = checkpoint_entries}});
    // Large enough that the size of a checkpoint does not delay it.
    const std::string large = SetOf(1, std::string(4000, 'x'));
    Append(kFirst, large);
    Abort(kFirst);
    for (const TransactionId id : {kNone, kSecond, kNone}) Append(id, large);
    cluster_->Ticks(100);
    ASSERT_EQ(leader().status().checkpoints == 0, checkpoint_entries == 1000);
    Restart();
    EXPECT_EQ(Read(), "[1,2) next 2");
    EXPECT_EQ(leader().transactions().AbortedIn(Offset{0}, Offset{4}),
              AbortedTransactions({{.id = kFirst, .first_offset = Offset{0}, .end_offset = Offset{1}}}));
    Abort(kSecond);
    EXPECT_EQ(Read(), "[1,2) [3,4) next 4");
  }
}

TEST_F(PartitionTransactionsTest, AReplicaThatStartsFromASnapshotHidesAbortedBatches) {
  Start(3, {.keep_entries_for_followers = 0});
  cluster_->Kill(3);
  for (const TransactionId id : {kFirst, kNone, kFirst, kNone, kSecond, kNone}) Append(id);
  Abort(kFirst);
  cluster_->Trim(leader_, 2);  // into the aborted transaction
  cluster_->Ticks(5);
  cluster_->Boot(3);
  cluster_->Ticks(40);
  ASSERT_EQ(cluster_->node(3).disk.Find(kGroup)->state.bounds.start.end_offset, Offset{2});
  EXPECT_EQ(cluster_->partition(3).transactions().Open(), leader().transactions().Open());
  cluster_->Restart(3);
  cluster_->Ticks(40);
  MoveLeadership(3);
  EXPECT_EQ(Read(), "[3,4) next 4");
  Abort(kSecond);
  EXPECT_EQ(Read(), "[3,4) [5,6) next 6");
}

}  // namespace
}  // namespace flotilla::partition
