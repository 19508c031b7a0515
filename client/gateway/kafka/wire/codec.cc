#include "client/gateway/kafka/wire/codec.h"

#include <utility>

#include "client/gateway/kafka/wire/decoder.h"
#include "client/gateway/kafka/wire/encoder.h"
#include "client/gateway/kafka/wire/messages.h"

namespace flotilla::gateway::wire {
namespace {

// A client reads the ApiVersions response before it knows the broker's versions, so that header never has tagged fields.
bool ResponseHeaderHasTags(const Api& api, int16_t version) { return api.IsFlexible(version) && api.key != ApiKey::kApiVersions; }

Encoder StartFrame(const Api& api, const RequestHeader& header) {
  CHECK(header.api_key == api.key) << api.name;
  CHECK(api.Supports(header.api_version)) << api.name << " v" << header.api_version;
  Encoder encoder(header.api_version, /*flexible=*/false);
  encoder(int32_t{0});
  return encoder;
}

Encoder StartRequest(const Api& api, const RequestHeader& header) {
  Encoder encoder = StartFrame(api, header);
  encoder(header.api_key);
  encoder(header.api_version);
  encoder(header.correlation_id);
  encoder(header.client_id, Nullable());
  const bool flexible = api.IsFlexible(header.api_version);
  encoder.EndHeader(flexible, flexible);
  return encoder;
}

Encoder StartResponse(const Api& api, const RequestHeader& header) {
  Encoder encoder = StartFrame(api, header);
  encoder(header.correlation_id);
  encoder.EndHeader(ResponseHeaderHasTags(api, header.api_version), api.IsFlexible(header.api_version));
  return encoder;
}

Status CheckVersion(const Api& api, int16_t version) {
  if (api.Supports(version)) return {};
  return {Reason::kInvalidArgument, std::string(api.name) + " v" + std::to_string(version) + " is not supported; use v" +
                                        std::to_string(api.min_version) + " to v" + std::to_string(api.max_version)};
}

}  // namespace

Result<RequestFrame> DecodeRequestFrame(const Bytes& frame) {
  Decoder decoder(frame, 0, /*flexible=*/false);
  RequestHeader header;
  decoder(header.api_key);
  decoder(header.api_version);
  decoder(header.correlation_id);
  decoder(header.client_id, Nullable());
  const Api* api = FindApi(header.api_key);
  if (api != nullptr && api->Supports(header.api_version) && api->IsFlexible(header.api_version)) decoder.SkipTaggedFields();
  FLOTILLA_RETURN_IF_ERROR(decoder.status());
  return RequestFrame{.header = std::move(header), .body = decoder.rest()};
}

Result<ResponseFrame> DecodeResponseFrame(const Bytes& frame, const RequestHeader& request) {
  const Api* api = FindApi(request.api_key);
  CHECK(api != nullptr);
  Decoder decoder(frame, 0, /*flexible=*/false);
  int32_t correlation_id = 0;
  decoder(correlation_id);
  if (ResponseHeaderHasTags(*api, request.api_version)) decoder.SkipTaggedFields();
  FLOTILLA_RETURN_IF_ERROR(decoder.status());
  return ResponseFrame{.correlation_id = correlation_id, .body = decoder.rest()};
}

template <typename Message>
Result<Message> Decode(const Bytes& body, int16_t version) {
  const Api& api = MessageTraits<Message>::kApi;
  FLOTILLA_RETURN_IF_ERROR(CheckVersion(api, version));
  Decoder decoder(body, version, api.IsFlexible(version));
  Message message;
  decoder(message);
  FLOTILLA_RETURN_IF_ERROR(decoder.status());
  return message;
}

template <typename Request>
Buffers EncodeRequest(const RequestHeader& header, const Request& request) {
  Encoder encoder = StartRequest(MessageTraits<Request>::kApi, header);
  encoder(request);
  return encoder.FinishFrame();
}

template <typename Response>
Buffers EncodeResponse(const RequestHeader& header, const Response& response) {
  Encoder encoder = StartResponse(MessageTraits<Response>::kApi, header);
  encoder(response);
  return encoder.FinishFrame();
}

Bytes Concatenate(const Buffers& buffers) {
  if (buffers.size() == 1) return buffers.front();
  std::string all;
  for (const Bytes& buffer : buffers) all += buffer.view();
  return Bytes(std::move(all));
}

// NOLINTBEGIN(bugprone-macro-parentheses): the arguments form type names
#define FLOTILLA_KAFKA_INSTANTIATE(name, key, min, max, flexible)                            \
  template Result<name##Request> Decode<name##Request>(const Bytes&, int16_t);               \
  template Result<name##Response> Decode<name##Response>(const Bytes&, int16_t);             \
  template Buffers EncodeRequest<name##Request>(const RequestHeader&, const name##Request&); \
  template Buffers EncodeResponse<name##Response>(const RequestHeader&, const name##Response&);
FLOTILLA_KAFKA_APIS(FLOTILLA_KAFKA_INSTANTIATE)
#undef FLOTILLA_KAFKA_INSTANTIATE
// NOLINTEND(bugprone-macro-parentheses)

}  // namespace flotilla::gateway::wire
