#include "server/security/impersonation.h"

#include <arpa/inet.h>

#include <algorithm>
#include <cstdint>
#include <utility>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/security/limits.h"
#include "storage/base/base64.h"
#include "storage/base/text.h"
#include "storage/tls/digests.h"

namespace flotilla::security {
namespace {

constexpr char kProviderCredential[] = "provider:";

Status InvalidMetadata(std::string_view key, const std::string& problem) {
  return WrongField(key, "the call metadata " + std::string(key) + " " + problem);
}

bool IsPortNumber(std::string_view text) { return ParseNumber<uint16_t>(text) && text.size() <= std::string_view("65535").size(); }

// Returns "ipv4:10.0.0.7:41234" for "10.0.0.7:41234", and nullopt unless the text is an IP address with a port.
std::optional<std::string> ToPeerAddress(const std::string& text) {
  const size_t colon = text.rfind(':');
  if (colon == std::string::npos || !IsPortNumber(std::string_view(text).substr(colon + 1))) return std::nullopt;
  std::string host = text.substr(0, colon);
  const bool ipv6 = host.starts_with('[') && host.ends_with(']');
  if (ipv6) host = host.substr(1, host.size() - 2);
  in6_addr parsed{};
  if (host.contains('\0') || inet_pton(ipv6 ? AF_INET6 : AF_INET, host.c_str(), &parsed) != 1) return std::nullopt;
  return (ipv6 ? "ipv6:" : "ipv4:") + text;
}

std::string ShortDigest(std::string_view bytes) {
  constexpr size_t kDigestBytes = 12;
  return ToBase64(tls::Sha256(bytes).substr(0, kDigestBytes));
}

bool HasCredential(const metadata::Image& image, const Subject& user, std::string_view id, RoleSet roles) {
  if (std::any_of(user.keys().begin(), user.keys().end(), [id](const auto& key) { return KeyCredentialId(key) == id; })) return true;
  return (!TokenKeyOf(user).empty() && TokenCredentialId(user, roles) == id) || CertificateCredentialId(image, user) == id;
}

}  // namespace

Result<std::optional<GatewayClient>> ParseGatewayClient(const ImpersonationMetadata& metadata) {
  const auto& [address, user, credential_id] = metadata;
  if (credential_id && (!user || *user == kNobody)) return InvalidMetadata(kForCredential, "needs a user in " + std::string(kForUser));
  if (user && !address) return InvalidMetadata(kForUser, "needs " + std::string(kForAddress));
  if (!address) return std::optional<GatewayClient>();

  std::optional<std::string> peer = ToPeerAddress(*address);
  if (!peer) return InvalidMetadata(kForAddress, "is " + Quoted(*address) + "; use IP:PORT, or [IP]:PORT for IPv6");
  // An empty name must be rejected: treating it as absent would apply the gateway's grants.
  if (user && *user != kNobody && !IsValidUserName(*user)) {
    return InvalidMetadata(kForUser, "is " + Quoted(*user) + "; use the name of one user, or " + std::string(kNobody));
  }
  if (credential_id && (credential_id->empty() || credential_id->size() > limits::kCredentialIdBytesMax)) {
    return InvalidMetadata(kForCredential, "is empty or too long; use the credential_id of the client's login");
  }
  return std::optional(GatewayClient{.address = *std::move(peer), .user = user.value_or(""), .credential_id = credential_id.value_or("")});
}

Status CheckImpersonationSupported(const metadata::Image& image) {
  if (image.feature_level() >= feature::kImpersonation.level) return {};
  return Refuse(Refusal::kUnsupported, "impersonation needs feature level " + std::to_string(feature::kImpersonation.level) +
                                           "; when all nodes run the new version, raise it with: flotilla cluster upgrade");
}

Need NeedToImpersonate(std::string_view user) {
  if (user.empty() || user == kNobody) return {.action = Action::kImpersonate, .kind = Kind::kUser, .extent = Extent::kSome};
  return {.action = Action::kImpersonate, .kind = Kind::kUser, .name = std::string(user)};
}

Result<std::string> IdentifyGatewayClient(const metadata::Image& image, const GatewayClient& client) {
  if (client.user.empty() || client.user == kNobody) return client.user;
  const Subject* user = FindUser(image, client.user);
  const std::string_view id = client.credential_id;
  const bool has_roles = id.starts_with(kProviderCredential) && id.contains('.');
  const RoleSet roles = DecodeRoles(has_roles ? id.substr(id.find('.') + 1) : "");
  if (user != nullptr && (id.empty() || HasCredential(image, *user, id, roles))) return PrincipalOf(*user, roles);
  return Refuse(Refusal::kUnauthenticated, "user " + Quoted(client.user) + " or its credential no longer exists; log in again");
}

std::string KeyCredentialId(const metadata::record::HashedKey& key) { return "key:" + key.key_id(); }

// Every new password gets a new salt.
std::string TokenCredentialId(const Subject& user, RoleSet roles) {
  if (roles) return kProviderCredential + ShortDigest(user.login().token_key() + PrincipalOf(user, roles)) + "." + EncodeRoles(roles);
  if (user.has_login()) return kProviderCredential + ShortDigest(user.login().token_key());
  return "password:" + ShortDigest(user.password().salt() + user.password().sha512().salt());
}

std::string CertificateCredentialId(const metadata::Image& image, const Subject& user) {
  std::string mapping = std::to_string(user.created_at_ms());
  for (const std::string& rule : SettingsOf(image).certificate_rules()) mapping.append("\n").append(rule);
  return "certificate:" + ShortDigest(mapping);
}

}  // namespace flotilla::security
