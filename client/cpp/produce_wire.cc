#include "client/cpp/produce_wire.h"

#include "client/cpp/produce_encoder.h"

namespace flotilla::client {

std::vector<Bytes> EncodeProduce(int64_t correlation_id, const ProduceTarget& target, const WireBatch& batch) {
  v1::RecordBatch fields;
  fields.set_record_count(batch.record_count);
  if (batch.codec != Codec::kNone) {
    fields.set_codec(static_cast<v1::Codec>(batch.codec));
    fields.set_uncompressed_bytes(static_cast<int32_t>(batch.uncompressed_bytes));
  }
  if (batch.crc32c) fields.set_crc32c(*batch.crc32c);
  if (batch.identity.producer_id != 0) {
    fields.set_producer_id(batch.identity.producer_id);
    fields.set_producer_epoch(batch.identity.epoch);
    fields.set_base_sequence(batch.base_sequence);
  }
  v1::ProduceItem item;
  item.set_partition(target.partition);
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(target.topic);
  request.set_acks(static_cast<v1::Acks>(target.acks));
  if (target.fence != nullptr) {
    request.mutable_fence()->set_name(target.fence->name);
    request.mutable_fence()->set_token(target.fence->token);
  }
  ProduceEncoder encoder;
  encoder.Add(item, fields, batch.content);
  return encoder.Finish(correlation_id, request);
}

}  // namespace flotilla::client
