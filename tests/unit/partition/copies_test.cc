// Appends to a copy, every reader of a log with gaps, and the mode epoch.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "server/partition/topic_mode.h"
#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::copies_test {
namespace {

using keys_scene::kSecond;
using testing::ElementsAre;

constexpr uint64_t kWidestGap = flotilla::limits::kGapOffsetsMax;

PartitionCluster::Options AsCopy(PartitionCluster::Options options = {}) {
  options.config.mode = TopicMode::kCopy;
  options.config.mode_epoch = 1;
  return options;
}

// Node 1 leads at first.
class CopyScene : public keys_scene::Scene {
 public:
  explicit CopyScene(const PartitionCluster::Options& options = AsCopy(), uint64_t nodes = 3) : Scene(nodes, options) {}

  // An empty `set`: no batch.
  ProduceCall CopyCall(uint64_t expected_end, uint64_t base, const std::string& set = "") const {
    return {.batch = set.empty() ? EmptyBatch() : Prepared(set),
            .copy = CopyAppend{.mode_epoch = cluster.config().mode_epoch,
                               .expected_end_offset = Offset{expected_end},
                               .base_offset = Offset{base},
                               .append_timestamp_ms = append_ms}};
  }
  static ProduceCall BarrierCall(uint32_t epoch) {
    return {.batch = EmptyBatch(), .copy = CopyAppend{.mode_epoch = epoch, .barrier = true}};
  }
  std::string Send(ProduceCall call) {
    const uint64_t at = leader();
    return Answered(at, cluster.Produce(at, std::move(call)));
  }
  std::string Copy(uint64_t expected_end, uint64_t base, const std::string& set = "") { return Send(CopyCall(expected_end, base, set)); }
  std::string Write() { return Send({.batch = Prepared(SetOf(1))}); }
  std::string Read(const StartPosition& start) {
    const uint64_t at = leader();
    const uint64_t token = cluster.Fetch(at, {.start = start});
    cluster.Ticks(2);
    return cluster.Fetched(at, token);
  }
  PartitionConfig NextMode(TopicMode mode) const {
    PartitionConfig config = cluster.config();
    config.mode = mode;
    ++config.mode_epoch;
    return config;
  }
  uint64_t log_start() { return cluster.partition(leader()).log_start().value(); }

