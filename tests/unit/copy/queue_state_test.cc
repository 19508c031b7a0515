#include "client/copy/queue_state.h"

#include <gmock/gmock.h>
#include <google/protobuf/text_format.h>
#include <gtest/gtest.h>

#include "client/copy/mirror/queue_sync.h"

namespace flotilla::copy {
namespace {

// A queue reads "a" and "b". Of its four dead letters from "b", two are redriven.
class QueueStateTest : public testing::Test {
 protected:
  QueueStateTest() {
    EXPECT_TRUE(google::protobuf::TextFormat::ParseFromString(R"(
        queue: "q" settings { deliveries_max: 3 } subscription: ["a", "b*"]
        topics { topic: "a" } topics { topic: "b" counts { dead: 2 } }
        sources { topic: "a" next_offset: 5 }
        sources { topic: "b" next_offset: 10 }
        sources { topic: "b" dead_letter_topic: "q.dead" next_offset: 2 redriven_end_offset: 2 written_end_offset: 4 }
        jobs { source: 0 offset: 1 } jobs { source: 1 offset: 3 } jobs { source: 2 offset: 1 }
        jobs { source: 1 offset: 8 failed_attempts: 3 dead: true })",
                                                              &state));
  }

  // Each as "LOG/OFFSET".
  static std::vector<std::string> JobsOf(const v1::QueueState& queue) {
    std::vector<std::string> jobs;
    for (const v1::QueueJobState& job : queue.jobs()) {
      const v1::QueueSourceState& source = queue.sources(job.source());
      jobs.push_back((source.dead_letter_topic().empty() ? source.topic() : source.dead_letter_topic()) + "/" +
                     std::to_string(job.offset()));
    }
    return jobs;
  }

  // One round of a mirror.
  QueueImportResult Sync(const CopyPositions& now) {
    sync.TakeSnapshot({state}, positions);
    return sync.ImportSnapshot(now, QueueStates(held), [this](const v1::QueueState& one) {
      if (refusal.ok()) held = {imported.emplace_back(one)};
      return refusal;
    });
  }

