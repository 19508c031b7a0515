#include "storage/objects/credential_issuers.h"

#include <arpa/inet.h>

#include <utility>

#include "storage/base/text.h"
#include "storage/http/http_client.h"
#include "storage/objects/aws_files.h"
#include "storage/objects/command_output.h"
#include "storage/objects/s3_protocol.h"
#include "storage/oidc/json.h"

namespace flotilla::objects {
namespace {

// Long enough for a person to enter a second factor.
constexpr Duration kCredentialProcessTimeout = std::chrono::seconds(60);
constexpr size_t kIssuerMessageBytesMax = 300;

using Fetch = std::function<Result<Credentials>(const Cancelled&)>;

// An error that is no StoreError is about a file or a response, and does not pass by itself.
CredentialSource Issuer(std::string name, Fetch fetch) {
  return {.fetch = [name = std::move(name), fetch = std::move(fetch)](const Cancelled& cancelled) -> Result<Credentials> {
            Result<Credentials> credentials = fetch(cancelled);
            if (credentials.ok()) return credentials;
            return StoreError(FailureOf(credentials.status()).value_or(Failure::kDenied),
                              "no credentials from " + name + ": " + std::string(credentials.status().message()));
          },
          .is_issuer = true};
}

// `field` returns the text of a field of the response, or "". Every issuer has its own name for the session token.
Result<Credentials> IssuedCredentials(const std::function<std::string(const std::string&)>& field, const std::string& token_field) {
  Credentials credentials{
      .access_key_id = field("AccessKeyId"), .secret_access_key = field("SecretAccessKey"), .session_token = field(token_field)};
  if (!CheckCredentials(credentials).ok()) {
    return Status(Reason::kInvalidArgument, "its response has no valid AccessKeyId and SecretAccessKey");
  }
  const std::string expiration = field("Expiration");
  const std::optional<int64_t> expiry_time_ms = expiration.empty() ? kNeverExpires : ParseIsoTime(expiration);
  if (!expiry_time_ms) return Status(Reason::kInvalidArgument, "its Expiration is not a time such as 2027-01-31T12:00:00Z");
  credentials.expiry_time_ms = *expiry_time_ms;
  return credentials;
}

Result<Credentials> CredentialsOfJson(const std::string& text, const std::string& token_field) {
  const oidc::Json json = oidc::Json::ParseObject(text);
  if (!json.is_object()) return Status(Reason::kInvalidArgument, "its response is not a JSON object");
  return IssuedCredentials([&json](const std::string& name) { return json[name].text(); }, token_field);
}

// The body of a response with status 200. An error does not repeat `secret`.
Result<std::string> Ask(const http_client::Request& request, const Cancelled& cancelled, const std::string& secret = "") {
  Result<http_client::Response> response = http_client::NewSender(cancelled)(request);
  if (!response.ok()) return StoreError(Failure::kTransient, std::string(response.status().message()));
  std::string& body = response->body;
  if (response->status == 200) return std::move(body);
  const std::string code = XmlText(body, "Code");
  std::string said = code.empty() ? body : code + " " + XmlText(body, "Message");
  if (!secret.empty()) said = said.substr(0, said.find(secret));
  if (said.contains("SecretAccessKey")) said.clear();
  const bool transient = response->status >= 500 || response->status == 429 || code == "Throttling" || code == "IDPCommunicationError";
  return StoreError(transient ? Failure::kTransient : Failure::kDenied,
                    "HTTP " + std::to_string(response->status) + " " + EscapeBytes(said.substr(0, kIssuerMessageBytesMax)));
}

Status CheckHeaderValue(const std::string& token) {
  if (EscapeBytes(token) == token) return {};
  return Status(Reason::kInvalidArgument, "its token has a line break or another invalid character");
}

Result<Credentials> AssumeRole(const WebIdentity& identity, const Cancelled& cancelled) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::string token, ReadTextFile(identity.token_file));
  std::string form = "Action=AssumeRoleWithWebIdentity&Version=2011-06-15&WebIdentityToken=" + PercentEncoded(token);
  form += "&RoleSessionName=" + PercentEncoded(identity.session_name);
  if (!identity.role_arn.empty()) form += "&RoleArn=" + PercentEncoded(identity.role_arn);
  FLOTILLA_ASSIGN_OR_RETURN(const std::string xml,
                            Ask({.url = identity.sts_url, .body = form, .ca_file = identity.ca_file}, cancelled, token));
  return IssuedCredentials([&xml](const std::string& name) { return XmlText(xml, name); }, "SessionToken");
}

