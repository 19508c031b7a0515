#include "server/partition/key_census.h"

#include <gtest/gtest.h>

#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::keys_scene {
namespace {

using Verdict = KeyCensus::Verdict;

// The store has the rows of: 0:a 1:a 2:b 3:c 4:d 5:e. Memory has what a test notes.
class KeyCensusTest : public testing::Test {
 protected:
  KeyCensusTest() : scene_(1, Keeping({.checkpoint_entries = 1})) {
    for (const char* key : {"a", "a", "b", "c", "d", "e"}) scene_.Put(key, "1");
    scene_.cluster.Ticks(5 * kSecond);
  }

  KeyCensus Taken(const KeyCensus::Scope& scope) {
    KeyCensus census(scope, memory_);
    while (!census.complete()) CHECK(census.ReadRows(*scene_.cluster.node(1).store, kGroup).ok());
    return census;
  }

  Scene scene_;
  KeyIndex memory_;
};

TEST_F(KeyCensusTest, OnlyARowOfItsKeyCondemnsARecord) {
  const KeyCensus census = Taken({.from = Offset{0}, .end = Offset{6}});
  EXPECT_EQ(census.Judge("a", Offset{0}), Verdict::kReplaced);
  EXPECT_EQ(census.Judge("a", Offset{1}), Verdict::kStays);
  EXPECT_EQ(census.Judge("without a row", Offset{0}), Verdict::kUnknown);
}

TEST_F(KeyCensusTest, KeysThatAreWrittenJustBeforeOrMeanwhileAreLookedUp) {
  memory_.NoteNew("b", {.index = LogIndex{20}, .offset = Offset{6}});
  const KeyCensus census = Taken({.from = Offset{0}, .end = Offset{7}});
  memory_.NoteNew("c", {.index = LogIndex{21}, .offset = Offset{7}});
  EXPECT_EQ(census.Judge("b", Offset{2}), Verdict::kUnknown);
  EXPECT_EQ(census.Judge("b", Offset{6}), Verdict::kUnknown);
  EXPECT_EQ(census.Judge("c", Offset{3}), Verdict::kUnknown);
  EXPECT_EQ(census.Judge("d", Offset{4}), Verdict::kStays);
}

TEST_F(KeyCensusTest, WithTooManyKeysItKnowsTheFirstRecords) {
  const KeyCensus census = Taken({.from = Offset{0}, .end = Offset{6}, .offsets_max = 4});
  EXPECT_EQ(census.Judge("b", Offset{2}), Verdict::kStays);
  EXPECT_EQ(census.Judge("c", Offset{3}), Verdict::kUnknown);
  EXPECT_FALSE(census.SpentAt(Offset{2}));
  EXPECT_TRUE(census.SpentAt(Offset{3}));
}

TEST_F(KeyCensusTest, WhileIndexingOnlyKeysOfLaterRecordsAreLookedUp) {
  const KeyCensus census = Taken({.from = Offset{0}, .end = Offset{5}, .indexed = false});
  EXPECT_EQ(census.Judge("a", Offset{4}), Verdict::kStays);
  EXPECT_EQ(census.Judge("e", Offset{4}), Verdict::kUnknown);
}

}  // namespace
}  // namespace flotilla::partition::keys_scene
