// Scenes of producing: what is refused and how, acks, order, duplicates.
#include "server/partition/produce.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/errors/refusal.h"
#include "server/partition/limits.h"
#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

constexpr int64_t kHour = 60 * 60 * 1000;

std::string Message(PartitionCluster& cluster, uint64_t token, uint64_t id = 1) {
  return cluster.node(id).sinks.produced.at(token).status.ToString();
}

TEST(ProduceTest, OffsetsAreDense) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  EXPECT_EQ(cluster.Append(1, SetOf(2)), 0u);
  EXPECT_EQ(cluster.Append(1, SetOf(3)), 2u);
  EXPECT_EQ(cluster.Append(1, SetOf(1)), 5u);
  EXPECT_EQ(cluster.partition(1).high_watermark(), Offset{6});
}

TEST(ProduceTest, AnAnswerTellsWhereAndWhen) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  const uint64_t token = cluster.Produce(1, SetOf(2));
  cluster.Settle();
  const ProduceResult& result = cluster.node(1).sinks.produced.at(token);
  EXPECT_EQ(result.record_count, 2u);
  EXPECT_EQ(result.append_timestamp_ms, cluster.clock.wall_ms);
}

TEST(ProduceTest, TheEntryHoldsTheRecordsAsSentAndTheirTimes) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  const std::string set = EncodeSet({{.value = "a", .timestamp_ms = 50}, {.value = "b", .timestamp_ms = 40}});
  cluster.Append(1, set);
  cluster.Append(1, EncodeSet({{.value = "a", .timestamp_ms = 60}, {.value = "without"}}));
  const auto& entries = cluster.node(1).disk.Find(kGroup)->entries;
  const storage::Entry& first = entries[entries.size() - 2];
  EXPECT_EQ(RecordsOf(first.payload).view(), set);
  EXPECT_EQ(first.header.min_timestamp_ms, 40);
  EXPECT_EQ(first.header.max_timestamp_ms, 50);
  EXPECT_EQ(entries.back().header.min_timestamp_ms, 60);
  EXPECT_EQ(entries.back().header.max_timestamp_ms, cluster.clock.wall_ms);  // of the record without a time
}

TEST(ProduceTest, WithAppendTimeOnlyTheBrokersClockCounts) {
  PartitionCluster cluster(1, {.config = {.timestamp_type = TimestampType::kAppendTime}});
  cluster.WaitForLeader();
  cluster.Append(1, EncodeSet({{.timestamp_ms = cluster.clock.wall_ms + 100 * kHour}}));
  const storage::EntryHeader& header = cluster.node(1).disk.Find(kGroup)->entries.back().header;
  EXPECT_EQ(header.min_timestamp_ms, cluster.clock.wall_ms);
  EXPECT_EQ(header.max_timestamp_ms, cluster.clock.wall_ms);
}

// --- Refused

TEST(ProduceTest, ARecordAboveTheTopicsLimitIsRefusedWithNumberSizeAndLimit) {
  PartitionCluster cluster(1, {.config = {.record_bytes_max = 100}});
  cluster.WaitForLeader();
  const uint64_t token = cluster.Produce(1, EncodeSet({{.value = "ok"}, {.value = std::string(100, 'x')}}));
  EXPECT_EQ(cluster.Produced(1, token), "RECORD_TOO_LARGE");
  EXPECT_THAT(Message(cluster, token), HasSubstr("record 1 takes 102 bytes; the limit of the topic is 100"));
  cluster.partition(1).Configure({.record_bytes_max = 102});
  cluster.Append(1, EncodeSet({{.value = std::string(100, 'x')}}));
}

TEST(ProduceTest, TheLimitOfARecordHoldsForWhatItIsUncompressed) {
  PartitionCluster cluster(1, {.config = {.record_bytes_max = 1000}});
  cluster.WaitForLeader();
  const std::string set = EncodeSet({{.value = std::string(5000, 'x')}});
  const uint64_t token = cluster.Produce(1, {.batch = PreparedCompressed(Codec::kZstd, set, 1)});
  EXPECT_EQ(cluster.Produced(1, token), "RECORD_TOO_LARGE");
}

