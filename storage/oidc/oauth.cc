#include "storage/oidc/oauth.h"

#include <utility>

#include "storage/base/text.h"
#include "storage/oidc/jwt.h"

namespace flotilla::oidc {
namespace {

constexpr std::string_view kDiscoveryPath = "/.well-known/openid-configuration";
constexpr size_t kUrlBytesMax = 1024;
constexpr size_t kQuotedResponseBytesMax = 200;

Status ProviderError(const std::string& url, std::string_view problem) {
  return Status(Reason::kInvalidArgument, url + ": " + std::string(problem));
}

std::string Excerpt(const Json& value) { return EscapeBytes(value.text().substr(0, kQuotedResponseBytesMax)); }

Result<Json> Exchange(const Http& http, const HttpRequest& request) {
  const Result<HttpResponse> response = http(request);
  if (!response.ok()) return ProviderError(request.url, response.status().message());
  const Json body = Json::ParseObject(response->body);
  if (const std::string error = Excerpt(body["error"]); !error.empty() && response->status < 500) {
    const std::string description = Excerpt(body["error_description"]);
    return ProviderError(request.url, error + (description.empty() ? "" : " (" + description + ")")).With("error", error);
  }
  if (response->status != 200) return ProviderError(request.url, "the response has HTTP status " + std::to_string(response->status));
  if (!body.present()) return ProviderError(request.url, "the response is not a JSON object");
  return body;
}

Result<std::string> FetchKeys(const Http& http, const HttpRequest& request) {
  FLOTILLA_ASSIGN_OR_RETURN(const Json key_set, Exchange(http, request));
  Result<std::string> keys = UsableKeys(key_set.Dump());
  return keys.ok() ? keys : ProviderError(request.url, keys.status().message());
}

// A provider on the network may not direct requests at this machine's plain ports.
std::string EndpointIn(const Json& document, std::string_view name, std::string_view issuer) {
  const std::string url = document[name].text();
  return IsSecureUrl(url) && (url.starts_with("https:") || issuer.starts_with("http:")) ? url : "";
}

}  // namespace

bool IsSecureUrl(std::string_view url) {
  const bool plain = url.starts_with("http://");
  if ((!plain && !url.starts_with("https://")) || url.size() > kUrlBytesMax || EscapeBytes(url, " \\#") != url) return false;
  url.remove_prefix(url.find('/') + 2);
  const std::string_view authority = url.substr(0, url.find_first_of("/?"));
  if (authority.empty() || authority.find('@') != std::string_view::npos) return false;
  const std::string_view host = authority.substr(0, authority.ends_with(']') ? std::string_view::npos : authority.rfind(':'));
  return !plain || host == "localhost" || host == "127.0.0.1" || host == "[::1]";
}

Result<Discovery> Discover(const Http& http, const std::string& issuer, const std::string& ca_certificates) {
  const std::string url = issuer.substr(0, issuer.find_last_not_of('/') + 1) + std::string(kDiscoveryPath);
  FLOTILLA_ASSIGN_OR_RETURN(const Json document, Exchange(http, {.url = url, .ca_certificates = ca_certificates}));
  if (document["issuer"].text() != issuer) {
    return ProviderError(url, "the provider's issuer is '" + Excerpt(document["issuer"]) + "'; give exactly that");
  }
  const std::string keys_url = EndpointIn(document, "jwks_uri", issuer);
  if (keys_url.empty()) return ProviderError(url, "it has no jwks_uri with HTTPS");
  FLOTILLA_ASSIGN_OR_RETURN(std::string keys, FetchKeys(http, {.url = keys_url, .ca_certificates = ca_certificates}));
  return Discovery{.issuer = issuer,
                   .keys = std::move(keys),
                   .authorization_endpoint = EndpointIn(document, "authorization_endpoint", issuer),
                   .device_authorization_endpoint = EndpointIn(document, "device_authorization_endpoint", issuer),
                   .token_endpoint = EndpointIn(document, "token_endpoint", issuer)};
}

// The document's jwks_uri may be an address that pods cannot reach.
Result<Discovery> DiscoverKubernetes(const Http& http) {
  FLOTILLA_ASSIGN_OR_RETURN(const Json document, Exchange(http, {.url = std::string(kDiscoveryPath), .to_kubernetes = true}));
  FLOTILLA_ASSIGN_OR_RETURN(std::string keys, FetchKeys(http, {.url = "/openid/v1/jwks", .to_kubernetes = true}));
  return Discovery{.issuer = document["issuer"].text(), .keys = std::move(keys)};
}

Result<Json> PostForm(const Http& http, HttpRequest request, const std::map<std::string, std::string>& form) {
  if (!IsSecureUrl(request.url)) return Status(Reason::kInvalidArgument, "the provider has no HTTPS endpoint for this flow");
  for (const auto& [name, value] : form) {
    if (!value.empty()) request.form += (request.form.empty() ? "" : "&") + name + "=" + PercentEncoded(value);
  }
  return Exchange(http, request);
}

std::string JwtIn(const Json& response) { return response[response["id_token"].present() ? "id_token" : "access_token"].text(); }

}  // namespace flotilla::oidc
