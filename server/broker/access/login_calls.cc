// Passwords are verified one at a time, off the executor. The response to a wrong one is delayed, and pending failures are limited per
// address and user. So guessing is slow for the caller and cheap for the node. SCRAM proofs count against the same limits.
// So do providers' tokens, but their refusal is not delayed.
#include <glog/logging.h>

#include <algorithm>
#include <deque>
#include <functional>
#include <map>
#include <set>
#include <utility>
#include <vector>

#include "flotilla/internal/v1/access.pb.h"
#include "flotilla/v1/security.pb.h"
#include "server/broker/access/other_nodes.h"
#include "server/broker/access/provider_logins.h"
#include "server/broker/access/services.h"
#include "server/errors/refusal.h"
#include "server/security/changes.h"
#include "server/security/gate.h"
#include "server/security/hashed_passwords.h"
#include "server/security/identity.h"
#include "server/security/impersonation.h"
#include "server/security/limits.h"
#include "server/security/permission.h"
#include "server/security/providers.h"
#include "server/security/scram.h"
#include "storage/oidc/jwt.h"
#include "storage/tls/digests.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kRenewSession = "/flotilla.internal.v1.AccessService/RenewSession";
// As the audit log names them.
constexpr std::string_view kLoginCall = "LoginService/Login";
constexpr std::string_view kAuthenticateCall = "LoginService/Authenticate";
constexpr std::string_view kExplainCall = "LoginService/ExplainToken";
constexpr std::string_view kScramCall = "LoginService/LoginScram";
// The maximum size of a LoginRequest: a name, a password and a token.
constexpr size_t kLoginBytesMax = 2 * security::limits::kPasswordBytesMax;

Status WrongPassword() { return Refuse(Refusal::kUnauthenticated, "no user has this name and this password"); }

Status CheckAuthenticateRequest(const v1::AuthenticateRequest& request) {
  if (request.bearer_token().empty() && request.ByteSizeLong() > security::limits::kAuthenticateBytesMax) {
    return WrongField("secret", "credentials have at most " + std::to_string(security::limits::kAuthenticateBytesMax) + " bytes");
  }
  const bool by_secret = !request.user().empty() && request.certificate_names().empty();
  const bool by_certificate = request.user().empty() && request.secret().empty() && !request.certificate_names().empty();
  const bool nothing_else = request.user().empty() && request.secret().empty() && request.certificate_names().empty();
  if (request.bearer_token().empty() ? by_secret || by_certificate : nothing_else) return {};
  return WrongField("user", "set either user with secret, or certificate_names, or bearer_token");
}

class LoginCalls final : public CallService {
 public:
  explicit LoginCalls(const AccessContext& context) : context_(context), member_(context.member), providers_(context) {
    member_.board.Register(this, &LoginCalls::Login);
    member_.board.Register(this, &LoginCalls::Authenticate);
    member_.board.Register(this, &LoginCalls::LoginScram);
    member_.board.Register(this, &LoginCalls::ListSignInProviders);
    member_.board.Register(this, &LoginCalls::ExplainToken);
    member_.board.Register(this, &LoginCalls::GetIdentity);
    member_.board.Register(this, &LoginCalls::HearRenewal, {.name = kRenewSession});
  }

  void Tick() override {
    while (!failures_.empty() && failures_.front().answer_at <= member_.time.now()) {
      const Failure failure = std::move(failures_.front());
      failures_.pop_front();
      std::multiset<std::string>& users = failed_users_.at(failure.host);
      users.erase(users.find(failure.user));
      if (users.empty()) failed_users_.erase(failure.host);
      failure.call.Fail(failure.status);
    }
  }

 private:
  struct Attempt {
    PendingCall call;
    std::string_view method;
    std::string host;
    // The user of the gateway that relays the login. Empty: the client calls by itself.
    std::string gateway;
    std::string user;  // as given
    std::string password = {};
    std::string renew = {};
    std::string refresh_token = {};  // for the response
    std::string cause_prefix = {};   // for the refusal of a token that the client has not seen
  };
  struct Failure {
    PendingCall call;
    std::string host;
    std::string user;
    Status status;
    raft::Tick answer_at = 0;
  };

