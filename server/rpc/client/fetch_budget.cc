#include "server/rpc/client/fetch_budget.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/errors/refusal.h"
#include "server/rpc/client/limits.h"

namespace flotilla::rpc::client {
namespace {

// The maximum size of a RecordBatch without its records.
constexpr size_t kBatchFrameBytes = 128;
// The maximum size of a RECORD_NOT_RECEIVABLE error.
constexpr size_t kErrorBytes = 512;

size_t Without(size_t bytes, size_t taken) { return bytes - std::min(bytes, taken); }

}  // namespace

Reader ReaderOf(const google::protobuf::RepeatedField<int>& accepted_codecs, int32_t receive_bytes_max) {
  Reader reader;
  for (const int codec : accepted_codecs) {  // unknown codecs are ignored: this broker never sends them
    if (codec == v1::CODEC_LZ4) reader.codecs.Add(partition::Codec::kLz4);
    if (codec == v1::CODEC_ZSTD) reader.codecs.Add(partition::Codec::kZstd);
    if (codec == v1::CODEC_KAFKA) reader.codecs.Add(partition::Codec::kKafka);
  }
  if (receive_bytes_max > 0) reader.receive_bytes_max = std::max(static_cast<size_t>(receive_bytes_max), limits::kReceivableBytesMin);
  return reader;
}

FetchBudget::FetchBudget(const Reader& reader, const Limits& limits, Tools tools)
    : reader_(reader),
      limits_(limits),
      tools_(std::move(tools)),
      receivable_(reader.receive_bytes_max == 0 ? limits::kReceivableBytesDefault : Without(reader.receive_bytes_max, limits.frame)),
      bytes_left_(limits.bytes),
      receivable_left_(receivable_) {}

Result<FetchBudget::Left> FetchBudget::Fill(size_t bytes_max, broker::FetchedPartition* fetched) {
  std::vector<partition::FetchedBatch> batches = std::exchange(fetched->batches, {});
  fetched->brief_batches = reader_.brief_batches;
  Cursor cursor{.fetched = fetched,
                .name = fetched->topic.topic_id() + fetched->topic.name() + "/" + std::to_string(fetched->partition),
                .at = fetched->start_offset,
                .bytes = bytes_max,
                .alone = std::min(bytes_max, limits_.alone),
                .refused = {}};
  auto next = batches.begin();
  for (; next != batches.end(); ++next) {
    FLOTILLA_ASSIGN_OR_RETURN(const bool whole, Take(*next, &cursor));
    if (!whole) break;
  }
  if (next == batches.end()) return Left{};
  fetched->next_offset = cursor.at;
  fetched->caught_up = false;
  batches.erase(batches.begin(), next);
  return Left{.batches = std::move(batches), .refused = std::move(cursor.refused)};
}

size_t FetchBudget::SizeOf(const partition::FetchedBatch& batch) const {
  return reader_.codecs.Has(batch.header.codec) ? batch.records.size() : batch.header.uncompressed_bytes;
}

// The budget for the records of the next batch.
size_t FetchBudget::BytesFor(const Cursor& cursor) const {
  const size_t asked = begun_ ? std::min(bytes_left_, cursor.bytes) : cursor.alone;
  return std::min(asked, Without(receivable_left_, kBatchFrameBytes));
}

Result<bool> FetchBudget::Take(const partition::FetchedBatch& batch, Cursor* cursor) {
  const size_t bytes = SizeOf(batch);
  if (bytes <= BytesFor(*cursor)) return TakeWhole(batch, cursor);
  // A part would be uncompressed, and Kafka's consumers take a batch beyond their limit.
  const bool is_kafka_batch = batch.header.codec == partition::Codec::kKafka && reader_.codecs.Has(batch.header.codec);
  if (is_kafka_batch && bytes + kBatchFrameBytes <= receivable_) {
    const bool fits_response = bytes <= std::min(bytes_left_, Without(receivable_left_, kBatchFrameBytes));
    if (begun_ && !(fits_response && cursor->fetched->batches.empty())) return false;
    return TakeWhole(batch, cursor);
  }
  const bool fits_alone = bytes <= std::min(cursor->alone, Without(receivable_, kBatchFrameBytes));
  if (begun_ && (fits_alone || BytesFor(*cursor) == 0)) return false;
  return TakePart(batch, cursor);
}

Result<bool> FetchBudget::TakeWhole(const partition::FetchedBatch& batch, Cursor* cursor) {
  partition::FetchedBatch taken = batch;
  if (!reader_.codecs.Has(batch.header.codec)) {
    FLOTILLA_RETURN_IF_ERROR(tools_.take_memory(batch.header.uncompressed_bytes));
    cursor->refused = partition::DecompressBatch(&taken);
    if (!cursor->refused.ok()) return false;
    if (batch.header.codec == partition::Codec::kKafka && reader_.codecs.Has(partition::Codec::kLz4)) {
      partition::CompressFetchedBatch(partition::Codec::kLz4, &taken);
    }
  }
  Put(std::move(taken), SizeOf(batch), cursor);
  return true;
}

Result<bool> FetchBudget::TakePart(const partition::FetchedBatch& batch, Cursor* cursor) {
  const Result<partition::OpenBatch> opened = tools_.open.Open(cursor->name, batch, tools_.clock.Now());
  if (!opened.ok()) {
    cursor->refused = opened.status();
    return false;
  }
  const auto first = static_cast<uint32_t>(std::max(cursor->at, batch.base_offset) - batch.base_offset);
  partition::RecordRun run = opened->Fit(first, BytesFor(*cursor));
  if (run.records == 0) {
    run = opened->Fit(first, ~size_t{0}, 1);
    const bool told = reader_.receive_bytes_max != 0;
    const auto receivable = [&](size_t bytes) { return !told || bytes + kBatchFrameBytes <= receivable_; };
    // The compressed batch may fit although the uncompressed record does not.
    const bool as_stored = reader_.codecs.Has(batch.header.codec) && batch.records.size() <= run.bytes && receivable(batch.records.size());
    if (!as_stored && !receivable(run.bytes)) {
      if (begun_ && receivable_left_ < kErrorBytes) return false;
      receivable_left_ = Without(receivable_left_, kErrorBytes);
      const uint64_t offset = (batch.base_offset + first).value();
      const size_t needed = limits_.frame + kBatchFrameBytes + run.bytes;
      cursor->refused =
          Refuse(Refusal::kRecordNotReceivable,
                 "with the record at offset " + std::to_string(offset) + " a message takes " + std::to_string(needed) +
                     " bytes, and the client receives " + std::to_string(reader_.receive_bytes_max) +
                     "; raise receive_bytes_max together with the limit of the stub, or skip to offset " + std::to_string(offset + 1))
              .With("offset", offset)
              .With("size_bytes", needed)
              .With("receive_bytes_max", reader_.receive_bytes_max);
      return false;
    }
    if (begun_) return false;
    if (as_stored) return TakeWhole(batch, cursor);
  }
  if (batch.header.codec != partition::Codec::kNone) FLOTILLA_RETURN_IF_ERROR(tools_.take_memory(run.bytes));
  Result<partition::FetchedBatch> part = opened->Part(batch, first, run.records);
  if (!part.ok()) {
    cursor->refused = part.status();
    return false;
  }
  Put(*std::move(part), run.bytes, cursor);
  return first + run.records == batch.record_count;
}

void FetchBudget::Put(partition::FetchedBatch batch, size_t bytes, Cursor* cursor) {
  bytes_left_ = Without(bytes_left_, bytes);
  receivable_left_ = Without(receivable_left_, bytes + kBatchFrameBytes);
  cursor->bytes = Without(cursor->bytes, bytes);
  cursor->at = batch.base_offset + batch.record_count;
  begun_ = true;
  cursor->fetched->batches.push_back(std::move(batch));
}

}  // namespace flotilla::rpc::client
