#include "client/gateway/kafka/security/sasl_messages.h"

#include <algorithm>
#include <cctype>
#include <cstdint>
#include <utility>

#include "client/gateway/kafka/wire/cluster_messages.h"
#include "storage/base/coding.h"
#include "storage/base/utf8.h"

namespace flotilla::gateway::kafka {
namespace {

Status InvalidPlainMessage(const std::string& problem) { return Status(Reason::kInvalidArgument, "the PLAIN message " + problem); }

wire::RequestHeader BareTokenHeader() {
  wire::RequestHeader header;
  header.api_key = wire::ApiKey::kSaslAuthenticate;
  return header;
}

// This is both the frame of a bare token and the body of SaslAuthenticate v0.
Bytes WithSizePrefix(const Bytes& token) {
  std::string bytes;
  AppendBig32(static_cast<uint32_t>(token.size()), &bytes);
  bytes.append(token.view());
  return Bytes(std::move(bytes));
}

}  // namespace

Result<PlainCredentials> ParsePlainMessage(std::string_view message) {
  if (std::count(message.begin(), message.end(), '\0') != 2) return InvalidPlainMessage("does not have three parts");
  const std::string_view authorization_id = message.substr(0, message.find('\0'));
  message.remove_prefix(authorization_id.size() + 1);
  const std::string_view user = message.substr(0, message.find('\0'));
  const std::string_view secret = message.substr(user.size() + 1);
  if (user.empty() || secret.empty()) return InvalidPlainMessage("needs a user name and a password");
  if (!IsUtf8(user)) return InvalidPlainMessage("has a user name that is not UTF-8");
  if (!authorization_id.empty() && authorization_id != user) return InvalidPlainMessage("has an authorization id other than its user");
  return PlainCredentials{.user = std::string(user), .secret = std::string(secret)};
}

Result<BearerCredentials> ParseBearerMessage(std::string_view message) {
  constexpr std::string_view kAuth = "\1auth=";
  constexpr std::string_view kScheme = "bearer ";
  const Status malformed(Reason::kInvalidArgument, "the OAUTHBEARER message has no bearer token in the form of RFC 7628");
  const std::string_view header = message.substr(0, message.find('\1'));
  const bool names_user = header.starts_with("n,a=") && header.ends_with(',');
  const size_t auth = message.find(kAuth);
  if ((header != "n,," && !names_user) || auth == std::string_view::npos || !message.ends_with('\1')) return malformed;
  std::string_view value = message.substr(auth + kAuth.size());
  value = value.substr(0, value.find('\1'));
  const auto same = [](char wanted, unsigned char c) { return wanted == std::tolower(c); };
  if (!std::ranges::equal(kScheme, value.substr(0, kScheme.size()), same)) return malformed;
  // Clients pass on the line end of a token's file.
  const size_t first = value.find_first_not_of(" \r\n", kScheme.size());
  if (first == std::string_view::npos || !IsUtf8(value)) return malformed;
  return BearerCredentials{.authorization_id = std::string(names_user ? header.substr(4, header.size() - 5) : ""),
                           .token = std::string(value.substr(first, value.find_last_not_of(" \r\n") + 1 - first))};
}

wire::RequestFrame BareTokenToRequest(const Bytes& token) { return {.header = BareTokenHeader(), .body = WithSizePrefix(token)}; }

wire::Buffers ResponseToBareToken(const wire::Buffers& response) {
  if (response.empty()) return {};
  const Bytes bytes = wire::Concatenate(response);
  const Result<wire::ResponseFrame> frame =
      wire::DecodeResponseFrame(bytes.Slice(sizeof(int32_t), bytes.size() - sizeof(int32_t)), BareTokenHeader());
  if (!frame.ok()) return {};
  const Result<wire::SaslAuthenticateResponse> decoded = wire::Decode<wire::SaslAuthenticateResponse>(frame->body, 0);
  if (!decoded.ok() || decoded->error_code != wire::ErrorCode::kNone) return {};
  return {WithSizePrefix(decoded->auth_bytes)};
}

}  // namespace flotilla::gateway::kafka
