#include "client/gateway/kafka/dispatch_table.h"

#include <string>

#include "client/gateway/kafka/wire/cluster_messages.h"

namespace flotilla::gateway::kafka {
namespace {

wire::ApiVersionsResponseApiKey VersionRangeOf(const wire::Api& api) {
  return {.api_key = static_cast<int16_t>(api.key), .min_version = api.advertised_min_version(), .max_version = api.max_version};
}

}  // namespace

Task<Result<wire::Buffers>> DispatchTable::Dispatch(Context& context, Bytes body) const {
  const wire::ApiKey key = context.header().api_key;
  if (key == wire::ApiKey::kApiVersions) co_return AnswerApiVersions(context, body);
  const auto route = routes_.find(key);
  if (route == routes_.end()) co_return Status(Reason::kInvalidArgument, "the API is not supported");
  const Task<Result<wire::Buffers>> handler = route->second(context, body);
  co_return co_await handler;
}

Result<wire::Buffers> DispatchTable::AnswerApiVersions(Context& context, const Bytes& body) const {
  const wire::Api& own = wire::MessageTraits<wire::ApiVersionsRequest>::kApi;
  wire::ApiVersionsResponse response;
  if (!own.Supports(context.version())) {
    // Clients open with their newest version, and retry with the range in this v0 response (KIP-511).
    wire::RequestHeader header = context.header();
    header.api_version = 0;
    response.error_code = wire::ErrorCode::kUnsupportedVersion;
    response.api_keys.push_back(VersionRangeOf(own));
    return wire::EncodeResponse(header, response);
  }
  FLOTILLA_ASSIGN_OR_RETURN(const wire::ApiVersionsRequest request, wire::Decode<wire::ApiVersionsRequest>(body, context.version()));
  context.connection().api_versions_version = context.version();
  if (!request.client_software_name.empty()) {
    context.connection().client_software = Escaped(request.client_software_name + " " + request.client_software_version);
  }
  for (const wire::Api& api : wire::Apis()) {
    if (api.key == own.key || routes_.contains(api.key)) response.api_keys.push_back(VersionRangeOf(api));
  }
  return wire::EncodeResponse(context.header(), response);
}

}  // namespace flotilla::gateway::kafka
