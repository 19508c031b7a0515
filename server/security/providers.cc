#include "server/security/providers.h"

#include <algorithm>
#include <array>
#include <numeric>
#include <set>
#include <utility>

#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/security/changes.h"
#include "server/security/limits.h"
#include "server/security/provider_users.h"
#include "storage/base/text.h"
#include "storage/oidc/jwt.h"
#include "storage/tls/certificate.h"

namespace flotilla::security {
namespace {

using metadata::Image;
using Records = std::vector<metadata::Record>;

bool SupportsClaims(const Image& image) { return image.feature_level() >= feature::kProviderClaims.level; }

void FillInDefaults(const Image& image, v1::IdentityProvider* provider) {
  const Provider* before = FindProvider(image, provider->name());
  if (provider->identity_claim().empty() && before != nullptr) provider->set_identity_claim(before->identity_claim());
  if (provider->bound_tokens() == v1::BOUND_TOKENS_UNSPECIFIED && SupportsClaims(image)) {
    provider->set_bound_tokens(before == nullptr ? v1::BOUND_TOKENS_REFUSE : static_cast<v1::BoundTokens>(before->bound_tokens()));
  }
  if (provider->identity_claim() == "sub") provider->clear_identity_claim();
  const bool kubernetes = provider->key_source() == v1::KEY_SOURCE_KUBERNETES;
  if (provider->key_source() == v1::KEY_SOURCE_UNSPECIFIED) provider->set_key_source(v1::KEY_SOURCE_DISCOVERY);
  if (provider->name_claim().empty()) provider->set_name_claim("sub");
  if (provider->groups_claim().empty()) provider->set_groups_claim(kubernetes ? "kubernetes.io.namespace" : "groups");
  if (provider->scope().empty() && !provider->client_id().empty()) provider->set_scope("openid profile email");
  for (v1::RoleRule& rule : *provider->mutable_role_rules()) {
    if (rule.role().starts_with(kRolePrefix)) rule.mutable_role()->erase(0, kRolePrefix.size());
  }
}

Status CheckProviderTexts(const v1::IdentityProvider& provider) {
  if (!IsValidName(provider.name()) || provider.name().size() > limits::kProviderNameBytesMax) {
    return WrongField("name", Quoted(provider.name()) + " cannot be the name of a provider; use 1 to " +
                                  std::to_string(limits::kProviderNameBytesMax) + " letters, digits, '.', '_', '-' and '@'");
  }
  if (provider.audience().empty()) return InvalidField("audience", "is required; without it, tokens for any application would work here");
  std::vector<std::pair<std::string, std::string>> texts = {{"issuer", provider.issuer()},
                                                            {"audience", provider.audience()},
                                                            {"name_claim", provider.name_claim()},
                                                            {"groups_claim", provider.groups_claim()},
                                                            {"client_id", provider.client_id()},
                                                            {"scope", provider.scope()},
                                                            {"fallback_name_claim", provider.fallback_name_claim()},
                                                            {"identity_claim", provider.identity_claim()},
                                                            {"prompt", provider.prompt()}};
  for (const std::string& audience : provider.other_audiences()) texts.emplace_back("other_audiences", audience);
  for (const v1::RequiredClaim& required : provider.required_claims()) texts.emplace_back("required_claims.claim", required.claim());
  for (const auto& [field, text] : texts) {
    FLOTILLA_RETURN_IF_ERROR(CheckBytes(field, text, 0, limits::kProviderSettingBytesMax));
    if (EscapeBytes(text) != text || text.starts_with(' ') || text.ends_with(' ')) {
      return InvalidField(field, "is " + Quoted(text) + "; use printable ASCII, without spaces around it");
    }
  }
  FLOTILLA_RETURN_IF_ERROR(CheckCount(static_cast<size_t>(provider.other_audiences_size()), limits::kOtherAudiencesMax, "other audiences"));
  return {};
}

Status CheckRules(const v1::IdentityProvider& provider) {
  if (!v1::BoundTokens_IsValid(provider.bound_tokens())) return InvalidField("bound_tokens", "is not known");
  if (provider.groups_separator().find_first_not_of(" ,;:|/+") != std::string::npos) {
    return InvalidField("groups_separator", "is " + Quoted(provider.groups_separator()) + "; use a space, or any of , ; : | / +");
  }
  constexpr std::array<std::string_view, 5> kPrompts = {"", "consent", "login", "select_account", "login consent"};
  if (std::ranges::count(kPrompts, provider.prompt()) == 0) {
    return InvalidField("prompt", "is " + Quoted(provider.prompt()) + "; use consent, login or select_account");
  }
  FLOTILLA_RETURN_IF_ERROR(CheckCount(static_cast<size_t>(provider.required_claims_size()), limits::kRequiredClaimsMax, "required claims"));
  for (const v1::RequiredClaim& required : provider.required_claims()) {
    FLOTILLA_RETURN_IF_ERROR(CheckBytes("required_claims.claim", required.claim(), 1, limits::kProviderSettingBytesMax));
    FLOTILLA_RETURN_IF_ERROR(CheckBytes("required_claims.value", required.value(), 1, limits::kProviderSettingBytesMax));
  }
  FLOTILLA_RETURN_IF_ERROR(CheckCount(static_cast<size_t>(provider.role_rules_size()), limits::kRoleRulesMax, "role rules"));
  for (const v1::RoleRule& rule : provider.role_rules()) {
    FLOTILLA_RETURN_IF_ERROR(CheckBytes("role_rules.group", rule.group(), 1, limits::kResourceBytesMax));
    FLOTILLA_RETURN_IF_ERROR(CheckName(rule.role(), "role_rules.role"));
  }
  return {};
}

Status CheckKeySource(const v1::IdentityProvider& provider) {
  const v1::KeySource source = provider.key_source();
  if (!v1::KeySource_IsValid(source)) return InvalidField("key_source", "is not known");
  if (source != v1::KEY_SOURCE_STATIC && !provider.keys().empty()) return InvalidField("keys", "needs KEY_SOURCE_STATIC");
  if (source != v1::KEY_SOURCE_KUBERNETES && provider.issuer().empty()) return InvalidField("issuer", "is required");
  if (source != v1::KEY_SOURCE_DISCOVERY) {
    if (provider.client_id().empty() && provider.ca_certificates().empty() && provider.keys_url().empty()) return {};
    return WrongField("key_source", "a client id, a CA and a key set URL apply only to a provider whose keys are fetched from its issuer");
  }
  if (!provider.keys_url().empty() && !oidc::IsSecureUrl(provider.keys_url())) {
    return InvalidField("keys_url", "is " + Quoted(provider.keys_url()) + "; use a URL with https://");
  }
  const bool discovers = provider.keys_url().empty() || !provider.client_id().empty();
  if (discovers && (!oidc::IsSecureUrl(provider.issuer()) || provider.issuer().contains('?'))) {
    return InvalidField("issuer", "is " + Quoted(provider.issuer()) + "; use a URL with https://, or give the provider's keys");
  }
  if (provider.issuer().contains("/.well-known/")) return InvalidField("issuer", "is the URL up to /.well-known/");
  // Every caller may read these.
  if (provider.ca_certificates().contains("PRIVATE KEY"))
    return WrongField("ca_certificates", "the provider's CA file has a private key; give only certificates");
  const Status parsed = provider.ca_certificates().empty() ? Status() : tls::ParseCertificates(provider.ca_certificates()).status();
  return parsed.ok() ? parsed : WrongField("ca_certificates", "the provider's CA file " + std::string(parsed.message()));
}

// The settings that a request gives.
std::string SettingsText(Provider provider) {
  if (FetchesKeys(provider)) provider.clear_keys();
  return DescribeProvider(provider).SerializeAsString();
}

std::set<std::string> KeysOf(const Provider& provider, const std::vector<std::string>& members) {
  std::set<std::string> keys;
  for (const oidc::Json& key : oidc::Json::ParseObject(provider.keys())["keys"].items()) {
    std::string text;
    for (const std::string& member : members) text += key[member].text() + " ";
    keys.insert(text);
  }
  return keys;
}

// What makes a token valid, or names its groups. Sessions end if any of it is gone.
std::set<std::string> TrustOf(const Provider& provider) {
  std::set<std::string> trust = FetchesKeys(provider) ? std::set<std::string>() : KeysOf(provider, {"kid", "alg", "n", "x", "y"});
  for (const std::string& audience : AudiencesOf(provider)) trust.insert("audience " + audience);
  trust.insert({"groups " + provider.groups_claim(), "separator " + provider.groups_separator(), "URL " + provider.keys_url()});
  std::set<std::string> required;
  for (const auto& one : provider.required_claims()) {
    trust.insert("claim " + one.SerializeAsString());
    required.insert(one.claim());
  }
  trust.insert(std::accumulate(required.begin(), required.end(), std::string("required ")));
  if (!provider.role_required()) trust.insert("tokens without a role");
  if (provider.bound_tokens() != v1::BOUND_TOKENS_REFUSE) trust.insert("bound tokens");
  return trust;
}

// The key decides which provider a token belongs to.
Status CheckDistinguishable(const Image& image, const Provider& provider) {
  const std::set<std::string> keys = KeysOf(provider, {"n", "x", "y"});
  for (const Provider& other : SettingsOf(image).providers()) {
    if (other.issuer() != provider.issuer() || other.name() == provider.name()) continue;
    const std::set<std::string> others = KeysOf(other, {"n", "x", "y"});
    if (std::ranges::find_first_of(keys, others) != keys.end() || (FetchesKeys(other) && SameKeySource(other, provider))) {
      return WrongField("issuer", "the provider " + Quoted(other.name()) + " has this issuer already, and the same keys");
    }
    FLOTILLA_RETURN_IF_ERROR(metadata::CheckLevel("a second provider with this issuer", feature::kProviderClaims.level, image));
  }
  return {};
}

std::vector<metadata::record::ProviderRule> RemovedRules(const Provider& before, const Provider& after) {
  std::vector<metadata::record::ProviderRule> removed;
  for (const auto& rule : before.role_rules()) {
    const auto same = [&rule](const auto& other) {
      return other.group() == rule.group() && other.role() == rule.role() && other.prefix() == rule.prefix();
    };
    if (std::ranges::none_of(after.role_rules(), same)) removed.push_back(rule);
  }
  return removed;
}

// Ends the sessions that `provider` would not have granted, and raises its epoch for the logins in flight.
Records RevokeTrust(const Image& image, const Provider& before, int64_t now_ms, Provider* provider) {
  const bool rebinds = before.identity_claim() != provider->identity_claim();
  const bool affects_all = !std::ranges::includes(TrustOf(*provider), TrustOf(before));
  std::set<std::string> roles;
  for (const auto& rule : RemovedRules(before, *provider)) roles.insert(std::string(kRolePrefix) + rule.role());
  if (rebinds || affects_all || !roles.empty()) provider->set_epoch(std::max(now_ms, before.epoch() + 1));
  if (rebinds) return ForgetLogins(image, provider->name());
  const auto is_removed = [&roles](const std::string& role) { return roles.contains(role); };
  return RevokeLogins(image, *provider, [&](const Subject& user) {
    return affects_all || std::ranges::any_of(user.roles(), is_removed) || std::ranges::any_of(user.login().token_roles(), is_removed);
  });
}

// Settings with which a token gets more than an administrator may expect.
std::vector<std::string> AdmissionWarnings(const Image& image, const Provider& provider) {
  std::vector<std::string> warnings;
  if (provider.required_claims().empty() && !provider.role_required()) {
    warnings.emplace_back(
        "whoever gets a token from this issuer can log in, and has the grants of '*'; restrict that with --require or --require-role");
  }
  if ((provider.groups_claim() == "scope" || provider.groups_claim() == "scp") && provider.groups_separator().empty()) {
    warnings.emplace_back("scopes in one string count as one group; separate them with --groups-separator ' '");
  }
  for (const auto& rule : provider.role_rules()) {
    if (!NamesGroups(rule) || !rule.group().ends_with('*')) continue;
    warnings.push_back("the * in the group " + Quoted(rule.group()) + " is no wildcard; a prefix is given without it, to --role-prefix");
  }
  std::vector<std::string> texts = AudiencesOf(provider);
  for (const auto& one : provider.required_claims()) texts.push_back(one.claim().substr(one.claim().size() - 1) + one.value());
  for (const std::string& text : texts) {
    if (text.find_first_of(",*!=") == std::string::npos) continue;
    warnings.emplace_back("audiences and required claims are compared literally, also , * ! and =; repeat the option for several values");
  }
  if (!SupportsClaims(image)) {
    warnings.emplace_back("until `flotilla cluster upgrade`, all tokens of a user share their roles, and bound tokens (cnf) are accepted");
  } else if (provider.bound_tokens() == v1::BOUND_TOKENS_UNSPECIFIED) {
    warnings.emplace_back("a token that is bound to a certificate or a key (cnf) works without it; choose with --bound-tokens");
  }
  return warnings;
}

// `provider` is null for a deletion.
Result<metadata::Record> SettingsWith(const Image& image, std::string_view name, const Provider* provider) {
  metadata::record::AccessSettings settings = SettingsOf(image);
  auto& providers = *settings.mutable_providers();
  providers.erase(std::remove_if(providers.begin(), providers.end(), [name](const Provider& other) { return other.name() == name; }),
                  providers.end());
  if (provider != nullptr) *providers.Add() = *provider;
  std::sort(providers.begin(), providers.end(), [](const Provider& a, const Provider& b) { return a.name() < b.name(); });
  FLOTILLA_RETURN_IF_ERROR(CheckCount(static_cast<size_t>(providers.size()), limits::kProvidersMax, "providers"));
  FLOTILLA_RETURN_IF_ERROR(CheckCount(settings.ByteSizeLong(), limits::kAccessSettingsBytesMax, "bytes of providers' settings and keys"));
  return metadata::RecordOf(std::move(settings));
}

}  // namespace

Status CheckProviderSupported(const Image& image, const v1::IdentityProvider& wanted) {
  FLOTILLA_RETURN_IF_ERROR(metadata::CheckLevel("an identity provider", feature::kIdentityProviders.level, image));
  std::vector<const google::protobuf::FieldDescriptor*> fields;  // by number
  v1::IdentityProvider::GetReflection()->ListFields(wanted, &fields);
  if (!fields.empty() && fields.back()->number() > v1::IdentityProvider::kKeysFieldNumber) {
    return metadata::CheckLevel("the provider setting " + fields.back()->name(), feature::kProviderClaims.level, image);
  }
  if (std::ranges::none_of(wanted.role_rules(), &v1::RoleRule::prefix)) return {};
  return metadata::CheckLevel("a role rule with a prefix", feature::kProviderClaims.level, image);
}

const Provider* FindProvider(const Image& image, std::string_view name) {
  const auto& providers = SettingsOf(image).providers();
  const auto found = std::find_if(providers.begin(), providers.end(), [name](const Provider& other) { return other.name() == name; });
  return found == providers.end() ? nullptr : &*found;
}

bool FetchesKeys(const Provider& provider) { return provider.key_source() != v1::KEY_SOURCE_STATIC; }

Status CheckHasKeys(const Provider& provider) {
  if (provider.keys() != oidc::kNoKeys) return {};
  return WrongField("keys", "the key set has no key for signatures: RSA of 2,048 to 8,192 bits, or ECDSA on P-256, P-384 or P-521");
}

std::vector<std::string> AudiencesOf(const Provider& provider) {
  std::vector<std::string> audiences = {provider.audience()};
  audiences.insert(audiences.end(), provider.other_audiences().begin(), provider.other_audiences().end());
  if (provider.client_id() != provider.audience()) audiences.push_back(provider.client_id());
  std::erase(audiences, "");
  return audiences;
}

bool NamesGroups(const metadata::record::ProviderRule& rule) { return rule.prefix() || rule.group() != kEverybody; }

Result<Provider> ProviderOf(const Image& image, v1::IdentityProvider wanted) {
  const size_t bytes = wanted.ByteSizeLong();
  FLOTILLA_RETURN_IF_ERROR(CheckCount(bytes, limits::kAccessSettingsBytesMax, "bytes in a provider's settings"));
  // A later version may restrict logins by a new field.
  wanted.DiscardUnknownFields();
  if (wanted.ByteSizeLong() != bytes) return WrongField("provider", "the provider has a setting that is not known here");
  FillInDefaults(image, &wanted);
  FLOTILLA_RETURN_IF_ERROR(CheckProviderTexts(wanted));
  FLOTILLA_RETURN_IF_ERROR(CheckRules(wanted));
  FLOTILLA_RETURN_IF_ERROR(CheckKeySource(wanted));
  if (wanted.key_source() == v1::KEY_SOURCE_STATIC) {
    const Result<std::string> keys = oidc::UsableKeys(wanted.keys());
    if (!keys.ok()) return WrongField("keys", "the key set is not usable: " + std::string(keys.status().message()));
    wanted.set_keys(*keys);
  }
  Provider provider;
  provider.ParseFromString(wanted.SerializeAsString());
  if (provider.role_required() && std::ranges::none_of(provider.role_rules(), NamesGroups)) {
    return WrongField("role_required", "a role is required, and no group has one, so nobody could log in; map a group other than *");
  }
  return provider;
}

v1::IdentityProvider DescribeProvider(const Provider& provider) {
  v1::IdentityProvider described;
  described.ParseFromString(provider.SerializeAsString());
  described.DiscardUnknownFields();
  return described;
}

v1::SignInProvider DescribeSignIn(const Provider& provider) {
  v1::SignInProvider described;
  described.set_name(provider.name());
  described.set_issuer(provider.issuer());
  described.set_client_id(provider.client_id());
  described.set_scope(provider.scope());
  described.set_authorization_endpoint(provider.authorization_endpoint());
  described.set_device_authorization_endpoint(provider.device_authorization_endpoint());
  described.set_token_endpoint(provider.token_endpoint());
  described.set_ca_certificates(provider.ca_certificates());
  described.set_prompt(provider.prompt());
  return described;
}

std::vector<std::string> ProviderWarnings(const Image& image, const Provider& provider) {
  const std::vector<std::string> admission = AdmissionWarnings(image, provider);
  std::set<std::string> warnings(admission.begin(), admission.end());
  if (const Status keys = CheckHasKeys(provider); !keys.ok()) warnings.insert("nobody can log in: " + std::string(keys.message()));
  for (const auto& rule : provider.role_rules()) {
    const std::string role = std::string(kRolePrefix) + rule.role();
    if (FindSubject(image, role) == nullptr) warnings.insert(role + " has no grants yet; add them with `flotilla acl grant`");
  }
  if (const Provider* before = FindProvider(image, provider.name())) {
    for (const auto& rule : RemovedRules(*before, provider)) {
      warnings.insert("the group " + Quoted(rule.group()) + " no longer gives the role " + rule.role());
    }
    if (provider.client_id().empty() && !before->client_id().empty()) warnings.insert("without a client id, people can no longer sign in");
    if (provider.identity_claim() != before->identity_claim()) warnings.insert("each user's name and grants now belong to its next login");
  }
  if (!provider.client_id().empty() && provider.authorization_endpoint().empty()) {
    warnings.insert("the provider has no authorization endpoint, so the console cannot sign in there");
  }
  if (!provider.client_id().empty() && provider.device_authorization_endpoint().empty()) {
    warnings.insert("the provider has no device flow, so `flotilla login` cannot sign in there");
  }
  if (ModeOf(image) != Mode::kOn) warnings.insert("permissions are not enforced until `flotilla auth enable`");
  return {warnings.begin(), warnings.end()};
}

Result<Provider> Fetch(const oidc::Http& http, Provider provider) {
  const bool kubernetes = provider.key_source() == v1::KEY_SOURCE_KUBERNETES;
  const oidc::DiscoverySource source{.issuer = provider.issuer(),
                                     .ca_certificates = provider.ca_certificates(),
                                     .keys_url = provider.keys_url(),
                                     .with_endpoints = !provider.client_id().empty()};
  FLOTILLA_ASSIGN_OR_RETURN(const oidc::Discovery found, kubernetes ? oidc::DiscoverKubernetes(http) : oidc::Discover(http, source));
  if (provider.issuer().empty()) provider.set_issuer(found.issuer);
  if (found.issuer.empty() || provider.issuer() != found.issuer) return InvalidField("issuer", "of Kubernetes is " + Quoted(found.issuer));
  provider.set_keys(found.keys);
  provider.set_authorization_endpoint(found.authorization_endpoint);
  provider.set_device_authorization_endpoint(found.device_authorization_endpoint);
  provider.set_token_endpoint(found.token_endpoint);
  return provider;
}

bool SameKeySource(const Provider& a, const Provider& b) {
  return a.key_source() == b.key_source() && a.issuer() == b.issuer() && a.ca_certificates() == b.ca_certificates() &&
         a.keys_url() == b.keys_url();
}

void CopyFetched(const Provider& from, Provider* to) {
  to->set_keys(from.keys());
  to->set_authorization_endpoint(from.authorization_endpoint());
  to->set_device_authorization_endpoint(from.device_authorization_endpoint());
  to->set_token_endpoint(from.token_endpoint());
}

Result<Records> DecideProvider(const Image& image, Provider provider, bool replace, int64_t now_ms) {
  FLOTILLA_RETURN_IF_ERROR(CheckDistinguishable(image, provider));
  const Provider* before = FindProvider(image, provider.name());
  if (before == nullptr) FLOTILLA_RETURN_IF_ERROR(CheckHasKeys(provider));
  Records records;
  provider.set_epoch(before == nullptr ? now_ms : before->epoch());
  if (before != nullptr) {
    if (before->SerializeAsString() == provider.SerializeAsString()) return records;
    const bool same_fallback = before->fallback_name_claim().empty() || before->fallback_name_claim() == provider.fallback_name_claim();
    if (before->issuer() != provider.issuer() || before->name_claim() != provider.name_claim() || !same_fallback) {
      return WrongField("name", "the provider " + Quoted(provider.name()) +
                                    " exists with another issuer or name claim, so its users' grants would pass to other people; use "
                                    "another name, or remove it first");
    }
    if (!replace && SettingsText(*before) != SettingsText(provider)) {
      return WrongField("name", "the provider " + Quoted(provider.name()) + " exists with other settings; add --replace");
    }
    records = RevokeTrust(image, *before, now_ms, &provider);
  }
  FLOTILLA_ASSIGN_OR_RETURN(metadata::Record settings, SettingsWith(image, provider.name(), &provider));
  records.push_back(std::move(settings));
  return records;
}

Result<Records> DecideProviderDeletion(const Image& image, std::string_view name) {
  if (FindProvider(image, name) == nullptr) {
    return WrongField("name", "there is no provider " + Quoted(name) + "; `flotilla auth provider list` lists them");
  }
  FLOTILLA_ASSIGN_OR_RETURN(metadata::Record settings, SettingsWith(image, name, nullptr));
  Records records = {std::move(settings)};
  for (const Subject* user : UsersOf(image, name)) records.push_back(Removal(user->name()));
  return records;
}

Result<Records> DecideFetched(const Image& image, const Provider& fetched) {
  const Provider* before = FindProvider(image, fetched.name());
  if (before == nullptr || !SameKeySource(*before, fetched)) return Records();
  Provider provider = *before;
  CopyFetched(fetched, &provider);
  if (provider.SerializeAsString() == before->SerializeAsString()) return Records();
  FLOTILLA_ASSIGN_OR_RETURN(metadata::Record settings, SettingsWith(image, provider.name(), &provider));
  return Records{std::move(settings)};
}

}  // namespace flotilla::security
