#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/copy/mirror/decisions.h"
#include "client/copy/mirror/status.h"

namespace flotilla::copy {
namespace {

// The topic "orders" of a cluster. Its id is "CLUSTER-orders".
v1::Topic SiteTopic(const std::string& cluster) {
  v1::Topic topic;
  topic.mutable_topic()->set_name("orders");
  topic.mutable_topic()->set_topic_id(cluster + "-orders");
  return topic;
}

v1::CopyOrigin SiteOrigin(const std::string& cluster) {
  v1::CopyOrigin origin;
  origin.set_kind(v1::COPY_ORIGIN_KIND_FLOTILLA);
  origin.set_cluster_id(cluster);
  origin.set_topic_id(cluster + "-orders");
  return origin;
}

v1::CopyHole MirrorHole(v1::CopyHoleKind kind, int64_t first_offset, int64_t end_offset) {
  return HolesBetween(kind, {first_offset}, {end_offset}, /*now_ms=*/1).at(0);
}

// West has a copy of east's topic.
class MirrorSitesTest : public testing::Test {
 protected:
  MirrorSitesTest() {
    west.set_mode(v1::TOPIC_MODE_COPY);
    *west.mutable_copy()->mutable_origin() = SiteOrigin("east");
  }

  TopicPair EastToWest() const { return {.origin = SiteOrigin("east"), .sink_cluster_id = "west", .source_details = east, .sink = west}; }
  TopicPair WestToEast() const { return {.origin = SiteOrigin("west"), .sink_cluster_id = "east", .source_details = west, .sink = east}; }

  static void Promote(v1::Topic& topic, v1::Topic& old, int64_t now_ms) {
    old.set_mode(v1::TOPIC_MODE_READ_ONLY);
    topic.set_mode(v1::TOPIC_MODE_WRITABLE);
    MarkPromoted({10, 20}, /*complete=*/true, now_ms, topic.mutable_copy());
  }
  void EastBecomesACopy(int64_t now_ms) {
    *east.mutable_copy() = FailbackInfo(WestToEast(), now_ms);
    east.set_mode(v1::TOPIC_MODE_COPY);
  }