TEST(ProduceTest, ABatchAboveTheTopicsLimitIsRefused) {
  PartitionCluster cluster(1, {.config = {.batch_bytes_max = 30}});
  cluster.WaitForLeader();
  const uint64_t token = cluster.Produce(1, SetOf(10));
  EXPECT_EQ(cluster.Produced(1, token), "LIMIT_EXCEEDED");
  EXPECT_THAT(Message(cluster, token), HasSubstr("a batch of 50 bytes; the limit of the topic is 30"));
}

TEST(ProduceTest, ATimeTooFarAheadIsRefusedWithItsRecord) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  const int64_t now = cluster.clock.wall_ms;
  cluster.Append(1, EncodeSet({{.timestamp_ms = now + kHour}}));
  const uint64_t token = cluster.Produce(1, EncodeSet({{}, {.timestamp_ms = now + kHour + 1}}));
  EXPECT_EQ(cluster.Produced(1, token), "TIMESTAMP_OUT_OF_RANGE");
  EXPECT_THAT(Message(cluster, token), HasSubstr("record 1 has the timestamp " + std::to_string(now + kHour + 1)));
}

// The default of Kafka 3, which an imported topic keeps.
TEST(ProduceTest, TheLargestTimestampLimitAcceptsEveryTimestamp) {
  PartitionCluster cluster(1, {.config = {.timestamp_ahead_ms_max = INT64_MAX}});
  cluster.WaitForLeader();
  const uint64_t token = cluster.Produce(1, EncodeSet({{.timestamp_ms = cluster.clock.wall_ms}, {.timestamp_ms = INT64_MAX}}));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, token), "OK at 0");
}

TEST(ProduceTest, ATimestampMayBeBehindByExactlyTheLimit) {
  PartitionCluster cluster(1, {.config = {.timestamp_behind_ms_max = 1000}});
  cluster.WaitForLeader();
  const int64_t now_ms = cluster.clock.wall_ms;
  const uint64_t late = cluster.Produce(1, EncodeSet({{.timestamp_ms = now_ms}, {.timestamp_ms = now_ms - 1001}}));
  const uint64_t in_time = cluster.Produce(1, EncodeSet({{.timestamp_ms = now_ms - 1000}, {.value = "no timestamp"}}));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, late), "TIMESTAMP_OUT_OF_RANGE");
  EXPECT_EQ(cluster.Produced(1, in_time), "OK at 0");
}

TEST(ProduceTest, AFollowerSaysWhoLeads) {
  PartitionCluster cluster(3);
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  cluster.Ticks(3);
  const uint64_t token = cluster.Produce(2, SetOf(1));
  EXPECT_EQ(cluster.Produced(2, token), "NOT_LEADER");
  EXPECT_EQ(cluster.node(2).sinks.produced.at(token).status.Detail("leader_node_id"), "1");
}

TEST(ProduceTest, WithoutALeaderNothingIsAppended) {
  PartitionCluster cluster(3);
  cluster.WaitForLeader();
  cluster.Ticks(3);
  cluster.Isolate(1);
  cluster.Isolate(2);
  cluster.Ticks(60);
  EXPECT_EQ(cluster.Produced(1, cluster.Produce(1, SetOf(1))), "NO_LEADER");
}

TEST(ProduceTest, AFullDiskRefusesAndGoesOnWhenThereIsRoom) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.Append(1, SetOf(1));
  cluster.node(1).disk.SetFreeBytes(1);
  const uint64_t first = cluster.Produce(1, SetOf(1));  // finds it out
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, first), "waiting");
  EXPECT_EQ(cluster.Produced(1, cluster.Produce(1, SetOf(1))), "waiting");  // in its turn
  cluster.node(1).disk.SetFreeBytes(uint64_t{1} << 40);
  cluster.Ticks(30);
  EXPECT_EQ(cluster.Produced(1, first), "OK at 1");
  EXPECT_THAT(cluster.node(1).sinks.produced.rbegin()->second.status.ToString(), HasSubstr("DISK_FULL"));
}

