// What goes into a message to a reader: whole batches while they fit, parts of those that never would.
#include "server/rpc/client/fetch_budget.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>

#include "flotilla/v1/consume.pb.h"
#include "server/errors/refusal.h"
#include "server/rpc/client/fetch_codec.h"
#include "server/rpc/client/limits.h"
#include "storage/base/crc32c.h"
#include "tests/support/flatten.h"
#include "tests/unit/partition/records.h"

namespace flotilla::rpc::client {
namespace {

using partition::Codec;
using partition::SetOf;
using testing::ElementsAre;

constexpr size_t kMiB = 1 << 20;

partition::FetchedBatch Batch(uint64_t base_offset, uint32_t count, const std::string& records, Codec codec = Codec::kNone) {
  partition::FetchedBatch batch;
  batch.base_offset = Offset{base_offset};
  batch.record_count = count;
  batch.leader_epoch = Term{3};
  batch.header.codec = codec;
  batch.header.append_timestamp_ms = 1000;
  if (codec != Codec::kNone) batch.header.uncompressed_bytes = static_cast<uint32_t>(records.size());
  batch.records = Bytes(partition::Compress(codec, records));
  batch.header.crc32c = crc32c::Value(batch.records.view());
  batch.min_timestamp_ms = batch.max_timestamp_ms = 1000;
  return batch;
}
partition::FetchedBatch Batch(uint64_t base_offset, uint32_t count, size_t record_bytes, Codec codec = Codec::kNone) {
  return Batch(base_offset, count, SetOf(count, std::string(record_bytes, 'x')), codec);
}

broker::FetchedPartition Fetched(std::vector<partition::FetchedBatch> batches, uint64_t start = 0) {
  broker::FetchedPartition fetched;
  fetched.topic.set_name("orders");
  fetched.start_offset = Offset{start};
  fetched.next_offset = fetched.high_watermark = batches.back().base_offset + batches.back().record_count;
  fetched.caught_up = true;
  fetched.batches = std::move(batches);
  return fetched;
}

class FetchBudgetTest : public testing::Test {
 protected:
  struct Answer {
    broker::FetchedPartition fetched;
    FetchBudget::Left left;
    size_t message_bytes = 0;
  };
  FetchBudget::Tools Tools() {
    return {.open = open_, .clock = clock_, .take_memory = [this](size_t bytes) {
              memory_ += bytes;
              return memory_ <= memory_max_ ? Status() : Status(Reason::kOverloaded, "no memory");
            }};
  }
  // An answer to Fetch(max_bytes) about one partition.
  Answer Fetch(broker::FetchedPartition fetched, size_t max_bytes = 32 * kMiB) {
    FetchBudget budget(reader_, {.bytes = max_bytes, .alone = max_bytes, .frame = FrameBytes(fetched)}, Tools());
    Result<FetchBudget::Left> left = budget.Fill(max_bytes, &fetched);
    EXPECT_TRUE(left.ok()) << left.status();
    if (!left.ok()) return {};
    const size_t bytes = EncodeFetchResponse({.partitions = {fetched}, .leaders = {}}).bytes;
    return {.fetched = std::move(fetched), .left = *std::move(left), .message_bytes = bytes};
  }
  // Reads `batches` from `start` to their end as clients do; the values, and what each answer was.
  std::vector<std::string> ReadAll(const std::vector<partition::FetchedBatch>& batches, size_t max_bytes, uint64_t start = 0) {
    std::vector<std::string> values;
    const Offset end = batches.back().base_offset + batches.back().record_count;
    for (Offset at{start}; at < end;) {
      std::vector<partition::FetchedBatch> from;  // the log gives whole batches, the first one with `at` in it
      std::copy_if(batches.begin(), batches.end(), std::back_inserter(from),
                   [&](const partition::FetchedBatch& batch) { return batch.base_offset + batch.record_count > at; });
      const Answer answer = Fetch(Fetched(from, at.value()), max_bytes);
      answers_.push_back(answer.message_bytes);
      v1::FetchResponse response;
      EXPECT_TRUE(response.ParseFromString(Flatten(EncodeFetchResponse({.partitions = {answer.fetched}, .leaders = {}}))));
      for (const v1::RecordBatch& batch : response.partitions(0).batches()) {
        EXPECT_EQ(batch.record_count(), batch.records().records_size());
        EXPECT_EQ(batch.crc32c(), crc32c::Value(batch.records().SerializeAsString()));
        for (int i = 0; i < batch.records().records_size(); ++i) {
          if (batch.base_offset() + i >= response.partitions(0).start_offset()) values.push_back(batch.records().records(i).value());
        }
      }
      if (Offset(static_cast<uint64_t>(response.partitions(0).next_offset())) <= at) {
        ADD_FAILURE() << "a reader at " << at << " does not get on";
        break;
      }
      at = Offset(static_cast<uint64_t>(response.partitions(0).next_offset()));
    }
    return values;
  }

