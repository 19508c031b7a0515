// A batch of records: how it gets into the log, what its entry's payload is, and how it gets out again.
//
//   RecordBuffer buffer(size);                                   // any thread: the one place where the
//   records are copied to
//   ... read the records from the network into buffer.data() ...
//   Result<PreparedBatch> batch = PrepareBatch(std::move(buffer), {.codec = Codec::kNone, .crc32c = sent});
//   ... the partition decides ...
//   Bytes payload = std::move(batch->records).Seal(header);      // the header goes in front, in place
//
// The payload of a kData entry is a header of 40 bytes (48 in a transaction) and the records as they were sent. Grammar: README.md.
#pragma once

#include <cstddef>
#include <cstdint>
#include <memory>
#include <optional>
#include <string_view>

#include "server/partition/codec.h"
#include "server/partition/record_set.h"
#include "server/transaction_types.h"
#include "storage/base/bytes.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"
#include "storage/log/batch_header.h"

namespace flotilla::partition {

using storage::BatchHeader;
using storage::DecodeBatchHeader;
using storage::EncodeBatchHeader;
using storage::EncodedBytes;
using storage::kBatchHeaderBytes;
using storage::kTransactionalHeaderBytes;
using storage::ProducerBatch;
using storage::RecordsOf;
using storage::SequenceScope;
using storage::TimestampType;

// What an entry leaves for records.
inline constexpr size_t kBatchRecordsBytesMax = limits::kEntryPayloadBytesMax - kBatchHeaderBytes;
inline constexpr size_t kTransactionalRecordsBytesMax = limits::kEntryPayloadBytesMax - kTransactionalHeaderBytes;

// Room for records with room for the header before it, in one allocation: what is received into it is never
// copied again. A copy is another handle on the same memory, for reading the records; only one of them is sealed.
class RecordBuffer {
 public:
  // Not initialised.
  explicit RecordBuffer(size_t records_bytes);
  static RecordBuffer CopyOf(std::string_view records);

  char* data() { return memory_.get() + kHeadroomBytes; }
  size_t size() const { return size_; }
  std::string_view view() const { return {memory_.get() + kHeadroomBytes, size_}; }
  // The records, sharing the memory. Sealing does not touch them.
  Bytes AsBytes() const { return Bytes(memory_, view()); }
  // The payload: the header, and behind it the records. The buffer is gone afterwards.
  Bytes Seal(const BatchHeader& header) &&;

 private:
  static constexpr size_t kHeadroomBytes = kTransactionalHeaderBytes;

  std::shared_ptr<char[]> memory_;
  size_t size_;
};

// What the sender of a batch says about it.
struct BatchClaims {
  Codec codec = Codec::kNone;
  std::optional<uint32_t> crc32c = {};
  uint32_t record_count = 0;        // 0: not said; required with a codec
  uint32_t uncompressed_bytes = 0;  // required with a codec
};

// A batch whose bytes are as they should be.
struct PreparedBatch {
  RecordBuffer records;
  Codec codec = Codec::kNone;
  uint32_t crc32c = 0;
  uint32_t uncompressed_bytes = 0;
  RecordSetSummary summary;
  // CRC32C of the RecordSet before compression; equal to `crc32c` without a codec.
  uint32_t plain_crc32c = 0;
  // As flotilla.v1.RecordBatch.kafka_size_bytes. It is not stored.
  uint32_t kafka_size_bytes = 0;
};

// Checks the bytes against the claims and the limits that hold for every topic: sizes, CRC, codec, every tag
// and length (of compressed records, too, in memory that is given back), count. Everything that a topic may
// restrict further is left to the partition. Any thread.
Result<PreparedBatch> PrepareBatch(RecordBuffer records, const BatchClaims& claims);

// The same records, compressed. A batch stays as it is when it has a codec already, or would not become smaller.
PreparedBatch CompressBatch(PreparedBatch batch, Codec codec);

}  // namespace flotilla::partition
