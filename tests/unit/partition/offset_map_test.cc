#include "server/partition/compaction/offset_map.h"

#include <gtest/gtest.h>

#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::keys_scene {
namespace {

using Verdict = OffsetMap::Verdict;

// The store has the rows of: 0:a 1:a 2:b 3:c 4:d 5:e. Memory has what a test notes.
class OffsetMapTest : public testing::Test {
 protected:
  OffsetMapTest() : scene_(1, Compacting({.checkpoint_entries = 1})) {
    for (const char* key : {"a", "a", "b", "c", "d", "e"}) scene_.Put(key, "1");
    scene_.cluster.Ticks(5 * kSecond);
  }

  OffsetMap Taken(const OffsetMap::Scope& scope) {
    OffsetMap offset_map(scope, memory_);
    while (!offset_map.complete()) CHECK(offset_map.ReadRows(*scene_.cluster.node(1).store, kGroup).ok());
    return offset_map;
  }

  Scene scene_;
  KeyIndex memory_;
};

TEST_F(OffsetMapTest, OnlyARowOfItsKeyReplacesARecord) {
  const OffsetMap offset_map = Taken({.from = Offset{0}, .end = Offset{6}});
  EXPECT_EQ(offset_map.Judge("a", Offset{0}), Verdict::kReplaced);
  EXPECT_EQ(offset_map.Judge("a", Offset{1}), Verdict::kStays);
  EXPECT_EQ(offset_map.Judge("without a row", Offset{0}), Verdict::kUnknown);
}

TEST_F(OffsetMapTest, KeysThatAreWrittenJustBeforeOrMeanwhileAreLookedUp) {
  memory_.NoteNew("b", {.index = LogIndex{20}, .offset = Offset{6}});
  const OffsetMap offset_map = Taken({.from = Offset{0}, .end = Offset{7}});
  memory_.NoteNew("c", {.index = LogIndex{21}, .offset = Offset{7}});
  EXPECT_EQ(offset_map.Judge("b", Offset{2}), Verdict::kUnknown);
  EXPECT_EQ(offset_map.Judge("b", Offset{6}), Verdict::kUnknown);
  EXPECT_EQ(offset_map.Judge("c", Offset{3}), Verdict::kUnknown);
  EXPECT_EQ(offset_map.Judge("d", Offset{4}), Verdict::kStays);
}

TEST_F(OffsetMapTest, WithTooManyKeysItKnowsTheFirstRecords) {
  const OffsetMap offset_map = Taken({.from = Offset{0}, .end = Offset{6}, .offsets_max = 4});
  EXPECT_EQ(offset_map.Judge("b", Offset{2}), Verdict::kStays);
  EXPECT_EQ(offset_map.Judge("c", Offset{3}), Verdict::kUnknown);
  EXPECT_FALSE(offset_map.SpentAt(Offset{2}));
  EXPECT_TRUE(offset_map.SpentAt(Offset{3}));
}

TEST_F(OffsetMapTest, WhileIndexingOnlyKeysOfLaterRecordsAreLookedUp) {
  const OffsetMap offset_map = Taken({.from = Offset{0}, .end = Offset{5}, .indexed = false});
  EXPECT_EQ(offset_map.Judge("a", Offset{4}), Verdict::kStays);
  EXPECT_EQ(offset_map.Judge("e", Offset{4}), Verdict::kUnknown);
}

}  // namespace
}  // namespace flotilla::partition::keys_scene
