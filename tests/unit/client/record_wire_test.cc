// What is built and read without protobuf is what protobuf would build and read.
#include <gmock/gmock.h>

#include "client/cpp/produce_batch.h"
#include "client/cpp/produce_wire.h"
#include "client/cpp/record_cursor.h"
#include "client/cpp/record_set_writer.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "storage/base/crc32c.h"

namespace flotilla::client {
namespace {

using ::testing::ElementsAre;

Bytes BytesOf(const std::vector<RecordView>& records) {
  const auto pool = std::make_shared<ChunkPool>(1024, 4096);
  RecordSetWriter writer(*pool, 8, 1024);  // has to grow
  for (const RecordView& record : records) writer.Append(record, EncodedSize(record));
  return writer.Finish();
}

TEST(RecordSetWriterTest, WritesWhatProtobufReads) {
  const HeaderView headers[] = {{.key = "trace", .value = "1"}, {.key = "", .value = ""}};
  const std::string large(100'000, 'x');
  const Bytes bytes = BytesOf(
      {{.key = "k", .value = "v", .headers = headers, .timestamp_ms = 1'700'000'000'000}, {.key = "", .value = {}}, {.value = large}});
  v1::RecordSet set;
  ASSERT_TRUE(set.ParseFromString(std::string(bytes.view())));
  ASSERT_EQ(set.records_size(), 3);
  EXPECT_EQ(set.records(0).key(), "k");
  EXPECT_EQ(set.records(0).value(), "v");
  ASSERT_EQ(set.records(0).headers_size(), 2);
  EXPECT_EQ(set.records(0).headers(0).key(), "trace");
  EXPECT_EQ(set.records(0).headers(0).value(), "1");
  EXPECT_EQ(set.records(0).timestamp_ms(), 1'700'000'000'000);
  EXPECT_TRUE(set.records(1).has_key());
  EXPECT_FALSE(set.records(1).has_value());
  EXPECT_FALSE(set.records(1).has_timestamp_ms());
  EXPECT_EQ(set.records(2).value(), large);
  EXPECT_EQ(set.SerializeAsString(), bytes.view());
}

// The broker refuses the whole batch; most readers could not decode that record.
TEST(ProduceBatchTest, ARecordWithAHeaderNameThatIsNoTextFailsAloneAndIsNamed) {
  const HeaderView sound[] = {{.key = "n\xc3\xa9", .value = "\xff"}};
  const HeaderView broken[] = {{.key = "trace", .value = "1"}, {.key = "n\xe9", .value = ""}};
  ProduceBatch batch;
  batch.records = BytesOf({{.value = "a"}, {.value = "b", .headers = broken}, {.value = "c", .headers = sound}, {.value = "d"}});
  batch.record_count = 4;
  const Error refusal(ErrorCode::kInvalidArgument, "CORRUPT_RECORDS", Retry::kNever, "records are damaged at byte 3: ...");
  const std::vector<BatchPart> parts = PartsByRefusal(batch, refusal);
  ASSERT_EQ(parts.size(), 3u);
  EXPECT_EQ(parts[0].records, 1);
  EXPECT_TRUE(parts[0].refusal.ok());
  EXPECT_EQ(parts[1].refusal.reason(), "CORRUPT_RECORDS");
  EXPECT_EQ(parts[1].refusal.message(), "the header name \"n\\xe9\" is not UTF-8, and many readers could not decode the record");
  EXPECT_EQ(parts[2].records, 2);
  EXPECT_TRUE(parts[2].refusal.ok());
}

TEST(ProduceWireTest, IsAProduceStreamRequest) {
  WireBatch batch;
  batch.content = BytesOf({{.key = "k", .value = "v"}});
  batch.record_count = 1;
  batch.crc32c = 0xdeadbeef;
  batch.identity = {.producer_id = 12345, .epoch = 2};
  batch.base_sequence = 1'000'000;
  std::string flat;
  for (const Bytes& piece : EncodeProduce(77, {.topic = "logs", .partition = 300, .acks = 2}, batch)) flat += piece.view();
  v1::ProduceStreamRequest request;
  ASSERT_TRUE(request.ParseFromString(flat));
  EXPECT_EQ(request.correlation_id(), 77);
  EXPECT_EQ(request.request().topic().name(), "logs");
  EXPECT_EQ(request.request().acks(), v1::ACKS_LEADER);
  ASSERT_EQ(request.request().items_size(), 1);
  const v1::ProduceItem& item = request.request().items(0);
  EXPECT_EQ(item.partition(), 300);
  EXPECT_EQ(item.batch().crc32c(), 0xdeadbeef);
  EXPECT_EQ(item.batch().producer_id(), 12345);
  EXPECT_EQ(item.batch().producer_epoch(), 2);
  EXPECT_EQ(item.batch().base_sequence(), 1'000'000);
  EXPECT_EQ(item.batch().record_count(), 1);
  EXPECT_EQ(item.batch().records().records(0).value(), "v");
}

TEST(ProduceWireTest, SaysHowABatchIsCompressed) {
  const WireBatch batch{.codec = Codec::kZstd, .content = Bytes::Static("frame"), .uncompressed_bytes = 300, .record_count = 2};
  std::string flat;
  for (const Bytes& piece : EncodeProduce(1, {.topic = "logs"}, batch)) flat += piece.view();
  v1::ProduceStreamRequest request;
  ASSERT_TRUE(request.ParseFromString(flat));
  const v1::RecordBatch& sent = request.request().items(0).batch();
  EXPECT_EQ(sent.codec(), v1::CODEC_ZSTD);
  EXPECT_EQ(sent.compressed_records(), "frame");
  EXPECT_EQ(sent.uncompressed_bytes(), 300);
  EXPECT_EQ(sent.record_count(), 2);
  EXPECT_FALSE(sent.has_crc32c());
}

class CompressionTest : public ::testing::TestWithParam<Codec> {};

TEST_P(CompressionTest, WhatComesBackIsWhatWentIn) {
  const std::string text = [] {
    std::string lines;
    for (int i = 0; i < 100'000; ++i) lines += "line " + std::to_string(i) + "\n";
    return lines;
  }();
  const Bytes frame = Compress(GetParam(), text);
  EXPECT_LT(frame.size(), text.size() / 2);
  const auto back = Decompress(GetParam(), frame.view(), text.size());
  ASSERT_TRUE(back.ok()) << back.error();
  EXPECT_EQ(back->view(), text);
}

TEST_P(CompressionTest, AFrameThatIsCutOrHoldsSomethingElseIsRefused) {
  const std::string text(5000, 'x');
  const Bytes frame = Compress(GetParam(), text);
  for (size_t length = 0; length < frame.size(); ++length) {
    EXPECT_EQ(Decompress(GetParam(), frame.view().substr(0, length), text.size()).error().reason(), reasons::kCorruptMessage) << length;
  }
  EXPECT_FALSE(Decompress(GetParam(), frame.view(), text.size() - 1).ok());
  EXPECT_FALSE(Decompress(GetParam(), frame.view(), text.size() + 1).ok());
  EXPECT_FALSE(Decompress(static_cast<Codec>(7), frame.view(), text.size()).ok());
}

TEST_P(CompressionTest, WhatDoesNotGetSmallerStaysAsItIs) {
  PackedRecords records(GetParam(), true, Bytes::Static("ab"));
  records.Pack();
  EXPECT_EQ(records.codec(), Codec::kNone);
  EXPECT_EQ(records.content().view(), "ab");
  EXPECT_EQ(records.crc32c(), crc32c::Value("ab"));
}

INSTANTIATE_TEST_SUITE_P(Codecs, CompressionTest, ::testing::Values(Codec::kLz4, Codec::kZstd));

class RecordCursorTest : public ::testing::Test {
 protected:
  RecordCursorTest() {
    fetched.mutable_topic()->set_name("logs");
    fetched.set_partition(4);
    fetched.set_start_offset(11);
    fetched.set_next_offset(13);
    v1::RecordBatch& batch = *fetched.add_batches();
    batch.set_base_offset(10);
    batch.set_append_timestamp_ms(500);
    for (const char* value : {"a", "b", "c"}) batch.mutable_records()->add_records()->set_value(value);
    batch.mutable_records()->mutable_records(2)->set_timestamp_ms(400);
    batch.set_record_count(3);
  }
  Result<FetchedMessage> Parse() { return ParseFetchedPartition(Bytes(fetched.SerializeAsString()), true); }

  v1::FetchedPartition fetched;
};

TEST_F(RecordCursorTest, BeginsWhereItWasAskedFor) {
  const auto message = Parse();
  ASSERT_TRUE(message.ok()) << message.error();
  EXPECT_EQ(message->topic, "logs");
  EXPECT_EQ(message->partition, 4);
  std::vector<std::pair<int64_t, std::string>> seen;
  std::vector<int64_t> times;
  RecordCursor cursor(*message);
  while (cursor.Next()) {
    seen.emplace_back(cursor.offset(), cursor.value().value());
    times.push_back(cursor.timestamp_ms());
  }
  EXPECT_TRUE(cursor.ok());
  EXPECT_THAT(seen, ElementsAre(std::pair(11, "b"), std::pair(12, "c")));
  EXPECT_THAT(times, ElementsAre(500, 400));
}

TEST_F(RecordCursorTest, AMessageIsCutBetweenAnyTwoRecords) {
  v1::RecordBatch& second = *fetched.add_batches();
  second.set_base_offset(20);  // compacted: what was between is gone
  second.set_record_count(3);
  for (const char* value : {"d", "e", "f"}) second.mutable_records()->add_records()->set_value(value);
  fetched.set_next_offset(23);
  const FetchedMessage whole = *Parse();
  for (int64_t records = 1; records <= 6; ++records) {
    std::optional<FetchedMessage> rest = whole;
    std::string seen;
    while (rest) {
      FetchedMessage part = *std::move(rest);
      rest = CutAfter(records, &part);
      int64_t count = 0;
      RecordCursor cursor(part);
      for (; cursor.Next(); ++count) seen += *cursor.value();
      EXPECT_EQ(part.next_offset, rest ? rest->start_offset : 23);
      EXPECT_LE(count, records);
      EXPECT_TRUE(count == records || !rest);
    }
    EXPECT_EQ(seen, "bcdef") << records;
  }
}

TEST_F(RecordCursorTest, CompressedBatchesAreUnpackedAFewAtATime) {
  v1::RecordSet set;
  set.add_records()->set_value(std::string(1000, 'x'));
  const std::string records = set.SerializeAsString();
  fetched.clear_batches();
  fetched.set_start_offset(0);
  fetched.set_next_offset(5);
  for (int i = 0; i < 5; ++i) {
    v1::RecordBatch& batch = *fetched.add_batches();
    batch.set_base_offset(i);
    batch.set_record_count(1);
    batch.set_codec(v1::CODEC_LZ4);
    batch.set_uncompressed_bytes(static_cast<int32_t>(records.size()));
    batch.set_compressed_records(std::string(Compress(Codec::kLz4, records).view()));
  }
  FetchedMessage message = *Parse();
  EXPECT_FALSE(RecordCursor(message).Next()) << "it is compressed";
  const std::optional<FetchedMessage> rest = CutBehind(1500, &message);
  ASSERT_TRUE(rest);
  EXPECT_EQ(message.next_offset, 2);
  EXPECT_EQ(rest->start_offset, 2);
  EXPECT_EQ(rest->batches.size(), 3U);
  ASSERT_TRUE(Unpack(&message).ok());
  int count = 0;
  for (RecordCursor cursor(message); cursor.Next(); ++count) EXPECT_EQ(cursor.value()->size(), 1000U);
  EXPECT_EQ(count, 2);
}

TEST_F(RecordCursorTest, AppendTimeCountsWhereTheTopicSaysSo) {
  fetched.mutable_batches(0)->set_timestamp_type(v1::TIMESTAMP_TYPE_APPEND_TIME);
  const auto message = Parse();
  RecordCursor cursor(*message);
  cursor.Next();
  cursor.Next();
  EXPECT_EQ(cursor.timestamp_ms(), 500);
}

TEST_F(RecordCursorTest, ABatchThatChangedOnItsWayIsRefused) {
  const std::string records = fetched.batches(0).records().SerializeAsString();
  fetched.mutable_batches(0)->set_crc32c(crc32c::Value(records));
  EXPECT_TRUE(Parse().ok());
  fetched.mutable_batches(0)->set_crc32c(crc32c::Value(records) + 1);
  EXPECT_EQ(Parse().error().reason(), reasons::kCorruptMessage);
}

TEST_F(RecordCursorTest, CutBytesAreRefusedAtEveryLength) {
  const std::string whole = fetched.SerializeAsString();
  for (size_t length = 0; length < whole.size(); ++length) {
    const auto message = ParseFetchedPartition(Bytes(whole.substr(0, length)), false);
    if (!message.ok()) continue;
    for (RecordCursor cursor(*message); cursor.Next();) EXPECT_LE(cursor.offset(), 12);
  }
}

TEST(HeaderViewTest, StillBindsToAKeyAndAValue) {
  const auto [key, value] = HeaderView{.key = "k", .value = "v"};
  EXPECT_EQ(key, "k");
  EXPECT_EQ(value, "v");
}

}  // namespace
}  // namespace flotilla::client