  Attempt NewAttempt(PendingCall call, std::string_view method, const std::string& user) const {
    const Caller& caller = *call.caller();
    return {.call = call,
            .method = method,
            .host = std::string(security::HostOf(caller.address)),
            .gateway = method == kLoginCall || method == kExplainCall ? "" : caller.principal,
            .user = user};
  }

  void Login(PendingCall call, const v1::LoginRequest& request) {
    if (!request.provider_token().empty() || request.has_provider_grant()) return LoginAtProvider(call, request);
    if (request.ByteSizeLong() > kLoginBytesMax) {
      return call.Fail(
          Status(Reason::kLimitExceeded, "a login has at most " + std::to_string(kLoginBytesMax) + " bytes").With("limit", kLoginBytesMax));
    }
    Attempt login = NewAttempt(call, kLoginCall, request.user());
    login.password = request.password();
    login.renew = request.renew();
    Enqueue(std::move(login));
  }

  // --- Logins that a gateway relays

  Status CheckRelayingSupported() const { return context_.gate.Final(security::CheckImpersonationSupported(member_.image())); }

  // Goes by the name as given, so that a denial reveals neither whether the user exists nor whether the password is right.
  Status CheckGateway(const Attempt& login) const {
    return login.gateway.empty() ? Status() : member_.authorizer.Check(login.gateway, security::NeedToImpersonate(login.user));
  }

  void Authenticate(PendingCall call, const v1::AuthenticateRequest& request) {
    if (const Status supported = CheckRelayingSupported(); !supported.ok()) return call.Fail(supported);
    if (const Status valid = CheckAuthenticateRequest(request); !valid.ok()) return call.Fail(valid);
    if (const std::string& bearer = request.bearer_token(); !bearer.empty()) {
      const bool of_provider = bearer.size() > oidc::kJwtBytesMax ||
                               (security::UserIn(bearer).empty() && !security::SettingsOf(member_.image()).providers().empty());
      return of_provider ? CheckToken(NewAttempt(call, kAuthenticateCall, tls::Sha256(bearer)), {.jwt = bearer})
                         : AuthenticateBearer(call, bearer);
    }
    if (request.user().empty())
      return AuthenticateCertificate(call, {request.certificate_names().begin(), request.certificate_names().end()});
    Attempt login = NewAttempt(call, kAuthenticateCall, request.user());
    // An API key cannot be guessed, so it bypasses the queue and the limits. Any other secret may be a password.
    const security::Subject* user = security::FindUser(member_.image(), login.user);
    const security::HashedKey* key = user == nullptr ? nullptr : security::KeyOf(request.secret(), *user);
    if (key != nullptr && CheckGateway(login).ok()) return Authenticated(login, security::KeyCredentialId(*key));
    login.password = request.secret();
    Enqueue(std::move(login));
  }

  void AuthenticateCertificate(PendingCall call, const std::vector<std::string>& names) {
    const security::Subject* user = security::UserOfCertificate(member_.image(), names);
    const Attempt login = NewAttempt(call, kAuthenticateCall, user == nullptr ? "" : user->name());
    if (user == nullptr) {
      const std::string problem = "the certificate " + Quoted(names.front()) + " maps to no user";
      return RefuseNow(login, Refuse(Refusal::kUnauthenticated, problem), problem);
    }
    if (const Status allowed = CheckGateway(login); !allowed.ok()) {
      return RefuseNow(login, allowed, DenialDetail(login) + " for " + Quoted(login.user));
    }
    Authenticated(login, security::CertificateCredentialId(member_.image(), *user));
  }