TEST(ProduceTest, TooManyWaitingCallsAreRefusedAtOnce) {
  PartitionCluster cluster(1, {.partition = {.produce_calls_max = 2}});
  cluster.WaitForLeader();
  cluster.node(1).hold_disk = true;
  cluster.Produce(1, SetOf(1));
  cluster.Produce(1, SetOf(1));
  EXPECT_EQ(cluster.Produced(1, cluster.Produce(1, SetOf(1))), "OVERLOADED");
}

// --- Conditions

TEST(ProduceTest, AConditionalAppendHappensOnlyAtItsOffset) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.Append(1, SetOf(2));
  const uint64_t here = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .expected_next_offset = Offset{2}});
  // The first one is on its way, so the second one comes too late.
  const uint64_t late = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .expected_next_offset = Offset{2}});
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, here), "OK at 2");
  EXPECT_EQ(cluster.Produced(1, late), "OFFSET_MISMATCH");
  EXPECT_THAT(Message(cluster, late), HasSubstr("expects to get offset 2, and 3 is next"));
  EXPECT_EQ(cluster.node(1).sinks.produced.at(late).status.Detail("actual"), "3");
}

TEST(ProduceTest, ARepeatedConditionalAppendIsADuplicate) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  const ProducerBatch producer{.producer_id = 5, .scope = SequenceScope::kPartition};
  const uint64_t first = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .producer = producer, .expected_next_offset = Offset{0}});
  cluster.Settle();
  const uint64_t again = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .producer = producer, .expected_next_offset = Offset{0}});
  EXPECT_EQ(cluster.Produced(1, first), "OK at 0");
  EXPECT_EQ(cluster.Produced(1, again), "duplicate at 0");
}

// --- Acks

TEST(ProduceTest, QuorumWaitsForAMajorityOfDisks) {
  PartitionCluster cluster(3);
  cluster.WaitForLeader();
  cluster.node(2).hold_disk = cluster.node(3).hold_disk = true;
  const uint64_t token = cluster.Produce(1, SetOf(1));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, token), "waiting");
  cluster.node(3).hold_disk = false;
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, token), "OK at 0");
}

TEST(ProduceTest, LeaderWaitsForTheLeadersDiskAndNoOther) {
  PartitionCluster cluster(3);
  cluster.WaitForLeader();
  for (uint64_t id : {1, 2, 3}) cluster.node(id).hold_disk = true;
  const uint64_t token = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .acks = Acks::kLeader});
  cluster.Settle();
  cluster.Ticks(1);
  EXPECT_EQ(cluster.Produced(1, token), "waiting");
  cluster.node(1).hold_disk = false;
  cluster.Settle();  // its disk has it now, which is noticed at the next tick
  cluster.Ticks(1);
  EXPECT_EQ(cluster.Produced(1, token), "OK at 0");
  EXPECT_EQ(cluster.partition(1).high_watermark(), Offset{0});  // nobody can read it yet
}

TEST(ProduceTest, NoneIsAnsweredAtOnceAndTellsNoOffset) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.Append(1, SetOf(3));
  const uint64_t token = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .acks = Acks::kNone});
  EXPECT_EQ(cluster.Produced(1, token), "OK at 0");
  cluster.Settle();
  EXPECT_EQ(cluster.partition(1).high_watermark(), Offset{4});
}

TEST(ProduceTest, AnswersComeInTheOrderOfTheCalls) {
  PartitionCluster cluster(1, {.config = {.record_bytes_max = 100}});
  cluster.WaitForLeader();
  const uint64_t first = cluster.Produce(1, SetOf(1));
  const uint64_t refused = cluster.Produce(1, SetOf(1, std::string(200, 'x')));
  const uint64_t none = cluster.Produce(1, {.batch = Prepared(SetOf(1)), .acks = Acks::kNone});
  const uint64_t last = cluster.Produce(1, SetOf(1));
  EXPECT_THAT(cluster.node(1).sinks.order, ElementsAre());
  cluster.Settle();
  EXPECT_THAT(cluster.node(1).sinks.order, ElementsAre(first, refused, none, last));
}