  v1::Topic east = SiteTopic("east");
  v1::Topic west = SiteTopic("west");
};

TEST_F(MirrorSitesTest, ACopyIsCopiedInOneDirectionOnly) {
  EXPECT_EQ(DecideTopic(EastToWest()), TopicAction::kCopy);
  TopicPair back = WestToEast();
  EXPECT_EQ(DecideTopic(back), TopicAction::kReverse);
  back.sink.reset();
  EXPECT_EQ(DecideTopic(back), TopicAction::kReverse) << "a deleted topic must not come back from its copy";
}

TEST_F(MirrorSitesTest, AnotherTopicIdMeansRecreatedAndAnotherClusterAConflict) {
  TopicPair pair = EastToWest();
  pair.origin.set_topic_id("new");
  EXPECT_EQ(DecideTopic(pair), TopicAction::kRecreated);
  pair.origin = SiteOrigin("north");
  EXPECT_EQ(DecideTopic(pair), TopicAction::kConflict);
}

TEST_F(MirrorSitesTest, AnOrdinaryTopicIsAConflict) {
  west = SiteTopic("west");
  EXPECT_EQ(DecideTopic(EastToWest()), TopicAction::kConflict);
}

TEST_F(MirrorSitesTest, TheLaterPromotionCountsEvenIfClocksGoBack) {
  Promote(west, east, /*now_ms=*/5000);
  EXPECT_EQ(DecideTopic(EastToWest()), TopicAction::kPromoted);
  EXPECT_EQ(DecideTopic(WestToEast()), TopicAction::kFailback);
  EastBecomesACopy(/*now_ms=*/100);
  EXPECT_EQ(DecideTopic(EastToWest()), TopicAction::kReverse);
  EXPECT_EQ(DecideTopic(WestToEast()), TopicAction::kCopy);
  Promote(east, west, /*now_ms=*/200);
  EXPECT_EQ(DecideTopic(EastToWest()), TopicAction::kFailback);
  EXPECT_EQ(DecideTopic(WestToEast()), TopicAction::kPromoted);
}

TEST_F(MirrorSitesTest, ACopyThatIsBeingPromotedIsNotTakenForAnOldSite) {
  Promote(west, east, /*now_ms=*/1);
  EastBecomesACopy(/*now_ms=*/2);
  east.set_mode(v1::TOPIC_MODE_READ_ONLY);
  EXPECT_EQ(DecideTopic(WestToEast()), TopicAction::kPromoting);
}

TEST_F(MirrorSitesTest, OnlyEqualEndsWithoutDivergenceFailBackInPlace) {
  Promote(west, east, /*now_ms=*/1);
  EXPECT_TRUE(CanFailBackInPlace(west.copy(), {10, 20}));
  EXPECT_FALSE(CanFailBackInPlace(west.copy(), {10, 21}));
  EXPECT_FALSE(CanFailBackInPlace(west.copy(), {9, 20}));
  EXPECT_FALSE(CanFailBackInPlace(west.copy(), {10, 20, 0}));
  *west.mutable_copy()->add_holes() = MirrorHole(v1::COPY_HOLE_KIND_DIVERGED, 5, 10);
  EXPECT_FALSE(CanFailBackInPlace(west.copy(), {10, 20}));
}

TEST_F(MirrorSitesTest, TheOldSiteAloneHasItsTailTheHolesAndWhatWasTrimmedSince) {
  *west.mutable_copy()->add_holes() = MirrorHole(v1::COPY_HOLE_KIND_TRIMMED, 5, 7);
  Promote(west, east, /*now_ms=*/1);
  EXPECT_THAT(RangesOnlyAtOldSite(west.copy(), {{.log_start_offset = 3}, {}},
                                  {{.log_start_offset = 1, .high_watermark = 12}, {.high_watermark = 20}}),
              testing::ElementsAre(testing::StartsWith("partition 0: offsets 1 to 2 "), testing::StartsWith("partition 0: offsets 5 to 6 "),
                                   testing::StartsWith("partition 0: offsets 10 to 11 ")));
}

TEST_F(MirrorSitesTest, AnOldReportIsStaleAndAStoppingHoleOutranksAnyReport) {
  TopicStatus report;
  report.set_state(mirror::v1::COPY_STATE_COPYING);
  report.set_report_time_ms(1000);
  EXPECT_TRUE(NeedsAttention(ClassifyTopic(west, report, 1000).value()));  // no committed offset is copied yet
  report.set_offsets_time_ms(1000);
  EXPECT_FALSE(NeedsAttention(ClassifyTopic(west, report, 1000 + kReportStaleAfterMs).value()));
  EXPECT_EQ(ClassifyTopic(west, report, 1001 + kReportStaleAfterMs).value().state(), mirror::v1::COPY_STATE_STALE);
  *west.mutable_copy()->add_holes() = MirrorHole(v1::COPY_HOLE_KIND_DIVERGED, 5, 7);
  EXPECT_EQ(ClassifyTopic(west, report, 1000).value().state(), mirror::v1::COPY_STATE_STOPPED);
  EXPECT_FALSE(ClassifyTopic(east, std::nullopt, 1000).has_value());
}

TEST_F(MirrorSitesTest, ACopyWhoseCommittedOffsetsAreNotCopiedNeedsAttention) {
  TopicStatus report;
  report.set_state(mirror::v1::COPY_STATE_COPYING);
  report.set_report_time_ms(1000);
  report.set_offsets_problem("group workers: no grant");
  EXPECT_TRUE(NeedsAttention(ClassifyTopic(west, report, 1000).value()));
  west.mutable_copy()->mutable_promotion();
  EXPECT_FALSE(NeedsAttention(ClassifyTopic(west, report, 1000).value()));
}

TEST(MirrorHoles, ATrimStopsOnlyACompactedCopyThatHasRecords) {
  const auto stops = [](bool compacted, int64_t first_offset) {
    v1::CopyInfo info;
    info.add_start_offsets(3);
    AddFoundHole(MirrorHole(v1::COPY_HOLE_KIND_TRIMMED, first_offset, 9), compacted, &info);
    return FindStoppingHole(info) != nullptr;
  };
  EXPECT_FALSE(stops(false, 5));
  EXPECT_FALSE(stops(true, 3));
  EXPECT_TRUE(stops(true, 5));
}

TEST(MirrorHoles, AcceptedTombstonesStopTheTopicAgainOnlyAfterNewRecords) {
  v1::CopyInfo info;
  AddFoundHole(MirrorHole(v1::COPY_HOLE_KIND_TRIMMED, 5, 9), /*compacted=*/true, &info);
  AcceptHoles(&info);
  AddFoundHole(MirrorHole(v1::COPY_HOLE_KIND_TRIMMED, 9, 12), /*compacted=*/true, &info);
  EXPECT_EQ(FindStoppingHole(info), nullptr);
  AddFoundHole(MirrorHole(v1::COPY_HOLE_KIND_TRIMMED, 20, 30), /*compacted=*/true, &info);
  EXPECT_NE(FindStoppingHole(info), nullptr);
}

TEST(MirrorHoles, TombstonesThatAreMissedTwiceAtOneOffsetStopTheTopicTwice) {
  v1::CopyInfo info;
  for (int time = 0; time < 2; ++time) {
    AddFoundHole(MirrorHole(v1::COPY_HOLE_KIND_MISSED_TOMBSTONES, 5, 9), /*compacted=*/true, &info);
    EXPECT_NE(FindStoppingHole(info), nullptr);
    AcceptHoles(&info);
    EXPECT_EQ(FindStoppingHole(info), nullptr);
  }
}

TEST(MirrorHoles, FallingOffsetsInKafkaMeanRecreatedWhichCannotBeAccepted) {
  v1::CopyInfo info;
  info.mutable_origin()->set_kind(v1::COPY_ORIGIN_KIND_KAFKA);
  AddFoundHole(MirrorHole(v1::COPY_HOLE_KIND_DIVERGED, 0, 9), /*compacted=*/false, &info);
  AcceptHoles(&info);
  ASSERT_NE(FindStoppingHole(info), nullptr);
  EXPECT_EQ(FindStoppingHole(info)->kind(), v1::COPY_HOLE_KIND_RECREATED);
}

TEST(MirrorHoles, ReadSinceIsFreshForAnEmptyPartitionOrAfterAnAcceptance) {
  v1::CopyInfo info;
  FillReadSince({700, 700}, /*ends=*/{5, 0}, &info);
  EXPECT_THAT(info.read_since_ms(), testing::ElementsAre(1, 700));
  AddFoundHole(MirrorHole(v1::COPY_HOLE_KIND_MISSED_TOMBSTONES, 5, 9), /*compacted=*/true, &info);
  AcceptHoles(&info);
  FillReadSince({900, 900}, /*ends=*/{5, 4}, &info);
  EXPECT_THAT(info.read_since_ms(), testing::ElementsAre(900, 700));
}

TEST(MirrorLag, OnlyPartitionsThatAreBehindCountEachSinceItWasLastComplete) {
  LagInput input{.ends = {5, 5}, .source_ends = {5, 5}, .last_append_times_ms = {10, 950}, .caught_up_time_ms = 400, .now_ms = 1000};
  EXPECT_EQ(LagMillis(input), 0);
  input.source_ends = {5, 6};
  EXPECT_EQ(LagMillis(input), 50);
  input.source_ends = {6, 6};
  EXPECT_EQ(LagMillis(input), 600);
}

TEST(MirrorAccess, OnlySubjectsOfThisSourceAreDeleted) {
  const auto subject = [](const char* name, const char* origin) {
    v1::ExportedSubject one;
    one.set_subject(name);
    one.set_origin_cluster_id(origin);
    return one;
  };
  const AccessChanges changes = PlanAccess("east", {subject("ann", "")},
                                           {subject("ann", "east"), subject("bob", "east"), subject("cy", ""), subject("di", "north")}, {});
  EXPECT_EQ(changes.request.subjects_size(), 1);
  EXPECT_THAT(changes.request.deleted_subjects(), testing::ElementsAre("bob"));
  EXPECT_THAT(changes.only_at_sink, testing::ElementsAre("cy", "di"));

  const AccessChanges administrators =
      PlanAccess("east", {subject("ann", ""), subject("cy", "")}, {subject("ann", "east"), subject("cy", "")}, {"ann", "cy"});
  EXPECT_EQ(administrators.request.subjects_size(), 1);
  EXPECT_THAT(administrators.kept_administrators, testing::ElementsAre("cy"));
}

}  // namespace
}  // namespace flotilla::copy
