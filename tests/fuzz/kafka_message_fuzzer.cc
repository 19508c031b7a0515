// Arbitrary bytes as a Kafka request frame. Its body is also decoded as the response, and whatever decodes can be encoded and decoded
// again.
#include "client/gateway/kafka/wire/codec.h"
#include "client/gateway/kafka/wire/messages.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;
using namespace flotilla::gateway::wire;

namespace {

template <typename Request, typename Response>
void DecodeBothWays(const RequestFrame& frame) {
  const int16_t version = frame.header.api_version;
  if (const auto request = Decode<Request>(frame.body, version); request.ok()) {
    const Bytes encoded = Concatenate(EncodeRequest(frame.header, *request));
    CHECK(Decode<Request>(DecodeRequestFrame(encoded.Slice(4, encoded.size() - 4))->body, version).ok());
  }
  if (const auto response = Decode<Response>(frame.body, version); response.ok()) {
    const Bytes encoded = Concatenate(EncodeResponse(frame.header, *response));
    CHECK(Decode<Response>(DecodeResponseFrame(encoded.Slice(4, encoded.size() - 4), frame.header)->body, version).ok());
  }
}

}  // namespace

FLOTILLA_FUZZ(input) {
  const Result<RequestFrame> frame = DecodeRequestFrame(Bytes(nullptr, input));
  if (!frame.ok()) return;
#define FLOTILLA_DECODE(name, key, min, max, flexible) \
  if (frame->header.api_key == ApiKey::k##name) DecodeBothWays<name##Request, name##Response>(*frame);
  FLOTILLA_KAFKA_APIS(FLOTILLA_DECODE)
#undef FLOTILLA_DECODE
}