  int64_t append_ms = kStartMillis;
};

std::string Keyed(const std::string& key, const std::string& value) { return EncodeSet({{.key = key, .value = value}}); }

// --- Appends

TEST(CopyAppendTest, ABatchKeepsItsOffsetAndAppendTime) {
  CopyScene scene;
  scene.append_ms = 1234;
  ProduceCall call = scene.CopyCall(0, 10, SetOf(2));
  call.copy->timestamp_type = TimestampType::kAppendTime;
  ASSERT_EQ(scene.Send(call), "OK at 10");
  const FetchedBatch batch = scene.Fetch(0).batches.at(0);
  EXPECT_EQ(batch.base_offset, Offset{10});
  EXPECT_EQ(batch.header.append_timestamp_ms, 1234);
  EXPECT_EQ(batch.header.timestamp_type, TimestampType::kAppendTime);
  EXPECT_EQ(batch.max_timestamp_ms, 1234);
  scene.cluster.Ticks(5);
  EXPECT_EQ(scene.cluster.partition(3).high_watermark(), Offset{12});
}

TEST(CopyAppendTest, ARepeatedAppendAndOneBehindALostOneChangeNothing) {
  CopyScene scene;
  ASSERT_EQ(scene.Copy(0, 3, SetOf(2)), "OK at 3");
  EXPECT_EQ(scene.Copy(0, 3, SetOf(2)), "OFFSET_MISMATCH");
  EXPECT_EQ(scene.Copy(7, 7, SetOf(1)), "OFFSET_MISMATCH");
  EXPECT_EQ(scene.Copy(7, 9), "OFFSET_MISMATCH");
  EXPECT_EQ(scene.Read(Earliest{}), "[3,5) next 5");
}

TEST(CopyAppendTest, AppendsInFlightFollowTheProposedEndAndShareNoEntry) {
  CopyScene scene(AsCopy({.partition = {.join_behind_entries = 1}}));
  for (const uint64_t end : {0U, 1U, 2U}) scene.cluster.Produce(1, scene.CopyCall(end, end, SetOf(1)));
  EXPECT_EQ(scene.Answered(1, scene.cluster.Produce(1, scene.CopyCall(3, 8))), "OK at 8");
  EXPECT_EQ(scene.Read(Earliest{}), "[0,1) [1,2) [2,3) next 8");
}

TEST(CopyAppendTest, TheLimitsOfTheTopicDoNotApply) {
  CopyScene scene(AsCopy({.config = {.record_bytes_max = 10, .batch_bytes_max = 10}}));
  EXPECT_EQ(scene.Copy(0, 0, EncodeSet({{.value = std::string(100, 'x'), .timestamp_ms = 2 * kStartMillis}})), "OK at 0");
}

TEST(CopyAppendTest, AnAppendTimeMayBeAtMostADayAheadOfTheLeadersClock) {
  constexpr int64_t kHourMs = 3'600'000;
  CopyScene scene;
  scene.append_ms = kStartMillis + 25 * kHourMs;
  EXPECT_EQ(scene.Copy(0, 2, SetOf(1)), "INVALID_ARGUMENT");
  scene.append_ms = kStartMillis + 24 * kHourMs;
  EXPECT_EQ(scene.Copy(0, 2, SetOf(1)), "OK at 2");
}

TEST(CopyAppendTest, ImpossibleAppendsAreInvalid) {
  CopyScene scene;
  EXPECT_EQ(scene.Copy(0, 0), "INVALID_ARGUMENT");
  EXPECT_EQ(scene.Copy(5, 4, SetOf(1)), "INVALID_ARGUMENT");
  EXPECT_EQ(scene.Copy(0, kWidestGap + 1), "INVALID_ARGUMENT");
  std::vector<ProduceCall> calls(5, scene.CopyCall(0, 0, SetOf(1)));
  calls[0].copy->barrier = true;
  calls[1].copy->append_timestamp_ms = -1;
  calls[2].copy->append_timestamp_ms = INT64_MAX;
  calls[3].acks = Acks::kLeader;
  calls[4].producer = {.producer_id = 5, .scope = SequenceScope::kPartition};
  for (const ProduceCall& call : calls) EXPECT_EQ(scene.Send(call), "INVALID_ARGUMENT");
}

TEST(CopyAppendTest, AFullDiskRefusesAGapButNotABarrier) {
  CopyScene scene;
  scene.cluster.disks.refused = {Need::kRecords};
  EXPECT_EQ(scene.Copy(0, 5), "DISK_FULL");
  EXPECT_EQ(scene.Send(CopyScene::BarrierCall(1)), "OK at 0");
}

// --- Readers

TEST(GapTest, AFetchMayStartAndEndInAGap) {
  CopyScene scene;
  scene.Copy(0, 10, SetOf(2));
  scene.Copy(12, 20, SetOf(1));
  scene.Copy(21, 30);
  EXPECT_EQ(scene.Read(Offset{5}), "[10,12) [20,21) next 30");
  EXPECT_EQ(scene.Read(Offset{12}), "[20,21) next 30");
  EXPECT_EQ(scene.Read(Offset{25}), "next 30");
  EXPECT_EQ(scene.Read(LastRecords{10}), "[20,21) next 30");
  EXPECT_EQ(scene.Read(Offset{31}), "OFFSET_OUT_OF_RANGE");
}

TEST(GapTest, AGapWakesAWaitingFetch) {
  CopyScene scene;
  const uint64_t token = scene.cluster.Fetch(1, {.start = Offset{0}, .deadline = raft::kNever});
  scene.cluster.Settle();
  ASSERT_EQ(scene.cluster.Fetched(1, token), "waiting");
  scene.Copy(0, 7);
  EXPECT_EQ(scene.cluster.Fetched(1, token), "next 7");
}

TEST(GapTest, ASearchByTimePassesGaps) {
  CopyScene scene;
  scene.append_ms = 1000;
  scene.Copy(0, 10, SetOf(1));
  scene.append_ms = 2000;
  scene.Copy(11, 20, SetOf(1));
  EXPECT_EQ(scene.Read(AtTime{0}), "[10,11) [20,21) next 21");
  EXPECT_EQ(scene.Read(AtTime{1500}), "[20,21) next 21");
  scene.cluster.Trim(1, 15);
  EXPECT_EQ(scene.Read(AtTime{0}), "[20,21) next 21");
}

TEST(GapTest, ATrimIntoAGapSurvivesARestartAndASnapshot) {
  CopyScene scene(AsCopy({.keep_entries_for_followers = 0}));
  scene.cluster.Kill(3);
  scene.Copy(0, 0, SetOf(2));
  scene.Copy(2, 2 + kWidestGap, SetOf(1));
  scene.cluster.Trim(1, 100);
  scene.cluster.Ticks(10 * kSecond);
  scene.cluster.Restart(1);
  scene.cluster.Boot(3);
  scene.cluster.Ticks(5 * kSecond);
  scene.HandOverTo(3);
  ASSERT_EQ(scene.leader(), 3U);
  EXPECT_EQ(scene.Read(Offset{99}), "OFFSET_OUT_OF_RANGE");
  EXPECT_EQ(scene.Read(Offset{100}), "[2147483649,2147483650) next 2147483650");
}

void ExpectRetentionByAppendTime(PartitionCluster::Options options) {
  options.config.retention_ms = 3'600'000;
  CopyScene scene(AsCopy(options));
  scene.Copy(0, 5);
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_EQ(scene.log_start(), 0U) << "a gap alone never expires";
  scene.append_ms = kStartMillis - 7'200'000;
  scene.Copy(5, 10, Keyed("a", "old"));
  scene.Copy(11, 20);
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_EQ(scene.log_start(), 11U) << "the gap after the expired batch stays";
  scene.append_ms = kStartMillis;
  scene.Copy(20, 30, Keyed("b", "new"));
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_EQ(scene.log_start(), 11U);
  scene.cluster.clock.wall_ms += 3'600'000;
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_EQ(scene.log_start(), 31U);
}
TEST(GapTest, RetentionUsesTheOriginalAppendTimesAndRemovesAGapWithTheNextBatch) { ExpectRetentionByAppendTime({}); }
TEST(GapTest, SoDoesRetentionInACompactedTopic) { ExpectRetentionByAppendTime(keys_scene::Compacting()); }

TEST(CopyAppendTest, AnEarlierAppendTimeDoesNotExpireTheBatchesThatWereAppliedWithIt) {
  CopyScene scene(AsCopy({.config = {.retention_ms = 3'600'000}}));
  scene.cluster.Kill(3);
  scene.Copy(0, 0, SetOf(1));
  scene.append_ms = kStartMillis - 7'200'000;
  scene.Copy(1, 1, SetOf(1));
  scene.cluster.Boot(3);
  scene.cluster.Ticks(5 * kSecond);
  scene.HandOverTo(3);
  ASSERT_EQ(scene.leader(), 3U);
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_EQ(scene.log_start(), 0U);
}

TEST(GapTest, CompactionPassesGapsWiderThanItsOffsetMap) {
  CopyScene scene(AsCopy(keys_scene::Compacting()));
  scene.Copy(0, 3, Keyed("a", "1"));
  scene.Copy(4, 4, EncodeSet({{.key = "b", .value = "1"}, {.value = "no key"}}));
  uint64_t end = 6;
  for (int i = 0; i < 3; ++i, end += kWidestGap) scene.Copy(end, end + kWidestGap);
  ProduceCall compressed = scene.CopyCall(end, end);
  compressed.batch = PreparedCompressed(Codec::kZstd, Keyed("a", "2"), 1);
  scene.Send(compressed);
  scene.Copy(end + 1, end + 9);
  scene.Compact();
  const std::string newest = std::to_string(end) + ":a=2";
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("4:b=1", "5:?=no key", newest));
  EXPECT_THAT(scene.ReadFrom(1000), ElementsAre(newest));
  EXPECT_EQ(scene.Lookup("a"), newest);
}