TEST(ProduceTest, ASinkThatIsGoneHearsNothingAndItsBatchesStay) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  const uint64_t token = cluster.Produce(1, SetOf(1));
  cluster.partition(1).Forget(static_cast<ProduceSink&>(cluster.node(1).sinks));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, token), "waiting");
  EXPECT_EQ(cluster.partition(1).high_watermark(), Offset{1});
  EXPECT_EQ(cluster.partition(1).status().produce.waiting, 0u);
}

// --- Idempotence

TEST(ProduceTest, ADuplicateGetsTheOriginalOffset) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.Append(1, SetOf(4));
  cluster.ProduceSequence(1, 0, 2);
  cluster.Settle();
  cluster.Append(1, SetOf(1));
  EXPECT_EQ(cluster.Produced(1, cluster.ProduceSequence(1, 0, 2)), "duplicate at 4");
  EXPECT_EQ(cluster.partition(1).high_watermark(), Offset{7});
}

TEST(ProduceTest, ADuplicateOfABatchOnItsWayWaitsForIt) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.node(1).hold_disk = true;
  const uint64_t first = cluster.ProduceSequence(1, 0);
  const uint64_t again = cluster.ProduceSequence(1, 0);
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, again), "waiting");
  cluster.node(1).hold_disk = false;
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, first), "OK at 0");
  EXPECT_EQ(cluster.Produced(1, again), "duplicate at 0");
}

TEST(ProduceTest, AGapAnOldEpochAndAnUnknownProducerEachHaveTheirError) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  // Refusals for what the log lacks are told when it is sure that this replica leads.
  const uint64_t unknown = cluster.ProduceSequence(1, 9);
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, unknown), "UNKNOWN_PRODUCER");
  cluster.ProduceSequence(1, 0, 1, 1);
  cluster.Settle();
  const uint64_t gap = cluster.ProduceSequence(1, 2, 1, 1);
  const uint64_t old = cluster.ProduceSequence(1, 0, 1, 0);
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, gap), "OUT_OF_ORDER");
  EXPECT_EQ(cluster.Produced(1, old), "FENCED");
}

TEST(ProduceTest, WhenOneOfSeveralFailsThoseBehindItFailToo) {
  PartitionCluster cluster(1, {.config = {.record_bytes_max = 100}});
  cluster.WaitForLeader();
  const uint64_t a = cluster.ProduceSequence(1, 0);
  const uint64_t b = cluster.Produce(1, {.batch = Prepared(SetOf(1, std::string(200, 'x'))),
                                         .producer = {.producer_id = 5, .base_sequence = 1, .scope = SequenceScope::kPartition}});
  const uint64_t c = cluster.ProduceSequence(1, 2);
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, a), "OK at 0");
  EXPECT_EQ(cluster.Produced(1, b), "RECORD_TOO_LARGE");
  EXPECT_EQ(cluster.Produced(1, c), "OUT_OF_ORDER");
}

TEST(ProduceTest, ProducersAreRememberedThroughARestart) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.ProduceSequence(1, 0, 3);
  cluster.Settle();
  cluster.Restart(1);
  cluster.WaitForLeader();
  const uint64_t again = cluster.ProduceSequence(1, 0, 3);  // compared with what is on the disk
  const uint64_t next = cluster.ProduceSequence(1, 3, 1);
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, again), "duplicate at 0");
  EXPECT_EQ(cluster.Produced(1, next), "OK at 3");
}

// --- Two senders that share a producer id

ProduceCall Numbered(const std::string& set, uint64_t base_sequence, SequenceScope scope = SequenceScope::kPartition) {
  return {.batch = Prepared(set), .producer = {.producer_id = 5, .base_sequence = base_sequence, .scope = scope}};
}

