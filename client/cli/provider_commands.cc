// `auth provider`: manages identity providers. `auth explain-token`: shows why a provider's token is accepted or refused.
#include <algorithm>
#include <memory>

#include "client/cli/commands.h"
#include "client/cli/secrets.h"
#include "client/cli/security_calls.h"
#include "client/cli/table.h"
#include "client/text/text.h"
#include "flotilla/v1/cluster.pb.h"
#include "storage/base/utf8.h"
#include "storage/oidc/json.h"

namespace flotilla::cli {
namespace {

struct ProviderOptions {
  v1::SetProviderRequest request;
  std::vector<std::string> audiences;
  std::vector<std::string> roles;
  std::vector<std::string> role_prefixes;
  std::vector<std::string> required_claims;
  v1::BoundTokens bound_tokens = v1::BOUND_TOKENS_UNSPECIFIED;
  bool role_required = false;
  std::string ca_file;
  std::string keys_file;
  bool in_cluster = false;
  bool replace = false;
  std::string token_file;
};

// Whether it ends like "a=readers,b=readers". A group may have commas and equals signs too, as in "cn=Smith, John".
bool HasSeveralMappings(std::string_view rule) {
  const std::string attribute = LowerCase(TrimSpace(rule.substr(0, rule.find('='))));
  const bool in_directory = attribute == "cn" || attribute == "ou" || attribute == "o" || attribute == "uid" || attribute == "dc";
  if (in_directory) return rule.contains(',') && std::ranges::count(rule.substr(0, rule.find(',')), '=') > 1;
  const size_t comma = rule.rfind(',');
  if (comma == std::string_view::npos || std::ranges::count(rule.substr(comma), '=') != 1) return false;
  const size_t equals = rule.rfind('=', comma);
  constexpr std::string_view kRoleCharacters = "abcdefghijklmnopqrstuvwxyzABCDEFGHIJKLMNOPQRSTUVWXYZ0123456789._-@: ";
  return equals != std::string_view::npos && rule.find_first_not_of(kRoleCharacters, equals + 1) == comma;
}

// Returns a usage error, or "".
std::string AddRules(const ProviderOptions& options, v1::IdentityProvider& provider) {
  for (const bool prefix : {false, true}) {
    const std::string flag = prefix ? "--role-prefix" : "--role";
    for (const std::string& rule : prefix ? options.role_prefixes : options.roles) {
      const size_t equals = rule.rfind('=');
      if (equals == std::string::npos)
        return flag + " '" + Excerpt(rule) + (prefix ? "' is not PREFIX=ROLE" : "' is not GROUP=ROLE; the group * is everybody");
      if (HasSeveralMappings(rule)) return flag + " '" + Excerpt(rule) + "' has several mappings; repeat " + flag + " for each";
      v1::RoleRule& added = *provider.add_role_rules();
      added.set_group(TrimSpace(rule.substr(0, equals)));
      added.set_role(TrimSpace(rule.substr(equals + 1)));
      added.set_prefix(prefix);
    }
  }
  for (const std::string& required : options.required_claims) {
    const size_t equals = required.find('=');
    if (equals == std::string::npos) return "--require '" + Excerpt(required) + "' is not CLAIM=VALUE";
    v1::RequiredClaim& added = *provider.add_required_claims();
    added.set_claim(TrimSpace(required.substr(0, equals)));
    added.set_value(TrimSpace(required.substr(equals + 1)));
  }
  return "";
}

// A node of 1.0.0 ignores the settings that it does not know, and would admit everybody.
client::Error CheckSettingsSupported(Session& session, const v1::IdentityProvider& provider) {
  constexpr int32_t kProviderClaimsLevel = 10;
  std::vector<const google::protobuf::FieldDescriptor*> fields;  // by number
  v1::IdentityProvider::GetReflection()->ListFields(provider, &fields);
  if (fields.back()->number() <= v1::IdentityProvider::kKeysFieldNumber &&
      std::ranges::none_of(provider.role_rules(), &v1::RoleRule::prefix))
    return {};
  v1::GetServerInfoResponse info;
  if (client::Error error = session.Call(v1::GetServerInfoRequest(), &info); !error.ok() || info.feature_level() >= kProviderClaimsLevel)
    return error;
  return client::Error(
      client::ErrorCode::kUnimplemented, "UNSUPPORTED", client::Retry::kNever,
      "these provider settings need feature level 10; when all nodes run the new version, raise it with flotilla cluster upgrade");
}

int AddProvider(Session& session, ProviderOptions& options) {
  v1::IdentityProvider& provider = *options.request.mutable_provider();
  if (provider.issuer().empty() && !options.in_cluster) return session.FailUsage("give --issuer, or --in-cluster for Kubernetes");
  if (const std::string problem = AddRules(options, provider); !problem.empty()) return session.FailUsage(problem);
  provider.set_audience(options.audiences.front());
  provider.mutable_other_audiences()->Add(options.audiences.begin() + 1, options.audiences.end());
  provider.set_role_required(options.role_required);
  provider.set_bound_tokens(options.bound_tokens);
  for (const auto& [path, text] :
       {std::pair(options.ca_file, provider.mutable_ca_certificates()), std::pair(options.keys_file, provider.mutable_keys())}) {
    if (path.empty()) continue;
    const client::Result<std::string> read = ReadTextFile(session, path);
    if (!read.ok()) return session.Fail(read.error());
    if (read->empty() || !IsUtf8(*read)) return session.FailUsage(path + " is empty or binary; give certificates as PEM, and keys as JSON");
    *text = *read;
  }
  if (!options.keys_file.empty()) provider.set_key_source(v1::KEY_SOURCE_STATIC);
  if (options.in_cluster) provider.set_key_source(v1::KEY_SOURCE_KUBERNETES);
  options.request.set_replace(options.replace);
  if (const client::Error error = CheckSettingsSupported(session, provider); !error.ok()) return session.Fail(error);
  std::vector<std::string> warnings;
  const client::Error error = ChangeSecurity<v1::SetProviderResponse>(session, options.request, &warnings);
  return ReportChange(session, error, "the provider " + provider.name() + " is set; its users are " + provider.name() + "/NAME", warnings);
}

int ListProviders(Session& session) {
  v1::GetAuthResponse auth;
  if (const client::Error error = session.Call(v1::GetAuthRequest(), &auth); !error.ok()) return session.Fail(error);
  auth.clear_settings();
  if (session.json()) return session.PrintJson(auth), kExitOk;
  Table table({"NAME", "ISSUER", "AUDIENCE", "CLIENT-ID", "NAME-CLAIM", "GROUPS-CLAIM", "KEYS", "ROLES", "REQUIRES", "IDENTITY-CLAIM"});
  for (const v1::IdentityProvider& provider : auth.providers()) {
    std::vector<std::string> audiences = {provider.audience()};
    audiences.insert(audiences.end(), provider.other_audiences().begin(), provider.other_audiences().end());
    std::vector<std::string> rules;
    for (const v1::RoleRule& rule : provider.role_rules()) {
      rules.push_back(Excerpt(rule.group(), rule.group().size()) + (rule.prefix() ? "...=" : "=") + rule.role());
    }
    std::vector<std::string> required(provider.role_required() ? 1 : 0, "a role");
    for (const v1::RequiredClaim& one : provider.required_claims())
      required.push_back(one.claim() + "=" + Excerpt(one.value(), one.value().size()));
    table.Add({provider.name(), provider.issuer(), JoinText(audiences), provider.client_id(), provider.name_claim(),
               provider.groups_claim(), std::to_string(oidc::Json::ParseObject(provider.keys())["keys"].items().size()), JoinText(rules),
               JoinText(required), provider.identity_claim().empty() ? "sub" : provider.identity_claim()});
  }
  table.Print(session.out());
  return kExitOk;
}

int RemoveProvider(Session& session, const std::string& name) {
  v1::GetAuthResponse auth;
  if (const client::Error error = session.Call(v1::GetAuthRequest(), &auth); !error.ok()) return session.Fail(error);
  if (std::ranges::count(auth.providers(), name, &v1::IdentityProvider::name) == 0) {
    return session.Fail(client::Error(client::ErrorCode::kNotFound, "PROVIDER_NOT_FOUND", client::Retry::kNever,
                                      "there is no provider '" + Excerpt(name) + "'; flotilla auth provider list lists them"));
  }
  if (!session.Confirm("this deletes the provider's users with their grants, and ends their sessions", name)) return kExitUsage;
  v1::DeleteProviderRequest request;
  request.set_name(name);
  return ReportChange(session, ChangeSecurity<v1::DeleteProviderResponse>(session, request), "removed the provider " + name);
}

// The file is read as a login reads it.
client::Result<std::string> TokenToExplain(Session& session, const std::string& path) {
  const client::ClientOptions own = session.client_options();
  client::ClientOptions source{.brokers = {}, .tls = own.tls, .token_file = path.empty() ? own.token_file : path};
  if (source.token_file.empty() || source.token_file == "-") {
    source.token_file.clear();
    source.token_callback = [&]() -> client::Result<std::string> {
      const bool has_own = path.empty() && own.token_callback;
      client::Result<std::string> piped = has_own && session.in_is_terminal() ? std::string() : ReadTextFile(session, "-");
      return has_own && piped.ok() && piped->empty() ? own.token_callback() : piped;
    };
  }
  if (client::Error error = client::CheckIdentity(source); !error.ok()) return error;
  if (path.empty() && !source.token_file.empty()) session.Say("checking the token in " + source.token_file);
  return client::ReadProviderToken(source);
}

int ExplainToken(Session& session, const std::string& path) {
  const client::Result<std::string> token = TokenToExplain(session, path);
  if (!token.ok()) return session.Fail(token.error());
  v1::ExplainTokenRequest request;
  request.set_provider_token(*token);
  v1::ExplainTokenResponse response;
  if (const client::Error error = client::Client(session.anonymous_options()).Call(request, &response); !error.ok())
    return session.Fail(error);
  Table table({"CHECK", "RESULT", "DETAIL"});
  for (const v1::TokenCheck& check : response.checks()) table.Add({check.name(), check.passed() ? "ok" : "FAILED", check.detail()});
  if (session.json()) session.PrintJson(response);
  else table.Print(session.out());
  return response.accepted() ? kExitOk : kExitDenied;
}

void AddProviderSettings(Command add, ProviderOptions& options) {
  v1::IdentityProvider& provider = *options.request.mutable_provider();
  add.AddOption("NAME", *provider.mutable_name(), "Provider name, which begins its users' names").Required();
  add.AddOption("--issuer", *provider.mutable_issuer(), "The claim iss of its tokens; default: with --in-cluster, that of Kubernetes")
      .ValueName("URL");
  add.AddOption("--audience", options.audiences, "The audience that its tokens must have; repeat it to accept several")
      .ValueName("NAME")
      .RepeatableWithOneArgument()
      .Required();
  add.AddOption("--require", options.required_claims,
                "CLAIM=VALUE admits only such tokens; repeat a claim to accept several values; default: none")
      .ValueName("RULE")
      .RepeatableWithOneArgument();
  add.AddFlag("--require-role", options.role_required, "Admit only tokens with a group that has a role");
  add.AddChoice("--bound-tokens", options.bound_tokens, {{"refuse", v1::BOUND_TOKENS_REFUSE}, {"accept", v1::BOUND_TOKENS_ACCEPT}},
                "Tokens with the claim cnf; default: unchanged, and refuse for a new provider");
  add.AddOption("--name-claim", *provider.mutable_name_claim(), "The claim with the user's name; default: sub").ValueName("CLAIM");
  add.AddOption("--fallback-name-claim", *provider.mutable_fallback_name_claim(), "The same for tokens without that claim; default: none")
      .ValueName("CLAIM");
  add.AddOption("--identity-claim", *provider.mutable_identity_claim(),
                "The claim that all tokens of one person share; default: unchanged, or sub")
      .ValueName("CLAIM");
  add.AddOption("--groups-claim", *provider.mutable_groups_claim(),
                "The claim with the user's groups; default: groups, and with --in-cluster the namespace")
      .ValueName("CLAIM");
  add.AddOption("--groups-separator", *provider.mutable_groups_separator(), "Separates groups in one string; default: none")
      .ValueName("TEXT");
  add.AddOption("--role", options.roles, "GROUP=ROLE gives a group's members a role; the group * is everybody; default: none")
      .ValueName("RULE")
      .RepeatableWithOneArgument();
  add.AddOption("--role-prefix", options.role_prefixes, "PREFIX=ROLE does so for all groups that begin with PREFIX; default: none")
      .ValueName("RULE")
      .RepeatableWithOneArgument();
  add.AddOption("--client-id", *provider.mutable_client_id(), "Public client for the console and `flotilla login`; default: none")
      .ValueName("ID");
  add.AddOption("--scope", *provider.mutable_scope(), "The scopes that they request; default: openid profile email")
      .ValueName("TEXT")
      .Needs("--client-id");
  add.AddOption("--prompt", *provider.mutable_prompt(), "The console's parameter prompt, such as consent; default: none")
      .ValueName("TEXT")
      .Needs("--client-id");
  add.AddOption("--provider-ca", options.ca_file, "CA certificate of the provider; default: the system's").ValueName("FILE");
  add.AddOption("--keys-file", options.keys_file, "JSON Web Key Set; default: the keys are fetched from the issuer").ValueName("FILE");
  add.AddOption("--keys-url", *provider.mutable_keys_url(), "JSON Web Key Set or SPIFFE bundle; default: the issuer's")
      .ValueName("URL")
      .Excludes("--keys-file");
  add.AddFlag("--in-cluster", options.in_cluster, "Accept the service account tokens of the Kubernetes cluster that the nodes run in")
      .Excludes("--keys-file");
  add.AddFlag("--replace", options.replace, "Replace all settings of an existing provider");
}

}  // namespace

void AddProviderCommands(Command auth, Session& session) {
  auto options = std::make_shared<ProviderOptions>();
  const Command provider = auth.AddCommand("provider", "Manage identity providers (OpenID Connect)").RequireSubcommand();
  AddProviderSettings(AddVerb(provider, "add", "Accept the tokens of an identity provider", session,
                              [&session, options] { return AddProvider(session, *options); }),
                      *options);
  AddVerb(provider, "list", "List the identity providers", session, [&session] { return ListProviders(session); });
  AddVerb(provider, "remove", "Delete an identity provider and its users", session,
          [&session, options] { return RemoveProvider(session, options->request.provider().name()); })
      .AddOption("NAME", *options->request.mutable_provider()->mutable_name(), "Provider name")
      .Required();
  AddVerb(auth, "explain-token", "Show each check of a provider's token; exit code 6 if one fails", session,
          [&session, options] { return ExplainToken(session, options->token_file); })
      .AddOption("FILE", options->token_file, "File with the token; default: --token-file, the standard input, or the login")
      .ValueName("FILE");
}

}  // namespace flotilla::cli
