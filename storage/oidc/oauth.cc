#include "storage/oidc/oauth.h"

#include <algorithm>
#include <array>
#include <cstdlib>
#include <fstream>
#include <utility>
#include <vector>

#include "storage/base/text.h"
#include "storage/oidc/jwt.h"

namespace flotilla::oidc {
namespace {

constexpr std::string_view kDiscoveryPath = "/.well-known/openid-configuration";
constexpr char kServiceAccountToken[] = "/var/run/secrets/kubernetes.io/serviceaccount/token";
constexpr char kServiceAccountCa[] = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";
constexpr size_t kUrlBytesMax = 1024;
constexpr size_t kQuotedResponseBytesMax = 200;
constexpr std::array<std::string_view, 5> kSecretFields = {"client_secret", "code", "code_verifier", "device_code", "refresh_token"};

Status ProviderError(const std::string& url, std::string_view problem) {
  return Status(Reason::kInvalidArgument, url + ": " + std::string(problem));
}

std::string Excerpt(const Json& value) { return EscapeBytes(value.text().substr(0, kQuotedResponseBytesMax)); }

// A provider may quote a part of a secret, or encode it.
bool RepeatsSecret(std::string_view text, const std::vector<std::string>& secrets) {
  static constexpr size_t kQuotedBytesMin = 8;
  return std::ranges::any_of(secrets, [text](std::string_view secret) {
    const size_t size = std::min(kQuotedBytesMin, secret.size());
    for (size_t at = 0; at + size <= text.size(); ++at) {
      if (secret.find(text.substr(at, size)) != std::string_view::npos) return true;
    }
    return false;
  });
}

Result<Json> Exchange(const Http& http, const http_client::Request& request, const std::vector<std::string>& secrets = {}) {
  const Result<http_client::Response> response = http(request);
  if (!response.ok()) return ProviderError(request.url, response.status().message());
  const Json body = Json::ParseObject(response->body);
  if (std::string error = Excerpt(body["error"]); !error.empty()) {
    // The codes of OAuth are words, and a client acts on them.
    if (error.find_first_not_of("abcdefghijklmnopqrstuvwxyz_") != std::string::npos && RepeatsSecret(error, secrets)) error = "refused";
    const std::string description = Excerpt(body["error_description"]);
    const bool shown = !description.empty() && !RepeatsSecret(description, secrets);
    const Status status = ProviderError(request.url, error + (shown ? " (" + description + ")" : ""));
    const bool transient = response->status >= 500 || response->status == 429 || response->status == 408 ||
                           error == "temporarily_unavailable" || error == "server_error";
    return transient ? status : Status(status).With("error", error);
  }
  if (response->status != 200) {
    const Status status = ProviderError(request.url, "the response has HTTP status " + std::to_string(response->status));
    // Some providers refuse a grant without a code.
    return response->status == 400 || response->status == 401 || response->status == 403 ? Status(status).With("error", "refused") : status;
  }
  if (!body.present()) return ProviderError(request.url, "the response is not a JSON object");
  return body;
}

Result<std::string> FetchKeys(const Http& http, const http_client::Request& request) {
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
  if (authority.empty() || authority.contains('@')) return false;
  const std::string_view host = authority.substr(0, authority.ends_with(']') ? std::string_view::npos : authority.rfind(':'));
  return !plain || host == "localhost" || host == "127.0.0.1" || host == "[::1]";
}

Result<Discovery> Discover(const Http& http, const DiscoverySource& source) {
  const std::string& issuer = source.issuer;
  const std::string url = issuer.substr(0, issuer.find_last_not_of('/') + 1) + std::string(kDiscoveryPath);
  Json document = Json::ObjectOf({{"issuer", issuer}});
  if (source.with_endpoints || source.keys_url.empty()) {
    FLOTILLA_ASSIGN_OR_RETURN(document, Exchange(http, {.url = url, .ca_certificates = source.ca_certificates}));
  }
  if (document["issuer"].text() != issuer) {
    return ProviderError(url, "the provider's issuer is '" + Excerpt(document["issuer"]) + "'; give exactly that");
  }
  const std::string keys_url = source.keys_url.empty() ? EndpointIn(document, "jwks_uri", issuer) : source.keys_url;
  if (keys_url.empty()) return ProviderError(url, "it has no jwks_uri with HTTPS");
  FLOTILLA_ASSIGN_OR_RETURN(std::string keys, FetchKeys(http, {.url = keys_url, .ca_certificates = source.ca_certificates}));
  return Discovery{.issuer = issuer,
                   .keys = std::move(keys),
                   .authorization_endpoint = EndpointIn(document, "authorization_endpoint", issuer),
                   .device_authorization_endpoint = EndpointIn(document, "device_authorization_endpoint", issuer),
                   .token_endpoint = EndpointIn(document, "token_endpoint", issuer)};
}

// The document's jwks_uri may be an address that pods cannot reach.
Result<Discovery> DiscoverKubernetes(const Http& http) {
  const char* host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* port = std::getenv("KUBERNETES_SERVICE_PORT");
  http_client::Request request{.url = {}, .may_use_proxy = false};
  std::string token;  // read each time, because the kubelet replaces it
  if (host == nullptr || port == nullptr || !(std::ifstream(kServiceAccountToken) >> token) ||
      !std::getline(std::ifstream(kServiceAccountCa), request.ca_certificates, '\0')) {
    return Status(Reason::kInvalidArgument, "the controller is not in a Kubernetes pod with a service account token");
  }
  const bool ipv6 = std::string_view(host).contains(':');
  const std::string server = "https://" + (ipv6 ? "[" + std::string(host) + "]" : host) + ":" + port;
  request.headers = {"Authorization: Bearer " + token};
  request.url = server + std::string(kDiscoveryPath);
  FLOTILLA_ASSIGN_OR_RETURN(const Json document, Exchange(http, request));
  request.url = server + "/openid/v1/jwks";
  FLOTILLA_ASSIGN_OR_RETURN(std::string keys, FetchKeys(http, request));
  return Discovery{.issuer = document["issuer"].text(), .keys = std::move(keys)};
}

Result<Json> PostForm(const Http& http, http_client::Request request, const std::map<std::string, std::string>& form) {
  if (!IsSecureUrl(request.url)) return Status(Reason::kInvalidArgument, "the provider has no HTTPS endpoint for this flow");
  std::string body;
  std::vector<std::string> secrets;
  for (const auto& [name, value] : form) {
    if (value.empty()) continue;
    body += (body.empty() ? "" : "&") + name + "=" + PercentEncoded(value);
    if (std::ranges::count(kSecretFields, name) != 0) secrets.push_back(value);
  }
  request.body = body;
  return Exchange(http, request, secrets);
}

std::string JwtIn(const Json& response) { return response[response["id_token"].present() ? "id_token" : "access_token"].text(); }

}  // namespace flotilla::oidc
