#include "client/gateway/kafka/wire/consumer_protocol.h"

#include <algorithm>

#include "client/gateway/kafka/wire/decoder.h"

namespace flotilla::gateway::wire {
namespace {

// The format is an int16 version and the fields of that version. No version is flexible.
template <typename Message>
Result<Message> DecodeVersioned(const Bytes& bytes) {
  Reader reader(bytes.view());
  const auto version = reader.Int<int16_t>();
  if (!reader.ok() || version < 0) return Status(Reason::kCorruptMessage, "the consumer protocol version is missing or negative");
  Decoder decoder(bytes.Slice(sizeof version, reader.rest().size()), std::min(version, kConsumerProtocolVersionMax), /*flexible=*/false);
  Message message;
  decoder(message);
  FLOTILLA_RETURN_IF_ERROR(decoder.status());
  return message;
}

}  // namespace

Result<ConsumerSubscription> DecodeSubscription(const Bytes& bytes) { return DecodeVersioned<ConsumerSubscription>(bytes); }

Result<ConsumerAssignment> DecodeAssignment(const Bytes& bytes) {
  if (bytes.empty()) return ConsumerAssignment();
  return DecodeVersioned<ConsumerAssignment>(bytes);
}

}  // namespace flotilla::gateway::wire
