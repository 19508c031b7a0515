#include "server/rpc/client/fetch_codec.h"

#include <gmock/gmock.h>
#include <google/protobuf/util/message_differencer.h>
#include <gtest/gtest.h>

#include "flotilla/v1/consume.pb.h"
#include "storage/base/crc32c.h"
#include "tests/support/flatten.h"
#include "tests/unit/partition/records.h"

namespace flotilla::rpc::client {
namespace {

using google::protobuf::util::MessageDifferencer;
using partition::Codec;

partition::FetchedBatch Batch(uint64_t base_offset, const std::string& records, Codec codec = Codec::kNone) {
  partition::FetchedBatch batch;
  batch.base_offset = Offset{base_offset};
  batch.record_count = 1;
  batch.leader_epoch = Term{3};
  batch.header.codec = codec;
  batch.header.append_timestamp_ms = 1700000000000;
  std::string stored = records;
  if (codec != Codec::kNone) {
    batch.header.uncompressed_bytes = static_cast<uint32_t>(records.size());
    stored = partition::Compress(codec, records);
  }
  batch.header.crc32c = crc32c::Value(stored);
  batch.records = Bytes(stored);
  return batch;
}

broker::FetchedPartition Fetched(std::vector<partition::FetchedBatch> batches) {
  broker::FetchedPartition fetched;
  fetched.topic.set_name("orders");
  fetched.partition = 2;
  fetched.start_offset = Offset{5};
  fetched.next_offset = Offset{7};
  fetched.log_start_offset = Offset{1};
  fetched.high_watermark = Offset{9};
  fetched.batches = std::move(batches);
  return fetched;
}

TEST(FetchCodecTest, WritesTheVeryBytesOfGeneratedCode) {
  broker::FetchAnswer answer;
  partition::FetchedBatch full = Batch(5, partition::SetOf(1, std::string(5000, 'x')), Codec::kLz4);
  full.min_timestamp_ms = 0;
  full.max_timestamp_ms = 77;
  full.header.timestamp_type = partition::TimestampType::kAppendTime;
  full.header.producer = {.producer_id = 9, .epoch = 2, .base_sequence = 100, .scope = partition::SequenceScope::kTopic};
  full.header.crc32c = 0;  // is a checksum, too
  answer.partitions.push_back(Fetched({full, Batch(6, partition::SetOf(1))}));
  answer.partitions[0].caught_up = true;
  answer.partitions.push_back(Fetched({}));
  answer.partitions[1].status = Status(Reason::kOffsetOutOfRange, "offset 5").With("offset", 5);
  answer.leaders.emplace_back().set_node_id(3);

  const EncodedMessage encoded = EncodeFetchResponse(answer);
  v1::FetchResponse read;
  ASSERT_TRUE(read.ParseFromString(Flatten(encoded)));
  EXPECT_EQ(encoded.bytes, Flatten(encoded).size());
  EXPECT_EQ(read.SerializeAsString(), Flatten(encoded));
  ASSERT_EQ(read.partitions_size(), 2);
  ASSERT_EQ(read.partitions(0).batches_size(), 2);
  const v1::RecordBatch& batch = read.partitions(0).batches(0);
  EXPECT_EQ(batch.base_offset(), 5);
  EXPECT_EQ(batch.leader_epoch(), 3);
  EXPECT_EQ(batch.append_timestamp_ms(), 1700000000000);
  EXPECT_EQ(batch.timestamp_type(), v1::TIMESTAMP_TYPE_APPEND_TIME);
  EXPECT_EQ(batch.codec(), v1::CODEC_LZ4);
  EXPECT_EQ(batch.record_count(), 1);
  EXPECT_EQ(batch.uncompressed_bytes(), static_cast<int>(full.header.uncompressed_bytes));
  EXPECT_TRUE(batch.has_min_timestamp_ms());
  EXPECT_EQ(batch.min_timestamp_ms(), 0);
  EXPECT_EQ(batch.max_timestamp_ms(), 77);
  EXPECT_TRUE(batch.has_crc32c());
  EXPECT_EQ(batch.producer_id(), 9);
  EXPECT_EQ(batch.producer_epoch(), 2);
  EXPECT_EQ(batch.base_sequence(), 100);
  EXPECT_EQ(batch.sequence_scope(), v1::SEQUENCE_SCOPE_TOPIC);
  EXPECT_EQ(batch.compressed_records(), full.records.view());
  EXPECT_FALSE(read.partitions(0).batches(1).has_min_timestamp_ms());
  EXPECT_EQ(read.partitions(0).batches(1).records().records_size(), 1);
  EXPECT_EQ(read.partitions(0).topic().name(), "orders");
  EXPECT_EQ(read.partitions(0).partition(), 2);
  EXPECT_EQ(read.partitions(0).start_offset(), 5);
  EXPECT_EQ(read.partitions(0).next_offset(), 7);
  EXPECT_EQ(read.partitions(0).log_start_offset(), 1);
  EXPECT_EQ(read.partitions(0).high_watermark(), 9);
  EXPECT_TRUE(read.partitions(0).caught_up());
  EXPECT_FALSE(read.partitions(0).has_error());
  EXPECT_EQ(read.partitions(1).error().reason(), v1::ERROR_REASON_OFFSET_OUT_OF_RANGE);
  EXPECT_EQ(read.leaders(0).node_id(), 3);
}

TEST(FetchCodecTest, TheLastStableOffsetIsSentOnlyIfATransactionIsOpen) {
  broker::FetchAnswer answer{.partitions = {Fetched({}), Fetched({})}, .leaders = {}};
  answer.partitions[1].last_stable_offset = Offset{0};
  v1::FetchResponse read;
  ASSERT_TRUE(read.ParseFromString(Flatten(EncodeFetchResponse(answer))));
  EXPECT_FALSE(read.partitions(0).has_last_stable_offset());
  EXPECT_TRUE(read.partitions(1).has_last_stable_offset());
}

TEST(FetchCodecTest, LargeBatchesShareTheLogsMemory) {
  const partition::FetchedBatch batch = Batch(0, partition::SetOf(1, std::string(100'000, 'x')));
  const EncodedMessage encoded = EncodeFetchResponse({.partitions = {Fetched({batch})}, .leaders = {}});
  const auto shared =
      std::count_if(encoded.pieces.begin(), encoded.pieces.end(), [&](const Bytes& piece) { return piece.data() == batch.records.data(); });
  EXPECT_EQ(shared, 1);
}

TEST(FetchCodecTest, AStreamsBatchesAreAFetchedPartition) {
  const broker::FetchedPartition fetched = Fetched({Batch(5, partition::SetOf(3))});
  v1::SubscribeResponse event;
  ASSERT_TRUE(event.ParseFromString(Flatten(EncodeSubscribeBatches(fetched))));
  v1::FetchResponse response;
  ASSERT_TRUE(response.ParseFromString(Flatten(EncodeFetchResponse({.partitions = {fetched}, .leaders = {}}))));
  EXPECT_TRUE(MessageDifferencer::Equals(event.batches(), response.partitions(0)));
  v1::ConsumeResponse consumed;
  ASSERT_TRUE(consumed.ParseFromString(Flatten(EncodeConsumeBatches(fetched))));
  EXPECT_TRUE(MessageDifferencer::Equals(consumed.batches(), response.partitions(0)));
}

TEST(FetchCodecTest, AFrameIsNotLargerThanItSays) {
  broker::FetchAnswer answer;
  answer.partitions.push_back(Fetched({}));
  answer.partitions.push_back(Fetched({}));
  answer.partitions[1].status = Status(Reason::kOffsetOutOfRange, "offset 5").With("offset", 5);
  answer.leaders.emplace_back().set_address("somewhere:9650");
  const size_t frame = FrameBytes(answer);
  EXPECT_GE(frame, EncodeFetchResponse(answer).bytes);
  EXPECT_LT(frame, EncodeFetchResponse(answer).bytes + 150);
}

}  // namespace
}  // namespace flotilla::rpc::client
