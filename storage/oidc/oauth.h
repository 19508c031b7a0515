// The requests to an OpenID provider. They block. Errors are INVALID_ARGUMENT, and name the URL and the cause.
#pragma once

#include <map>
#include <string>
#include <string_view>

#include "storage/base/status.h"
#include "storage/http/http_client.h"
#include "storage/oidc/json.h"

namespace flotilla::oidc {

using Http = http_client::Sender;

// An HTTPS URL, or one with HTTP to loopback.
bool IsSecureUrl(std::string_view url);

// What a provider says about itself. An endpoint that it lacks is empty.
struct Discovery {
  std::string issuer;
  std::string keys;  // as UsableKeys returns them
  std::string authorization_endpoint = {};
  std::string device_authorization_endpoint = {};
  std::string token_endpoint = {};
};
struct DiscoverySource {
  std::string issuer;
  std::string ca_certificates = {};
  std::string keys_url = {};  // empty: that of the discovery document
  // False: with a `keys_url`, the issuer is not asked.
  bool with_endpoints = true;
};
Result<Discovery> Discover(const Http& http, const DiscoverySource& source);
// For service account tokens.
Result<Discovery> DiscoverKubernetes(const Http& http);

// Posts a form to an OAuth endpoint, without its empty fields. If the provider refuses, the error has its code as the detail "error".
// Any other error is transient. No error repeats a secret of the form.
Result<Json> PostForm(const Http& http, http_client::Request request, const std::map<std::string, std::string>& form);
// The ID token of a token response, or its access token if it has none.
std::string JwtIn(const Json& response);

}  // namespace flotilla::oidc
