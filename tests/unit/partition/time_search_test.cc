// Offsets by time, with the timestamp of the record that was found.
#include <gtest/gtest.h>

#include <string>

#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition {
namespace {

// "offset@timestamp", or only the offset if no record was found.
std::string OffsetForTime(PartitionCluster& cluster, int64_t timestamp_ms) {
  const uint64_t token = cluster.Locate(1, AtTime{timestamp_ms});
  cluster.Settle();
  const FetchResult& result = cluster.node(1).sinks.fetched.at(token);
  if (!result.status.ok()) return result.status.ToString();
  return std::to_string(result.start_offset.value()) + (result.start_timestamp_ms ? "@" + std::to_string(*result.start_timestamp_ms) : "");
}

TEST(TimeSearchTest, TheTimestampIsThatOfTheRecordFound) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  EXPECT_EQ(OffsetForTime(cluster, 0), "0");
  cluster.Append(1, EncodeSet({{.timestamp_ms = 0}, {.timestamp_ms = 20}}));
  cluster.Produce(1, {.batch = PreparedCompressed(Codec::kLz4, EncodeSet({{.timestamp_ms = 30}, {.timestamp_ms = 40}}), 2)});
  cluster.Append(1, SetOf(1));
  EXPECT_EQ(OffsetForTime(cluster, 0), "0@0");
  EXPECT_EQ(OffsetForTime(cluster, 1), "1@20");
  EXPECT_EQ(OffsetForTime(cluster, 31), "3@40");
  EXPECT_EQ(OffsetForTime(cluster, 41), "4@" + std::to_string(kStartMillis));
  EXPECT_EQ(OffsetForTime(cluster, kStartMillis + 1), "5");
}

TEST(TimeSearchTest, WithAppendTimeItIsTheLeadersClock) {
  PartitionCluster cluster(1, {.config = {.timestamp_type = TimestampType::kAppendTime}});
  cluster.WaitForLeader();
  cluster.Append(1, EncodeSet({{.timestamp_ms = 10}, {.timestamp_ms = 20}}));
  cluster.Trim(1, 1);
  cluster.Settle();
  EXPECT_EQ(OffsetForTime(cluster, 5), "1@" + std::to_string(kStartMillis));
}

TEST(TimeSearchTest, TrimmedRecordsDoNotMatch) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.Append(1, EncodeSet({{.timestamp_ms = 90}, {.timestamp_ms = 20}}));
  cluster.Append(1, EncodeSet({{.timestamp_ms = 30}}));
  cluster.Append(1, EncodeSet({{.timestamp_ms = 60}}));
  cluster.Trim(1, 1);
  cluster.Settle();
  EXPECT_EQ(OffsetForTime(cluster, 5), "1@20");
  EXPECT_EQ(OffsetForTime(cluster, 50), "3@60");
  EXPECT_EQ(OffsetForTime(cluster, 70), "4");
}

TEST(TimeSearchTest, RecordsThatCompactionRemovedDoNotMatch) {
  keys_scene::Scene scene(1);
  scene.Append(EncodeSet({{.key = "a", .value = "1", .timestamp_ms = 90},
                          {.key = "b", .value = "1", .timestamp_ms = 20},
                          {.key = "a", .value = "2", .timestamp_ms = 30}}));
  for (int ticks = 0; ticks < 200 && scene.ReadFrom(0).size() != 2; ++ticks) scene.cluster.Ticks(1);
  ASSERT_EQ(scene.ReadFrom(0).size(), 2U);
  scene.Append(EncodeSet({{.key = "c", .value = "1", .timestamp_ms = 40}, {.key = "d", .value = "1", .timestamp_ms = 60}}));
  EXPECT_EQ(OffsetForTime(scene.cluster, 5), "1@20");
  EXPECT_EQ(OffsetForTime(scene.cluster, 25), "2@30");
  EXPECT_EQ(OffsetForTime(scene.cluster, 50), "4@60");
  EXPECT_EQ(OffsetForTime(scene.cluster, 70), "5");
}

TEST(TimeSearchTest, ASearchThatATrimOvertakesStartsAgain) {
  PartitionCluster cluster(1);
  cluster.WaitForLeader();
  cluster.Append(1, EncodeSet({{.timestamp_ms = 10}, {.timestamp_ms = 20}}));
  cluster.node(1).hold_readers = true;
  const uint64_t token = cluster.Locate(1, AtTime{5});
  cluster.Settle();
  cluster.Trim(1, 1);
  cluster.Settle();
  cluster.node(1).hold_readers = false;
  cluster.Settle();
  EXPECT_EQ(cluster.node(1).sinks.fetched.at(token).start_offset, Offset{1});
  EXPECT_EQ(cluster.node(1).sinks.fetched.at(token).start_timestamp_ms, 20);
}

TEST(TimeSearchTest, BelowItsFeatureLevelOnlyTheOffsetIsReturned) {
  PartitionCluster cluster(1, {.config = {.returns_found_timestamps = false}});
  cluster.WaitForLeader();
  cluster.Append(1, EncodeSet({{.timestamp_ms = 10}, {.timestamp_ms = 20}}));
  EXPECT_EQ(OffsetForTime(cluster, 15), "1");
}

}  // namespace
}  // namespace flotilla::partition