  Reader reader_;
  SystemClock clock_;
  partition::OpenBatches open_{64 * kMiB};
  size_t memory_ = 0;
  size_t memory_max_ = 256 * kMiB;
  std::vector<size_t> answers_;  // of ReadAll: sizes of messages
};

std::vector<std::string> Numbered(uint32_t count, size_t bytes) {
  std::vector<std::string> values;
  values.reserve(count);
  for (uint32_t i = 0; i < count; ++i) values.push_back(std::to_string(i) + std::string(bytes, 'x'));
  return values;
}
std::string SetOfValues(const std::vector<std::string>& values) {
  std::vector<partition::TestRecord> records;
  records.reserve(values.size());
  for (const std::string& value : values) records.push_back({.value = value});
  return partition::EncodeSet(records);
}

TEST_F(FetchBudgetTest, FiveRecordsOfAMegabyteInOneBatchAreReadByAnyStub) {
  const std::vector<std::string> values = Numbered(5, kMiB);
  EXPECT_EQ(ReadAll({Batch(0, 5, SetOfValues(values)), Batch(5, 2, 10)}, 32 * kMiB).size(), 7U);
  EXPECT_THAT(answers_, testing::Each(testing::Lt(4 * kMiB)));
  EXPECT_EQ(answers_.size(), 3U);
}

TEST_F(FetchBudgetTest, ASmallFrameThatGrowsIsReadInPartsToo) {
  const std::vector<std::string> values = Numbered(20'000, 1000);
  const partition::FetchedBatch bomb = Batch(0, 20'000, SetOfValues(values), Codec::kZstd);
  ASSERT_LT(bomb.records.size(), 200'000U);
  EXPECT_EQ(ReadAll({bomb}, 32 * kMiB), values);
  EXPECT_THAT(answers_, testing::Each(testing::Lt(4 * kMiB)));
}

TEST_F(FetchBudgetTest, PartsAreAsSmallAsTheReaderWantsThem) {
  const std::vector<std::string> values = Numbered(3000, 90);
  for (const Codec codec : {Codec::kNone, Codec::kLz4}) {
    answers_.clear();
    EXPECT_EQ(ReadAll({Batch(0, 3000, SetOfValues(values), codec)}, 1000), values);
    EXPECT_THAT(answers_, testing::Each(testing::Lt(1000 + 50)));
  }
}

// Two thousand parts of a batch that grows to 20 MB: decompressed for each of them it would take minutes.
TEST_F(FetchBudgetTest, ManySmallPartsCostLittleMoreThanTheBatch) {
  const std::vector<std::string> values = Numbered(20'000, 1000);
  EXPECT_EQ(ReadAll({Batch(0, 20'000, SetOfValues(values), Codec::kZstd)}, 10'000), values);
  EXPECT_LE(open_.bytes(), 64 * kMiB);
  EXPECT_LT(memory_, 25 * kMiB) << "only what is sent is held for clients";
}

TEST_F(FetchBudgetTest, APartIsABatchOfItsOwn) {
  partition::FetchedBatch batch = Batch(
      10, 4,
      partition::EncodeSet(
          {{.value = "a", .timestamp_ms = 50}, {.value = "b", .timestamp_ms = 70}, {.value = "c"}, {.value = "d", .timestamp_ms = 60}}));
  batch.header.producer = {.producer_id = 9, .epoch = 2, .base_sequence = 100, .scope = partition::SequenceScope::kPartition};
  const partition::OpenBatch open(batch.records, /*compressed=*/false);
  const partition::FetchedBatch part = *open.Part(batch, 1, 2);
  EXPECT_EQ(part.base_offset, Offset{11});
  EXPECT_EQ(part.record_count, 2U);
  EXPECT_EQ(part.min_timestamp_ms, 70);
  EXPECT_EQ(part.max_timestamp_ms, 1000) << "a record without a time has the batch's";
  EXPECT_EQ(part.header.producer.base_sequence, 101U);
  EXPECT_EQ(part.header.crc32c, crc32c::Value(part.records.view()));
  EXPECT_GE(part.records.data(), batch.records.data()) << "it shares the log's memory";
  EXPECT_LT(part.records.data(), batch.records.data() + batch.records.size());
  EXPECT_EQ(open.Part(batch, 3, 1)->max_timestamp_ms, 60);
  batch.header.timestamp_type = partition::TimestampType::kAppendTime;
  EXPECT_EQ(open.Part(batch, 3, 1)->max_timestamp_ms, 1000);
}

TEST_F(FetchBudgetTest, AResponseUsesTheConsumersReceiveLimit) {
  const std::vector<std::string> values = Numbered(100, 10'000);
  const std::vector<partition::FetchedBatch> batches{Batch(0, 100, SetOfValues(values))};
  reader_ = ReaderOf({}, 100'000);
  EXPECT_EQ(ReadAll(batches, 32 * kMiB), values);
  EXPECT_THAT(answers_, testing::Each(testing::Le(100'000)));
  EXPECT_LE(answers_.size(), 13U);
  answers_.clear();
  reader_ = ReaderOf({}, 8 << 20);
  EXPECT_EQ(ReadAll(batches, 32 * kMiB), values);
  EXPECT_EQ(answers_.size(), 1U);
  EXPECT_EQ(ReaderOf({}, 1).receive_bytes_max, limits::kReceivableBytesMin);
}

TEST_F(FetchBudgetTest, ARecordAboveTheReceiveLimitIsAnErrorWithItsSize) {
  reader_ = ReaderOf({}, 4 << 20);
  for (const Codec codec : {Codec::kNone, Codec::kZstd}) {
    const std::vector<partition::FetchedBatch> batches{Batch(0, 2, 10), Batch(2, 1, 5 * kMiB, codec), Batch(3, 1, 10)};
    const Answer before = Fetch(Fetched(batches));
    EXPECT_EQ(before.fetched.next_offset, Offset{2});
    EXPECT_EQ(before.fetched.batches.size(), 1U);
    const Answer at = Fetch(Fetched({batches[1], batches[2]}, 2));
    EXPECT_TRUE(at.fetched.batches.empty());
    EXPECT_EQ(at.fetched.next_offset, Offset{2});
    EXPECT_FALSE(at.fetched.caught_up);
    EXPECT_EQ(RefusalOf(at.left.refused), Refusal::kRecordNotReceivable);
    EXPECT_EQ(at.left.refused.Detail("offset"), "2");
    EXPECT_EQ(at.left.refused.Detail("receive_bytes_max"), std::to_string(4 << 20));
    // With as much as it says, it comes.
    reader_.receive_bytes_max = std::stoul(*at.left.refused.Detail("size_bytes"));
    const Answer after = Fetch(Fetched({batches[1], batches[2]}, 2));
    EXPECT_EQ(after.fetched.next_offset, Offset{3});
    EXPECT_LE(after.message_bytes, reader_.receive_bytes_max);
    reader_.receive_bytes_max = 4 << 20;
  }
}

TEST_F(FetchBudgetTest, WithoutAReceiveLimitALargeRecordIsSentUnchanged) {
  const Answer answer = Fetch(Fetched({Batch(0, 1, 5 * kMiB), Batch(1, 1, 10)}), 1000);
  EXPECT_EQ(answer.fetched.next_offset, Offset{1});
  EXPECT_EQ(answer.fetched.batches.size(), 1U);
}

TEST_F(FetchBudgetTest, AnAcceptedCodecStaysCompressedWhileItFits) {
  const partition::FetchedBatch batch = Batch(0, 20, kMiB, Codec::kZstd);
  reader_ = ReaderOf({}, 0);
  reader_.codecs.Add(Codec::kZstd);
  const Answer whole = Fetch(Fetched({batch}));
  EXPECT_EQ(whole.fetched.batches.at(0).header.codec, Codec::kZstd);
  EXPECT_EQ(whole.fetched.next_offset, Offset{20});
  // One record alone is larger than this; compressed all of them are not much.
  EXPECT_EQ(Fetch(Fetched({batch}), 100).fetched.batches.at(0).header.codec, Codec::kZstd);

  std::string noise(200'000, '\0');
  uint32_t state = 1;
  for (char& byte : noise) byte = static_cast<char>((state = state * 1664525 + 1013904223) >> 24);
  const std::vector<std::string> values(10, noise);
  reader_.receive_bytes_max = 1 << 20;
  const Answer parts = Fetch(Fetched({Batch(0, 10, SetOfValues(values), Codec::kLz4)}));
  EXPECT_EQ(parts.fetched.batches.at(0).header.codec, Codec::kNone) << "it does not fit as it is";
  EXPECT_EQ(parts.fetched.next_offset, Offset{5});
}

TEST_F(FetchBudgetTest, EachPartitionHasItsShareAndItsOwnError) {
  reader_ = ReaderOf({}, 1 << 20);
  std::vector<broker::FetchedPartition> partitions{Fetched({Batch(0, 1, 2 * kMiB)}), Fetched({Batch(0, 100, 10'000)}),
                                                   Fetched({Batch(0, 1, 10)})};
  FetchBudget budget(reader_, {.bytes = kMiB, .alone = kMiB, .frame = 1000}, Tools());
  EXPECT_EQ(RefusalOf(budget.Fill(kMiB, &partitions[0])->refused), Refusal::kRecordNotReceivable);
  EXPECT_TRUE(budget.Fill(50'000, &partitions[1]).ok());
  EXPECT_TRUE(budget.Fill(kMiB, &partitions[2]).ok());
  EXPECT_EQ(partitions[1].next_offset, Offset{4});
  EXPECT_EQ(partitions[2].next_offset, Offset{1});
  EXPECT_TRUE(partitions[2].caught_up);
}

TEST_F(FetchBudgetTest, DecompressesForAConsumerWithoutTheCodec) {
  const std::string records = SetOf(1, std::string(3000, 'x'));
  for (const Codec codec : {Codec::kLz4, Codec::kZstd}) {
    reader_ = {};
    const Answer plain = Fetch(Fetched({Batch(0, 1, records, codec)}));
    EXPECT_EQ(plain.fetched.batches.at(0).header.codec, Codec::kNone);
    EXPECT_EQ(plain.fetched.batches.at(0).records.view(), records);
    EXPECT_EQ(plain.fetched.batches.at(0).header.crc32c, crc32c::Value(records));
    reader_.codecs.Add(codec);
    EXPECT_EQ(Fetch(Fetched({Batch(0, 1, records, codec)})).fetched.batches.at(0).header.codec, codec);
  }
}

// The budget does not open a batch that the reader accepts.
partition::FetchedBatch KafkaBatch(uint64_t base_offset) {
  partition::FetchedBatch batch = Batch(base_offset, 10, 100);
  batch.header.codec = Codec::kKafka;
  batch.header.uncompressed_bytes = 50'000;
  return batch;
}

TEST_F(FetchBudgetTest, AKafkaBatchIsNotSplitForAReaderThatAcceptsIt) {
  reader_.codecs.Add(Codec::kKafka);
  EXPECT_EQ(Fetch(Fetched({KafkaBatch(0), KafkaBatch(10)}), 1).fetched.next_offset, Offset{10});

  const size_t bytes = KafkaBatch(0).records.size();
  FetchBudget budget(reader_, {.bytes = 3 * bytes - 1, .alone = 3 * bytes - 1, .frame = 1000}, Tools());
  for (const uint64_t next_offset : {10U, 10U, 0U}) {
    broker::FetchedPartition fetched = Fetched({KafkaBatch(0), KafkaBatch(10)});
    EXPECT_TRUE(budget.Fill(bytes / 2, &fetched)->refused.ok());
    EXPECT_EQ(fetched.next_offset, Offset{next_offset});
  }
}

TEST_F(FetchBudgetTest, ADamagedBatchEndsTheAnswerBeforeIt) {
  for (const size_t bytes : {10UL, 5 * kMiB}) {  // whole, and to be cut
    partition::FetchedBatch damaged = Batch(6, 5, bytes, Codec::kLz4);
    damaged.records = Bytes(std::string("no frame"));
    const Answer behind = Fetch(Fetched({Batch(5, 1, 10), damaged}, 5));
    EXPECT_EQ(behind.left.refused.reason(), Reason::kDataLoss);
    EXPECT_EQ(behind.fetched.batches.size(), 1U);
    EXPECT_EQ(behind.fetched.next_offset, Offset{6});
    EXPECT_FALSE(behind.fetched.caught_up);
  }
}

TEST_F(FetchBudgetTest, WithoutMemoryNothingIsDecompressed) {
  memory_max_ = 1000;
  broker::FetchedPartition fetched = Fetched({Batch(0, 1, 5000, Codec::kLz4)});
  FetchBudget budget(reader_, {.bytes = kMiB, .alone = kMiB, .frame = 100}, Tools());
  EXPECT_EQ(budget.Fill(kMiB, &fetched).status().reason(), Reason::kOverloaded);
}

TEST_F(FetchBudgetTest, UnusedOpenBatchesAreReleased) {
  const MonotonicTime now = clock_.Now();
  EXPECT_TRUE(open_.Open("orders/0", Batch(0, 100, 1000, Codec::kLz4), now).ok());
  EXPECT_GT(open_.bytes(), 100'000U);
  open_.Expire(now);
  EXPECT_GT(open_.bytes(), 100'000U);
  open_.Expire(now + std::chrono::seconds(1));
  EXPECT_EQ(open_.bytes(), 0U);
}

TEST(ReaderTest, AcceptsTheListedCodecsThatTheBrokerKnows) {
  v1::FetchRequest request;
  request.add_accepted_codecs(v1::CODEC_ZSTD);
  request.add_accepted_codecs(static_cast<v1::Codec>(7));
  const Reader reader = ReaderOf(request.accepted_codecs(), 0);
  EXPECT_TRUE(reader.codecs.Has(Codec::kZstd));
  EXPECT_TRUE(reader.codecs.Has(Codec::kNone));
  EXPECT_FALSE(reader.codecs.Has(Codec::kLz4));
  EXPECT_EQ(reader.receive_bytes_max, 0U);
}

}  // namespace
}  // namespace flotilla::rpc::client