  // Keys and tokens cannot be guessed, so a wrong one is refused at once and does not count as a failed login.
  void AuthenticateBearer(PendingCall call, const std::string& bearer) {
    const Attempt login = NewAttempt(call, kAuthenticateCall, std::string(security::UserIn(bearer)));
    const security::Subject* user = security::FindUser(member_.image(), login.user);
    const std::string for_user = user == nullptr ? " for an unknown user" : " for " + Quoted(login.user);
    if (const Status allowed = CheckGateway(login); !allowed.ok()) return RefuseNow(login, allowed, DenialDetail(login) + for_user);
    const security::HashedKey* key = user == nullptr ? nullptr : security::KeyOf(bearer, *user);
    if (key != nullptr) return Authenticated(login, security::KeyCredentialId(*key));
    const std::optional<security::Token> token = user == nullptr ? std::nullopt : security::TokenOf(bearer, *user);
    if (!token) {
      return RefuseNow(login, Refuse(Refusal::kUnauthenticated, "this is no valid API key or token; get a new key, or log in again"),
                       "a wrong API key or token" + for_user);
    }
    const int64_t lifetime_ms = token->until_ms - member_.time.clock().WallMillis();
    if (lifetime_ms <= 0) {
      return RefuseNow(login, Refuse(Refusal::kUnauthenticated, "the token has expired; log in again"), "an expired token" + for_user);
    }
    // A token is revoked with the password or login that it was issued for.
    Authenticated(login, security::TokenCredentialId(*user, token->roles), lifetime_ms);
  }

  void Authenticated(const Attempt& login, const std::string& credential_id, int64_t lifetime_ms = 0) {
    v1::AuthenticateResponse response;
    response.set_lifetime_ms(lifetime_ms);
    response.set_user(login.user);
    response.set_credential_id(credential_id);
    login.call.RespondWith(response);
  }

  void LoginScram(PendingCall call, const v1::LoginScramRequest& request) {
    if (const Status supported = CheckRelayingSupported(); !supported.ok()) return call.Fail(supported);
    const Result<security::ClientFirst> first = security::ParseClientFirst(request.client_first());
    if (!first.ok()) return call.Fail(first.status());
    const Result<tls::Hash> hash =
        request.mechanism() == v1::SCRAM_MECHANISM_UNSPECIFIED ? tls::Hash::kSha256 : security::HashOf(request.mechanism());
    if (!hash.ok()) return call.Fail(hash.status());
    const security::ScramExchange exchange(*first, security::ScramKeysOf(member_.image(), first->user, DecoySecret(), *hash),
                                           call.caller()->address, *hash);
    if (!request.server_first().empty() || !request.client_final().empty()) {
      return FinishScram(NewAttempt(call, kScramCall, first->user), exchange, security::ParseClientFinal(request.client_final(), *hash),
                         request.server_first());
    }
    v1::LoginScramResponse response;
    response.set_server_message(exchange.ServerFirst(member_.time.clock().WallMillis(), context_.options.secrets));
    call.RespondWith(response);
  }

  void FinishScram(const Attempt& login, const security::ScramExchange& exchange, const Result<security::ClientFinal>& last,
                   std::string_view server_first) {
    if (!last.ok()) return login.call.Fail(last.status());
    if (const Status limited = CheckFailures(login); !limited.ok()) return login.call.Fail(limited);
    if (const Status allowed = CheckGateway(login); !allowed.ok()) return RefuseLater(login, allowed, DenialDetail(login));
    const Result<std::string> server_final = exchange.ServerFinal(server_first, *last, member_.time.clock().WallMillis());
    if (!server_final.ok()) return RefuseLater(login, WrongPassword(), std::string(server_final.status().message()));
    v1::LoginScramResponse response;
    response.set_server_message(*server_final);
    response.set_user(login.user);
    // Decoy keys match no proof, so the user exists.
    response.set_credential_id(security::TokenCredentialId(*security::FindUser(member_.image(), login.user)));
    login.call.RespondWith(response);
  }

  // Cached, because unauthenticated clients cause this call.
  const std::string& DecoySecret() {
    const metadata::Image& image = member_.image();
    if (std::exchange(decoy_secret_as_of_, image.version) != image.version) decoy_secret_ = security::DecoySecret(image);
    return decoy_secret_;
  }

  // --- Identity providers. Until a token is verified, the digest of the credential stands for its user in the limits.

