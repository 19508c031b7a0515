#include "client/copy/flotilla/copy_requests.h"

#include <gmock/gmock.h>

#include "flotilla/v1/produce.pb.h"
#include "storage/base/limits.h"
#include "storage/base/random.h"
#include "tests/unit/copy/batches.h"

namespace flotilla::copy {
namespace {

Result<std::vector<CopyRequest>> EncodeForOrders(const Chunk& chunk) {
  return EncodeCopyRequests({.topic = {.name = "orders", .id = "id"}, .partition = 3, .mode_epoch = 2}, chunk, 40);
}

std::vector<v1::ProduceStreamRequest> DecodedCopyRequests(const Chunk& chunk) {
  const std::vector<CopyRequest> requests = *EncodeForOrders(chunk);
  std::vector<v1::ProduceStreamRequest> decoded;
  for (const CopyRequest& request : requests) {
    std::string bytes;
    for (const Bytes& piece : request.pieces) bytes += piece.view();
    EXPECT_LE(bytes.size(), limits::kEntryPayloadBytesMax);
    EXPECT_TRUE(decoded.emplace_back().ParseFromString(bytes));
    EXPECT_EQ(decoded.back().correlation_id(), request.correlation_id);
    EXPECT_EQ(decoded.back().request().items_size(), request.item_count);
  }
  EXPECT_EQ(requests.back().end_offset, chunk.end_offset);
  return decoded;
}

// "EXPECTED_END BASE +RECORDS" for each item.
std::vector<std::string> CopyItemsOf(const Chunk& chunk) {
  std::vector<std::string> items;
  for (const v1::ProduceStreamRequest& request : DecodedCopyRequests(chunk)) {
    for (const v1::ProduceItem& item : request.request().items()) {
      items.push_back(std::to_string(item.copy().expected_end_offset()) + " " + std::to_string(item.copy().base_offset()) +
                      (item.has_batch() ? " +" + std::to_string(item.batch().record_count()) : ""));
    }
  }
  return items;
}

TEST(CopyRequests, EachItemExpectsTheEndOfThePreviousOne) {
  const Chunk chunk{
      .first_offset = 5, .end_offset = 20, .batches = {BatchOfValues(7, {"a", std::string(5000, 'b')}), BatchOfValues(9, {"c"})}};
  EXPECT_THAT(CopyItemsOf(chunk), ::testing::ElementsAre("5 7 +2", "9 9 +1", "10 20"));
}

TEST(CopyRequests, ABatchKeepsItsBytesAndItsTime) {
  Batch batch = BatchOfValues(0, {std::string(500, 'a')}, client::Codec::kLz4);
  batch.append_time = true;
  const v1::ProduceRequest request = DecodedCopyRequests({.end_offset = 1, .batches = {batch}}).at(0).request();
  EXPECT_EQ(request.topic().topic_id(), "id");
  const v1::ProduceItem& item = request.items(0);
  EXPECT_EQ(item.partition(), 3);
  EXPECT_EQ(item.copy().mode_epoch(), 2);
  EXPECT_EQ(item.copy().append_timestamp_ms(), 1000);
  EXPECT_EQ(item.copy().timestamp_type(), v1::TIMESTAMP_TYPE_APPEND_TIME);
  EXPECT_EQ(item.batch().codec(), v1::CODEC_LZ4);
  EXPECT_EQ(item.batch().crc32c(), batch.crc32c);
  EXPECT_EQ(item.batch().compressed_records(), batch.content.view());
}

TEST(CopyRequests, AWideGapTakesSeveralItems) {
  EXPECT_THAT(CopyItemsOf({.end_offset = 5'000'000'001, .batches = {BatchOfValues(5'000'000'000, {"a"})}}),
              ::testing::ElementsAre("0 2147483647", "2147483647 4294967294", "4294967294 5000000000 +1"));
}

TEST(CopyRequests, ARequestHasAtMostAThousandItems) {
  Chunk chunk{.end_offset = 1001};
  for (int offset = 0; offset < 1001; ++offset) chunk.batches.push_back(BatchOfValues(offset, {"a"}));
  const std::vector<v1::ProduceStreamRequest> requests = DecodedCopyRequests(chunk);
  ASSERT_EQ(requests.size(), 2U);
  EXPECT_EQ(requests[1].correlation_id(), 41);
  EXPECT_EQ(requests[1].request().items(0).copy().expected_end_offset(), 1000);
}

TEST(CopyRequests, ALargeBatchIsSplitAndALargeRecordCompressed) {
  const Chunk chunk{.end_offset = 2, .batches = {BatchOfValues(0, {"a", std::string(9 * limits::kMiB, 'b')})}};
  EXPECT_THAT(CopyItemsOf(chunk), ::testing::ElementsAre("0 0 +1", "1 1 +1"));
}

TEST(CopyRequests, ARecordThatFitsNoRequestIsNamed) {
  Random random(1);
  std::vector<uint64_t> noise(limits::kMiB);
  for (uint64_t& word : noise) word = random.Next();
  const std::string value(reinterpret_cast<const char*>(noise.data()), noise.size() * sizeof(uint64_t));
  const Error error = EncodeForOrders({.end_offset = 8, .batches = {BatchOfValues(7, {value})}}).error();
  EXPECT_THAT(error.ToString(), ::testing::StartsWith("RECORD_TOO_LARGE: the record at offset 7"));
}

}  // namespace
}  // namespace flotilla::copy
