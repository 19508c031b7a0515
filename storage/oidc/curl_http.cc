#include "storage/oidc/curl_http.h"

#include <curl/curl.h>

#include <cstdlib>
#include <fstream>
#include <memory>
#include <utility>

namespace flotilla::oidc {
namespace {

constexpr char kServiceAccountToken[] = "/var/run/secrets/kubernetes.io/serviceaccount/token";
constexpr char kServiceAccountCa[] = "/var/run/secrets/kubernetes.io/serviceaccount/ca.crt";

struct BoundedBody {
  std::string& text;
  size_t bytes_max;
};

size_t AppendBody(char* data, size_t /*one*/, size_t size, void* context) {
  const auto* body = static_cast<BoundedBody*>(context);
  if (body->text.size() + size > body->bytes_max) return 0;
  body->text.append(data, size);
  return size;
}

int IsCancelled(void* cancelled, curl_off_t, curl_off_t, curl_off_t, curl_off_t) {
  return (*static_cast<const std::function<bool()>*>(cancelled))() ? 1 : 0;
}

// The token is read for each request, because the kubelet replaces it.
Status AddressKubernetes(CURL* curl, const std::string& path) {
  const char* host = std::getenv("KUBERNETES_SERVICE_HOST");
  const char* port = std::getenv("KUBERNETES_SERVICE_PORT");
  std::string token;
  if (host == nullptr || port == nullptr || !(std::ifstream(kServiceAccountToken) >> token)) {
    return Status(Reason::kInvalidArgument, "the controller is not in a Kubernetes pod with a service account token");
  }
  const std::string address = std::string_view(host).find(':') == std::string_view::npos ? host : "[" + std::string(host) + "]";
  curl_easy_setopt(curl, CURLOPT_URL, ("https://" + address + ":" + port + path).c_str());
  curl_easy_setopt(curl, CURLOPT_PROXY, "");
  curl_easy_setopt(curl, CURLOPT_CAINFO, kServiceAccountCa);
  curl_easy_setopt(curl, CURLOPT_HTTPAUTH, CURLAUTH_BEARER);
  curl_easy_setopt(curl, CURLOPT_XOAUTH2_BEARER, token.c_str());
  return {};
}

Result<HttpResponse> Perform(const std::function<bool()>& cancelled, const HttpRequest& request) {
  HttpResponse response;
  BoundedBody body{.text = response.body, .bytes_max = request.response_bytes_max};
  curl_slist* list = request.json.empty() ? nullptr : curl_slist_append(nullptr, "Content-Type: application/json");
  if (!request.authorization.empty()) list = curl_slist_append(list, ("Authorization: " + request.authorization).c_str());
  const std::unique_ptr<curl_slist, decltype(&curl_slist_free_all)> headers(list, curl_slist_free_all);
  char detail[CURL_ERROR_SIZE] = "";
  std::string authorities = request.ca_certificates;
  const std::unique_ptr<CURL, decltype(&curl_easy_cleanup)> handle(curl_easy_init(), curl_easy_cleanup);
  CURL* curl = handle.get();
  if (curl == nullptr) return Status(Reason::kInvalidArgument, "libcurl cannot be initialized");
  curl_easy_setopt(curl, CURLOPT_URL, request.url.c_str());
  curl_easy_setopt(curl, CURLOPT_USERAGENT, "flotilla");
  curl_easy_setopt(curl, CURLOPT_NOSIGNAL, 1L);
  curl_easy_setopt(curl, CURLOPT_TIMEOUT_MS, static_cast<long>(request.timeout / std::chrono::milliseconds(1)));
  curl_easy_setopt(curl, CURLOPT_ERRORBUFFER, detail);
  curl_easy_setopt(curl, CURLOPT_WRITEFUNCTION, &AppendBody);
  curl_easy_setopt(curl, CURLOPT_WRITEDATA, &body);
  curl_easy_setopt(curl, CURLOPT_NOPROGRESS, 0L);
  curl_easy_setopt(curl, CURLOPT_XFERINFOFUNCTION, &IsCancelled);
  curl_easy_setopt(curl, CURLOPT_XFERINFODATA, &cancelled);
  if (request.url.starts_with("http:")) curl_easy_setopt(curl, CURLOPT_PROXY, "");  // a proxy would see the credentials
  if (!request.form.empty()) curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.form.c_str());
  if (!request.json.empty()) curl_easy_setopt(curl, CURLOPT_POSTFIELDS, request.json.c_str());
  if (!request.method.empty()) curl_easy_setopt(curl, CURLOPT_CUSTOMREQUEST, request.method.c_str());
  curl_easy_setopt(curl, CURLOPT_HTTPHEADER, headers.get());
  if (!authorities.empty()) {
    curl_blob blob{.data = authorities.data(), .len = authorities.size(), .flags = CURL_BLOB_COPY};
    curl_easy_setopt(curl, CURLOPT_CAINFO_BLOB, &blob);
  }
  if (!authorities.empty() || request.to_kubernetes) curl_easy_setopt(curl, CURLOPT_CAPATH, nullptr);  // trusts no others
  if (request.to_kubernetes) FLOTILLA_RETURN_IF_ERROR(AddressKubernetes(curl, request.url));
  const CURLcode code = curl_easy_perform(curl);
  if (code == CURLE_WRITE_ERROR) {
    return Status(Reason::kInvalidArgument, "the response has more than " + std::to_string(body.bytes_max >> 20U) + " MiB");
  }
  if (code != CURLE_OK) return Status(Reason::kInvalidArgument, *detail != '\0' ? detail : curl_easy_strerror(code));
  long status = 0;
  curl_easy_getinfo(curl, CURLINFO_RESPONSE_CODE, &status);
  response.status = static_cast<int>(status);
  return response;
}

}  // namespace

Http CurlHttp(std::function<bool()> cancelled) { return std::bind_front(Perform, std::move(cancelled)); }

}  // namespace flotilla::oidc
