#include "server/security/provider_tokens.h"

#include <algorithm>
#include <array>
#include <optional>
#include <set>
#include <utility>

#include "server/errors/refusal.h"
#include "server/security/limits.h"
#include "server/security/providers.h"
#include "storage/base/text.h"
#include "storage/oidc/jwt.h"

namespace flotilla::security {
namespace {

Status TokenRefused(std::string cause) { return Refuse(Refusal::kUnauthenticated, std::move(cause)); }

// Issuers and audiences often differ only after the part that Quoted shows.
std::string QuotedClaim(const std::string& text) { return '"' + EscapeBytes(text.substr(0, 200), "\"") + '"'; }

std::string QuotedClaims(const std::vector<std::string>& texts) {
  constexpr size_t kShownMax = 10;
  std::string list;
  for (size_t i = 0; i < std::min(texts.size(), kShownMax); ++i) list += (i == 0 ? "" : ", ") + QuotedClaim(texts[i]);
  if (texts.size() > kShownMax) list += " and " + std::to_string(texts.size() - kShownMax) + " more";
  return list.empty() ? "none" : list;
}

// Each check returns what it found, and may rely on the earlier ones.
class TokenChecks {
 public:
  TokenChecks(const metadata::Image& image, const ProviderToken& token, int64_t now_ms) : image_(image), token_(token), now_ms_(now_ms) {}

  TokenVerdict Run() && {
    using Check = Result<std::string> (TokenChecks::*)();
    constexpr std::array<std::pair<const char*, Check>, 9> kChecks = {{{"format", &TokenChecks::Format},
                                                                       {"header", &TokenChecks::Header},
                                                                       {"issuer", &TokenChecks::Issuer},
                                                                       {"key", &TokenChecks::Key},
                                                                       {"signature", &TokenChecks::Signature},
                                                                       {"audience", &TokenChecks::Audience},
                                                                       {"time", &TokenChecks::Time},
                                                                       {"user", &TokenChecks::User},
                                                                       {"roles", &TokenChecks::Roles}}};
    for (const auto& [name, run] : kChecks) {
      const Result<std::string> found = (this->*run)();
      v1::TokenCheck& check = verdict_.checks.emplace_back();
      check.set_name(name);
      check.set_passed(found.ok());
      check.set_detail(found.ok() ? *found : std::string(found.status().message()));
      if (found.ok()) continue;
      verdict_.status = TokenRefused(check.detail());
      break;
    }
    return std::move(verdict_);
  }

 private:
  Result<std::string> Format() {
    jwt_ = oidc::ParseJwt(token_.jwt);
    FLOTILLA_RETURN_IF_ERROR(jwt_.status());
    return "a JWT of " + std::to_string(token_.jwt.size()) + " bytes";
  }

  Result<std::string> Header() {
    FLOTILLA_RETURN_IF_ERROR(oidc::CheckHeader(*jwt_));
    return "algorithm " + jwt_->header["alg"].text();
  }

  Result<std::string> Issuer() {
    const std::string issuer = jwt_->claims["iss"].text();
    for (const Provider& provider : SettingsOf(image_).providers()) {
      if (provider.issuer() == issuer && (token_.provider.empty() || token_.provider == provider.name())) provider_ = &provider;
    }
    if (provider_ == nullptr) return TokenRefused("no identity provider has the token's issuer " + QuotedClaim(issuer));
    return QuotedClaim(issuer) + ", the provider " + provider_->name();
  }

  Result<std::string> Key() {
    const oidc::Json id = jwt_->header["kid"];
    keys_ = oidc::KeysFor(*jwt_, provider_->keys());
    if (!keys_.empty()) return id.present() ? Quoted(id.text()) : "the token names none";
    MarkKeysStale();
    return TokenRefused("the provider " + provider_->name() + " has no key with the token's id (kid) and algorithm");
  }

  Result<std::string> Signature() {
    if (std::ranges::any_of(keys_, [this](const oidc::Json& key) { return oidc::IsSignedBy(*jwt_, key); })) return std::string("valid");
    if (!jwt_->header["kid"].present() || !keys_.front()["kid"].present()) MarkKeysStale();
    return TokenRefused("the token's signature is not from the provider " + provider_->name());
  }

