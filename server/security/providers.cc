#include "server/security/providers.h"

#include <algorithm>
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

void FillInDefaults(v1::IdentityProvider* provider) {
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
  for (const auto& [field, text] : {std::pair("issuer", provider.issuer()), std::pair("audience", provider.audience()),
                                    std::pair("name_claim", provider.name_claim()), std::pair("groups_claim", provider.groups_claim()),
                                    std::pair("client_id", provider.client_id()), std::pair("scope", provider.scope())}) {
    FLOTILLA_RETURN_IF_ERROR(CheckBytes(field, text, 0, limits::kProviderSettingBytesMax));
    if (EscapeBytes(text) != text || text.starts_with(' ') || text.ends_with(' ')) {
      return InvalidField(field, "is " + Quoted(text) + "; use printable ASCII, without spaces around it");
    }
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
    if (provider.client_id().empty() && provider.ca_certificates().empty()) return {};
    return WrongField("key_source", "a client id and a CA apply only to a provider whose keys are fetched from its issuer");
  }
  if (!oidc::IsSecureUrl(provider.issuer()) || provider.issuer().find('?') != std::string::npos) {
    return InvalidField("issuer", "is " + Quoted(provider.issuer()) + "; use a URL with https://, or give the provider's keys");
  }
  if (provider.issuer().find("/.well-known/") != std::string::npos) return InvalidField("issuer", "is the URL up to /.well-known/");
  // Every caller may read these.
  if (provider.ca_certificates().find("PRIVATE KEY") != std::string::npos)
    return WrongField("ca_certificates", "the provider's CA file has a private key; give only certificates");
  const Status parsed = provider.ca_certificates().empty() ? Status() : tls::ParseCertificates(provider.ca_certificates()).status();
  return parsed.ok() ? parsed : WrongField("ca_certificates", "the provider's CA file " + std::string(parsed.message()));
}

// The settings that a request gives.
std::string SettingsText(Provider provider) {
  if (FetchesKeys(provider)) provider.clear_keys();
  return DescribeProvider(provider).SerializeAsString();
}

// What makes a token valid, or names its groups.
std::set<std::pair<std::string, std::string>> TrustOf(const Provider& provider) {
  std::set<std::pair<std::string, std::string>> trust = {{"audience", provider.audience()}, {"groups", provider.groups_claim()}};
  if (!provider.client_id().empty()) trust.emplace("audience", provider.client_id());
  if (FetchesKeys(provider)) return trust;
  for (const oidc::Json& key : oidc::Json::ParseObject(provider.keys())["keys"].items()) trust.emplace("key", key.Dump());
  return trust;
}

