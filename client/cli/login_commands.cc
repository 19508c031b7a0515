// `login`: signs in at an identity provider by the device flow (RFC 8628), and keeps the tokens in a profile. `logout` drops them.
#include <algorithm>
#include <memory>
#include <thread>

#include "client/cli/commands.h"
#include "client/cli/profiles.h"
#include "client/cli/secrets.h"
#include "client/cli/security_calls.h"
#include "client/cli/stored_login.h"
#include "client/text/text.h"
#include "storage/base/text.h"
#include "storage/oidc/jwt.h"
#include "storage/oidc/oauth.h"
#include "storage/tls/digests.h"

namespace flotilla::cli {
namespace {

// For a login without a profile.
constexpr char kLoginProfile[] = "default";
constexpr double kDevicePollSeconds = 5;
constexpr double kDeviceCodeSecondsMax = 3600;

client::Error SignInFailed(const std::string& cause) {
  return client::Error(client::ErrorCode::kUnauthenticated, "SIGN_IN_FAILED", client::Retry::kNever, cause);
}

client::Result<v1::SignInProvider> ChooseProvider(const Session& session, const std::string& name) {
  client::Client anonymous(session.anonymous_options());
  v1::ListSignInProvidersResponse listed;
  if (client::Error error = anonymous.Call(v1::ListSignInProvidersRequest(), &listed); !error.ok()) return error;
  std::vector<std::string> names;
  for (const v1::SignInProvider& provider : listed.providers()) {
    if (provider.name() == name || (name.empty() && listed.providers_size() == 1)) return provider;
    names.push_back(provider.name());
  }
  if (!names.empty()) return ProfileUsageError("name one of the providers: " + JoinText(names, ", "));
  return client::Error(client::ErrorCode::kFailedPrecondition, "NO_PROVIDER", client::Retry::kNever,
                       "the cluster has no identity provider with a client id; an administrator adds one with flotilla auth provider add");
}

// False: interrupted.
bool PauseForProvider(const Session& session, double seconds) {
  const auto end = std::chrono::steady_clock::now() + std::chrono::duration<double>(seconds);
  while (!session.interrupted() && std::chrono::steady_clock::now() < end) std::this_thread::sleep_for(std::chrono::milliseconds(50));
  return !session.interrupted();
}

client::Result<oidc::Json> RunDeviceFlow(Session& session, const v1::SignInProvider& provider, const std::string& client_secret) {
  if (provider.device_authorization_endpoint().empty()) return SignInFailed("the provider has no device flow; use --token-file");
  const oidc::Http http = http_client::NewSender([&session] { return session.interrupted(); });
  // Keycloak requires PKCE in this flow too, if the client enforces it. Others ignore it.
  const std::string verifier = oidc::ToBase64Url(tls::SecretBytes(32));
  const flotilla::Result<oidc::Json> begun =
      oidc::PostForm(http, {.url = provider.device_authorization_endpoint(), .ca_certificates = provider.ca_certificates()},
                     {{"client_id", provider.client_id()},
                      {"client_secret", client_secret},
                      {"scope", provider.scope()},
                      {"code_challenge", oidc::ToBase64Url(tls::Sha256(verifier))},
                      {"code_challenge_method", "S256"}});
  if (!begun.ok()) return SignInFailed(std::string(begun.status().message()));
  const oidc::Json& device = *begun;
  std::string page;
  for (const char* name : {"verification_uri_complete", "verification_uri", "verification_url"}) {  // the last is Google's
    if (page.empty()) page = device[name].text();
  }
  session.Prompt("open " + EscapeBytes(page) + " and confirm the code " + EscapeBytes(device["user_code"].text()));

  double interval_s = std::clamp(device["interval"].number().value_or(kDevicePollSeconds), 1.0, kDeviceCodeSecondsMax);
  std::string problem;
  const std::chrono::duration<double> lifetime(
      std::clamp(device["expires_in"].number().value_or(kDeviceCodeSecondsMax), 0.0, kDeviceCodeSecondsMax));
  const auto end = std::chrono::steady_clock::now() + lifetime;
  while (std::chrono::steady_clock::now() < end && PauseForProvider(session, interval_s)) {
    const flotilla::Result<oidc::Json> tokens =
        oidc::PostForm(http, {.url = provider.token_endpoint(), .ca_certificates = provider.ca_certificates()},
                       {{"grant_type", "urn:ietf:params:oauth:grant-type:device_code"},
                        {"client_id", provider.client_id()},
                        {"client_secret", client_secret},
                        {"code_verifier", verifier},
                        {"device_code", device["device_code"].text()}});
    if (tokens.ok()) return *tokens;
    const std::optional<std::string> code = tokens.status().Detail("error");
    if (code && code != "authorization_pending" && code != "slow_down") return SignInFailed(std::string(tokens.status().message()));
    if (code != "authorization_pending") interval_s += kDevicePollSeconds;
    problem = code ? "" : "; the last attempt: " + std::string(tokens.status().message());
  }
  return SignInFailed("the code was not confirmed in time" + problem);
}

client::Result<v1::GetIdentityResponse> IdentityOfToken(const Session& session, const std::string& token) {
  client::ClientOptions options = session.anonymous_options();
  options.token_callback = [token] { return token; };
  v1::GetIdentityResponse identity;
  if (client::Error error = client::Client(options).Call(v1::GetIdentityRequest(), &identity); !error.ok()) return error;
  return identity;
}

// Returns the profile that applies. Without one it returns "", and a new profile can be made of the session's options.
client::Result<std::string> FindLoginProfile(Session& session) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string name, ApplyProfile(session.config_directory(), session.options));
  if (session.options.tls.ca_file.empty()) return ProfileUsageError("a login needs TLS; give -b and --ca, or a --profile that has them");
  if (session.options.brokers.empty()) session.options.brokers = {"127.0.0.1:9650"};
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profiles profiles, LoadProfiles(session.config_directory()));
  if (!name.empty() || (profiles.by_name.empty() && session.options.profile.empty() && !session.config_directory().empty())) return name;
  return ProfileUsageError(
      "a login is kept in a profile, and none is in use for this cluster; run flotilla profile add NAME -b ... --ca ..., "
      "and then flotilla --profile NAME login");
}