  v1::QueueState state;
  QueueSync sync;
  CopyPositions positions = {{"a", {"a/1", {}, {}}}, {"b", {"b/1", {}, {}}}, {"q.dead", {"q.dead/1", {}, {}}}};
  Error refusal;
  QueueStates held;
  QueueStates imported;
};

TEST_F(QueueStateTest, WithAllTopicsNothingIsLeftOut) {
  const SelectedQueue selected = SelectQueueState(state, {{"a", {}}, {"b", {}}, {"q.dead", {}}}).value();
  EXPECT_EQ(JobsOf(selected.state), JobsOf(state));
  EXPECT_EQ(selected.state.topics(1).counts().dead(), 2);
  EXPECT_EQ(selected.state.settings().deliveries_max(), 3);
  EXPECT_THAT(selected.state.subscription(), testing::ElementsAre("a", "b*"));
  EXPECT_THAT(selected.warnings, testing::IsEmpty());
}

TEST_F(QueueStateTest, WithoutTheDeadLetterTopicItsJobsAreLeftOutAndReported) {
  const SelectedQueue selected = SelectQueueState(state, {{"b", {}}}).value();
  EXPECT_THAT(JobsOf(selected.state), testing::ElementsAre("b/3", "b/8"));
  EXPECT_EQ(selected.state.topics(0).counts().dead(), 0);
  EXPECT_THAT(selected.state.subscription(), testing::ElementsAre("b*"));
  EXPECT_THAT(selected.warnings, testing::ElementsAre(testing::HasSubstr("dead-letter topic q.dead")));
  EXPECT_FALSE(SelectQueueState(state, {{"q.dead", {}}}).has_value());
}

TEST_F(QueueStateTest, ARenamedTopicIsSubscribedByItsNewName) {
  const SelectedQueue selected = SelectQueueState(state, {{"b", {.new_name = "old"}}}).value();
  EXPECT_THAT(JobsOf(selected.state), testing::ElementsAre("old/3", "old/8"));
  EXPECT_EQ(selected.state.topics(0).topic(), "old");
  EXPECT_THAT(selected.state.subscription(), testing::ElementsAre("old"));
}

TEST_F(QueueStateTest, PositionsAndJobsAreCutToTheEndOffsets) {
  const SelectedQueue selected = SelectQueueState(state, {{"b", {.end_offsets = {8}}}, {"q.dead", {.end_offsets = {3}}}}).value();
  EXPECT_THAT(JobsOf(selected.state), testing::ElementsAre("b/3", "q.dead/1"));
  EXPECT_EQ(selected.state.sources(0).next_offset(), 8);
  EXPECT_EQ(selected.state.sources(1).written_end_offset(), 3);
  EXPECT_EQ(selected.state.topics(0).counts().dead(), 1);
}

TEST_F(QueueStateTest, APromotedTopicCountsOnlyAsADeadLetterTopic) {
  const SelectedQueue selected = SelectQueueState(state, {{"a", {.promoted = true}}, {"b", {}}, {"q.dead", {.promoted = true}}}).value();
  EXPECT_THAT(JobsOf(selected.state), testing::ElementsAre("b/3", "q.dead/1", "b/8"));
}

TEST_F(QueueStateTest, AMirrorImportsOnlyAChangedStateOrIntoANewCopy) {
  Sync(positions);
  Sync(positions);
  EXPECT_EQ(imported.size(), 1U);
  state.mutable_sources(0)->set_next_offset(6);
  Sync(positions);
  positions["q.dead"].incarnation = "q.dead/2";
  Sync(positions);
  EXPECT_EQ(imported.size(), 3U);
}

TEST_F(QueueStateTest, AMirrorRepairsAQueueThatWasWorkedOnOrDeletedAtTheSink) {
  Sync(positions);
  held[0].mutable_jobs()->RemoveLast();
  Sync(positions);
  held[0].mutable_sources(0)->set_next_offset(6);
  Sync(positions);
  held.clear();
  Sync(positions);
  EXPECT_EQ(imported.size(), 4U);
}

TEST_F(QueueStateTest, ASubscriptionWithoutATopicYetIsKeptIfTheCopyWouldCoverItsTopics) {
  using Patterns = std::vector<std::string>;
  state.add_subscription("new*");
  EXPECT_THAT(SelectQueueState(state, {{"a", {}}}, Patterns()).value().state.subscription(), testing::ElementsAre("a", "new*"));
  EXPECT_THAT(SelectQueueState(state, {{"a", {}}}, Patterns{"a"}).value().state.subscription(), testing::ElementsAre("a"));
  EXPECT_FALSE(SelectQueueState(state, {}, Patterns()).has_value());
  state.clear_topics();
  state.clear_sources();
  EXPECT_THAT(SelectQueueState(state, {}, Patterns{"news.*"}).value().state.subscription(), testing::ElementsAre("new*"));
  EXPECT_FALSE(SelectQueueState(state, {}, Patterns{"other*"}).has_value());
}

TEST_F(QueueStateTest, AMirrorLeavesOutTopicsThatWerePromotedSinceTheSnapshot) {
  Sync({{"a", positions["a"]}});
  EXPECT_THAT(JobsOf(imported.at(0)), testing::ElementsAre("a/1"));
  Sync({});
  EXPECT_EQ(imported.size(), 1U);
}

TEST_F(QueueStateTest, AnActiveQueueIsSkippedAndTriedAgainAndAnyOtherRefusalIsAnError) {
  refusal = MirrorRefusal("QUEUE_ACTIVE", "workers");
  EXPECT_THAT(Sync(positions).active_queues, testing::ElementsAre("q"));
  refusal = MirrorRefusal("UNSUPPORTED", "level 7");
  EXPECT_EQ(Sync(positions).error.message(), "queue q: level 7");
  refusal = {};
  Sync(positions);
  EXPECT_EQ(imported.size(), 1U);
}

}  // namespace
}  // namespace flotilla::copy
