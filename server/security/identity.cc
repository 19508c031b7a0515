#include "server/security/identity.h"

#include <algorithm>
#include <array>
#include <cctype>
#include <utility>

#include "server/errors/refusal.h"
#include "server/security/limits.h"
#include "server/security/permission.h"
#include "storage/tls/certificate.h"

namespace flotilla::security {
namespace {

constexpr std::array<std::string_view, 5> kCertificateParts = {"cn:", "subject:", "dns:", "uri:", "email:"};

Status Stranger(std::string why) { return Refuse(Refusal::kUnauthenticated, std::move(why)); }

// The scheme is case-insensitive and optional.
std::string_view BearerIn(std::string_view authorization) {
  constexpr std::string_view kScheme = "bearer ";
  const std::string_view head = authorization.substr(0, kScheme.size());
  const auto same = [](char wanted, char c) { return wanted == std::tolower(static_cast<unsigned char>(c)); };
  if (std::equal(kScheme.begin(), kScheme.end(), head.begin(), head.end(), same)) authorization.remove_prefix(head.size());
  while (authorization.starts_with(' ')) authorization.remove_prefix(1);
  while (authorization.ends_with(' ')) authorization.remove_suffix(1);
  return authorization;
}

Result<Identity> ByBearer(const metadata::Image& image, std::string_view bearer) {
  const std::string_view name = UserIn(bearer);
  if (name.empty()) {
    if (bearer.starts_with("eyJ")) {
      return Stranger("a provider's token is no API key; give it as a token file (--token-file), or exchange it with LoginService.Login");
    }
    return Stranger(
        "the metadata `authorization` holds neither an API key (flk_...) nor a token (flt_...); send \"Bearer \" and all of it");
  }
  if (const Subject* user = FindUser(image, name)) {
    if (KeyOf(bearer, *user) != nullptr) return Identity{.principal = user->name()};
    if (const std::optional<Token> token = TokenOf(bearer, *user))
      return Identity{.principal = PrincipalOf(*user, token->roles), .token = token};
  }
  return Stranger("this API key or token is not, or no longer, one of user " + Quoted(name) + "; get a new key, or log in again");
}

// What the rule's "*" stands for in the name. Empty: the rule does not fit.
std::string_view Match(std::string_view rule, std::string_view name) {
  const size_t star = rule.find('*');
  if (name.size() < rule.size() || !name.starts_with(rule.substr(0, star)) || !name.ends_with(rule.substr(star + 1))) return {};
  return name.substr(star, name.size() - rule.size() + 1);
}

// Null: no rule finds a user.
const Subject* MappedUser(const metadata::Image& image, const google::protobuf::RepeatedPtrField<std::string>& rules,
                          const std::vector<std::string>& names) {
  for (const std::string& rule : rules) {
    for (const std::string& name : names) {
      const Subject* user = FindUser(image, Match(rule, name));
      if (user != nullptr && ProviderNameOf(user->name()).empty()) return user;
    }
  }
  return nullptr;
}

bool IsNodeCertificate(const std::vector<std::string>& names) {
  return std::count(names.begin(), names.end(), "dns:" + std::string(tls::kNodeName)) != 0;
}

Result<Identity> ByCertificate(const metadata::Image& image, const std::vector<std::string>& names) {
  if (IsNodeCertificate(names)) return Identity{.principal = std::string(kNode)};
  if (const Subject* user = UserOfCertificate(image, names)) return Identity{.principal = user->name()};
  return Stranger("the certificate " + Quoted(names.front()) +
                  " maps to no user; an administrator can create one with `flotilla user create`");
}

}  // namespace

Result<Identity> Identify(const metadata::Image& image, const CallInfo& call_info) {
  if (!call_info.encrypted) return Stranger("users are known over TLS only, and this connection is in plain text; connect with --ca");
  if (!call_info.authorization.empty()) return ByBearer(image, BearerIn(call_info.authorization));
  if (!call_info.certificate.empty()) return ByCertificate(image, call_info.certificate);
  return Stranger("the call has no credentials; use an API key, a password or a certificate, or `flotilla login`");
}

const Subject* UserOfCertificate(const metadata::Image& image, const std::vector<std::string>& names) {
  return IsNodeCertificate(names) ? nullptr : MappedUser(image, SettingsOf(image).certificate_rules(), names);
}

Status CheckCertificateRule(std::string_view rule) {
  const bool has_part =
      std::any_of(kCertificateParts.begin(), kCertificateParts.end(), [rule](std::string_view part) { return rule.starts_with(part); });
  if (has_part && std::count(rule.begin(), rule.end(), '*') == 1 && rule.size() <= limits::kResourceBytesMax) return {};
  return WrongField("certificate_rules", "the certificate rule " + Quoted(rule) + " is not PART:PATTERN of at most " +
                                             std::to_string(limits::kResourceBytesMax) +
                                             " bytes; PART is cn, subject, dns, uri or email, and PATTERN has one * for the user's name");
}

Status CheckCallerStaysMapped(const metadata::Image& image, const CallInfo& call_info, std::string_view user,
                              const v1::UpdateAuthRequest& request) {
  const auto& rules = request.settings().certificate_rules();
  const v1::AuthMode mode = request.settings().mode();
  const bool enforced = mode == v1::AUTH_MODE_UNSPECIFIED ? ModeOf(image) == Mode::kOn : mode == v1::AUTH_MODE_ON;
  const bool by_certificate = call_info.authorization.empty() && FindUser(image, user) != nullptr;
  if (rules.empty() || request.force() || !enforced || !by_certificate) return {};
  for (const std::string& rule : rules) FLOTILLA_RETURN_IF_ERROR(CheckCertificateRule(rule));
  const Subject* after = MappedUser(image, rules, call_info.certificate);
  if (after != nullptr && after->name() == user) return {};
  return Refuse(Refusal::kNoAdministrator, "these rules would lock out the caller: they map the certificate of user " + Quoted(user) +
                                               " to " + (after == nullptr ? "no user" : "user " + Quoted(after->name())) +
                                               "; they replace all rules, so repeat the one that you need (`flotilla auth status` lists "
                                               "them), call with an API key, or use --force");
}

std::string_view HostOf(std::string_view address) {
  if (!address.starts_with("ipv4:") && !address.starts_with("ipv6:")) return address;
  address.remove_prefix(address.find(':') + 1);
  address = address.substr(0, address.rfind(':'));
  for (const std::string_view bracket : {"[", "%5B"}) {
    if (address.starts_with(bracket)) return address.substr(bracket.size(), address.size() - 2 * bracket.size());
  }
  return address;
}

}  // namespace flotilla::security
