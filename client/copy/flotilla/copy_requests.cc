#include "client/copy/flotilla/copy_requests.h"

#include <string>
#include <utility>

#include "client/copy/flotilla/flotilla_calls.h"
#include "client/cpp/produce_encoder.h"
#include "storage/base/crc32c.h"
#include "storage/base/limits.h"

namespace flotilla::copy {
namespace {

// The largest batch that a log entry holds behind its header. A broker accepts it in a request of one item.
constexpr size_t kCopyBatchBytesMax = limits::kEntryPayloadBytesMax - 40;
constexpr size_t kCopyRequestBytesTarget = limits::kMiB;

class CopyRequestEncoder {
 public:
  CopyRequestEncoder(const WriteTo& to, int64_t end_offset, int64_t correlation_id)
      : to_(to), end_offset_(end_offset), correlation_id_(correlation_id) {}

  Error AddBatch(const Batch& batch) {
    if (batch.content.size() <= kCopyBatchBytesMax) {
      AddItems(batch.base_offset, &batch);
      return {};
    }
    if (batch.record_count == 1) return AddLargeRecord(batch);
    const int64_t middle = batch.base_offset + batch.record_count / 2;
    for (const auto& [first, end] : {std::pair(batch.base_offset, middle), std::pair(middle, batch.end_offset())}) {
      const Result<Batch> half = SliceBatch(batch, first, end);
      if (Error error = half.ok() ? AddBatch(*half) : half.error(); !error.ok()) return error;
    }
    return {};
  }

  std::vector<CopyRequest> Finish(int64_t end_offset) {
    if (end_offset > end_offset_) AddItems(end_offset, nullptr);
    FinishRequest();
    return std::move(requests_);
  }

 private:
  Error AddLargeRecord(const Batch& batch) {
    Batch sent = batch;
    if (batch.codec != client::Codec::kZstd) {
      if (crc32c::Value(batch.content.view()) != batch.crc32c) {
        return Error(client::ErrorCode::kDataLoss, client::reasons::kCorruptMessage, client::Retry::kNever,
                     "the batch at offset " + std::to_string(batch.base_offset) + " fails its CRC check");
      }
      const Result<Bytes> records = OpenBatch(batch);
      if (!records.ok()) return records.error();
      sent = WithRecords(batch, *records, client::Codec::kZstd);
    }
    if (sent.content.size() > kCopyBatchBytesMax) {
      return Error(client::ErrorCode::kInvalidArgument, "RECORD_TOO_LARGE", client::Retry::kNever,
                   "the record at offset " + std::to_string(batch.base_offset) + " has " + std::to_string(sent.content.size()) +
                       " bytes even when compressed, and the limit is " + std::to_string(kCopyBatchBytesMax));
    }
    AddItems(sent.base_offset, &sent);
    return {};
  }

  // The gap up to `base_offset`, and then `batch`, which may be null.
  void AddItems(int64_t base_offset, const Batch* batch) {
    constexpr int64_t kWidestGap = limits::kGapOffsetsMax;
    while (base_offset - end_offset_ > kWidestGap) AddItem(end_offset_ + kWidestGap, nullptr);
    AddItem(base_offset, batch);
  }

  void AddItem(int64_t base_offset, const Batch* batch) {
    const size_t content_bytes = batch == nullptr ? 0 : batch->content.size();
    if (encoder_.item_count() == kItemsPerRequestMax || encoder_.items_bytes() + content_bytes > kCopyRequestBytesTarget) FinishRequest();

    item_.set_partition(to_.partition);
    v1::CopyAppend& append = *item_.mutable_copy();
    append.set_mode_epoch(to_.mode_epoch);
    append.set_expected_end_offset(end_offset_);
    append.set_base_offset(base_offset);
    append.set_append_timestamp_ms(batch == nullptr ? 0 : batch->append_timestamp_ms);
    append.set_timestamp_type(batch != nullptr && batch->append_time ? v1::TIMESTAMP_TYPE_APPEND_TIME : v1::TIMESTAMP_TYPE_UNSPECIFIED);
    batch == nullptr ? encoder_.AddWithoutBatch(item_) : encoder_.Add(item_, FieldsOf(*batch), batch->content);
    end_offset_ = batch == nullptr ? base_offset : batch->end_offset();
  }

  static v1::RecordBatch FieldsOf(const Batch& batch) {
    v1::RecordBatch fields;
    fields.set_record_count(batch.record_count);
    fields.set_crc32c(batch.crc32c);
    if (batch.codec != client::Codec::kNone) {
      fields.set_codec(static_cast<v1::Codec>(batch.codec));
      fields.set_uncompressed_bytes(static_cast<int32_t>(batch.uncompressed_bytes));
    }
    return fields;
  }

  void FinishRequest() {
    const int item_count = encoder_.item_count();
    if (item_count == 0) return;
    v1::ProduceRequest request;
    *request.mutable_topic() = TopicRefOf(to_.topic);
    request.set_acks(v1::ACKS_QUORUM);
    const int64_t id = correlation_id_++;
    requests_.push_back(
        {.pieces = encoder_.Finish(id, request), .correlation_id = id, .item_count = item_count, .end_offset = end_offset_});
  }

  const WriteTo& to_;
  int64_t end_offset_;
  int64_t correlation_id_;
  v1::ProduceItem item_;  // reused, to save its allocations
  std::vector<CopyRequest> requests_;
  client::ProduceEncoder encoder_;  // the unfinished request
};

}  // namespace

Result<std::vector<CopyRequest>> EncodeCopyRequests(const WriteTo& to, const Chunk& chunk, int64_t first_correlation_id) {
  CopyRequestEncoder encoder(to, chunk.first_offset, first_correlation_id);
  for (const Batch& batch : chunk.batches) {
    if (Error error = encoder.AddBatch(batch); !error.ok()) return error;
  }
  return encoder.Finish(chunk.end_offset);
}

}  // namespace flotilla::copy
