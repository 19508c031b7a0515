// The log entries of a compaction and the state derived from them: formats and rules, without a partition.
#include "server/partition/compaction/compaction_state.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <iomanip>
#include <sstream>

#include "storage/base/random.h"
#include "tests/unit/partition/records.h"

namespace flotilla::partition {
namespace {

using testing::HasSubstr;

constexpr Origin kOrigin{.leader_epoch = Term{3}, .timestamp_type = TimestampType::kCreateTime, .append_timestamp_ms = 500};

CompactedHeader HeaderOf(uint64_t from, uint64_t to, uint64_t compaction_begin = 7) {
  CompactedHeader header;
  header.pass = LogIndex{compaction_begin};
  header.from = Offset{from};
  header.to = Offset{to};
  return header;
}

// Records "offset" with this key and value; an empty value deletes.
struct CompactedRecord {
  uint64_t offset;
  std::string key;
  std::string value = "v";
  int64_t deleted_since_ms = kDeletedNow;
};
Bytes PayloadOf(const CompactedHeader& header, const std::vector<CompactedRecord>& records) {
  CompactedWriter writer;
  std::vector<std::string> sets;
  for (const CompactedRecord& compacted : records) {
    sets.push_back(EncodeSet({{.key = compacted.key, .value = compacted.value.empty() ? std::nullopt : std::optional(compacted.value)}}));
    RecordWalk walk(sets.back());
    CHECK(walk.Next());
    writer.Add(walk.record(), kOrigin, Offset{compacted.offset}, compacted.deleted_since_ms);
  }
  return std::move(writer).Finish(header);
}

TEST(CompactedRecordsTest, RecordsThatFollowEachOtherAreOneBatch) {
  const Bytes payload = PayloadOf(HeaderOf(10, 20), {{11, "a"}, {12, "b"}, {15, "c"}});
  const Result<CompactedBatch> compacted = DecodeCompacted(payload);
  ASSERT_TRUE(compacted.ok()) << compacted.status();
  EXPECT_EQ(compacted->header, HeaderOf(10, 20));
  ASSERT_EQ(compacted->runs.size(), 2u);
  EXPECT_EQ(compacted->runs[0].base_offset, Offset{11});
  EXPECT_EQ(compacted->runs[0].record_count, 2u);
  EXPECT_EQ(compacted->runs[0].records.view(), EncodeSet({{.key = "a", .value = "v"}, {.key = "b", .value = "v"}}));
  EXPECT_EQ(compacted->runs[0].origin(), kOrigin);
  EXPECT_EQ(compacted->runs[0].max_timestamp_ms, 500);
  EXPECT_EQ(compacted->runs[1].base_offset, Offset{15});
}

TEST(CompactedRecordsTest, TombstonesOfDifferentAgeAreApart) {
  const Result<CompactedBatch> compacted =
      DecodeCompacted(PayloadOf(HeaderOf(0, 9), {{1, "a", "", 100}, {2, "b"}, {3, "c", "", 200}, {4, "d", "", 200}}));
  ASSERT_TRUE(compacted.ok()) << compacted.status();
  ASSERT_EQ(compacted->runs.size(), 2u);
  EXPECT_EQ(compacted->runs[0].deleted_since_ms, 100);
  EXPECT_EQ(compacted->runs[1].deleted_since_ms, 200);
}

TEST(CompactedRecordsTest, DamageIsNoticedOrHarmless) {
  const std::string payload(PayloadOf(HeaderOf(0, 9), {{1, "a"}, {4, "b"}}).view());
  EXPECT_THAT(DecodeCompacted(Bytes::Copy(payload.substr(0, payload.size() - 1))).status().ToString(), HasSubstr("cut off"));
  Random random(1);
  for (int round = 0; round < 20'000; ++round) {
    std::string damaged = payload.substr(0, 1 + random.Below(payload.size()));
    for (uint64_t i = random.Below(6); i > 0; --i) damaged[random.Below(damaged.size())] = static_cast<char>(random.Below(256));
    const Result<CompactedBatch> compacted = DecodeCompacted(Bytes::Copy(damaged));
    if (!compacted.ok()) continue;
    for (const CompactedRun& run : compacted->runs) {
      for (RecordWalk walk(run.records.view()); walk.Next();) EXPECT_LE(walk.record().framed.size(), damaged.size());
    }
  }
}

LogEnds StableUpTo(uint64_t end) { return {.stable = Offset{end}, .end = Offset{end}}; }

Status Step(CompactionState* state, uint64_t index, const CompactionStep& step) {
  std::vector<LogIndex> spent;
  return state->Step(*DecodeCompactionStep(EncodeCompactionStep(step).view()), LogIndex{index}, LogEnds{}, &spent);
}
Status End(CompactionState* state, int64_t time_ms) { return Step(state, 0, {.kind = CompactionStep::Kind::kEnd, .time_ms = time_ms}); }
Status EndSegment(CompactionState* state, uint64_t rest) {
  return Step(state, 0, {.kind = CompactionStep::Kind::kEndSegment, .rest = LogIndex{rest}});
}
Status BeginSegment(CompactionState* state, uint64_t index, uint64_t from) {
  return Step(state, index, {.kind = CompactionStep::Kind::kBeginSegment, .from = Offset{from}});
}
Status Keep(CompactionState* state, uint64_t index, const CompactedHeader& header, const std::vector<CompactedRecord>& records = {}) {
  const Bytes payload = PayloadOf(header, records);
  return state->Keep(LogIndex{index}, *DecodeCompacted(payload), payload.size());
}

// Entries 7 to 9 have compacted offsets 0 to 20. Entry 30 begins the next compaction, up to offset 40.
CompactionState CompactedOnce() {
  CompactionState state;
  state.Append(100, 1, 1000);
  state.Begin(LogIndex{7}, StableUpTo(20), 2000);
  CHECK(Keep(&state, 9, HeaderOf(0, 20), {{3, "a", ""}, {5, "b"}}).ok());
  CHECK(End(&state, 2100).ok());
  state.Begin(LogIndex{30}, StableUpTo(40), 3000);
  return state;
}

std::string BytesOf(const CompactionState& state) {
  std::string bytes;
  state.EncodeTo(&bytes);
  return bytes;
}

TEST(CompactionStateTest, ACompactionTakesEffectWhenItEnds) {
  CompactionState state;
  state.Begin(LogIndex{7}, StableUpTo(20), 2000);
  EXPECT_FALSE(End(&state, 2100).ok());
  ASSERT_TRUE(Keep(&state, 9, HeaderOf(0, 20), {{3, "a", ""}, {5, "b"}}).ok());
  EXPECT_FALSE(Keep(&state, 10, HeaderOf(0, 20)).ok()) << "twice the same";
  EXPECT_EQ(state.compaction_point(), Offset{0});
  ASSERT_TRUE(End(&state, 2100).ok());
  EXPECT_EQ(state.compaction_point(), Offset{20});
  EXPECT_EQ(state.oldest_tombstone_ms(), 2100);
  EXPECT_EQ(state.compacted().PositionOf(Offset{4}), LogIndex{9});
  EXPECT_EQ(state.compacted().Find(Offset{20}), nullptr);
  EXPECT_EQ(state.compacted().front(), LogIndex{7});
}

TEST(CompactionStateTest, RecordsFromTheLastStableOffsetOnStayNewAndInTheLog) {
  CompactionState state;
  state.Append(1000, 8, 1000);
  state.Begin(LogIndex{7}, {.stable = Offset{15}, .end = Offset{20}}, 2000);
  EXPECT_EQ(state.new_bytes(), 250U);
  EXPECT_EQ(state.StableNewData({.stable = Offset{20}, .end = Offset{20}}).tombstones, 2U);
  EXPECT_EQ(*CompactionState::Decode(BytesOf(state)), state);
  EXPECT_FALSE(Keep(&state, 9, HeaderOf(0, 20)).ok());
  ASSERT_TRUE(Keep(&state, 9, HeaderOf(0, 15), {{5, "b"}}).ok());
  ASSERT_TRUE(EndSegment(&state, 5).ok());
  ASSERT_TRUE(End(&state, 2100).ok());
  EXPECT_EQ(state.compaction_point(), Offset{15});
  EXPECT_EQ(state.compacted().front(), LogIndex{4});
  EXPECT_EQ(*CompactionState::Decode(BytesOf(state)), state);
}

TEST(CompactionStateTest, SegmentsTakeTheEarliestEntriesSoTheLogCanBeTrimmed) {
  CompactionState state = CompactedOnce();
  ASSERT_TRUE(Keep(&state, 31, HeaderOf(0, 4, 30)).ok());
  ASSERT_TRUE(EndSegment(&state, 9).ok());
  EXPECT_EQ(state.compacted().front(), LogIndex{7}) << "entry 8 may hold new records";
  EXPECT_EQ(state.OldestUncompacted(), Offset{20});
  EXPECT_FALSE(BeginSegment(&state, 33, 21).ok()) << "in the middle of something";
  ASSERT_TRUE(BeginSegment(&state, 33, 20).ok());
  ASSERT_TRUE(Keep(&state, 34, HeaderOf(20, 30, 33), {{25, "b", ""}}).ok());
  ASSERT_TRUE(EndSegment(&state, 15).ok());
  EXPECT_EQ(state.compacted().front(), LogIndex{8});
  EXPECT_EQ(state.OldestUncompacted(), Offset{4});
  ASSERT_TRUE(BeginSegment(&state, 36, 4).ok());
  ASSERT_TRUE(Keep(&state, 37, HeaderOf(4, 20, 36)).ok());
  EXPECT_FALSE(End(&state, 3500).ok()) << "offsets 30 to 40 are left";
  ASSERT_TRUE(EndSegment(&state, 0).ok());
  EXPECT_EQ(state.compacted().front(), LogIndex{14});
  ASSERT_TRUE(BeginSegment(&state, 39, 30).ok());
  ASSERT_TRUE(Keep(&state, 40, HeaderOf(30, 40, 39)).ok());
  ASSERT_TRUE(End(&state, 4000).ok());
  EXPECT_EQ(state.compacted().front(), LogIndex{30});
  EXPECT_EQ(state.oldest_tombstone_ms(), 4000) << "not since its segment ended: the key's value was still there";
}

TEST(CompactionStateTest, AReaderThatStartedBeforeATombstoneWasRemovedMayHaveMissedIt) {
  CompactionState state;
  state.Append(100, 1, 1000);
  const int64_t early_ms = state.time_ms();
  const auto compact = [&state](uint64_t begin, CompactedHeader header, int64_t time_ms) {
    state.Begin(LogIndex{begin}, StableUpTo(10), time_ms);
    header.pass = LogIndex{begin};
    ASSERT_TRUE(Keep(&state, begin + 1, header).ok());
    ASSERT_TRUE(End(&state, time_ms).ok());
  };
  compact(5, HeaderOf(0, 10), 900);  // a clock that is behind
  const int64_t late_ms = state.time_ms();
  EXPECT_GT(late_ms, early_ms);
  CompactedHeader header = HeaderOf(0, 10);
  header.forgotten_end = Offset{4};
  header.forgotten_since_ms = state.compacted().all().front().ended_ms;
  compact(15, header, 90'000);
  EXPECT_TRUE(state.HasMissed(early_ms, Offset{3}));
  EXPECT_FALSE(state.HasMissed(early_ms, Offset{4})) << "it has met the deletion";
  EXPECT_FALSE(state.HasMissed(late_ms, Offset{0})) << "it began when nothing older was left";
}

TEST(CompactionStateTest, EncodingRoundTrips) {
  CompactionState state = CompactedOnce();
  const auto travels = [&state] {
    const Result<CompactionState> again = CompactionState::Decode(BytesOf(state));
    return again.ok() && *again == state && !CompactionState::Decode(BytesOf(state).substr(1)).ok();
  };
  EXPECT_TRUE(travels());
  ASSERT_TRUE(Keep(&state, 31, HeaderOf(0, 4, 30)).ok());
  ASSERT_TRUE(EndSegment(&state, 9).ok());
  EXPECT_TRUE(travels());
  ASSERT_TRUE(BeginSegment(&state, 33, 20).ok());
  EXPECT_TRUE(travels());
  state.Abandon();
  EXPECT_TRUE(travels());
}

TEST(CompactionStateTest, WithoutSegmentsItHasTheBytesOfFeatureLevel4) {
  std::ostringstream hex;
  for (const char byte : BytesOf(CompactedOnce())) hex << std::hex << std::setw(2) << std::setfill('0') << (byte & 0xff);
  EXPECT_EQ(hex.str(),
            "b80b00000000000000000000000000000000000000000000340800000000000000000000000000000000000000000000030700000000000000140000"
            "00000000001400000000000000f50000000000000000000000000000003408000000000000f401000000000000000000000000000000000000000000"
            "003408000000000000010000000000000000000000090000000000000000000000000000801e00000000000000280000000000000000000000000000"
            "000000000000000000000000000000000000000000000000000000000000000080000000000000000000000000000000000000000000000000000000"
            "00");
}

}  // namespace
}  // namespace flotilla::partition
