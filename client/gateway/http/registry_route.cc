#include "client/gateway/http/registry_route.h"

#include <utility>

#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/record_support.h"

namespace flotilla::gateway::web {
namespace {

constexpr char kRegistryMediaType[] = "application/vnd.schemaregistry.v1+json";

}  // namespace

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
  client::Result<std::string> reply = co_await services.schemas.Call(context.caller, request, services.settings.read_only);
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
