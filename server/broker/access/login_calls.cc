// Passwords are verified one at a time, off the executor. The response to a wrong one is delayed, and pending failures are limited per
// address and user. So guessing is slow for the caller and cheap for the node.
#include <deque>
#include <map>
#include <set>
#include <utility>

#include "flotilla/internal/v1/access.pb.h"
#include "flotilla/v1/security.pb.h"
#include "server/broker/access/other_nodes.h"
#include "server/broker/access/services.h"
#include "server/security/gate.h"
#include "server/security/identity.h"
#include "server/security/limits.h"
#include "server/security/permission.h"
#include "storage/tls/digests.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kRenewSession = "/flotilla.internal.v1.AccessService/RenewSession";
// The maximum size of a LoginRequest: a name, a password and a token.
constexpr size_t kLoginBytesMax = 2 * security::limits::kPasswordBytesMax;

Status TooManyLogins(const std::string& what, size_t limit) {
  return Status(Reason::kOverloaded, std::to_string(limit) + " logins " + what + ", which is the limit; try again in a second")
      .With("limit", limit)
      .With("retry_after_ms", 1000);
}

class LoginCalls final : public CallService {
 public:
  explicit LoginCalls(const AccessContext& context) : context_(context), member_(context.member) {
    CallBoard& board = member_.board;
    board.Register<v1::LoginRequest>("/flotilla.v1.LoginService/Login", {.serve = [this](uint64_t id, const auto& r) { Login(id, r); }});
    board.Register<v1::GetIdentityRequest>("/flotilla.v1.LoginService/GetIdentity",
                                           {.serve = [this](uint64_t id, const auto&) { GetIdentity(id); }});
    board.Register<internal::v1::SessionRenewal>(kRenewSession, {.serve = [this](uint64_t id, const auto& r) { HearRenewal(id, r); }});
  }

  void Tick() override {
    while (!failures_.empty() && failures_.front().answer_at <= member_.time.now()) {
      const Failure failure = std::move(failures_.front());
      failures_.pop_front();
      std::multiset<std::string>& users = failed_users_.at(failure.host);
      users.erase(users.find(failure.user));
      if (users.empty()) failed_users_.erase(failure.host);
      member_.board.Fail(failure.id, failure.status);
    }
  }

 private:
  struct Waiting {
    uint64_t id = 0;
    std::string host;
    v1::LoginRequest request;
  };
  struct Failure {
    uint64_t id = 0;
    std::string host;
    std::string user;
    Status status;
    raft::Tick answer_at = 0;
  };

  void Login(uint64_t id, const v1::LoginRequest& request) {
    if (request.ByteSizeLong() > kLoginBytesMax) {
      return member_.board.Fail(
          id,
          Status(Reason::kLimitExceeded, "a login has at most " + std::to_string(kLoginBytesMax) + " bytes").With("limit", kLoginBytesMax));
    }
    if (waiting_.size() >= security::limits::kLoginsWaitingMax) {
      return member_.board.Fail(id, TooManyLogins("wait at this node", security::limits::kLoginsWaitingMax));
    }
    waiting_.push_back({.id = id, .host = std::string(security::HostOf(member_.board.CallerOf(id)->address)), .request = request});
    TryNext();
  }

  // Keyed by the name as given, so that the limit does not reveal whether the user exists.
  Status CheckFailures(const Waiting& login) const {
    const auto failed = failed_users_.find(login.host);
    if (failed == failed_users_.end()) return {};
    if (failed->second.count(login.request.user()) >= security::limits::kFailedLoginsPerUserMax) {
      return TooManyLogins("of this user from this address have just failed", security::limits::kFailedLoginsPerUserMax);
    }
    if (failed->second.size() < security::limits::kFailedLoginsPerHostMax) return {};
    return TooManyLogins("from this address have just failed", security::limits::kFailedLoginsPerHostMax);
  }

