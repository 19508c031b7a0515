#include <gtest/gtest.h>

#include <array>
#include <chrono>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/cluster/limits.h"
#include "client/gateway/cluster/live_gateways.h"
#include "client/gateway/cluster/produce_encoding.h"
#include "client/gateway/kafka/records/fetch_plan.h"
#include "client/gateway/kafka/wire/codec.h"

namespace flotilla::gateway::kafka {
namespace {

constexpr size_t kOneKiB = 1024;
constexpr size_t kOneMiB = 1024 * kOneKiB;

wire::FetchRequest JavaDefaultFetch() { return {.max_wait_ms = 500, .min_bytes = 1, .max_bytes = 50 << 20}; }

TEST(FetchPlanTest, OnlyAConsumerThatHasCaughtUpStartsWithALongPoll) {
  EXPECT_TRUE(PlanFetch(JavaDefaultFetch(), {.partitions = 3}).reads_first);
  EXPECT_TRUE(PlanFetch(JavaDefaultFetch(), {.partitions = 3, .lagging_partitions = 1}).reads_first);
  const FetchPlan plan = PlanFetch(JavaDefaultFetch(), {.partitions = 3, .lagging_partitions = 0, .free_memory_bytes = 64 * kOneMiB});
  EXPECT_FALSE(plan.reads_first);
  EXPECT_EQ(plan.poll.wait, std::chrono::milliseconds(500));
  EXPECT_EQ(plan.poll.bytes_max, 128 * kOneKiB);
}

TEST(FetchPlanTest, BatchesAreSplitWhileMemoryIsShort) {
  EXPECT_TRUE(PlanFetch(JavaDefaultFetch(), {.partitions = 1, .free_memory_bytes = 4 * kOneMiB}).whole_batches);
  EXPECT_FALSE(PlanFetch(JavaDefaultFetch(), {.partitions = 1, .free_memory_bytes = 3 * kOneMiB}).whole_batches);
}

TEST(FetchPlanTest, ARequestWithoutMinBytesOrMaxWaitNeverPolls) {
  for (const wire::FetchRequest& request : {wire::FetchRequest{.max_wait_ms = 500}, wire::FetchRequest{.min_bytes = 1}}) {
    const FetchPlan plan = PlanFetch(request, {.partitions = 3, .lagging_partitions = 0});
    EXPECT_TRUE(plan.reads_first);
    EXPECT_EQ(plan.poll.wait, Duration::zero());
  }
}

TEST(FetchPlanTest, ResponsesShrinkWithTheFreeMemoryButNeverToNothing) {
  EXPECT_EQ(PlanFetch(JavaDefaultFetch(), {.free_memory_bytes = 1024 * kOneMiB}).bytes_max, 16 * kOneMiB);
  EXPECT_EQ(PlanFetch(JavaDefaultFetch(), {.free_memory_bytes = 8 * kOneMiB}).bytes_max, 2 * kOneMiB);
  EXPECT_EQ(PlanFetch(JavaDefaultFetch(), {.free_memory_bytes = 0}).bytes_max, 128 * kOneKiB);
  EXPECT_EQ(PlanFetch({.max_bytes = -5}, {.free_memory_bytes = 8 * kOneMiB}).bytes_max, 1U);
}

TEST(FetchPlanTest, LaggingPartitionsShareTheResponse) {
  FetchConditions conditions{.partitions = 64, .free_memory_bytes = 64 * kOneMiB};
  EXPECT_EQ(PlanFetch(JavaDefaultFetch(), conditions).partition_bytes_max, 256 * kOneKiB);
  conditions.lagging_partitions = 2;
  EXPECT_EQ(PlanFetch(JavaDefaultFetch(), conditions).partition_bytes_max, 8 * kOneMiB);
}

TEST(FetchPlanTest, ALongPollWaitsForAtMostOneMebibyte) {
  const FetchPlan plan = PlanFetch({.max_wait_ms = 500, .min_bytes = 10 << 20}, {.partitions = 1, .free_memory_bytes = 64 * kOneMiB});
  EXPECT_EQ(plan.poll.bytes_min, kOneMiB);
  EXPECT_EQ(plan.poll.bytes_max, kOneMiB);
}

TEST(FetchPlanTest, OnlyALaggingSequentialConsumerOfLargeResponsesGetsAReadAhead) {
  EXPECT_TRUE(ShouldReadAhead({.sequential = true, .lagging_partitions = 1, .response_bytes = 2 * kOneMiB}));
  EXPECT_FALSE(ShouldReadAhead({.sequential = false, .lagging_partitions = 1, .response_bytes = 2 * kOneMiB}));
  EXPECT_FALSE(ShouldReadAhead({.sequential = true, .lagging_partitions = 0, .response_bytes = 2 * kOneMiB}));
  EXPECT_FALSE(ShouldReadAhead({.sequential = true, .lagging_partitions = 1, .response_bytes = kOneMiB}));
}

TEST(FetchPlanTest, AReadAheadNeedsHalfOfTheResponseMemoryToBeFree) {
  ReadAheadConditions conditions{.sequential = true,
                                 .lagging_partitions = 1,
                                 .response_bytes = 2 * kOneMiB,
                                 .free_memory_bytes = 32 * kOneMiB,
                                 .used_memory_bytes = 32 * kOneMiB};
  EXPECT_TRUE(ShouldReadAhead(conditions));
  ++conditions.used_memory_bytes;
  EXPECT_FALSE(ShouldReadAhead(conditions));
}

TEST(ProduceEncodingTest, ProtobufParsesThePieces) {
  v1::RecordSet records;
  records.add_records()->set_value(std::string(300, 'v'));
  ProduceCall call{.topic = "logs", .acks = v1::ACKS_NONE};
  call.items.push_back({.partition = 0, .content = Bytes(records.SerializeAsString())});
  call.items.push_back({.partition = 7, .content = Bytes::Static("an LZ4 frame")});
  call.items.back().header.set_codec(v1::CODEC_LZ4);

  v1::ProduceStreamRequest parsed;
  ASSERT_TRUE(parsed.ParseFromString(std::string(wire::Concatenate(EncodeProduceCalls(42, std::array{&std::as_const(call)})).view())));
  EXPECT_EQ(parsed.correlation_id(), 42);
  EXPECT_EQ(parsed.request().topic().name(), "logs");
  EXPECT_EQ(parsed.request().acks(), v1::ACKS_NONE);
  ASSERT_EQ(parsed.request().items_size(), 2);
  EXPECT_TRUE(parsed.request().items(0).has_partition());
  EXPECT_EQ(parsed.request().items(0).batch().records().records(0).value(), std::string(300, 'v'));
  EXPECT_EQ(parsed.request().items(1).partition(), 7);
  EXPECT_EQ(parsed.request().items(1).batch().compressed_records(), "an LZ4 frame");
}

TEST(ProduceEncodingTest, TheLimitsLeaveSpaceForTheLargestFields) {
  ProduceItem item{.partition = -1, .content = Bytes(std::string(kProduceCallBytesMax, 'x'))};
  item.header.set_codec(v1::CODEC_LZ4);
  item.header.set_record_count(INT32_MAX);
  item.header.set_uncompressed_bytes(INT32_MAX);
  item.header.set_crc32c(UINT32_MAX);
  item.header.set_producer_id(INT64_MAX);
  item.header.set_producer_epoch(INT16_MAX);
  item.header.set_base_sequence(INT32_MAX);
  item.header.set_sequence_wraps(true);
  const ProduceCall call{.topic = std::string(249, 't'), .items = {item}};
  const std::vector<Bytes> pieces = EncodeProduceCalls(INT64_MAX, std::array{&call});
  ASSERT_EQ(pieces.size(), 3U);
  EXPECT_LE(pieces[1].size(), kProduceItemOverheadBytes);
  EXPECT_LE(pieces[0].size() + pieces[1].size() + pieces[2].size(), 8 * kOneMiB);
  EXPECT_EQ(pieces[2].data(), item.content.data()) << "the records were copied";
}

TEST(ProduceEncodingTest, OnlySmallCallsToOnePartitionAreJoined) {
  const ProduceItem item{.partition = 1, .content = Bytes::Static("small")};
  const ProduceCall call{.topic = "logs", .items = {item}};
  EXPECT_TRUE(CanJoin(call, call));
  const std::vector<ProduceCall> others = {
      {.topic = "orders", .items = {item}},
      {.topic = "logs", .acks = v1::ACKS_NONE, .items = {item}},
      {.topic = "logs", .transaction_id = 7, .items = {item}},
      {.topic = "logs", .items = {item, item}},
      {.topic = "logs", .items = {{.partition = 2, .content = item.content}}},
      {.topic = "logs", .items = {{.partition = 1, .content = Bytes(std::string(kJoinedCallBytesMax + 1, 'x'))}}},
  };
  for (size_t i = 0; i < others.size(); ++i) EXPECT_FALSE(CanJoin(call, others[i]) || CanJoin(others[i], call)) << i;
}

TEST(LiveGatewaysTest, PickPrefersTheRackAndThenTheHost) {
  const std::vector<GatewayInfo> live = {{.broker_id = 1, .address = {.host = "a"}, .rack = "east"},
                                         {.broker_id = 2, .address = {.host = "b"}, .rack = "east"},
                                         {.broker_id = 3, .address = {.host = "c"}, .rack = "west"}};
  const LiveGateways gateways(live[0], live, 0);
  const auto picked = [&gateways](const Location& near) {
    std::set<int32_t> ids;
    for (int32_t partition = 0; partition < 100; ++partition) ids.insert(gateways.Pick("logs", partition, near).broker_id);
    return ids;
  };
  EXPECT_EQ(picked({.host = "d"}), (std::set{1, 2, 3}));
  EXPECT_EQ(picked({.host = "c"}), std::set{3});
  EXPECT_EQ(picked({.rack = "east", .host = "d"}), (std::set{1, 2}));
  EXPECT_EQ(picked({.rack = "east", .host = "b"}), std::set{2});
}

TEST(LiveGatewaysTest, EachReplicaGetsAGatewayOfItsRackAndIdsRepeatOnlyIfThereAreTooFew) {
  const std::vector<GatewayInfo> live = {{.broker_id = 1, .rack = "a"}, {.broker_id = 2, .rack = "b"}, {.broker_id = 3, .rack = "c"}};
  const auto ids = [&live](std::vector<Location> replicas, bool own_rack_only = false) {
    const LiveGateways gateways(live[0], live, 0, own_rack_only);
    std::string text;
    for (const GatewayInfo* gateway : gateways.PickReplicas("logs", 0, replicas)) text += std::to_string(gateway->broker_id);
    return text;
  };
  EXPECT_EQ(ids({{.rack = "c"}, {.rack = "a"}, {.rack = "b"}}), "312");
  EXPECT_EQ(ids({{.rack = "c"}, {.rack = "d"}, {.rack = "a"}}), "321");
  EXPECT_EQ(ids({{.rack = "c"}, {.rack = "d"}, {.rack = "b"}}), "312");
  EXPECT_EQ(ids({{.rack = "a"}, {.rack = "b"}, {.rack = "c"}, {.rack = "b"}, {.rack = "a"}}), "12321");
  EXPECT_EQ(ids({{.rack = "c"}, {.rack = "a"}, {.rack = "b"}}, /*own_rack_only=*/true), "111");
}

}  // namespace
}  // namespace flotilla::gateway::kafka
