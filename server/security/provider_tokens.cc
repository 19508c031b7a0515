#include "server/security/provider_tokens.h"

#include <algorithm>
#include <array>
#include <map>
#include <optional>
#include <set>
#include <utility>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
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

bool HasIssued(const Provider& provider, const oidc::Jwt& jwt) {
  const std::string issuer = jwt.claims["iss"].text();
  // A JWT-SVID needs no issuer: its subject names the trust domain.
  if (provider.issuer().starts_with("spiffe://") && jwt.claims["sub"].text().starts_with(provider.issuer() + "/")) return true;
  return provider.issuer() == issuer || (issuer == "accounts.google.com" && provider.issuer() == "https://" + issuer);
}

std::vector<std::string> SplitGroups(std::string_view text, std::string_view separator) {
  std::vector<std::string> groups;
  for (size_t at = 0, end = 0; at < text.size(); at = end + separator.size()) {
    end = std::min(text.find(separator, at), text.size());
    const std::string_view group = text.substr(at, end - at);
    const size_t first = group.find_first_not_of(' ');
    if (first != std::string_view::npos) groups.emplace_back(group.substr(first, group.find_last_not_of(' ') + 1 - first));
  }
  return groups;
}

// Each check returns what it found, and may rely on the earlier ones.
class TokenChecks {
 public:
  // `provider` has issued the token. Null: none has.
  TokenChecks(const metadata::Image& image, const ProviderToken& token, const Result<oidc::Jwt>& jwt, const Provider* provider,
              int64_t now_ms)
      : image_(image), token_(token), jwt_(jwt), provider_(provider), now_ms_(now_ms) {}

