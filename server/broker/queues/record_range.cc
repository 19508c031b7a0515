#include "server/broker/queues/record_range.h"

#include <google/protobuf/io/coded_stream.h>
#include <google/protobuf/wire_format_lite.h>

#include <algorithm>
#include <utility>

#include "flotilla/v1/queue.pb.h"
#include "server/coordinator/queues/dead_letter.h"
#include "server/coordinator/queues/record_facts.h"
#include "storage/base/limits.h"

namespace flotilla::broker {
namespace {

// A range of this size takes no further batch. That bounds the memory of a fetch whose batches compress well.
constexpr size_t kRangeBytesMax = 4 * flotilla::limits::kMiB;

// Iterates over the fields of a serialized message that was validated when it was appended.
class WireFields {
 public:
  explicit WireFields(std::string_view message)
      : message_(message), in_(reinterpret_cast<const uint8_t*>(message.data()), static_cast<int>(message.size())) {}

  bool Next() {
    using Wire = google::protobuf::internal::WireFormatLite;
    const uint32_t tag = in_.ReadTag();
    number_ = Wire::GetTagFieldNumber(tag);
    delimited_ = Wire::GetTagWireType(tag) == Wire::WIRETYPE_LENGTH_DELIMITED;
    if (!delimited_) return tag != 0 && Wire::SkipField(&in_, tag);
    uint32_t length = 0;
    if (!in_.ReadVarint32(&length)) return false;
    bytes_ = message_.substr(static_cast<size_t>(in_.CurrentPosition()), length);
    return in_.Skip(static_cast<int>(length));
  }
  int number() const { return number_; }
  bool HasBytes(int number) const { return delimited_ && number_ == number; }
  std::string_view bytes() const { return bytes_; }

