#include "server/partition/fetched_batch.h"

#include <memory>
#include <string>
#include <utility>

#include "storage/base/crc32c.h"

namespace flotilla::partition {
namespace {

Result<FetchedBatch> FetchedBatchOf(const storage::Entry& entry) {
  const Result<BatchHeader> header = DecodeBatchHeader(entry.payload.view());
  if (!header.ok()) {
    return Status(Reason::kDataLoss, "entry " + std::to_string(entry.index().value()) + " of group " +
                                         std::to_string(entry.header.group.value()) + ": " + std::string(header.status().message()));
  }
  return FetchedBatch{.base_offset = entry.header.base_offset,
                      .record_count = entry.header.record_count,
                      .leader_epoch = entry.term(),
                      .min_timestamp_ms = entry.header.min_timestamp_ms,
                      .max_timestamp_ms = entry.header.max_timestamp_ms,
                      .header = *header,
                      .records = RecordsOf(entry.payload)};
}

}  // namespace

Status DecompressBatch(FetchedBatch* batch) {
  if (batch->header.codec == Codec::kNone) return {};
  const size_t bytes = batch->header.uncompressed_bytes;
  if (bytes > limits::kUncompressedBytesMax) {
    return Status(Reason::kDataLoss, "a stored batch would grow to " + std::to_string(bytes) + " bytes; the limit is " +
                                         std::to_string(limits::kUncompressedBytesMax));
  }
  std::shared_ptr<char[]> memory = std::make_shared_for_overwrite<char[]>(bytes);
  const Status status = DecompressFrame(batch->header.codec, batch->records.view(), memory.get(), bytes);
  if (!status.ok()) {
    return Status(Reason::kDataLoss,
                  "the batch at offset " + std::to_string(batch->base_offset.value()) + ": " + std::string(status.message()));
  }
  const std::string_view records(memory.get(), bytes);
  batch->records = Bytes(std::move(memory), records);
  batch->header.codec = Codec::kNone;
  batch->header.uncompressed_bytes = 0;
  batch->header.crc32c = crc32c::Value(records);
  return {};
}

void CompressFetchedBatch(Codec codec, FetchedBatch* batch) {
  std::string frame = CompressFrame(codec, batch->records.view());
  if (frame.size() >= batch->records.size()) return;
  batch->header.codec = codec;
  batch->header.uncompressed_bytes = static_cast<uint32_t>(batch->records.size());
  batch->header.crc32c = crc32c::Value(frame);
  batch->records = Bytes(std::move(frame));
}

Result<BatchSelection> SelectBatches(std::span<const storage::Entry> entries, const SelectionRule& rule) {
  BatchSelection selected{.next_offset = rule.from, .next_index = entries.front().index()};
  for (const storage::Entry& entry : entries) {
    if (entry.header.kind == storage::EntryKind::kGap && entry.header.end_offset() > rule.from) {
      if (entry.header.base_offset >= rule.end) break;
      selected.skipped_bytes += entry.bytes();
      selected.next_offset = entry.header.end_offset();
    } else if (entry.header.record_count != 0 && entry.header.end_offset() > rule.from) {
      if (entry.header.base_offset >= rule.end) break;
      if (!selected.batches.empty() && selected.bytes + entry.payload.size() > rule.bytes_max) break;
      FLOTILLA_ASSIGN_OR_RETURN(FetchedBatch batch, FetchedBatchOf(entry));
      const TransactionId transaction = std::exchange(batch.header.transaction, {});
      if (rule.transactions != nullptr && rule.transactions->IsAborted(transaction, batch.base_offset)) {
        selected.skipped_bytes += entry.bytes();
      } else {
        selected.bytes += entry.payload.size();
        selected.batches.push_back(std::move(batch));
      }
      selected.next_offset = entry.header.end_offset();
    }
    selected.next_index = entry.index() + 1;
  }
  return selected;
}

}  // namespace flotilla::partition