  void LoginAtProvider(PendingCall call, const v1::LoginRequest& request) {
    const bool by_grant = request.has_provider_grant();
    if (!request.user().empty() || !request.password().empty() || (by_grant && !request.provider_token().empty())) {
      return call.Fail(WrongField("provider_token", "set either user with password, or provider_token, or provider_grant"));
    }
    const Status size =
        security::CheckCount(request.provider_grant().ByteSizeLong() + request.renew().size(), oidc::kJwtBytesMax, "bytes in a grant");
    if (!size.ok()) return call.Fail(size);
    Attempt login =
        NewAttempt(call, kLoginCall, tls::Sha256(by_grant ? request.provider_grant().SerializeAsString() : request.provider_token()));
    login.renew = request.renew();
    if (!by_grant) return CheckToken(login, {.jwt = request.provider_token()});
    if (const Status limited = CheckFailures(login); !limited.ok()) return call.Fail(limited);
    providers_.Redeem(request.provider_grant(), std::bind_front(&LoginCalls::OnRedeemed, this, login));
  }

  void OnRedeemed(Attempt login, const Result<ProviderLogins::Redeemed>& redeemed) {
    if (!redeemed.ok() && redeemed.status().reason() == Reason::kOverloaded) CountFailure(login, PendingCall(), redeemed.status());
    if (!redeemed.ok()) return RefuseToken(login, redeemed.status());
    login.refresh_token = redeemed->refresh_token;
    if (!redeemed->has_id_token) login.cause_prefix = "the provider returned no ID token, and its access token cannot replace one: ";
    security::ProviderToken token = redeemed->token;
    if (token.nonce.empty()) token.user = security::UserIn(login.renew);
    CheckToken(login, token);
  }

  void ExplainToken(PendingCall call, const v1::ExplainTokenRequest& request) {
    CheckToken(NewAttempt(call, kExplainCall, tls::Sha256(request.provider_token())), {.jwt = request.provider_token()});
  }

  void CheckToken(const Attempt& login, const security::ProviderToken& token) {
    if (const Status limited = CheckFailures(login); !limited.ok()) return login.call.Fail(limited);
    // An oversized token fails its first check, and must not wait in a queue.
    if (token.jwt.size() > oidc::kJwtBytesMax) return OnChecked(login, security::CheckProviderToken(member_.image(), token, 0));
    providers_.Check(token, std::bind_front(&LoginCalls::OnChecked, this, login));
  }

  void OnChecked(Attempt login, const Result<security::TokenVerdict>& verdict) {
    if (!verdict.ok()) return login.call.Fail(verdict.status());
    if (login.method == kExplainCall) return Explained(login, *verdict);
    if (!verdict->status.ok()) {
      return RefuseToken(login, Refuse(Refusal::kUnauthenticated, login.cause_prefix + std::string(verdict->status.message())));
    }
    login.user = verdict->login.user();
    LOG_IF_EVERY_N(WARNING, !verdict->warning.empty(), 100)
        << "event=bound_token user=" << login.user << " reason=\"" << verdict->warning << '"';
    if (const Status allowed = CheckGateway(login); !allowed.ok()) {
      return RefuseNow(login, allowed, DenialDetail(login) + " for " + Quoted(login.user));
    }
    providers_.Enroll(verdict->login, std::bind_front(&LoginCalls::OnEnrolled, this, login, *verdict));
  }

  void Explained(const Attempt& login, const security::TokenVerdict& verdict) {
    if (!verdict.status.ok()) CountFailure(login, PendingCall(), verdict.status);
    v1::ExplainTokenResponse response;
    response.set_accepted(verdict.status.ok());
    for (const v1::TokenCheck& check : verdict.checks) *response.add_checks() = check;
    login.call.RespondWith(response);
  }