TEST(GapTest, CompactionCanBeTurnedOnOverGaps) {
  PartitionCluster::Options options = keys_scene::Compacting();
  options.config.keeps_keys = false;
  CopyScene scene(AsCopy(options));
  scene.Copy(0, 5, Keyed("a", "1"));
  scene.Copy(6, 9, Keyed("a", "2"));
  scene.Copy(10, 20);
  scene.cluster.Trim(1, 2);
  scene.ChangeCleanup();
  scene.Compact();
  EXPECT_THAT(scene.ReadFrom(2), ElementsAre("9:a=2"));
  EXPECT_EQ(scene.Lookup("a"), "9:a=2");
}

// --- Modes

TEST(TopicModeTest, EachModeAcceptsItsOwnWrites) {
  CopyScene scene;
  EXPECT_EQ(scene.Write(), "TOPIC_IS_COPY");
  EXPECT_EQ(scene.Copy(0, 5), "OK at 5");
  scene.cluster.Configure(scene.NextMode(TopicMode::kReadOnly));
  EXPECT_EQ(scene.Write(), "TOPIC_READ_ONLY");
  EXPECT_EQ(scene.Copy(5, 6), "MODE_CHANGED");
  scene.cluster.Configure(scene.NextMode(TopicMode::kWritable));
  EXPECT_EQ(scene.Copy(5, 6), "MODE_CHANGED");
  EXPECT_EQ(scene.Write(), "OK at 5");
}