TEST(SharedProducerTest, OtherRecordsUnderTheSameNumbersAreRefused) {
  for (const SequenceScope scope : {SequenceScope::kPartition, SequenceScope::kTopic}) {
    PartitionCluster cluster(1);
    cluster.WaitForLeader();
    cluster.Produce(1, Numbered(SetOf(2, "a"), 0, scope));
    cluster.Settle();
    const uint64_t other = cluster.Produce(1, Numbered(SetOf(2, "b"), 0, scope));
    const uint64_t same = cluster.Produce(1, Numbered(SetOf(2, "a"), 0, scope));
    cluster.Settle();
    EXPECT_EQ(cluster.Produced(1, other), "SEQUENCE_REUSED");
    EXPECT_EQ(cluster.Produced(1, same), "duplicate at 0");
    EXPECT_EQ(cluster.partition(1).high_watermark(), Offset{2});
    const Status& refusal = cluster.node(1).sinks.produced.at(other).status;
    EXPECT_EQ(refusal.Detail("producer_id"), "5");
    EXPECT_EQ(refusal.Detail("base_sequence"), "0");
  }
}

TEST(SharedProducerTest, OfManyAtOnceOneIsAppendedAndTheOthersAreTold) {
  for (const SequenceScope scope : {SequenceScope::kPartition, SequenceScope::kTopic}) {
    PartitionCluster cluster(3);
    cluster.WaitForLeader();
    std::vector<uint64_t> tokens;
    for (int i = 0; i < 200; ++i) tokens.push_back(cluster.Produce(1, Numbered(SetOf(1, std::to_string(i)), 0, scope)));
    cluster.Settle();
    EXPECT_EQ(cluster.Produced(1, tokens[0]), "OK at 0");
    for (size_t i = 1; i < tokens.size(); ++i) ASSERT_EQ(cluster.Produced(1, tokens[i]), "SEQUENCE_REUSED") << i;
    EXPECT_EQ(cluster.partition(1).high_watermark(), Offset{1});
  }
}

TEST(SharedProducerTest, WhatIsOnlyOnTheDiskIsComparedThere) {
  PartitionCluster cluster(1, {.store = {.tail_bytes = 1}, .raft_tail_bytes = 1});
  cluster.WaitForLeader();
  for (uint64_t sequence = 0; sequence < 20; ++sequence) cluster.ProduceSequence(1, sequence);
  cluster.Settle();
  cluster.node(1).hold_readers = true;
  const uint64_t other = cluster.Produce(1, Numbered(SetOf(1, "other"), 3));
  const uint64_t same = cluster.ProduceSequence(1, 3);
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, other), "waiting");
  cluster.node(1).hold_readers = false;
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, other), "SEQUENCE_REUSED");
  EXPECT_EQ(cluster.Produced(1, same), "duplicate at 3");
}

TEST(SharedProducerTest, WhatWasTrimmedAwayIsBelieved) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  for (uint64_t sequence = 0; sequence < 4; ++sequence) cluster.ProduceSequence(1, sequence);
  cluster.Settle();
  cluster.Trim(1, 2);
  cluster.Settle();
  const uint64_t trimmed = cluster.Produce(1, Numbered(SetOf(1, "other"), 1));
  const uint64_t compacted = cluster.Produce(1, Numbered(SetOf(1, "other"), 2));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, trimmed), "duplicate at 1");
  EXPECT_EQ(cluster.Produced(1, compacted), "SEQUENCE_REUSED");
}

TEST(SharedProducerTest, TheSameRecordsInOtherBatchesAreTheSame) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.Produce(1, Numbered(EncodeSet({{.value = "a"}, {.value = "b"}}), 0));
  cluster.Produce(1, Numbered(EncodeSet({{.value = "c"}, {.value = "d"}}), 2));
  cluster.Settle();
  const uint64_t same = cluster.Produce(1, Numbered(EncodeSet({{.value = "b"}, {.value = "c"}}), 1));
  const uint64_t other = cluster.Produce(1, Numbered(EncodeSet({{.value = "b"}, {.value = "x"}}), 1));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, same), "duplicate at 1");
  EXPECT_EQ(cluster.Produced(1, other), "SEQUENCE_REUSED");
}