  void OnEnrolled(const Attempt& login, const security::TokenVerdict& verdict, const Result<const security::Subject*>& user) {
    if (!user.ok()) return RefuseToken(login, user.status());
    const int64_t lifetime_ms = std::min(verdict.expires_at_ms - member_.time.clock().WallMillis(), TokenLifetimeMs());
    if (lifetime_ms <= 0) return login.call.Fail(Status(Reason::kOverloaded, "the token has expired during the login; try a new one"));
    const security::RoleSet roles = security::RolesOf(member_.image(), verdict.login);
    // An access token often lacks the groups, and would lose its roles and their denials.
    if (const auto last = security::TokenOf(login.renew, **user);
        !login.cause_prefix.empty() && last && last->roles && last->roles != roles) {
      return RefuseToken(login, Refuse(Refusal::kUnauthenticated, login.cause_prefix + "it has other roles"));
    }
    if (login.method == kLoginCall) return GiveToken(login, **user, lifetime_ms, roles);
    Authenticated(login, security::TokenCredentialId(**user, roles), lifetime_ms);
  }

  void RefuseToken(const Attempt& login, const Status& status) {
    if (RefusalOf(status) != Refusal::kUnauthenticated) return login.call.Fail(status);
    CountFailure(login, PendingCall(), status);
    RefuseNow(login, status, std::string(status.message()));
  }

  void ListSignInProviders(PendingCall call, const v1::ListSignInProvidersRequest& /*request*/) {
    v1::ListSignInProvidersResponse response;
    for (const security::Provider& provider : security::SettingsOf(member_.image()).providers()) {
      if (!provider.client_id().empty()) *response.add_providers() = security::DescribeSignIn(provider);
    }
    call.RespondWith(response);
  }

  // --- Passwords

  void Enqueue(Attempt login) {
    if (waiting_.size() >= security::limits::kLoginsWaitingMax) {
      return login.call.Fail(TooManyLogins("wait at this node", security::limits::kLoginsWaitingMax));
    }
    waiting_.push_back(std::move(login));
    TryNext();
  }

  // Keyed by the name as given, so that the limit does not reveal whether the user exists.
  Status CheckFailures(const Attempt& login) const {
    const auto failed = failed_users_.find(login.host);
    if (failed == failed_users_.end()) return {};
    if (failed->second.count(login.user) >= security::limits::kFailedLoginsPerUserMax) {
      return TooManyLogins("of this user from this address have just failed", security::limits::kFailedLoginsPerUserMax);
    }
    if (failed->second.size() < security::limits::kFailedLoginsPerHostMax) return {};
    return TooManyLogins("from this address have just failed", security::limits::kFailedLoginsPerHostMax);
  }

  void TryNext() {
    while (!trying_ && !waiting_.empty()) {
      Attempt login = std::move(waiting_.front());
      waiting_.pop_front();
      if (const Status limited = CheckFailures(login); !limited.ok()) login.call.Fail(limited);
      if (login.call.cancelled()) continue;
      // Verification takes the same time whether or not the user exists.
      const security::Subject* user = security::FindUser(member_.image(), login.user);
      const security::PasswordKeys keys =
          user != nullptr && user->has_password() ? user->password() : security::NewPasswordKeys(context_.options.secrets);
      trying_ = std::move(login);
      context_.passwords.Post([this, password = trying_->password, keys] { Derive(password, keys); });
    }
  }

  // Not on the executor.
  void Derive(const std::string& password, const security::PasswordKeys& keys) {
    member_.executor.Post([this, stored_key = security::DeriveStoredKey(password, keys)] { Tried(stored_key); });
  }

  void Tried(const std::string& stored_key) {
    Conclude(*std::exchange(trying_, std::nullopt), stored_key);
    TryNext();
  }

  void Conclude(const Attempt& login, const std::string& stored_key) {
    if (const Status allowed = CheckGateway(login); !allowed.ok()) return RefuseLater(login, allowed, DenialDetail(login));
    const security::Subject* user = security::FindUser(member_.image(), login.user);
    if (user == nullptr || !security::HasStoredKey(user->password(), stored_key)) {
      return RefuseLater(login, WrongPassword(), "a wrong password");
    }
    if (login.method == kLoginCall) return GiveToken(login, *user, TokenLifetimeMs());
    Authenticated(login, security::TokenCredentialId(*user));
  }

  int64_t TokenLifetimeMs() const { return security::SettingsOf(member_.image()).token_lifetime_ms(); }

