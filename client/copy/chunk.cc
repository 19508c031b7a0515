#include "client/copy/chunk.h"

#include <algorithm>
#include <optional>
#include <string_view>
#include <utility>

#include "client/cpp/wire_walk.h"
#include "flotilla/v1/records.pb.h"
#include "storage/base/crc32c.h"

namespace flotilla::copy {
namespace {

// The Batch itself, and its header in a request.
constexpr size_t kChunkBatchOverheadBytes = 128;

Error CorruptBatchError(const Batch& batch, const std::string& what) {
  return Error(client::ErrorCode::kDataLoss, client::reasons::kCorruptMessage, client::Retry::kNever,
               "the batch at offset " + std::to_string(batch.base_offset) + " " + what);
}

// The size of the first `count` records of a RecordSet. Absent: it is malformed, or has fewer.
std::optional<size_t> BytesOfFirstRecords(std::string_view records, int64_t count) {
  client::WireWalk walk(records);
  for (int64_t i = 0; i < count; ++i) {
    if (!walk.Next() || walk.field() != 1 || !walk.is_bytes()) return std::nullopt;
  }
  return count == 0 ? 0 : static_cast<size_t>(walk.bytes().data() - records.data()) + walk.bytes().size();
}

}  // namespace

size_t MemoryBytes(const Chunk& chunk) {
  size_t bytes = kChunkBatchOverheadBytes;
  for (const Batch& batch : chunk.batches) bytes += batch.content.size() + kChunkBatchOverheadBytes;
  return bytes;
}

Result<Bytes> OpenBatch(const Batch& batch) {
  if (batch.codec == client::Codec::kNone) return batch.content;
  Result<Bytes> records = client::Decompress(batch.codec, batch.content.view(), batch.uncompressed_bytes);
  if (!records.ok()) return records.error().Prefixed("offset " + std::to_string(batch.base_offset));
  return records;
}

uint32_t RecordChecksum(const Batch& batch, int64_t offset) {
  const Result<Bytes> records = OpenBatch(batch);
  if (!records.ok()) return 0;
  client::WireWalk walk(records->view());
  for (int64_t at = batch.base_offset; at <= offset; ++at) {
    if (!walk.Next() || !walk.is_bytes()) return 0;
  }
  v1::Record record;
  return record.ParseFromArray(walk.bytes().data(), static_cast<int>(walk.bytes().size())) ? crc32c::Value(record.SerializeAsString()) : 0;
}

bool DivergenceCheck::Matches(const Chunk& chunk) const {
  if (chunk.batches.empty() || chunk.batches.front().base_offset > last_record->offset) return compacted;
  const Batch& batch = chunk.batches.front();
  if (by_content) return RecordChecksum(batch, last_record->offset) == last_record->crc32c;
  return batch.append_timestamp_ms == last_record->append_timestamp_ms;
}

void DivergenceCheck::Advance(const Chunk& chunk) {
  if (chunk.batches.empty()) return;
  const Batch& batch = chunk.batches.back();
  const int64_t offset = batch.end_offset() - 1;
  last_record = {
      .offset = offset, .append_timestamp_ms = batch.append_timestamp_ms, .crc32c = by_content ? RecordChecksum(batch, offset) : 0};
}

Result<Batch> SliceBatch(const Batch& batch, int64_t first_offset, int64_t end_offset) {
  const int64_t first = std::max(first_offset, batch.base_offset);
  const int64_t end = std::min(end_offset, batch.end_offset());
  if (first >= end) return CorruptBatchError(batch, "has no record in the requested range");
  if (end - first == batch.record_count) return batch;

  // The slice gets a new CRC, which must not vouch for damaged bytes.
  if (crc32c::Value(batch.content.view()) != batch.crc32c) return CorruptBatchError(batch, "fails its CRC check");
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Bytes opened, OpenBatch(batch));
  const Bytes& records = opened;
  const std::optional<size_t> skipped = BytesOfFirstRecords(records.view(), first - batch.base_offset);
  const std::optional<size_t> kept = skipped ? BytesOfFirstRecords(records.view().substr(*skipped), end - first) : std::nullopt;
  if (!kept) return CorruptBatchError(batch, "does not hold " + std::to_string(batch.record_count) + " records");

  const Batch slice{.base_offset = first,
                    .record_count = static_cast<int32_t>(end - first),
                    .append_timestamp_ms = batch.append_timestamp_ms,
                    .append_time = batch.append_time};
  return WithRecords(slice, records.Slice(*skipped, *kept), batch.codec);
}

Batch WithRecords(Batch batch, const Bytes& records, client::Codec codec) {
  const Bytes frame = codec == client::Codec::kNone ? Bytes() : client::Compress(codec, records.view());
  batch.codec = frame.empty() ? client::Codec::kNone : codec;
  batch.uncompressed_bytes = frame.empty() ? 0 : records.size();
  batch.content = frame.empty() ? records : frame;
  batch.crc32c = crc32c::Value(batch.content.view());
  return batch;
}

Result<Chunk> SliceChunk(Chunk chunk, int64_t first_offset, int64_t end_offset) {
  std::erase_if(chunk.batches, [&](const Batch& batch) { return batch.end_offset() <= first_offset || batch.base_offset >= end_offset; });
  for (Batch& batch : chunk.batches) {
    if (batch.base_offset >= first_offset && batch.end_offset() <= end_offset) continue;
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(Batch slice, SliceBatch(batch, first_offset, end_offset));
    batch = std::move(slice);
  }
  chunk.first_offset = first_offset;
  chunk.end_offset = end_offset;
  return chunk;
}

}  // namespace flotilla::copy
