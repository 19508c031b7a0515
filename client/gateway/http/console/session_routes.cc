#include "client/gateway/http/console/session_routes.h"

#include <google/protobuf/struct.pb.h>
#include <google/protobuf/util/json_util.h>

#include <utility>

#include "client/gateway/http/api_methods.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/origin.h"
#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/security.pb.h"

namespace flotilla::gateway::web {
namespace {

constexpr size_t kLinkRequestBytesMax = 1024;

struct SessionFacts {
  bool authenticated = false;
  v1::GetServerInfoResponse server;
  v1::GetIdentityResponse identity;
};

std::string BoolJson(bool value) { return value ? "true" : "false"; }

Response SessionResponse(const Settings& settings, const Authenticator& authenticator, const SessionFacts& facts) {
  const std::string_view without_link = settings.cluster_uses_tls ? "password" : "none";
  std::string grants;
  for (const v1::Grant& grant : facts.identity.grants()) grants += (grants.empty() ? "" : ",") + ProtoJson(grant);
  std::string json = "{\"login\":" + JsonString(authenticator.uses_link() ? "link" : without_link);
  json += ",\"authenticated\":" + BoolJson(facts.authenticated) + ",\"user\":" + JsonString(facts.identity.user());
  json += ",\"permissions\":" + BoolJson(facts.identity.mode() == v1::AUTH_MODE_ON) + ",\"grants\":[" + grants + "]";
  json += ",\"readOnly\":" + BoolJson(settings.read_only) + ",\"clusterName\":" + JsonString(facts.server.cluster_name());
  json += ",\"version\":" + JsonString(facts.server.software_version()) + "}\n";
  return {.content_type = "application/json", .body = Bytes(std::move(json))};
}

// UNAUTHENTICATED: the caller may not use the API.
Task<client::Error> LearnSession(const Services& services, Caller& caller, SessionFacts& facts) {
  CallOptions options;
  options.timeout = services.settings.request_timeout;
  const v1::GetServerInfoRequest server_request;
  const client::Error server_error = co_await services.backend.Call(caller, server_request, facts.server, options);
  if (!server_error.ok()) co_return server_error;
  const v1::GetIdentityRequest identity_request;
  const client::Error error = co_await services.backend.Call(caller, identity_request, facts.identity, options);
  // GetIdentity fails for an anonymous caller, also when it may do everything.
  const bool anonymous = caller.user.empty() || caller.user == kAnonymousUser;
  facts.authenticated = error.ok() || (anonymous && error.code() == client::ErrorCode::kUnauthenticated);
  co_return facts.authenticated ? client::Error() : error;
}

}  // namespace

Task<client::Result<Response>> DescribeSession(const Services& services, Authenticator& authenticator, const Request& request,
                                               std::stop_token stop) {
  if (request.method != "GET") co_return MethodNotAllowed(request, "GET");
  const std::string address = ClientAddressOf(request, services.settings);
  for (int attempt = 0; attempt < 2; ++attempt) {
    client::Result<Caller> caller = co_await authenticator.Authenticate(request, address, stop);
    client::Error error = caller.error();
    if (error.ok()) {
      SessionFacts facts;
      const client::Error learned = co_await LearnSession(services, *caller, facts);
      if (learned.ok()) co_return SessionResponse(services.settings, authenticator, facts);
      if (!caller->rejection.ok()) authenticator.Forget(request, address);
      error = learned;
    }
    if (error.code() != client::ErrorCode::kUnauthenticated) co_return error;
    if (!caller.ok() || !caller->NeedsNewLogin()) break;
  }
  const SessionFacts nobody;
  co_return SessionResponse(services.settings, authenticator, nobody);
}

client::Result<Response> ExchangeLink(Authenticator& authenticator, const Request& request) {
  if (request.method != "POST") return MethodNotAllowed(request, "POST");
  google::protobuf::Struct body;
  const bool parsed = request.body.size() <= kLinkRequestBytesMax &&
                      google::protobuf::util::JsonStringToMessage(std::string(request.body.view()), &body).ok();
  const auto code = body.fields().find("code");
  if (!parsed || code == body.fields().end()) return BadRequest(R"(the body must be {"code":"CODE"})");
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string token, authenticator.RedeemLink(code->second.string_value()));
  return Response{.content_type = "application/json", .body = Bytes("{\"token\":" + JsonString(token) + "}\n")};
}

}  // namespace flotilla::gateway::web