Result<Credentials> AskContainerEndpoint(const ContainerEndpoint& endpoint, const Cancelled& cancelled) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::string token, endpoint.token_file.empty() ? endpoint.token : ReadTextFile(endpoint.token_file));
  FLOTILLA_RETURN_IF_ERROR(CheckHeaderValue(token));
  http_client::Request request{.url = endpoint.url};
  if (!token.empty()) request.headers.push_back("Authorization: " + token);
  FLOTILLA_ASSIGN_OR_RETURN(const std::string json, Ask(request, cancelled, token));
  return CredentialsOfJson(json, "Token");
}

Result<Credentials> AskInstanceMetadata(const std::string& url, const Cancelled& cancelled) {
  const Result<std::string> token = Ask(
      {.url = url + "/latest/api/token", .method = "PUT", .headers = {"X-aws-ec2-metadata-token-ttl-seconds: 60"}, .body = ""}, cancelled);
  if (!token.ok()) return Prefixed(token.status(), "no session token, for which a container needs a hop limit of 2");
  FLOTILLA_RETURN_IF_ERROR(CheckHeaderValue(*token));
  http_client::Request request{.url = url + "/latest/meta-data/iam/security-credentials/",
                               .headers = {"X-aws-ec2-metadata-token: " + *token}};
  const Result<std::string> roles = Ask(request, cancelled, *token);
  if (!roles.ok()) return Prefixed(roles.status(), "no role is attached to the instance");
  request.url += PercentEncoded(roles->substr(0, roles->find_first_of("\r\n")), "-._+=,@");
  FLOTILLA_ASSIGN_OR_RETURN(const std::string json, Ask(request, cancelled, *token));
  return CredentialsOfJson(json, "Token");
}

Result<Credentials> RunCredentialProcess(const std::string& command, const Cancelled& cancelled) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::string json, OutputOfCommand(command, kCredentialProcessTimeout, cancelled));
  FLOTILLA_ASSIGN_OR_RETURN(Credentials credentials, CredentialsOfJson(json, "SessionToken"));
  if (oidc::Json::ParseObject(json)["Version"].scalar() != "1") return Status(Reason::kInvalidArgument, "its Version is not 1");
  return credentials;
}

// Loopback, and the addresses of the agents of ECS and EKS.
bool IsContainerHost(std::string_view authority) {
  const size_t port = std::min(authority.find(':', authority.starts_with('[') ? authority.find(']') : 0), authority.size());
  if (port < authority.size() && !ParseNumber<uint16_t>(authority.substr(port + 1))) return false;
  const std::string host(authority.substr(0, port));
  in_addr address{};
  return (host.starts_with("127.") && inet_pton(AF_INET, host.c_str(), &address) == 1) || host == "localhost" || host == "[::1]" ||
         host == "169.254.170.2" || host == "169.254.170.23" || host == "[fd00:ec2::23]";
}

}  // namespace

CredentialSource WebIdentitySource(WebIdentity identity) {
  std::string name = "the web identity at " + identity.sts_url;
  return Issuer(std::move(name), std::bind_front(AssumeRole, std::move(identity)));
}

CredentialSource ContainerSource(ContainerEndpoint endpoint) {
  return Issuer("the container endpoint", std::bind_front(AskContainerEndpoint, std::move(endpoint)));
}

Result<std::string> ContainerUrl(const std::string& relative_uri, const std::string& full_uri) {
  if (relative_uri.starts_with('/')) return "http://169.254.170.2" + relative_uri;
  if (!relative_uri.empty()) return Status(Reason::kInvalidArgument, "AWS_CONTAINER_CREDENTIALS_RELATIVE_URI must begin with '/'");
  constexpr std::string_view kPlain = "http://";
  const std::string_view rest = full_uri.starts_with(kPlain) ? std::string_view(full_uri).substr(kPlain.size()) : "";
  if (full_uri.starts_with("https://") || IsContainerHost(rest.substr(0, rest.find_first_of("/?")))) return full_uri;
  return Status(Reason::kInvalidArgument,
                "AWS_CONTAINER_CREDENTIALS_FULL_URI must use https://, or http:// with a loopback address or that of ECS's or EKS's agent");
}

CredentialSource InstanceProfileSource(std::string url) {
  if (url.ends_with('/')) url.pop_back();
  return Issuer("the instance profile", std::bind_front(AskInstanceMetadata, std::move(url)));
}

CredentialSource ProcessSource(std::string command) {
  return Issuer("the profile's credential_process", std::bind_front(RunCredentialProcess, std::move(command)));
}

}  // namespace flotilla::objects
