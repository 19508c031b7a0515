#include "client/gateway/http/registry_route.h"

#include <utility>

#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/record_support.h"
#include "flotilla/v1/cluster.pb.h"

namespace flotilla::gateway::web {
namespace {

constexpr char kRegistryMediaType[] = "application/vnd.schemaregistry.v1+json";

bool IsRoot(const std::vector<std::string>& path) { return path.empty() || path == std::vector<std::string>{""}; }

bool IsServerMetadata(const std::vector<std::string>& path) {
  return path.size() == 3 && path[0] == "v1" && path[1] == "metadata" && (path[2] == "id" || path[2] == "version");
}

// The routes by which tools check that a registry is there.
Task<client::Result<std::string>> DescribeServer(const Services& services, Context& context) {
  if (context.request.method != "GET") co_return schemas::kMethodNotAllowed("this route takes only GET");
  if (IsRoot(context.target.segments)) co_return std::string("{}");
  const v1::GetServerInfoRequest request;
  v1::GetServerInfoResponse info;
  const CallOptions options;
  const client::Error error = co_await services.backend.Call(context.caller, request, info, options);
  if (!error.ok()) co_return error;
  schemas::Json reply;
  if (context.target.segments.back() == "version") {
    reply["version"] = info.software_version();
    reply["commitId"] = "flotilla";
  } else {
    reply["scope"]["path"] = schemas::Json::array();
    reply["scope"]["clusters"]["kafka-cluster"] = info.cluster_id();
    reply["scope"]["clusters"]["schema-registry-cluster"] = "schema-registry";
  }
  co_return schemas::JsonText(reply);
}

}  // namespace

bool IsRegistryRequest(const Request& request, const std::vector<std::string>& path) {
  if (!IsRoot(path)) return schemas::IsRegistryPath(path.front()) || IsServerMetadata(path);
  const std::string accept = cli::LowerCase(std::string(FindField(request.headers, "accept").value_or("")));
  return accept.contains("vnd.schemaregistry") || accept == "application/json";
}

Task<client::Error> ServeRegistry(const Services& services, Context& context) {
  std::string_view body = context.request.body.view();
  if (body.starts_with("\xEF\xBB\xBF")) body.remove_prefix(3);
  if (body.size() > schemas::kJsonTreeBytesMax)
    co_return schemas::kSchemaTooLarge("the body is larger than " + cli::ByteText(schemas::kJsonTreeBytesMax));
  schemas::ApiRequest request{.method = context.request.method, .path = context.target.segments, .body = std::string(body)};
  for (const Field& parameter : context.target.parameters) request.parameters.emplace(parameter.name, parameter.value);
  const Task<client::Result<MemoryBudget::Reservation>> reserve =
      ReserveResponseMemory(services, schemas::kSchemaBytesMax / 4, context.caller.stop);
  client::Result<MemoryBudget::Reservation> reservation = co_await reserve;
  if (!reservation.ok()) co_return reservation.error();
  const Task<client::Result<std::string>> answer = IsRoot(request.path) || IsServerMetadata(request.path)
                                                       ? DescribeServer(services, context)
                                                       : services.schemas.Call(context.caller, request, services.settings.read_only);
  client::Result<std::string> reply = co_await answer;
  if (!reply.ok()) co_return reply.error();
  const Task<client::Error> send =
      SendReserved(services, context, {.content_type = kRegistryMediaType, .body = Bytes(*std::move(reply))}, *std::move(reservation));
  co_return co_await send;
}

Response RegistryErrorResponse(const client::Error& error) {
  Response response = ErrorResponse(error);  // for its headers
  schemas::HttpError http = schemas::ToHttpError(error);
  response.status = http.status;
  response.content_type = kRegistryMediaType;
  response.body = Bytes(std::move(http.body));
  return response;
}

}  // namespace flotilla::gateway::web
