// Encodes a flotilla.v1.ProduceStreamRequest around batches whose bytes are shared, not copied. Pure.
#pragma once

#include <cstdint>
#include <span>
#include <string>
#include <vector>

#include "flotilla/v1/produce.pb.h"
#include "storage/base/bytes.h"

namespace flotilla::gateway {

struct ProduceItem {
  int32_t partition = 0;
  // The batch without its records.
  v1::RecordBatch header;
  // A serialized RecordSet, compressed by the header's codec if it has one.
  Bytes content;
};

// Within the limits of limits.h.
struct ProduceCall {
  std::string topic;  // UTF-8
  v1::Acks acks = v1::ACKS_QUORUM;
  int64_t transaction_id = 0;  // 0: none
  std::vector<ProduceItem> items;
};

// Whether two small calls can be one request. They have the same single partition, so that neither waits for another leader.
bool CanJoin(const ProduceCall& first, const ProduceCall& next);

// The pieces of one message with the items of all `calls`, which can be joined.
std::vector<Bytes> EncodeProduceCalls(int64_t correlation_id, std::span<const ProduceCall* const> calls);

}  // namespace flotilla::gateway