  void GiveToken(const Attempt& login, const security::Subject& user, int64_t lifetime_ms, security::RoleSet roles = {}) {
    std::optional<security::Token> renewed = security::TokenOf(login.renew, user);
    // A stream keeps the roles that it was opened with, so a token with other roles must not extend it.
    if (renewed && renewed->roles != roles) renewed.reset();
    v1::LoginResponse response;
    response.set_lifetime_ms(lifetime_ms);
    response.set_refresh_token(login.refresh_token);
    const security::Token token{.session = renewed ? renewed->session : security::NewSession(context_.options.secrets),
                                .until_ms = member_.time.clock().WallMillis() + response.lifetime_ms(),
                                .roles = roles};
    response.set_token(security::SignToken(token, user));
    login.call.RespondWith(response);
    if (!renewed) return;
    context_.gate.Renew(token);
    internal::v1::SessionRenewal renewal;
    renewal.set_session(token.session);
    renewal.set_until_ms(token.until_ms);
    CallOtherNodes(member_, kRenewSession, renewal, [](const auto&) {});
  }

  // --- Failures

  static std::string DenialDetail(const Attempt& login) {
    return "the gateway's user " + Quoted(security::UserOf(login.gateway)) + " may not act";
  }

  // Counts against the limits for a second. Then `delayed` fails.
  void CountFailure(const Attempt& login, PendingCall delayed, const Status& status) {
    failed_users_[login.host].insert(login.user);
    failures_.push_back({.call = delayed,
                         .host = login.host,
                         .user = login.user,
                         .status = context_.gate.Final(status),
                         .answer_at = member_.time.In(security::limits::kFailedLoginPause) + 1});
  }

  // `cause` is for the audit log.
  void RefuseLater(const Attempt& login, const Status& status, const std::string& cause) {
    CountFailure(login, login.call, status);
    // An unknown user name may be a password typed into the wrong field.
    const bool exists = security::FindUser(member_.image(), login.user) != nullptr;
    Audit(login, status, exists ? cause + " for " + Quoted(login.user) : "no such user");
  }

  void RefuseNow(const Attempt& login, const Status& status, const std::string& detail) {
    Audit(login, status, detail);
    login.call.Fail(context_.gate.Final(status));
  }

  void Audit(const Attempt& login, const Status& status, const std::string& detail) {
    if (!security::InUse(member_.image())) return;
    v1::AuditEvent event;
    event.set_kind(v1::AUDIT_KIND_REFUSED);
    event.set_user(std::string(security::kNobody));
    event.set_address(login.host);
    event.set_call(std::string(login.method));
    event.set_detail(detail);
    event.set_outcome(security::OutcomeOf(status));
    context_.gate.audit().Add(std::move(event));
  }

  void HearRenewal(PendingCall call, const internal::v1::SessionRenewal& renewal) {
    context_.gate.Renew({.session = renewal.session(), .until_ms = renewal.until_ms()});
    call.RespondWith(internal::v1::Noted());
  }

  void GetIdentity(PendingCall call, const v1::GetIdentityRequest& /*request*/) {
    v1::GetIdentityResponse response;
    response.set_user(call.user());
    response.set_mode(static_cast<v1::AuthMode>(security::ModeOf(member_.image())));
    for (const security::SubjectGrant* grant : security::VisibleGrantsOf(member_.image(), call.principal())) {
      *response.add_grants() = security::DescribeGrant(*grant);
    }
    call.RespondWith(response);
  }

  const AccessContext context_;
  const MemberContext member_;
  ProviderLogins providers_;
  std::deque<Attempt> waiting_;
  std::optional<Attempt> trying_;
  std::deque<Failure> failures_;                                    // failed logins whose response is still delayed
  std::map<std::string, std::multiset<std::string>> failed_users_;  // their user names, by host
  std::string decoy_secret_;
  std::optional<LogIndex> decoy_secret_as_of_;
};

}  // namespace

std::unique_ptr<CallService> MakeLoginCalls(const AccessContext& context) { return std::make_unique<LoginCalls>(context); }

}  // namespace flotilla::broker
