#include "client/cpp/record_cursor.h"

#include <algorithm>

#include "client/cpp/wire_walk.h"
#include "flotilla/v1/errors.pb.h"
#include "flotilla/v1/records.pb.h"
#include "storage/base/crc32c.h"

namespace flotilla::client {
namespace {

Error Corrupt(const std::string& what) {
  return Error(ErrorCode::kDataLoss, reasons::kCorruptMessage, Retry::kIfIdempotent, what + "; read it again from another node");
}

// What a batch may grow to. Brokers take no larger ones.
constexpr int64_t kUncompressedBytesMax = int64_t{32} << 20;

// RecordBatch, by its field numbers.
bool ParseBatch(std::string_view bytes, BatchView* batch) {
  WireWalk walk(bytes);
  while (walk.Next()) {
    switch (walk.field()) {
      case 1: batch->base_offset = walk.number(); break;
      case 2: batch->leader_epoch = walk.number(); break;
      case 3: batch->append_timestamp_ms = walk.number(); break;
      case 4: batch->append_time = walk.number() == v1::TIMESTAMP_TYPE_APPEND_TIME; break;
      case 5: batch->codec = walk.number() == 0 ? Codec::kNone : static_cast<Codec>(walk.number()); break;
      case 6: batch->record_count = static_cast<int32_t>(walk.number()); break;
      case 7:
        if (walk.number() < 0 || walk.number() > kUncompressedBytesMax) return false;
        batch->uncompressed_bytes = static_cast<size_t>(walk.number());
        break;
      case 10: batch->crc32c = static_cast<uint32_t>(walk.number()); break;
      case 15:
      case 16:
        if (walk.is_bytes()) batch->records = walk.bytes();
        break;
      default: break;
    }
  }
  return walk.ok();
}

std::string_view TopicName(std::string_view topic_ref) {
  WireWalk walk(topic_ref);
  while (walk.Next()) {
    if (walk.field() == 1 && walk.is_bytes()) return walk.bytes();
  }
  return {};
}

}  // namespace

Result<FetchedMessage> ParseFetchedPartition(const Bytes& bytes, bool verify_crc) {
  FetchedMessage message;
  message.bytes = bytes;
  WireWalk walk(bytes.view());
  while (walk.Next()) {
    switch (walk.field()) {
      case 1:
        if (walk.is_bytes()) message.topic = TopicName(walk.bytes());
        break;
      case 2: message.partition = static_cast<int32_t>(walk.number()); break;
      case 3: {
        v1::Error error;
        if (!walk.is_bytes() || !error.ParseFromArray(walk.bytes().data(), static_cast<int>(walk.bytes().size()))) {
          return Corrupt("a fetched partition has an error that does not decode");
        }
        message.error = Error::From(error);
        break;
      }
      case 4: message.start_offset = walk.number(); break;
      case 5: {
        BatchView batch;
        if (!walk.is_bytes() || !ParseBatch(walk.bytes(), &batch)) return Corrupt("a batch does not decode");
        if (verify_crc && batch.crc32c && *batch.crc32c != crc32c::Value(batch.records)) {
          return Corrupt("the batch at offset " + std::to_string(batch.base_offset) + " does not have its CRC " +
                         std::to_string(*batch.crc32c));
        }
        message.batches.push_back(batch);
        break;
      }
      case 6: message.next_offset = walk.number(); break;
      case 7: message.log_start_offset = walk.number(); break;
      case 8: message.high_watermark = walk.number(); break;
      case 9: message.caught_up = walk.number() != 0; break;
      case 10: message.read_since_ms = walk.number(); break;
      default: break;
    }
  }
  if (!walk.ok()) return Corrupt("a fetched partition does not decode");
  return message;
}

std::optional<FetchedMessage> CutBehind(size_t bytes_max, FetchedMessage* message) {
  std::vector<BatchView>& batches = message->batches;
  size_t bytes = 0;
  size_t kept = 0;
  while (kept < batches.size() && (kept == 0 || bytes < bytes_max)) bytes += batches[kept++].uncompressed_bytes;
  if (kept == batches.size()) return std::nullopt;
  FetchedMessage rest = *message;
  rest.batches.erase(rest.batches.begin(), rest.batches.begin() + static_cast<std::ptrdiff_t>(kept));
  rest.start_offset = std::max(rest.start_offset, rest.batches.front().base_offset);
  message->next_offset = rest.start_offset;
  message->caught_up = false;
  batches.resize(kept);
  return rest;
}

Error Unpack(FetchedMessage* message) {
  for (BatchView& batch : message->batches) {
    if (batch.codec == Codec::kNone) continue;
    Result<Bytes> records = Decompress(batch.codec, batch.records, batch.uncompressed_bytes);
    if (!records.ok()) return records.error().Prefixed("offset " + std::to_string(batch.base_offset));
    batch.records = records->view();
    batch.codec = Codec::kNone;
    batch.uncompressed_bytes = 0;
    message->unpacked.push_back(*std::move(records));
  }
  return {};
}

std::optional<FetchedMessage> CutAfter(int64_t records, FetchedMessage* message) {
  const std::vector<BatchView>& batches = message->batches;
  for (size_t i = 0; i < batches.size(); ++i) {
    const int64_t first = std::max(batches[i].base_offset, message->start_offset);
    const int64_t end = std::min(batches[i].base_offset + batches[i].record_count, message->next_offset);
    if (end - first <= records && i + 1 == batches.size()) break;
    records -= std::max<int64_t>(0, end - first);
    if (records > 0) continue;
    FetchedMessage rest = *message;
    const bool between = records == 0;
    rest.batches.erase(rest.batches.begin(), rest.batches.begin() + static_cast<std::ptrdiff_t>(between ? i + 1 : i));
    rest.start_offset = between ? rest.batches.front().base_offset : end + records;
    message->next_offset = rest.start_offset;
    message->caught_up = false;
    message->batches.resize(i + 1);
    return rest;
  }
  return std::nullopt;
}

bool RecordCursor::Next() {
  while (ok_ && batch_ < message_->batches.size()) {
    const BatchView& batch = message_->batches[batch_];
    if (batch.codec != Codec::kNone) {
      ok_ = false;
      return false;
    }
    if (position_ >= batch.records.size()) {
      ++batch_;
      position_ = 0;
      number_ = 0;
      continue;
    }
    WireWalk walk(batch.records.substr(position_));
    if (!walk.Next() || walk.field() != 1 || !walk.is_bytes()) {
      ok_ = false;
      return false;
    }
    const std::string_view record = walk.bytes();
    position_ = static_cast<size_t>(record.data() + record.size() - batch.records.data());
    offset_ = batch.base_offset + number_++;
    if (offset_ < message_->start_offset) continue;
    if (offset_ >= message_->next_offset) return false;
    return Parse(record, batch);
  }
  return false;
}

bool RecordCursor::Parse(std::string_view record, const BatchView& batch) {
  raw_ = record;
  key_.reset();
  value_.reset();
  headers_count_ = 0;
  timestamp_ms_ = batch.append_timestamp_ms;
  WireWalk walk(record);
  while (walk.Next()) {
    switch (walk.field()) {
      case 1:
        if (walk.is_bytes()) key_ = walk.bytes();
        break;
      case 2:
        if (walk.is_bytes()) value_ = walk.bytes();
        break;
      case 3: ++headers_count_; break;
      case 4:
        if (walk.is_number() && !batch.append_time) timestamp_ms_ = walk.number();
        break;
      default: break;
    }
  }
  ok_ = walk.ok();
  return ok_;
}

std::vector<HeaderView> RecordCursor::Headers() const {
  std::vector<HeaderView> headers;
  WireWalk walk(raw_);
  while (walk.Next()) {
    if (walk.field() != 3 || !walk.is_bytes()) continue;
    HeaderView header;
    WireWalk inner(walk.bytes());
    while (inner.Next()) {
      if (inner.field() == 1 && inner.is_bytes()) header.key = inner.bytes();
      if (inner.field() == 2 && inner.is_bytes()) header.value = inner.bytes();
      if (inner.field() == 3 && inner.is_number()) header.value_is_null = inner.number() != 0;
    }
    headers.push_back(header);
  }
  return headers;
}

}  // namespace flotilla::client