std::vector<metadata::record::ProviderRule> RemovedRules(const Provider& before, const Provider& after) {
  std::vector<metadata::record::ProviderRule> removed;
  for (const auto& rule : before.role_rules()) {
    const auto same = [&rule](const auto& other) { return other.group() == rule.group() && other.role() == rule.role(); };
    if (std::ranges::none_of(after.role_rules(), same)) removed.push_back(rule);
  }
  return removed;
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

Status CheckProvidersSupported(const Image& image) {
  return metadata::CheckLevel("an identity provider", feature::kIdentityProviders.level, image);
}

const Provider* FindProvider(const Image& image, std::string_view name) {
  const auto& providers = SettingsOf(image).providers();
  const auto found = std::find_if(providers.begin(), providers.end(), [name](const Provider& other) { return other.name() == name; });
  return found == providers.end() ? nullptr : &*found;
}

bool FetchesKeys(const Provider& provider) { return provider.key_source() != v1::KEY_SOURCE_STATIC; }

Result<Provider> ProviderOf(v1::IdentityProvider wanted) {
  FLOTILLA_RETURN_IF_ERROR(CheckCount(wanted.ByteSizeLong(), limits::kAccessSettingsBytesMax, "bytes in a provider's settings"));
  wanted.DiscardUnknownFields();
  FillInDefaults(&wanted);
  FLOTILLA_RETURN_IF_ERROR(CheckProviderTexts(wanted));
  FLOTILLA_RETURN_IF_ERROR(CheckKeySource(wanted));
  if (wanted.key_source() == v1::KEY_SOURCE_STATIC) {
    const Result<std::string> keys = oidc::UsableKeys(wanted.keys());
    if (!keys.ok()) return WrongField("keys", "the key set is not usable: " + std::string(keys.status().message()));
    wanted.set_keys(*keys);
  }
  Provider provider;
  provider.ParseFromString(wanted.SerializeAsString());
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
  return described;
}

std::vector<std::string> ProviderWarnings(const Image& image, const Provider& provider) {
  std::set<std::string> warnings;
  for (const auto& rule : provider.role_rules()) {
    const std::string role = std::string(kRolePrefix) + rule.role();
    if (FindSubject(image, role) == nullptr) warnings.insert(role + " has no grants yet; add them with `flotilla acl grant`");
  }
  if (const Provider* before = FindProvider(image, provider.name())) {
    for (const auto& rule : RemovedRules(*before, provider)) {
      warnings.insert("the group " + Quoted(rule.group()) + " no longer gives the role " + rule.role());
    }
    if (provider.client_id().empty() && !before->client_id().empty()) warnings.insert("without a client id, people can no longer sign in");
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
  FLOTILLA_ASSIGN_OR_RETURN(const oidc::Discovery found, kubernetes ? oidc::DiscoverKubernetes(http)
                                                                    : oidc::Discover(http, provider.issuer(), provider.ca_certificates()));
  if (provider.issuer().empty()) provider.set_issuer(found.issuer);
  if (found.issuer.empty() || provider.issuer() != found.issuer) return InvalidField("issuer", "of Kubernetes is " + Quoted(found.issuer));
  provider.set_keys(found.keys);
  provider.set_authorization_endpoint(found.authorization_endpoint);
  provider.set_device_authorization_endpoint(found.device_authorization_endpoint);
  provider.set_token_endpoint(found.token_endpoint);
  return provider;
}

bool SameKeySource(const Provider& a, const Provider& b) {
  return a.key_source() == b.key_source() && a.issuer() == b.issuer() && a.ca_certificates() == b.ca_certificates();
}

void CopyFetched(const Provider& from, Provider* to) {
  to->set_keys(from.keys());
  to->set_authorization_endpoint(from.authorization_endpoint());
  to->set_device_authorization_endpoint(from.device_authorization_endpoint());
  to->set_token_endpoint(from.token_endpoint());
}

Result<Records> DecideProvider(const Image& image, Provider provider, bool replace, int64_t now_ms) {
  for (const Provider& other : SettingsOf(image).providers()) {
    if (other.issuer() != provider.issuer() || other.name() == provider.name()) continue;
    return WrongField("issuer", "the provider " + Quoted(other.name()) + " has this issuer already");
  }
  const Provider* before = FindProvider(image, provider.name());
  Records records;
  provider.set_epoch(before == nullptr ? now_ms : before->epoch());
  if (before != nullptr) {
    if (before->SerializeAsString() == provider.SerializeAsString()) return records;
    if (before->issuer() != provider.issuer() || before->name_claim() != provider.name_claim()) {
      return WrongField("name", "the provider " + Quoted(provider.name()) +
                                    " exists with another issuer or name claim, so its users' grants would pass to other people; use "
                                    "another name, or remove it first");
    }
    if (!replace && SettingsText(*before) != SettingsText(provider)) {
      return WrongField("name", "the provider " + Quoted(provider.name()) + " exists with other settings; add --replace");
    }
    const bool affects_all = !std::ranges::includes(TrustOf(provider), TrustOf(*before));
    std::set<std::string> roles;
    for (const auto& rule : RemovedRules(*before, provider)) roles.insert(std::string(kRolePrefix) + rule.role());
    if (affects_all || !roles.empty()) provider.set_epoch(std::max(now_ms, before->epoch() + 1));
    const auto is_removed = [&roles](const std::string& role) { return roles.contains(role); };
    records =
        RevokeLogins(image, provider, [&](const Subject& user) { return affects_all || std::ranges::any_of(user.roles(), is_removed); });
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
