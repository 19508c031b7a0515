#include "client/gateway/cluster/produce_encoding.h"

#include "client/cpp/produce_encoder.h"

namespace flotilla::gateway {

std::vector<Bytes> EncodeProduceCall(int64_t correlation_id, const ProduceCall& call) {
  client::ProduceEncoder encoder;
  v1::ProduceItem fields;
  for (const ProduceItem& item : call.items) {
    fields.set_partition(item.partition);
    encoder.Add(fields, item.header, item.content);
  }
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(call.topic);
  request.set_acks(call.acks);
  request.set_transaction_id(call.transaction_id);
  return encoder.Finish(correlation_id, request);
}

}  // namespace flotilla::gateway
