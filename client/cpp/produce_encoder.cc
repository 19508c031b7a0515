#include "client/cpp/produce_encoder.h"

#include <utility>

#include "storage/base/limits.h"
#include "storage/base/varint.h"

namespace flotilla::client {
namespace {

// Smaller batches are copied into their request: a piece of its own costs more.
constexpr size_t kInlineBatchBytesMax = 2 * limits::kKiB;

// Appends the tag and the length of a length-delimited field. A message's fields may come in any order, so the records come last on every
// level.
void OpenField(std::string& out, int field, size_t length) {
  AppendVarint(static_cast<uint64_t>(field) << 3 | 2, &out);
  AppendVarint(length, &out);
}

}  // namespace

void ProduceEncoder::Add(const v1::ProduceItem& item, const v1::RecordBatch& batch, const Bytes& content) {
  const bool compressed = batch.codec() > v1::CODEC_NONE;
  std::string batch_head = batch.SerializeAsString();
  OpenField(batch_head, compressed ? v1::RecordBatch::kCompressedRecordsFieldNumber : v1::RecordBatch::kRecordsFieldNumber, content.size());
  std::string head = item.SerializeAsString();
  OpenField(head, v1::ProduceItem::kBatchFieldNumber, batch_head.size() + content.size());
  AddItem(head.append(batch_head), content);
}

void ProduceEncoder::AddWithoutBatch(const v1::ProduceItem& item) { AddItem(item.SerializeAsString(), Bytes()); }

void ProduceEncoder::AddItem(const std::string& head, const Bytes& content) {
  const size_t bytes_before = pending_.size();
  OpenField(pending_, v1::ProduceRequest::kItemsFieldNumber, head.size() + content.size());
  pending_ += head;
  items_bytes_ += pending_.size() - bytes_before + content.size();
  ++item_count_;
  if (content.size() <= kInlineBatchBytesMax) {
    pending_ += content.view();
    return;
  }
  pieces_.emplace_back(std::exchange(pending_, {}));
  pieces_.push_back(content);
}

std::vector<Bytes> ProduceEncoder::Finish(int64_t correlation_id, const v1::ProduceRequest& request) {
  v1::ProduceStreamRequest envelope;
  envelope.set_correlation_id(correlation_id);
  envelope.set_combine_answers(true);
  std::string head = envelope.SerializeAsString();
  OpenField(head, v1::ProduceStreamRequest::kRequestFieldNumber, request.ByteSizeLong() + items_bytes_);
  request.AppendToString(&head);
  return FinishAfter(std::move(head));
}

std::vector<Bytes> ProduceEncoder::FinishAfter(std::string head) {
  pieces_.insert(pieces_.begin(), Bytes(std::move(head)));
  if (!pending_.empty()) pieces_.emplace_back(std::exchange(pending_, {}));
  items_bytes_ = 0;
  item_count_ = 0;
  return std::exchange(pieces_, {});
}

}  // namespace flotilla::client