TEST(TopicModeTest, AnOlderEpochIsRejectedAndANewerOneWaits) {
  CopyScene scene;
  const ProduceCall old = scene.CopyCall(0, 5);
  scene.cluster.Configure(scene.NextMode(TopicMode::kCopy));
  EXPECT_EQ(scene.Send(old), "MODE_CHANGED");
  EXPECT_EQ(scene.Send(CopyScene::BarrierCall(1)), "MODE_CHANGED");
  EXPECT_EQ(scene.Send(CopyScene::BarrierCall(3)), "NO_LEADER");
}

TEST(TopicModeTest, ARetryIsADuplicateAlsoAfterTheTopicBecameReadOnly) {
  CopyScene scene(PartitionCluster::Options{});
  ASSERT_EQ(scene.Answered(1, scene.cluster.ProduceSequence(1, 0)), "OK at 0");
  scene.cluster.Configure(scene.NextMode(TopicMode::kReadOnly));
  EXPECT_EQ(scene.Answered(1, scene.cluster.ProduceSequence(1, 0)), "duplicate at 0");
  EXPECT_EQ(scene.Answered(1, scene.cluster.ProduceSequence(1, 1)), "TOPIC_READ_ONLY");
  EXPECT_EQ(scene.Answered(1, scene.cluster.ProduceSequence(1, 2)), "TOPIC_READ_ONLY");
}

TEST(TopicModeTest, ABarrierCountsTheBatchesThatWaitToBeCoalesced) {
  CopyScene scene(PartitionCluster::Options{.partition = {.join_behind_entries = 1}});
  for (int i = 0; i < 3; ++i) scene.cluster.Produce(1, SetOf(1));
  scene.cluster.Configure(scene.NextMode(TopicMode::kReadOnly));
  EXPECT_EQ(scene.Answered(1, scene.cluster.Produce(1, CopyScene::BarrierCall(1))), "OK at 3");
  scene.cluster.Ticks(5);
  EXPECT_EQ(scene.Send(CopyScene::BarrierCall(1)), "OK at 3");
}