  TokenVerdict Run() && {
    using Check = Result<std::string> (TokenChecks::*)();
    constexpr std::array<std::pair<const char*, Check>, 10> kChecks = {{{"format", &TokenChecks::Format},
                                                                        {"header", &TokenChecks::Header},
                                                                        {"issuer", &TokenChecks::Issuer},
                                                                        {"key", &TokenChecks::Key},
                                                                        {"signature", &TokenChecks::Signature},
                                                                        {"audience", &TokenChecks::Audience},
                                                                        {"time", &TokenChecks::Time},
                                                                        {"claims", &TokenChecks::Claims},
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
    FLOTILLA_RETURN_IF_ERROR(jwt_.status());
    return "a JWT of " + std::to_string(token_.jwt.size()) + " bytes";
  }

  Result<std::string> Header() {
    FLOTILLA_RETURN_IF_ERROR(oidc::CheckHeader(*jwt_));
    return "algorithm " + jwt_->header["alg"].text();
  }

  Result<std::string> Issuer() {
    if (provider_ != nullptr) return QuotedClaim(provider_->issuer()) + ", the provider " + provider_->name();
    const std::string issuer = jwt_->claims["iss"].text();
    if (issuer.empty()) return TokenRefused("the token has no issuer, and its subject is in no provider's SPIFFE trust domain");
    return TokenRefused("no identity provider has the token's issuer " + QuotedClaim(issuer));
  }

  Result<std::string> Key() {
    const oidc::Json id = jwt_->header["kid"];
    keys_ = oidc::KeysFor(*jwt_, provider_->keys());
    if (!keys_.empty()) return id.present() ? Quoted(id.text()) : "the token names none";
    return TokenRefused("the provider " + provider_->name() + " has no key with the token's id (kid) and algorithm");
  }

  Result<std::string> Signature() {
    if (std::ranges::any_of(keys_, [this](const oidc::Json& key) { return oidc::IsSignedBy(*jwt_, key); })) return std::string("valid");
    return TokenRefused("the token's signature is not from the provider " + provider_->name());
  }

  Result<std::string> Audience() {
    // Cognito's access tokens name their application only as the client.
    const std::vector<std::string> audiences = jwt_->claims[jwt_->claims["aud"].present() ? "aud" : "client_id"].texts();
    const std::vector<std::string> accepted = AudiencesOf(*provider_);
    const auto ours = std::ranges::find_first_of(audiences, accepted);
    if (ours == audiences.end()) {
      const bool by_client = !jwt_->claims["aud"].present() && !audiences.empty();
      return TokenRefused("the token's audience is " + std::string(by_client ? "none, its client_id is " : "") + QuotedClaims(audiences) +
                          ", and must be " + (accepted.size() > 1 ? "one of " : "") + QuotedClaims(accepted));
    }
    if (!token_.nonce.empty() && jwt_->claims["nonce"].text() != token_.nonce) return TokenRefused("the token has another nonce");
    return QuotedClaim(*ours);
  }

  Result<std::string> Time() {
    for (const std::string claim : {"exp", "nbf"}) {
      if (jwt_->claims[claim].present() && !jwt_->TimeMs(claim)) return TokenRefused("the token's claim " + claim + " is not a number");
    }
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

  Result<std::string> Claims() {
    if (jwt_->claims["events"].is_object()) {
      return TokenRefused("the token reports an event, as a logout token does; use an access token or an ID token");
    }
    if (jwt_->claims["cnf"].present()) {
      const std::string bound = "the token is bound to a certificate or a key (cnf), which the nodes cannot verify";
      if (provider_->bound_tokens() == v1::BOUND_TOKENS_REFUSE) return TokenRefused(bound + "; get a plain bearer token");
      if (provider_->bound_tokens() == v1::BOUND_TOKENS_UNSPECIFIED) verdict_.warning = bound + "; set the provider's --bound-tokens";
    }
    std::map<std::string, std::vector<std::string>> required;
    for (const auto& one : provider_->required_claims()) required[one.claim()].push_back(one.value());
    for (const auto& [claim, accepted] : required) {
      std::vector<std::string> values;
      for (const oidc::Json& value : jwt_->Values(claim)) values.push_back(value.scalar().value_or(""));
      if (claim == provider_->groups_claim()) values = Separated(std::move(values));
      if (std::ranges::find_first_of(values, accepted) != values.end()) continue;
      return TokenRefused("the provider " + provider_->name() + " requires another value of the claim " + QuotedClaim(claim) +
                          "; the token has " + QuotedClaims(values));
    }
    return verdict_.warning.empty() ? std::to_string(required.size()) + " required" : "warning: " + verdict_.warning;
  }

  Result<std::string> User() {
    const bool falls_back = jwt_->Claim(provider_->name_claim()).text().empty() && !provider_->fallback_name_claim().empty();
    const std::string& claim = falls_back ? provider_->fallback_name_claim() : provider_->name_claim();
    const std::string name = jwt_->Claim(claim).text();
    if (name.empty()) {
      return TokenRefused("the token has no text in the name claim " + QuotedClaim(provider_->name_claim()) +
                          (falls_back ? " or " + QuotedClaim(claim) : ""));
    }
    const bool trusts_email = claim == "email" || provider_->identity_claim() == "email";
    if (trusts_email && jwt_->claims["email_verified"].scalar() == "false") return TokenRefused("the token's email is not verified");
    const std::string identity = provider_->identity_claim().empty() ? "" : jwt_->Claim(provider_->identity_claim()).scalar().value_or("");
    UserEnrollment& login = verdict_.login;
    login.set_user(ProviderUserName(provider_->name(), name));
    login.set_subject(identity.empty() ? jwt_->claims["sub"].text() : identity);
    login.set_provider_epoch(provider_->epoch());
    if (!IsValidUserName(login.user()) || login.subject().size() > limits::kProviderSettingBytesMax) {
      return TokenRefused("the user " + Quoted(login.user()) + " has a name of more than " + std::to_string(limits::kNameBytesMax) +
                          " bytes, or a subject of more than " + std::to_string(limits::kProviderSettingBytesMax));
    }
    if (!token_.user.empty() && token_.user != login.user()) {
      return TokenRefused("the refreshed token is of user " + Quoted(login.user()) + ", and not of " + Quoted(token_.user));
    }
    FLOTILLA_RETURN_IF_ERROR(CheckSubject(image_, login));
    return login.user();
  }

  // A login whose groups cannot be read would lose its roles, and those roles' denials.
  Result<std::vector<std::string>> Groups() const {
    const std::string& claim = provider_->groups_claim();
    const bool needed = std::ranges::any_of(provider_->role_rules(), NamesGroups);
    std::vector<std::string> groups;
    for (const oidc::Json& value : jwt_->Values(claim)) {
      if (const std::optional<std::string> group = value.scalar()) groups.push_back(*group);
      else if (needed)
        return TokenRefused("the groups in the claim " + QuotedClaim(claim) +
                            " are not strings; for objects, the provider's --groups-claim must name their member, as in groups.name");
    }
    // Entra ID does this above 200 groups.
    const bool left_out = jwt_->claims["_claim_names"][claim.substr(0, claim.find('.'))].present() ||
                          (claim.starts_with("groups") && jwt_->claims["hasgroups"].present());
    if (needed && groups.empty() && left_out) {
      return TokenRefused("the user has too many groups, so the provider sent a link instead; have it send only this application's");
    }
    return Separated(std::move(groups));
  }

  std::vector<std::string> Separated(std::vector<std::string> groups) const {
    const std::string text = jwt_->Claim(provider_->groups_claim()).text();
    return text.empty() || provider_->groups_separator().empty() ? std::move(groups) : SplitGroups(text, provider_->groups_separator());
  }

  Result<std::string> Roles() {
    FLOTILLA_ASSIGN_OR_RETURN(const std::vector<std::string> groups, Groups());
    const std::string found = "groups in the claim " + QuotedClaim(provider_->groups_claim()) + ": " + QuotedClaims(groups);
    std::set<std::string> roles;
    bool mapped = false;
    for (const auto& rule : provider_->role_rules()) {
      const auto matches = [&rule](const std::string& group) {
        return rule.prefix() ? group.starts_with(rule.group()) : group == rule.group();
      };
      if (NamesGroups(rule) && std::ranges::none_of(groups, matches)) continue;
      roles.insert(rule.role());
      mapped = mapped || NamesGroups(rule);
    }
    if (provider_->role_required() && !mapped)
      return TokenRefused("the provider " + provider_->name() + " requires a group with a role; " + found);
    if (roles.size() > limits::kRolesMax)
      return TokenRefused("the token's groups give more than " + std::to_string(limits::kRolesMax) + " roles");
    std::string list;
    for (const std::string& role : roles) {
      verdict_.login.add_roles(std::string(kRolePrefix) + role);
      list += (list.empty() ? "" : ", ") + role;
    }
    const bool shared = image_.feature_level() < feature::kTokenRoles.level;
    return (list.empty() ? "none" : list) + "; " + found +
           (shared ? "; below feature level 10, the roles of the user's newest token apply" : "");
  }

  const metadata::Image& image_;
  const ProviderToken& token_;
  const Result<oidc::Jwt>& jwt_;
  const Provider* const provider_;
  const int64_t now_ms_;
  std::vector<oidc::Json> keys_;
  TokenVerdict verdict_;
};

}  // namespace

// Providers with the same issuer share no key, so the one whose checks get furthest has signed the token, if any has.
TokenVerdict CheckProviderToken(const metadata::Image& image, const ProviderToken& token, int64_t now_ms) {
  const Result<oidc::Jwt> jwt = oidc::ParseJwt(token.jwt);
  TokenVerdict best = TokenChecks(image, token, jwt, nullptr, now_ms).Run();
  std::vector<std::string> fetching;
  for (const Provider& provider : SettingsOf(image).providers()) {
    if (!jwt.ok() || !HasIssued(provider, *jwt) || (!token.provider.empty() && token.provider != provider.name())) continue;
    if (FetchesKeys(provider)) fetching.push_back(provider.name());
    TokenVerdict verdict = TokenChecks(image, token, jwt, &provider, now_ms).Run();
    if (verdict.checks.size() > best.checks.size()) best = std::move(verdict);
  }
  // A provider may also give a new key an old id.
  if (best.checks.back().name() == "key" || best.checks.back().name() == "signature") best.stale_providers = std::move(fetching);
  return best;
}

}  // namespace flotilla::security
