// flotilla.v1.ProduceRequest and ProduceStreamRequest as they come from the network, read in one pass: the records are copied
// out of the received slices once, into the buffer in which they go to the log; nothing of them is parsed.
//
//   grpc::ProtoBufferReader in(&received);                       // or any ZeroCopyInputStream
//   Result<RawProduce> request = ReadProduceRequest(in, received.Length());
//
// What the fields mean is looked at later (server/broker/data/produce_split.h). As generated code does: unknown fields are skipped, of a
// number that comes twice the last counts, a message that comes twice is merged. Unknown conditions are refused
// (server/broker/conditions.h). Pure functions; any thread.
#pragma once

#include <google/protobuf/io/zero_copy_stream.h>

#include <cstddef>
#include <cstdint>

#include "server/broker/data/raw_produce.h"
#include "storage/base/status.h"

namespace flotilla::rpc::client {

using broker::RawBatch;
using broker::RawItem;
using broker::RawProduce;
using broker::RawTopic;

struct RawStreamRequest {
  int64_t correlation_id = 0;
  RawProduce request;
  bool combine_answers = false;
};

// `bytes`: how much `in` holds. LIMIT_EXCEEDED: more than kRequestBytesMax or kCopyRequestBytesMax. CORRUPT_MESSAGE with field and
// byte: cut off, a wrong wire type, a broken number.
Result<RawProduce> ReadProduceRequest(google::protobuf::io::ZeroCopyInputStream& in, size_t bytes);
// As above. A request that is too large for its stream is in `request.refusal`, when its correlation id stands at the front.
Result<RawStreamRequest> ReadProduceStreamRequest(google::protobuf::io::ZeroCopyInputStream& in, size_t bytes);

// LIMIT_EXCEEDED: a request of so many bytes is above kRequestBytesMax.
Status CheckRequestBytes(size_t bytes);

}  // namespace flotilla::rpc::client