TEST(TopicModeTest, ALeaderWithStaleMetadataAppendsNothingAfterABarrier) {
  CopyScene scene(PartitionCluster::Options{});
  const PartitionConfig read_only = scene.NextMode(TopicMode::kReadOnly);
  scene.cluster.partition(1).Configure(read_only);
  ASSERT_EQ(scene.Send(CopyScene::BarrierCall(1)), "OK at 0");
  scene.HandOverTo(2);
  EXPECT_EQ(scene.Write(), "NO_LEADER");
  scene.cluster.Configure(read_only);
  EXPECT_EQ(scene.Write(), "TOPIC_READ_ONLY");
}

TEST(TopicModeTest, TheFirstWriteOfAnEpochFencesAStaleCopier) {
  CopyScene scene;
  scene.cluster.partition(1).Configure(scene.NextMode(TopicMode::kWritable));
  ASSERT_EQ(scene.Write(), "OK at 0");
  scene.HandOverTo(2);
  EXPECT_EQ(scene.Copy(1, 1, SetOf(1)), "NO_LEADER");
}

TEST(TopicModeTest, AnEpochEntryThatWasLostIsProposedAgain) {
  CopyScene scene;
  scene.cluster.Isolate(1);
  scene.cluster.Produce(1, scene.CopyCall(0, 5));
  scene.cluster.Ticks(10 * kSecond);
  scene.cluster.Heal();
  scene.cluster.Ticks(5 * kSecond);
  scene.HandOverTo(1);
  ASSERT_EQ(scene.leader(), 1U);
  ASSERT_EQ(scene.Copy(0, 5), "OK at 5");
  scene.cluster.Configure({});
  EXPECT_EQ(scene.Write(), "NO_LEADER");
}

TEST(TopicModeTest, ADeposedLeaderDoesNotRejectByItsStaleMode) {
  CopyScene scene;
  scene.cluster.Isolate(1);
  const uint64_t token = scene.cluster.Produce(1, SetOf(1));
  scene.cluster.Ticks(10 * kSecond);
  EXPECT_EQ(scene.cluster.Produced(1, token), "NO_LEADER");
}

TEST(TopicModeTest, TheEpochSurvivesASnapshotAndARestart) {
  CopyScene scene(PartitionCluster::Options{.partition = {.checkpoint_entries = 1}, .keep_entries_for_followers = 0});
  scene.cluster.Kill(3);
  scene.cluster.partition(1).Configure(scene.NextMode(TopicMode::kWritable));
  for (int i = 0; i < 3; ++i) scene.Write();
  scene.cluster.Trim(1, 3);
  scene.cluster.Ticks(10 * kSecond);
  scene.cluster.Boot(3);
  scene.cluster.Restart(2);
  scene.cluster.Ticks(5 * kSecond);
  for (const uint64_t stale : {2U, 3U}) {
    scene.HandOverTo(stale);
    ASSERT_EQ(scene.leader(), stale);
    EXPECT_EQ(scene.Write(), "NO_LEADER") << "node " << stale;
  }
}

TEST(TopicModeTest, OnlyAnEpochAboveZeroChangesTheCheckpoint) {
  Checkpoint checkpoint{.applied = LogIndex{4}, .end_offset = Offset{3}, .log_start = Offset{0}, .producers = ProducerState()};
  EXPECT_EQ(EncodeCheckpoint(checkpoint).view().front(), 1);
  checkpoint.transactions.MarkUsed();
  const std::string without(EncodeCheckpoint(checkpoint).view());
  checkpoint.mode_epoch = 258;
  const Bytes with = EncodeCheckpoint(checkpoint);
  EXPECT_EQ(with.view(), std::string("M\2\1\0\0", 5) + without);
  EXPECT_EQ(DecodeCheckpoint(with.view(), {})->mode_epoch, 258U);
  EXPECT_TRUE(DecodeCheckpoint(with.view(), {})->transactions.used());
  for (size_t size = 0; size < with.size(); ++size) EXPECT_FALSE(DecodeCheckpoint(with.view().substr(0, size), {}).ok()) << size;
}

}  // namespace
}  // namespace flotilla::partition::copies_test
