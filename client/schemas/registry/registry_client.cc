#include "client/schemas/registry/registry_client.h"

#include <utility>

#include "storage/base/text.h"
#include "storage/http/http_client.h"

namespace flotilla::schemas {
namespace {

std::string WithoutUser(std::string url) {
  const size_t scheme = url.find("://");
  const size_t start = scheme == std::string::npos ? 0 : scheme + 3;
  const size_t at = url.rfind('@');
  return at == std::string::npos || at < start ? url : url.erase(start, at + 1 - start);
}

client::Result<std::string> CallRemote(const RemoteRegistry& registry, const http_client::Sender& http, const ApiRequest& request) {
  std::string url = registry.url.substr(0, registry.url.find_last_not_of('/') + 1);
  // libcurl would resolve a segment of dots.
  for (const std::string& segment : request.path) url += "/" + PercentEncoded(segment, segment.starts_with('.') ? "-_~" : "-._~");
  char separator = '?';
  for (const auto& [name, value] : request.parameters) url += std::exchange(separator, '&') + name + "=" + PercentEncoded(value);
  http_client::Request sent{.url = url,
                            .method = request.method,
                            .ca_certificates = registry.ca_certificates,
                            .response_bytes_max = 2 * kResponseBytesMax,
                            .timeout = registry.timeout};
  if (!request.body.empty()) {
    sent.headers.emplace_back("Content-Type: application/json");
    sent.body = request.body;
  }
  if (!registry.authorization.empty()) sent.headers.push_back("Authorization: " + registry.authorization);
  Result<http_client::Response> response = http(sent);
  if (!response.ok()) {
    return client::Error(
        client::ErrorCode::kUnavailable, "REGISTRY_UNREACHABLE", client::Retry::kIfIdempotent,
        "cannot reach the registry " + Quoted(WithoutUser(registry.url)) + ": " + std::string(response.status().message()));
  }
  if (response->status / 100 != 2) return FromHttpError({.status = response->status, .body = response->body});
  return std::move(response->body);
}

// A registry that does not list them only leaves the subject unknown.
client::Result<std::vector<SubjectVersion>> FetchVersions(const Endpoint& endpoint, int32_t id, const char* deleted) {
  const client::Result<Json> list =
      CallForJson(endpoint, {.path = {"schemas", "ids", std::to_string(id), "versions"}, .parameters = {{"deleted", deleted}}});
  if (!list.ok() && list.error().retry() != client::Retry::kNever) return list.error();
  std::vector<SubjectVersion> versions;
  for (const Json& item : list.ok() ? *list : kNullJson) {
    versions.push_back({std::string(TextOf(item, "subject")), static_cast<int32_t>(IntegerOf(item, "version").value_or(0))});
  }
  return versions;
}

client::Error FetchInto(const Endpoint& endpoint, const SchemaName& name, FoundSchema& found) {
  found.id = name.id;
  if (!name.guid.empty()) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json ids, CallForJson(endpoint, {.path = {"schemas", "guids", name.guid, "ids"}}));
    found.id = static_cast<int32_t>(IntegerOf(ids.is_array() && !ids.empty() ? ids.front() : kNullJson, "id").value_or(0));
  }
  const bool by_id = name.subject.empty();
  const ApiRequest request{.path = by_id ? std::vector<std::string>{"schemas", "ids", std::to_string(found.id)}
                                         : std::vector<std::string>{"subjects", name.subject, "versions", name.version}};
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json json, CallForJson(endpoint, request));
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Source source, SourceFromJson(json));
  if (by_id) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(found.live_versions, FetchVersions(endpoint, found.id, "false"));
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(found.all_versions, FetchVersions(endpoint, found.id, "true"));
  } else {
    found.id = static_cast<int32_t>(IntegerOf(json, "id").value_or(0));
    found.all_versions = found.live_versions = {{name.subject, static_cast<int32_t>(IntegerOf(json, "version").value_or(0))}};
  }
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(found.schema, ParseSchema(source, std::bind_front(FetchSource, std::cref(endpoint))));
  return {};
}

}  // namespace

client::Error RemoteRegistry::Check() const {
  const std::string shown = WithoutUser(url);
  // libcurl would take a part of the password for the host.
  if (shown != url && url.find_first_of("/?#@ ", url.find("://") + 3) != url.rfind('@')) {
    return kBadRequest("the user or password in the registry's URL has one of / ? # @ or a space; percent-encode it");
  }
  const bool is_http = url.starts_with("http://") || url.starts_with("https://");
  if (is_http && shown.find_first_of(" ,?#") == std::string::npos && !shown.ends_with("://")) return {};
  return kBadRequest("the registry's URL is " + Quoted(shown) + "; write one URL such as https://registry.example.org:8081");
}

Endpoint EndpointOf(RemoteRegistry registry, std::function<bool()> cancelled) {
  return std::bind_front(CallRemote, std::move(registry), http_client::NewSender(std::move(cancelled)));
}

Endpoint EndpointOf(const Registry& registry) {
  return [&registry](const ApiRequest& request) -> client::Result<std::string> {
    Access all{.allows_all = true};
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(ApiReply reply, Answer(registry, request, all));
    return std::move(reply.body);
  };
}

client::Result<Json> CallForJson(const Endpoint& endpoint, const ApiRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string body, endpoint(request));
  client::Result<Json> json = ParseJson(body);
  return json.ok() ? std::move(json) : kRegistryUnavailable("the registry's response is unusable: " + std::string(json.error().message()));
}

FoundPointer FetchSchema(const Endpoint& endpoint, const SchemaName& name) {
  auto found = std::make_shared<FoundSchema>();
  found->error = FetchInto(endpoint, name, *found);
  return found;
}

client::Result<Source> FetchSource(const Endpoint& endpoint, const Reference& reference) {
  const ApiRequest request{.path = {"subjects", reference.subject, "versions", std::to_string(reference.version)},
                           .parameters = {{"deleted", "true"}}};
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Json json, CallForJson(endpoint, request));
  return SourceFromJson(json);
}

}  // namespace flotilla::schemas
