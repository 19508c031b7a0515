// Decodes and encodes the messages of api.h. Pure; any thread.
//
//   Result<RequestFrame> frame = DecodeRequestFrame(bytes);
//   Result<FetchRequest> request = Decode<FetchRequest>(frame->body, frame->header.api_version);
//   Buffers buffers = EncodeResponse(frame->header, response);
//
// The templates are instantiated for every message in codec.cc, so a caller compiles none of them.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/kafka/wire/api.h"
#include "storage/base/bytes.h"
#include "storage/base/status.h"

namespace flotilla::gateway::wire {

struct RequestHeader {
  ApiKey api_key = ApiKey::kProduce;
  int16_t api_version = 0;
  int32_t correlation_id = 0;
  std::optional<std::string> client_id;
};

struct RequestFrame {
  RequestHeader header;
  Bytes body;
};

struct ResponseFrame {
  int32_t correlation_id = 0;
  Bytes body;
};

// One frame with its size prefix, for a gathering write. Large bytes fields of the message are shared, not copied.
using Buffers = std::vector<Bytes>;

// `frame` is what follows the size prefix. An unknown key or version is no error here, because an ApiVersions request of any version needs
// a response. CORRUPT_MESSAGE, LIMIT_EXCEEDED.
Result<RequestFrame> DecodeRequestFrame(const Bytes& frame);
// `request` is the header of the request that this frame answers. Its key is known.
Result<ResponseFrame> DecodeResponseFrame(const Bytes& frame, const RequestHeader& request);

// Decodes a request or response. Its Bytes fields are slices of `body`. Strings are not checked for UTF-8. Unknown tagged fields are
// skipped. Trailing bytes are ignored as in Kafka: some librdkafka versions send them.
// INVALID_ARGUMENT: the version is not supported. CORRUPT_MESSAGE: truncated or malformed. LIMIT_EXCEEDED: see limits.h.
template <typename Message>
Result<Message> Decode(const Bytes& body, int16_t version);

// `header` has the message's key and a supported version. To refuse an ApiVersions version, pass a copy of the header with version 0.
// A string is truncated to kStringBytesMax.
template <typename Request>
Buffers EncodeRequest(const RequestHeader& header, const Request& request);
template <typename Response>
Buffers EncodeResponse(const RequestHeader& header, const Response& response);

// Copies the buffers into one.
Bytes Concatenate(const Buffers& buffers);

}  // namespace flotilla::gateway::wire
