// A ProduceStreamRequest with one batch, as bytes around the records, which are shared and not copied. The same wire format as
// flotilla.v1.ProduceStreamRequest, whose `records` are sent as the bytes they are.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/cpp/compression.h"
#include "client/cpp/fence.h"
#include "client/cpp/produce_batch.h"
#include "storage/base/bytes.h"

namespace flotilla::client {

struct ProduceTarget {
  const std::string& topic;
  int32_t partition = 0;
  int acks = 0;  // flotilla.v1.Acks
  const Fence* fence = nullptr;
};

struct WireBatch {
  Codec codec = Codec::kNone;
  Bytes content;                   // the records, or with a codec a frame of them
  size_t uncompressed_bytes = 0;   // with a codec
  std::optional<uint32_t> crc32c;  // of `content`. Absent: the broker computes it
  int32_t record_count = 0;
  ProducerIdentity identity;
  int64_t base_sequence = 0;
};

std::vector<Bytes> EncodeProduce(int64_t correlation_id, const ProduceTarget& target, const WireBatch& batch);

}  // namespace flotilla::client
