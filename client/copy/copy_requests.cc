#include "client/copy/copy_requests.h"

#include <string>
#include <utility>

#include "client/copy/flotilla_calls.h"
#include "flotilla/v1/produce.pb.h"
#include "storage/base/crc32c.h"
#include "storage/base/limits.h"

namespace flotilla::copy {
namespace {

// The largest batch that a log entry holds behind its header. A broker accepts it in a request of one item.
constexpr size_t kCopyBatchBytesMax = limits::kEntryPayloadBytesMax - 40;
constexpr size_t kCopyRequestBytesTarget = limits::kMiB;
// Smaller batches are copied into their request: a piece of its own costs more.
constexpr size_t kCopyInlineBytesMax = 2 * limits::kKiB;

// Appends the tag and the length of a length-delimited field.
void OpenCopyField(std::string& out, int field, size_t length) {
  for (uint64_t value : {static_cast<uint64_t>(field) << 3 | 2, uint64_t{length}}) {
    for (; value >= 0x80; value >>= 7) out += static_cast<char>(value | 0x80);
    out += static_cast<char>(value);
  }
}

// A message's fields may come in any order, so the records come last on every level.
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
    if (batch.codec == client::Codec::kNone) {
      if (crc32c::Value(batch.content.view()) != batch.crc32c) {
        return Error(client::ErrorCode::kDataLoss, client::reasons::kCorruptMessage, client::Retry::kNever,
                     "the batch at offset " + std::to_string(batch.base_offset) + " fails its CRC check");
      }
      sent = WithRecords(batch, batch.content, client::Codec::kZstd);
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
    if (item_count_ == kItemsPerRequestMax || items_bytes_ + content_bytes > kCopyRequestBytesTarget) FinishRequest();

    item_.set_partition(to_.partition);
    v1::CopyAppend& append = *item_.mutable_copy();
    append.set_mode_epoch(to_.mode_epoch);
    append.set_expected_end_offset(end_offset_);
    append.set_base_offset(base_offset);
    append.set_append_timestamp_ms(batch == nullptr ? 0 : batch->append_timestamp_ms);
    append.set_timestamp_type(batch != nullptr && batch->append_time ? v1::TIMESTAMP_TYPE_APPEND_TIME : v1::TIMESTAMP_TYPE_UNSPECIFIED);
    std::string item = item_.SerializeAsString();
    if (batch != nullptr) {
      const std::string head = HeadOf(*batch);
      OpenCopyField(item, v1::ProduceItem::kBatchFieldNumber, head.size() + content_bytes);
      item += head;
    }

    const size_t bytes_before = pending_.size();
    OpenCopyField(pending_, v1::ProduceRequest::kItemsFieldNumber, item.size() + content_bytes);
    pending_ += item;
    items_bytes_ += pending_.size() - bytes_before + content_bytes;
    if (content_bytes > kCopyInlineBytesMax) {
      pieces_.emplace_back(std::exchange(pending_, {}));
      pieces_.push_back(batch->content);
    } else if (batch != nullptr) {
      pending_ += batch->content.view();
    }
    ++item_count_;
    end_offset_ = batch == nullptr ? base_offset : batch->end_offset();
  }

  // The RecordBatch up to its content.
  static std::string HeadOf(const Batch& batch) {
    const bool compressed = batch.codec != client::Codec::kNone;
    v1::RecordBatch fields;
    fields.set_record_count(batch.record_count);
    fields.set_crc32c(batch.crc32c);
    if (compressed) {
      fields.set_codec(static_cast<v1::Codec>(batch.codec));
      fields.set_uncompressed_bytes(static_cast<int32_t>(batch.uncompressed_bytes));
    }
    std::string head = fields.SerializeAsString();
    OpenCopyField(head, compressed ? v1::RecordBatch::kCompressedRecordsFieldNumber : v1::RecordBatch::kRecordsFieldNumber,
                  batch.content.size());
    return head;
  }

  void FinishRequest() {
    if (item_count_ == 0) return;
    v1::ProduceRequest request;
    *request.mutable_topic() = TopicRefOf(to_.topic);
    request.set_acks(v1::ACKS_QUORUM);
    const std::string request_head = request.SerializeAsString();
    v1::ProduceStreamRequest envelope;
    envelope.set_correlation_id(correlation_id_++);
    envelope.set_combine_answers(true);
    std::string head = envelope.SerializeAsString();
    OpenCopyField(head, v1::ProduceStreamRequest::kRequestFieldNumber, request_head.size() + std::exchange(items_bytes_, 0));

    pieces_.insert(pieces_.begin(), Bytes(head + request_head));
    if (!pending_.empty()) pieces_.emplace_back(std::exchange(pending_, {}));
    requests_.push_back({.pieces = std::exchange(pieces_, {}),
                         .correlation_id = envelope.correlation_id(),
                         .item_count = std::exchange(item_count_, 0),
                         .end_offset = end_offset_});
  }

  const WriteTo& to_;
  int64_t end_offset_;
  int64_t correlation_id_;
  v1::ProduceItem item_;  // reused, to save its allocations
  std::vector<CopyRequest> requests_;

  // The items of the unfinished request are `pieces_`, and then `pending_`.
  std::vector<Bytes> pieces_;
  std::string pending_;
  size_t items_bytes_ = 0;
  int item_count_ = 0;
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
