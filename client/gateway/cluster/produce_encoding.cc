#include "client/gateway/cluster/produce_encoding.h"

#include <google/protobuf/io/coded_stream.h>

#include <array>
#include <utility>

namespace flotilla::gateway {
namespace {

// The serialized `message`, then the tag and length of one more field, whose content follows.
std::string WithOpenField(const google::protobuf::MessageLite& message, int field, size_t length) {
  using Output = google::protobuf::io::CodedOutputStream;
  constexpr uint32_t kLengthDelimited = 2;
  std::array<uint8_t, 16> buffer{};
  uint8_t* end = Output::WriteTagToArray(static_cast<uint32_t>(field) << 3 | kLengthDelimited, buffer.data());
  end = Output::WriteVarint64ToArray(length, end);
  return message.SerializeAsString().append(buffer.data(), end);
}

// One element of ProduceRequest.items, up to the batch's content.
std::string ItemPrefix(const ProduceItem& item) {
  const bool compressed = item.header.codec() > v1::CODEC_NONE;
  const int content_field = compressed ? int{v1::RecordBatch::kCompressedRecordsFieldNumber} : int{v1::RecordBatch::kRecordsFieldNumber};
  const std::string batch = WithOpenField(item.header, content_field, item.content.size());
  v1::ProduceItem fields;
  fields.set_partition(item.partition);
  const std::string prefix = WithOpenField(fields, v1::ProduceItem::kBatchFieldNumber, batch.size() + item.content.size()) + batch;
  return WithOpenField(v1::ProduceRequest::default_instance(), v1::ProduceRequest::kItemsFieldNumber, prefix.size() + item.content.size()) +
         prefix;
}

}  // namespace

std::vector<Bytes> EncodeProduceCall(int64_t correlation_id, const ProduceCall& call) {
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(call.topic);
  request.set_acks(call.acks);
  request.set_transaction_id(call.transaction_id);
  const std::string request_fields = request.SerializeAsString();
  size_t request_bytes = request_fields.size();

  std::vector<Bytes> pieces(1);
  pieces.reserve(1 + 2 * call.items.size());
  for (const ProduceItem& item : call.items) {
    request_bytes += pieces.emplace_back(ItemPrefix(item)).size() + item.content.size();
    pieces.push_back(item.content);
  }
  v1::ProduceStreamRequest envelope;
  envelope.set_correlation_id(correlation_id);
  envelope.set_combine_answers(true);
  pieces.front() = Bytes(WithOpenField(envelope, v1::ProduceStreamRequest::kRequestFieldNumber, request_bytes) + request_fields);
  return pieces;
}

}  // namespace flotilla::gateway
