#include "server/broker/data/read_end.h"

#include <gtest/gtest.h>

namespace flotilla::broker {
namespace {

// The end is found at offset 100, after compaction's revision 7.
ReadEnd EndAt100() { return ReadEnd({.high_watermark = Offset{100}, .compaction_revision = LogIndex{7}}); }

// Ten records from each of these offsets, of a compacted partition that has grown to 500.
partition::FetchResult BatchesAt(std::initializer_list<uint64_t> offsets, uint64_t revision) {
  partition::FetchResult result{.high_watermark = Offset{500}, .read_since_ms = 1, .compaction_revision = LogIndex{revision}};
  for (const uint64_t offset : offsets) {
    result.batches.push_back({.base_offset = Offset{offset}, .record_count = 10});
    result.next_offset = Offset{offset + 10};
  }
  return result;
}

TEST(ReadEndTest, StaysWhileNoRecordBeforeItIsMissing) {
  ReadEnd end = EndAt100();
  partition::FetchResult result = BatchesAt({80, 90, 200}, 8);
  end.Bound(Offset{85}, &result);
  EXPECT_EQ(end.offset(), Offset{100});
  EXPECT_EQ(result.batches.size(), 2U);
  EXPECT_EQ(result.next_offset, Offset{100});
}

TEST(ReadEndTest, StaysAtGapsThatWereThereAtTheStart) {
  ReadEnd end = EndAt100();
  partition::FetchResult result = BatchesAt({20, 90, 100}, 7);
  end.Bound(Offset{0}, &result);
  EXPECT_EQ(end.offset(), Offset{100});
  EXPECT_EQ(result.batches.size(), 2U);
}

TEST(ReadEndTest, NeverMovesBackToTheEndOfALaggingFollower) {
  ReadEnd end = EndAt100();
  partition::FetchResult result = BatchesAt({20}, 6);
  result.high_watermark = Offset{80};
  end.Bound(Offset{0}, &result);
  EXPECT_EQ(end.offset(), Offset{100});
}

TEST(ReadEndTest, StaysAtAGapOfAbortedRecords) {
  ReadEnd end({.high_watermark = Offset{100}});
  partition::FetchResult result = BatchesAt({50, 400}, 0);
  end.Bound(Offset{0}, &result, ReadEnd::Gaps::kCompactionOrAborts);
  EXPECT_EQ(end.offset(), Offset{100});
  EXPECT_EQ(result.batches.size(), 1U);
}

TEST(ReadEndTest, MovesAtAGapOfALaterCompaction) {
  ReadEnd end = EndAt100();
  partition::FetchResult result = BatchesAt({50, 400}, 8);
  end.Bound(Offset{50}, &result);
  EXPECT_EQ(end.offset(), Offset{500});
  EXPECT_EQ(result.batches.size(), 2U);
}

TEST(ReadEndTest, MovesAtAGapBehindTheLastBatch) {
  ReadEnd end = EndAt100();
  partition::FetchResult result = BatchesAt({50}, 8);
  result.next_offset = Offset{300};
  end.Bound(Offset{50}, &result);
  EXPECT_EQ(end.offset(), Offset{500});
}

TEST(ReadEndTest, MovesAtEveryGapWhenTheLeaderReportsNoRevision) {
  ReadEnd end({.high_watermark = Offset{100}});
  partition::FetchResult result = BatchesAt({20}, 0);
  end.Bound(Offset{0}, &result);
  EXPECT_EQ(end.offset(), Offset{500});
}

TEST(ReadEndTest, RetentionMovesItInACompactedTopicOnly) {
  partition::FetchResult trimmed = BatchesAt({}, 7);
  trimmed.next_offset = trimmed.log_start_offset = Offset{60};
  ReadEnd compacted = EndAt100();
  compacted.Bound(Offset{10}, &trimmed);
  EXPECT_EQ(compacted.offset(), Offset{500});

  trimmed.read_since_ms = 0;
  ReadEnd plain = EndAt100();
  plain.Bound(Offset{10}, &trimmed);
  EXPECT_EQ(plain.offset(), Offset{100});
}

}  // namespace
}  // namespace flotilla::broker
