// Encodes a flotilla.v1.ProduceStreamRequest around batches whose bytes are shared, not copied. Pure.
#pragma once

#include <cstdint>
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

// The pieces of the message.
std::vector<Bytes> EncodeProduceCall(int64_t correlation_id, const ProduceCall& call);

}  // namespace flotilla::gateway