TEST(SharedProducerTest, ALeaderThatWasDeposedMeanwhileLeavesTheAnswerToTheNext) {
  PartitionCluster cluster(3, {.store = {.tail_bytes = 1}, .raft_tail_bytes = 1});
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  for (uint64_t sequence = 0; sequence < 20; ++sequence) cluster.ProduceSequence(1, sequence);
  cluster.Settle();
  cluster.node(1).hold_readers = true;
  const uint64_t repeated = cluster.ProduceSequence(1, 3);
  cluster.Isolate(1);
  cluster.Ticks(60);
  ASSERT_NE(cluster.WaitForLeader(), 1u);
  cluster.node(1).hold_readers = false;
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, repeated), "OUTCOME_UNKNOWN");
}

// --- In order without a producer id

ProduceCall Link(uint64_t number, uint64_t chain = 7) { return {.batch = Prepared(SetOf(1)), .link = {.chain = chain, .number = number}}; }

TEST(ProduceTest, ALinkIsTakenOnlyBehindTheOneBeforeIt) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  const uint64_t first = cluster.Produce(1, Link(0));
  const uint64_t third = cluster.Produce(1, Link(2));
  const uint64_t second = cluster.Produce(1, Link(1));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, first), "OK at 0");
  EXPECT_EQ(cluster.Produced(1, third), "OUT_OF_ORDER");
  EXPECT_EQ(cluster.Produced(1, second), "OK at 1");
}

TEST(ProduceTest, WhoseLeaderWasNotReadyIsNotOvertakenByThoseBehind) {
  PartitionCluster cluster(3);
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  cluster.Append(1, SetOf(1));
  ASSERT_TRUE(cluster.host(1).TransferLeadership(kGroup, {NodeId{2}, 1}).ok());
  const uint64_t first = cluster.Produce(1, Link(0));
  cluster.Isolate(2);  // it never hears of it: the transfer is given up
  cluster.Ticks(40);
  ASSERT_EQ(cluster.WaitForLeader(), 1u);
  const uint64_t second = cluster.Produce(1, Link(1));
  const uint64_t other = cluster.Produce(1, Link(0, 8));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, first), "TRANSFERRING");
  EXPECT_EQ(cluster.Produced(1, second), "OUT_OF_ORDER");
  EXPECT_EQ(cluster.Produced(1, other), "OK at 1");
}

TEST(ProduceTest, WhatIsRefusedForGoodHoldsUpNobodyBehindIt) {
  PartitionCluster cluster(1, {.config = {.record_bytes_max = 100}});
  cluster.WaitForLeader();
  ProduceCall large = Link(0);
  large.batch = Prepared(SetOf(1, std::string(200, 'x')));
  EXPECT_EQ(cluster.Produced(1, cluster.Produce(1, std::move(large))), "RECORD_TOO_LARGE");
  const uint64_t next = cluster.Produce(1, Link(1));
  cluster.Settle();
  EXPECT_EQ(cluster.Produced(1, next), "OK at 0");
}

TEST(AppendChainsTest, AChainEndsWithItsTerm) {
  AppendChains chains;
  EXPECT_TRUE(chains.Take(Term{1}, {.chain = 7, .number = 0}));
  EXPECT_TRUE(chains.Take(Term{1}, {.chain = 7, .number = 1}));
  EXPECT_FALSE(chains.Take(Term{2}, {.chain = 7, .number = 2}));
  EXPECT_TRUE(chains.Take(Term{2}, {.chain = 7, .number = 0}));
}

TEST(AppendChainsTest, OfManyChainsTheLastAreRemembered) {
  AppendChains chains;
  for (uint64_t chain = 1; chain <= 3 * limits::kChainsRemembered; ++chain) chains.Take(Term{1}, {.chain = chain, .number = 0});
  EXPECT_FALSE(chains.Take(Term{1}, {.chain = 1, .number = 1}));
  for (uint64_t back = 0; back < limits::kChainsRemembered; ++back) {
    ASSERT_TRUE(chains.Take(Term{1}, {.chain = 3 * limits::kChainsRemembered - back, .number = 1})) << back;
  }
}

}  // namespace
}  // namespace flotilla::partition