client::Error SaveLogin(const Session& session, const std::string& name, const StoredLogin& login) {
  return ChangeProfiles(session.config_directory(), [&](Profiles& profiles) -> client::Error {
    if (name.empty()) {
      FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Profile made, ProfileOf({.brokers = session.options.brokers, .tls = session.options.tls}));
      profiles.current = kLoginProfile;
      profiles.by_name[kLoginProfile] = made;
    }
    const auto profile = profiles.by_name.find(name.empty() ? kLoginProfile : name);
    if (profile == profiles.by_name.end()) return profiles.Find(name).error();
    profile->second.login = login;
    return {};
  });
}

struct LoginOptions {
  std::string provider;
  std::string client_secret_file;
};

int LogIn(Session& session, const LoginOptions& options) {
  const client::Result<std::string> secret =
      options.client_secret_file.empty() ? std::string() : ReadSecretFile(session, options.client_secret_file);
  if (!secret.ok()) return session.Fail(secret.error());
  const bool overridden = !session.options.api_key.empty() || !session.options.user.empty() || !session.options.token_file.empty();
  const client::Result<std::string> profile = FindLoginProfile(session);
  if (!profile.ok()) return session.Fail(profile.error());
  const client::Result<v1::SignInProvider> provider = ChooseProvider(session, options.provider);
  if (!provider.ok()) return session.Fail(provider.error());
  const client::Result<oidc::Json> tokens = RunDeviceFlow(session, *provider, TrimSpace(*secret));
  if (!tokens.ok()) return session.interrupted() ? kExitInterrupted : session.Fail(tokens.error());
  const client::Result<v1::GetIdentityResponse> identity = IdentityOfToken(session, oidc::JwtIn(*tokens));
  if (!identity.ok()) return session.Fail(identity.error());
  StoredLogin login{.token = oidc::JwtIn(*tokens),
                    .refresh_token = (*tokens)["refresh_token"].text(),
                    .token_endpoint = provider->token_endpoint(),
                    .client_id = provider->client_id(),
                    .ca_certificates = provider->ca_certificates(),
                    .client_secret = TrimSpace(*secret)};
  if (const auto identified = IdentifyLogin(session.anonymous_options(), login); !identified.ok()) return session.Fail(identified.error());
  if (const client::Error error = SaveLogin(session, *profile, login); !error.ok()) return session.Fail(error);
  session.Say("logged in as " + identity->user() + "; the profile " + (profile->empty() ? kLoginProfile : *profile) + " has the login");
  if (login.refresh_token.empty())
    session.Say("warning: the provider gave no refresh token, so the login ends with its token; the scope offline_access asks for one");
  if (overridden) session.Say("warning: FLOTILLA_API_KEY, FLOTILLA_USER and FLOTILLA_TOKEN_FILE take precedence over a login; unset them");
  if (session.json()) session.PrintJson(*identity);
  return kExitOk;
}

int LogOut(Session& session) {
  const client::Result<std::string> profile = ApplyProfile(session.config_directory(), session.options);
  if (!profile.ok()) return session.Fail(profile.error());
  if (profile->empty()) return session.FailUsage("no profile is in use; name one with --profile");
  return ReportChange(session, SaveLogin(session, *profile, {}),
                      "logged out; commands with the profile " + *profile + " use its other credentials, if it has any");
}

}  // namespace

void AddLoginCommands(Command app, Session& session) {
  auto options = std::make_shared<LoginOptions>();
  const Command login = AddVerb(app, "login", "Sign in at the cluster's identity provider in a browser, and keep the login in the profile",
                                session, [&session, options] { return LogIn(session, *options); });
  login.AddOption("PROVIDER", options->provider, "Name of the provider; default: the only one");
  login.AddOption("--client-secret-file", options->client_secret_file, "The client's secret, if the provider requires one; default: none")
      .ValueName("FILE");
  AddVerb(app, "logout", "Remove the login from the profile", session, [&session] { return LogOut(session); });
}

}  // namespace flotilla::cli