  void TryNext() {
    while (!trying_ && !waiting_.empty()) {
      Waiting login = std::move(waiting_.front());
      waiting_.pop_front();
      if (const Status limited = CheckFailures(login); !limited.ok()) member_.board.Fail(login.id, limited);
      if (member_.board.CallerOf(login.id) == nullptr) continue;
      // Verification takes the same time whether or not the user exists.
      const security::Subject* user = security::FindUser(member_.image(), login.request.user());
      const security::PasswordKeys keys =
          user != nullptr && user->has_password() ? user->password() : security::NewPasswordKeys(context_.options.secrets);
      trying_ = std::move(login);
      context_.passwords.Post([this, password = trying_->request.password(), keys] { Derive(password, keys); });
    }
  }

  // Not on the executor.
  void Derive(const std::string& password, const security::PasswordKeys& keys) {
    member_.executor.Post([this, stored_key = security::DeriveKeys(password, keys).stored_key()] { Tried(stored_key); });
  }

  void Tried(const std::string& stored_key) {
    const Waiting login = *std::exchange(trying_, std::nullopt);
    const security::Subject* user = security::FindUser(member_.image(), login.request.user());
    if (user != nullptr && tls::SameSecret(user->password().stored_key(), stored_key)) GiveToken(login, *user);
    else RefuseLater(login, user);
    TryNext();
  }

  void GiveToken(const Waiting& login, const security::Subject& user) {
    const std::optional<security::Token> renewed = security::TokenOf(login.request.renew(), user);
    v1::LoginResponse response;
    response.set_lifetime_ms(security::SettingsOf(member_.image()).token_lifetime_ms());
    const security::Token token{.session = renewed ? renewed->session : security::NewSession(context_.options.secrets),
                                .until_ms = member_.time.clock().WallMillis() + response.lifetime_ms()};
    response.set_token(security::SignToken(token, user));
    member_.board.Answer(login.id, response);
    if (!renewed) return;
    context_.gate.Renew(token);
    internal::v1::SessionRenewal renewal;
    renewal.set_session(token.session);
    renewal.set_until_ms(token.until_ms);
    CallOtherNodes(member_, kRenewSession, renewal, [](const auto&) {});
  }

  void RefuseLater(const Waiting& login, const security::Subject* user) {
    failed_users_[login.host].insert(login.request.user());
    failures_.push_back({.id = login.id,
                         .host = login.host,
                         .user = login.request.user(),
                         .status = context_.gate.Final(Refuse(Refusal::kUnauthenticated, "no user has this name and this password")),
                         .answer_at = member_.time.In(security::limits::kFailedLoginPause) + 1});
    if (!security::InUse(member_.image())) return;
    v1::AuditEvent event;
    event.set_kind(v1::AUDIT_KIND_REFUSED);
    event.set_user(std::string(security::kNobody));
    event.set_address(login.host);
    event.set_call("LoginService/Login");
    // An unknown user name may be a password typed into the wrong field.
    event.set_detail(user == nullptr ? "no such user" : "a wrong password for " + Quoted(user->name()));
    event.set_outcome(std::string(RefusalName(Refusal::kUnauthenticated)));
    context_.gate.audit().Add(std::move(event));
  }

  void HearRenewal(uint64_t id, const internal::v1::SessionRenewal& renewal) {
    context_.gate.Renew({.session = renewal.session(), .until_ms = renewal.until_ms()});
    member_.board.Answer(id, internal::v1::Noted());
  }

  void GetIdentity(uint64_t id) {
    v1::GetIdentityResponse response;
    response.set_user(member_.board.CallerOf(id)->principal);
    response.set_mode(static_cast<v1::AuthMode>(security::ModeOf(member_.image())));
    member_.board.Answer(id, response);
  }

  const AccessContext context_;
  const MemberContext member_;
  std::deque<Waiting> waiting_;
  std::optional<Waiting> trying_;
  std::deque<Failure> failures_;                                    // failed logins whose response is still delayed
  std::map<std::string, std::multiset<std::string>> failed_users_;  // their user names, by host
};

}  // namespace

std::unique_ptr<CallService> MakeLoginCalls(const AccessContext& context) { return std::make_unique<LoginCalls>(context); }

}  // namespace flotilla::broker
