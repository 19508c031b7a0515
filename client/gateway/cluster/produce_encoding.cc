#include "client/gateway/cluster/produce_encoding.h"

#include "client/cpp/produce_encoder.h"
#include "client/gateway/cluster/limits.h"

namespace flotilla::gateway {

bool CanJoin(const ProduceCall& first, const ProduceCall& next) {
  const auto is_small = [](const ProduceCall& call) {
    return call.items.size() == 1 && call.items[0].content.size() <= kJoinedCallBytesMax;
  };
  return is_small(first) && is_small(next) && first.items[0].partition == next.items[0].partition && first.topic == next.topic &&
         first.acks == next.acks && first.transaction_id == next.transaction_id;
}

std::vector<Bytes> EncodeProduceCalls(int64_t correlation_id, std::span<const ProduceCall* const> calls) {
  client::ProduceEncoder encoder;
  v1::ProduceItem fields;
  for (const ProduceCall* call : calls) {
    for (const ProduceItem& item : call->items) {
      fields.set_partition(item.partition);
      encoder.Add(fields, item.header, item.content);
    }
  }
  const ProduceCall& call = *calls.front();
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(call.topic);
  request.set_acks(call.acks);
  request.set_transaction_id(call.transaction_id);
  return encoder.Finish(correlation_id, request);
}

}  // namespace flotilla::gateway
