#include "server/partition/compaction/compacted_records.h"

#include <algorithm>
#include <utility>

#include "storage/base/coding.h"
#include "storage/base/crc32c.h"

namespace flotilla::partition {
namespace {

// Takes the position of a batch header's version, so that the two formats cannot be confused.
constexpr uint8_t kVersion = 2;
constexpr uint8_t kVersionWhereRowsStay = 3;
// In the record count of a run.
constexpr uint32_t kReplacedBit = uint32_t{1} << 31U;

Status Corrupt(const std::string& what) {
  return Status(Reason::kCorruptMessage, "compacted records: " + what + "; the format is unknown");
}

// Decodes the next run. Its records are a slice of `payload`.
Result<CompactedRun> ReadRun(const Bytes& payload, ByteReader* in) {
  CompactedRun run;
  run.base_offset = Offset{in->Little<uint64_t>()};
  const auto count = in->Little<uint32_t>();
  run.record_count = count & ~kReplacedBit;
  run.replaced = (count & kReplacedBit) != 0;
  const auto bytes = in->Little<uint32_t>();
  run.leader_epoch = Term{in->Little<uint64_t>()};
  run.min_timestamp_ms = in->Little<int64_t>();
  run.max_timestamp_ms = in->Little<int64_t>();
  run.deleted_since_ms = in->Little<int64_t>();
  const std::string_view header = in->Take(kBatchHeaderBytes);
  const std::string_view records = in->Take(bytes);
  if (!in->ok()) return Corrupt("a run that is cut off");
  FLOTILLA_ASSIGN_OR_RETURN(BatchHeader decoded, DecodeBatchHeader(header));
  if (run.record_count == 0 || decoded.codec != Codec::kNone) return Corrupt("a run without records, or a compressed one");
  run.header = decoded;
  run.records = payload.Slice(static_cast<size_t>(records.data() - payload.data()), records.size());
  return run;
}

struct Front {
  CompactedHeader header;
  uint32_t runs = 0;
  uint32_t uncompressed_bytes = 0;
};

Result<Front> ReadFront(std::string_view payload) {
  ByteReader in(payload);
  const auto version = in.Little<uint8_t>();
  if (version != kVersion && version != kVersionWhereRowsStay) return Corrupt("version " + std::to_string(version) + ", not 2 or 3");
  Front front;
  CompactedHeader& header = front.header;
  header.rows_stay = version == kVersionWhereRowsStay;
  const auto codec = in.Little<uint8_t>();
  if (header.rows_stay && !IsCodec(codec)) return Corrupt("unknown codec " + std::to_string(codec));
  if (header.rows_stay) header.codec = static_cast<Codec>(codec);
  in.Take(2);
  front.runs = in.Little<uint32_t>();
  header.pass = LogIndex{in.Little<uint64_t>()};
  header.from = Offset{in.Little<uint64_t>()};
  header.to = Offset{in.Little<uint64_t>()};
  header.forgotten_end = Offset{in.Little<uint64_t>()};
  header.forgotten_since_ms = in.Little<int64_t>();
  header.forgotten = in.Little<uint32_t>();
  front.uncompressed_bytes = in.Little<uint32_t>();
  if (!in.ok() || header.to < header.from) return Corrupt(std::to_string(payload.size()) + " bytes");
  return front;
}

Result<Bytes> Plain(const Bytes& stored, Codec codec, size_t bytes) {
  if (codec == Codec::kNone) return stored;
  if (bytes > limits::kUncompressedBytesMax + kCompactedRunBytes) return Corrupt("they would grow to " + std::to_string(bytes) + " bytes");
  RecordBuffer plain(bytes);
  const Status status = DecompressFrame(codec, stored.view(), plain.data(), plain.size());
  if (!status.ok()) return Corrupt(std::string(status.message()));
  return plain.AsBytes();
}

Result<CompactedBatch> OpenNew(const storage::Entry& entry) {
  FLOTILLA_ASSIGN_OR_RETURN(const BatchHeader header, DecodeBatchHeader(entry.payload.view()));
  FLOTILLA_ASSIGN_OR_RETURN(const Bytes records, Plain(RecordsOf(entry.payload), header.codec, header.uncompressed_bytes));
  CompactedBatch batch;
  batch.header.from = entry.header.base_offset;
  batch.header.to = entry.header.end_offset();
  batch.runs.push_back({.base_offset = entry.header.base_offset,
                        .record_count = entry.header.record_count,
                        .leader_epoch = entry.term(),
                        .deleted_since_ms = kDeletedNow,
                        .header = header,
                        .records = records});
  return batch;
}

}  // namespace

Result<CompactedBatch> OpenEntry(const storage::Entry& entry) {
  Result<CompactedBatch> batch = IsCompactedEntry(entry.header) ? DecodeCompacted(entry.payload) : OpenNew(entry);
  if (batch.ok()) return batch;
  return Status(Reason::kDataLoss, "entry " + std::to_string(entry.index().value()) + " of group " +
                                       std::to_string(entry.header.group.value()) + ": " + std::string(batch.status().message()));
}

Result<CompactedHeader> DecodeCompactedHeader(std::string_view payload) {
  FLOTILLA_ASSIGN_OR_RETURN(const Front front, ReadFront(payload));
  return front.header;
}

Result<CompactedBatch> DecodeCompacted(const Bytes& payload) {
  FLOTILLA_ASSIGN_OR_RETURN(const Front front, ReadFront(payload.view()));
  FLOTILLA_ASSIGN_OR_RETURN(const Bytes runs, Plain(payload.Slice(kCompactedHeaderBytes, payload.size() - kCompactedHeaderBytes),
                                                    front.header.codec, front.uncompressed_bytes));
  ByteReader in(runs.view());
  CompactedBatch batch{.header = front.header, .runs = {}};
  batch.runs.reserve(std::min<size_t>(front.runs, runs.size() / kCompactedRunBytes));
  Offset next = batch.header.from;
  for (uint32_t i = 0; i < front.runs; ++i) {
    FLOTILLA_ASSIGN_OR_RETURN(CompactedRun run, ReadRun(runs, &in));
    if (run.base_offset < next || run.end_offset() > batch.header.to) return Corrupt("runs out of order");
    next = run.end_offset();
    batch.runs.push_back(std::move(run));
  }
  if (!in.AtEnd()) return Corrupt("something behind the last run");
  return batch;
}

void CompactedWriter::Add(const RecordView& record, const Origin& origin, Offset offset, int64_t deleted_since_ms, bool replaced) {
  const bool deletes = record.deletes();
  const bool follows = records_ != 0 && offset == base_offset_ + records_ && origin == origin_ && replaced == replaced_ &&
                       (!deletes || !deletes_ || deleted_since_ms == deleted_since_ms_);
  if (!follows) {
    EndRun();
    base_offset_ = offset;
    origin_ = origin;
    replaced_ = replaced;
  }
  if (deletes) {
    deletes_ = true;
    deleted_since_ms_ = deleted_since_ms;
  }
  const bool own_time = origin.timestamp_type == TimestampType::kCreateTime && record.timestamp_ms != kNoTimestamp;
  const int64_t time_ms = own_time ? record.timestamp_ms : origin.append_timestamp_ms;
  min_timestamp_ms_ = records_ == 0 ? time_ms : std::min(min_timestamp_ms_, time_ms);
  max_timestamp_ms_ = records_ == 0 ? time_ms : std::max(max_timestamp_ms_, time_ms);
  ++records_;
  bytes_.append(record.framed);
}

void CompactedWriter::EndRun() {
  if (records_ == 0) return;
  AppendLittle<uint64_t>(base_offset_.value(), &runs_);
  AppendLittle<uint32_t>(records_ | (replaced_ ? kReplacedBit : 0), &runs_);
  AppendLittle<uint32_t>(static_cast<uint32_t>(bytes_.size()), &runs_);
  AppendLittle<uint64_t>(origin_.leader_epoch.value(), &runs_);
  AppendLittle<int64_t>(min_timestamp_ms_, &runs_);
  AppendLittle<int64_t>(max_timestamp_ms_, &runs_);
  AppendLittle<int64_t>(deleted_since_ms_, &runs_);
  char header[kBatchHeaderBytes];
  EncodeBatchHeader({.timestamp_type = origin_.timestamp_type,
                     .producer = {},
                     .append_timestamp_ms = origin_.append_timestamp_ms,
                     .crc32c = crc32c::Value(bytes_)},
                    header);
  runs_.append(header, sizeof header);
  runs_.append(bytes_);
  ++count_;
  bytes_.clear();
  records_ = 0;
  deletes_ = false;
  deleted_since_ms_ = 0;
}

Bytes CompactedWriter::Finish(const CompactedHeader& header) && {
  EndRun();
  const std::string frame = header.rows_stay && header.codec != Codec::kNone ? CompressFrame(header.codec, runs_) : "";
  const bool compressed = !frame.empty() && frame.size() < runs_.size();
  const std::string& stored = compressed ? frame : runs_;
  std::string out;
  out.reserve(kCompactedHeaderBytes + stored.size());
  AppendLittle<uint8_t>(header.rows_stay ? kVersionWhereRowsStay : kVersion, &out);
  AppendLittle<uint8_t>(header.rows_stay ? static_cast<uint8_t>(compressed ? header.codec : Codec::kNone) : 0, &out);
  out.append(2, '\0');
  AppendLittle<uint32_t>(count_, &out);
  AppendLittle<uint64_t>(header.pass.value(), &out);
  AppendLittle<uint64_t>(header.from.value(), &out);
  AppendLittle<uint64_t>(header.to.value(), &out);
  AppendLittle<uint64_t>(header.forgotten_end.value(), &out);
  AppendLittle<int64_t>(header.forgotten_since_ms, &out);
  AppendLittle<uint32_t>(header.forgotten, &out);
  AppendLittle<uint32_t>(compressed ? static_cast<uint32_t>(runs_.size()) : 0, &out);
  out.append(stored);
  return Bytes(std::move(out));
}

}  // namespace flotilla::partition