 private:
  const std::string_view message_;
  google::protobuf::io::CodedInputStream in_;
  int number_ = 0;
  bool delimited_ = false;
  std::string_view bytes_;
};

struct QueueFields {
  std::optional<std::string_view> key;
  std::optional<std::string_view> not_before;
  // Of a dead letter.
  std::string_view written_to;
  std::string_view source_topic;
  // The record has an unknown field that a client would take for one of Job's own.
  bool collides_with_job = false;
};

void ReadQueueHeader(std::string_view header, QueueFields* found) {
  std::string_view name;
  std::string_view value;
  for (WireFields field(header); field.Next();) {
    if (field.HasBytes(v1::Header::kKeyFieldNumber)) name = field.bytes();
    if (field.HasBytes(v1::Header::kValueFieldNumber)) value = field.bytes();
  }
  if (queues::IsNotBeforeHeader(name)) found->not_before = value;
  if (name == queues::kDeadLetterTopicHeader) found->written_to = value;
  if (name == queues::kSourceTopicHeader) found->source_topic = value;
}

QueueFields QueueFieldsOf(std::string_view record) {
  QueueFields found;
  for (WireFields field(record); field.Next();) {
    found.collides_with_job |= field.number() >= v1::Job::kTopicFieldNumber;
    if (field.HasBytes(v1::Record::kKeyFieldNumber)) found.key = field.bytes();
    if (field.HasBytes(v1::Record::kHeadersFieldNumber)) ReadQueueHeader(field.bytes(), &found);
  }
  return found;
}

std::string_view KeepInRange(Bytes bytes, RecordRange* range) {
  range->memory_bytes += sizeof(Bytes) + bytes.size();
  return range->buffers.emplace_back(std::move(bytes)).view();
}

std::string_view KeepKnownFields(v1::Record record, RecordRange* range) {
  record.DiscardUnknownFields();
  return KeepInRange(Bytes(record.SerializeAsString()), range);
}

void IndexRecord(IndexedRecord record, RecordRange* range) {
  const QueueFields fields = QueueFieldsOf(record.bytes);
  if (fields.key) record.key_hash = queues::KeyHash(range->topic, *fields.key);
  if (fields.written_to == range->topic) {  // its delay may be why it is dead
    range->memory_bytes += range->letters.emplace(record.offset, fields.source_topic).first->second.size();
  } else if (fields.not_before) {
    const Result<int64_t> time = queues::ParseNotBefore(*fields.not_before);
    if (time.ok()) {
      record.not_before_ms = *time;
    } else {
      range->memory_bytes += range->errors.emplace(record.offset, time.status().message()).first->second.size();
    }
  }
  if (fields.collides_with_job) {
    v1::Record parsed;
    if (parsed.ParseFromArray(record.bytes.data(), static_cast<int>(record.bytes.size()))) {
      record.bytes = KeepKnownFields(std::move(parsed), range);
    }
  }
  range->records.push_back(record);
}

void IndexDeadLetter(IndexedRecord record, RecordRange* range) {
  std::optional<queues::DeadLetter> letter = queues::DecodeDeadLetter(record.bytes);
  if (!letter) {
    // A forged letter may have been decompressed in vain. Ending the range bounds the work of one fetch.
    if (record.bytes.contains("flotilla-wrapped")) range->memory_bytes += kRangeBytesMax;
    return;
  }
  if (letter->record.has_key()) record.key_hash = queues::KeyHash(letter->topic, letter->record.key());
  record.bytes = KeepKnownFields(std::move(letter->record), range);
  range->records.push_back(record);
  range->memory_bytes += sizeof(RecordOrigin) + letter->queue.size() + letter->topic.size();
  range->origins.push_back(
      {.queue = std::move(letter->queue), .topic = std::move(letter->topic), .partition = letter->partition, .offset = letter->offset});
}

// Returns the offset after the last record that it has read. A wrapped dead letter is compressed, so a batch of them may end early.
Offset IndexBatch(const partition::FetchedBatch& batch, RecordRange* range) {
  if (!range->dead_letters) KeepInRange(batch.records, range);
  Offset next = batch.base_offset;
  for (WireFields field(batch.records.view()); field.Next(); ++next) {
    const IndexedRecord record{.offset = next, .bytes = field.bytes(), .append_timestamp_ms = batch.header.append_timestamp_ms};
    if (!range->dead_letters) {
      IndexRecord(record, range);
    } else if (next >= range->first) {
      if (range->memory_bytes >= kRangeBytesMax) break;
      IndexDeadLetter(record, range);
    }
  }
  return next;
}

}  // namespace

size_t RecordRange::LowerBound(Offset offset) const {
  if (records.empty() || offset <= records.front().offset) return 0;
  const uint64_t without_gaps = offset - records.front().offset;
  if (without_gaps < records.size() && records[without_gaps].offset == offset) return without_gaps;
  const auto is_before = [offset](const IndexedRecord& record) { return record.offset < offset; };
  return static_cast<size_t>(std::partition_point(records.begin(), records.end(), is_before) - records.begin());
}

std::optional<size_t> RecordRange::IndexOf(Offset offset) const {
  const size_t index = LowerBound(offset);
  return index < records.size() && records[index].offset == offset ? std::optional(index) : std::nullopt;
}

size_t UncompressedBytes(const std::vector<partition::FetchedBatch>& batches) {
  size_t bytes = 0;
  for (const partition::FetchedBatch& batch : batches) bytes += std::max<size_t>(batch.records.size(), batch.header.uncompressed_bytes);
  return bytes;
}

Result<RecordRange> IndexBatches(RecordRange range, std::vector<partition::FetchedBatch> batches) {
  if (!batches.empty() && !range.dead_letters) range.first = std::min(range.first, batches.front().base_offset);
  for (partition::FetchedBatch& batch : batches) {
    if (batch.header.codec != partition::Codec::kNone) FLOTILLA_RETURN_IF_ERROR(partition::DecompressBatch(&batch));
    const Offset next = IndexBatch(batch, &range);
    if (range.memory_bytes + range.records.size() * sizeof(IndexedRecord) < kRangeBytesMax) continue;
    range.end = next;
    break;
  }
  range.memory_bytes += sizeof(RecordRange) + range.records.capacity() * sizeof(IndexedRecord);
  return range;
}

}  // namespace flotilla::broker
