#include "client/copy/chunk.h"

#include <gmock/gmock.h>

#include "storage/base/crc32c.h"
#include "tests/unit/copy/batches.h"

namespace flotilla::copy {
namespace {

TEST(Chunks, ABatchInsideTheRangeIsNotOpened) {
  Batch batch = BatchOfValues(10, {"a", "b"});
  batch.content = Bytes::Static("not records");
  EXPECT_EQ(SliceBatch(batch, 0, 12)->content.data(), batch.content.data());
}

TEST(Chunks, ASliceKeepsTheCodecAndTheAppendTime) {
  const std::string b(500, 'b');
  for (const client::Codec codec : {client::Codec::kNone, client::Codec::kLz4, client::Codec::kZstd}) {
    const Batch slice = *SliceBatch(BatchOfValues(10, {"a", b, "", "d"}, codec), 11, 13);
    EXPECT_THAT(OffsetsAndValues({slice}), ::testing::ElementsAre("11=" + b, "12="));
    EXPECT_EQ(slice.record_count, 2);
    EXPECT_EQ(slice.codec, codec);
    EXPECT_EQ(slice.append_timestamp_ms, 1010);
    EXPECT_EQ(slice.crc32c, crc32c::Value(slice.content.view()));
  }
}

TEST(Chunks, DamagedBytesGetNoNewCrc) {
  Batch batch = BatchOfValues(0, {"a", "b"});
  batch.content = BatchOfValues(0, {"a", "c"}).content;
  EXPECT_EQ(SliceBatch(batch, 1, 2).error().reason(), "CORRUPT_MESSAGE");
}

TEST(Chunks, ABatchWithTooFewRecordsIsCorrupt) {
  Batch batch = BatchOfValues(0, {"a", "b"});
  batch.record_count = 3;
  EXPECT_EQ(SliceBatch(batch, 1, 3).error().reason(), "CORRUPT_MESSAGE");
}

TEST(Chunks, AChunkIsCutAtBothEnds) {
  const Chunk chunk{
      .first_offset = 0,
      .end_offset = 30,
      .batches = {BatchOfValues(0, {"a"}), BatchOfValues(1, {"b", "c"}), BatchOfValues(9, {"d", "e"}), BatchOfValues(20, {"f"})}};
  EXPECT_THAT(OffsetsAndValues(SliceChunk(chunk, 2, 10)->batches), ::testing::ElementsAre("2=c", "9=d"));
  EXPECT_THAT(SliceChunk(chunk, 3, 9)->batches, ::testing::IsEmpty());
}

}  // namespace
}  // namespace flotilla::copy