  Result<std::string> Audience() {
    const std::vector<std::string> audiences = jwt_->claims["aud"].texts();
    const auto ours = std::ranges::find_if(audiences, [this](const std::string& audience) {
      return !audience.empty() && (audience == provider_->audience() || audience == provider_->client_id());
    });
    if (ours == audiences.end()) {
      return TokenRefused("the token's audience is " + QuotedClaims(audiences) + ", and must be " + QuotedClaim(provider_->audience()));
    }
    if (!token_.nonce.empty() && jwt_->claims["nonce"].text() != token_.nonce) return TokenRefused("the token has another nonce");
    return QuotedClaim(*ours);
  }

  Result<std::string> Time() {
    const std::optional<int64_t> expiry_ms = jwt_->TimeMs("exp");
    if (!expiry_ms) return TokenRefused("the token has no expiry (exp)");
    if (*expiry_ms <= now_ms_) return TokenRefused("the token has expired; get a new one from the provider " + provider_->name());
    if (jwt_->TimeMs("nbf").value_or(0) > now_ms_ + limits::kNotBeforeLeewayMs) {
      return TokenRefused("the token is not valid yet (nbf); compare the clocks of the nodes and the provider");
    }
    verdict_.expires_at_ms = *expiry_ms;
    verdict_.login.set_issued_at_ms(std::min(jwt_->TimeMs("iat").value_or(now_ms_), now_ms_));
    return "expires in " + std::to_string((*expiry_ms - now_ms_) / 1000) + " s";
  }

  Result<std::string> User() {
    const std::string& claim = provider_->name_claim();
    const std::string name = jwt_->Claim(claim).text();
    if (name.empty()) return TokenRefused("the token has no text in the name claim " + QuotedClaim(claim));
    const oidc::Json verified = jwt_->claims["email_verified"];
    if (claim == "email" && (verified.is_false() || verified.text() == "false")) return TokenRefused("the token's email is not verified");
    UserEnrollment& login = verdict_.login;
    login.set_user(ProviderUserName(provider_->name(), name));
    login.set_subject(jwt_->claims["sub"].text());
    login.set_provider_epoch(provider_->epoch());
    if (!IsValidUserName(login.user()) || login.subject().size() > limits::kProviderSettingBytesMax) {
      return TokenRefused("the user " + Quoted(login.user()) + " has a name of more than " + std::to_string(limits::kNameBytesMax) +
                          " bytes, or a subject of more than " + std::to_string(limits::kProviderSettingBytesMax));
    }
    FLOTILLA_RETURN_IF_ERROR(CheckSubject(image_, login));
    return login.user();
  }

  Result<std::string> Roles() {
    const std::string& claim = provider_->groups_claim();
    const std::vector<std::string> groups = jwt_->Claim(claim).texts();
    // Entra ID does this above 200 groups. A login without them would lose its roles, and those roles' denials.
    const bool left_out = jwt_->claims["_claim_names"][claim].present() || (claim == "groups" && jwt_->claims["hasgroups"].present());
    std::set<std::string> roles;
    for (const auto& rule : provider_->role_rules()) {
      if (rule.group() != kEverybody && groups.empty() && left_out) {
        return TokenRefused("the user has too many groups, so the provider sent a link instead; have it send only this application's");
      }
      if (rule.group() == kEverybody || std::ranges::count(groups, rule.group()) != 0) roles.insert(rule.role());
    }
    if (roles.size() > limits::kRolesMax)
      return TokenRefused("the token's groups give more than " + std::to_string(limits::kRolesMax) + " roles");
    std::string list;
    for (const std::string& role : roles) {
      verdict_.login.add_roles(std::string(kRolePrefix) + role);
      list += (list.empty() ? "" : ", ") + role;
    }
    const Subject* user = FindUser(image_, verdict_.login.user());
    const bool superseded = user != nullptr && verdict_.login.issued_at_ms() < user->login().issued_at_ms();
    return (list.empty() ? "none" : list) + (superseded ? ", but the user keeps the roles of a newer token" : "") +
           "; groups in the claim " + QuotedClaim(claim) + ": " + QuotedClaims(groups);
  }

  void MarkKeysStale() {
    if (FetchesKeys(*provider_)) verdict_.stale_provider = provider_->name();
  }

  const metadata::Image& image_;
  const ProviderToken& token_;
  const int64_t now_ms_;
  Result<oidc::Jwt> jwt_ = Status(Reason::kInvalidArgument, "not parsed yet");
  const Provider* provider_ = nullptr;
  std::vector<oidc::Json> keys_;
  TokenVerdict verdict_;
};

}  // namespace

TokenVerdict CheckProviderToken(const metadata::Image& image, const ProviderToken& token, int64_t now_ms) {
  return TokenChecks(image, token, now_ms).Run();
}

}  // namespace flotilla::security
