// The controller fetches each provider's keys and stores them in the metadata, so that nodes verify tokens without the network.
// A failed fetch keeps the stored keys. Any key set replaces them, also an empty one.
#include <glog/logging.h>

#include <algorithm>
#include <functional>
#include <map>
#include <utility>

#include "server/broker/access/other_nodes.h"
#include "server/broker/access/services.h"
#include "server/security/gate.h"
#include "server/security/limits.h"
#include "server/security/provider_users.h"
#include "server/security/providers.h"

namespace flotilla::broker {
namespace {

class ControllerProviderCalls final : public ProviderCalls {
 public:
  explicit ControllerProviderCalls(const AccessContext& context) : context_(context), member_(context.member) {
    using Self = ControllerProviderCalls;
    member_.board.Register(this, &Self::SetProvider, {.place = Place::kMetadataLeader});
    member_.board.Register(this, &Self::RefreshKeys, {.name = kRefreshKeys, .place = Place::kMetadataLeader, .repeatable = true});
    member_.board.Register(this, &Self::EnrollUser, {.name = kEnrollUser, .place = Place::kMetadataLeader, .repeatable = true});
  }

  void Tick() override {
    for (auto entry = fetches_.begin(); entry != fetches_.end();) {
      const bool obsolete = !entry->second.in_flight && FetchedProvider(entry->first) == nullptr;
      if (obsolete) Answer(entry->second.waiting, {}, false);
      entry = obsolete ? fetches_.erase(entry) : std::next(entry);
    }
    const auto& providers = security::SettingsOf(member_.image()).providers();
    if (providers.empty() || !member_.controller.leading()) return;
    for (const Provider& provider : providers) {
      if (security::FetchesKeys(provider)) FetchIfDue(provider, fetches_[provider.name()]);
    }
    if (member_.time.now() < expire_at_) return;
    expire_at_ = member_.time.In(security::limits::kKeyRefreshEvery);
    Decide([](const metadata::Image& image, const metadata::Context& now) { return security::ExpireLogins(image, now.now_ms); },
           [](const metadata::Answer&) {});
  }

  std::vector<std::string> Warnings() const override {
    std::vector<std::string> warnings;
    for (const auto& [name, fetch] : fetches_) {
      if (fetch.problem.empty()) continue;
      warnings.push_back("PROVIDER_UNREACHABLE: the keys of the identity provider " + name +
                         " cannot be fetched, so only tokens with known keys work: " + fetch.problem);
    }
    if (!member_.controller.leading()) return warnings;
    for (const Provider& provider : security::SettingsOf(member_.image()).providers()) {
      const Status keys = security::CheckHasKeys(provider);
      if (!keys.ok())
        warnings.push_back("PROVIDER_WITHOUT_KEYS: nobody can log in at " + provider.name() + ": " + std::string(keys.message()));
    }
    if (security::IsCrowded(member_.image())) {
      warnings.push_back("TOO_MANY_USERS: there are " + std::to_string(member_.image().subjects.size()) +
                         " users and roles, so first logins evict users of identity providers; if `flotilla user list` shows strangers, "
                         "keep them out with --require or --require-role, which also deletes them");
    }
    return warnings;
  }

 private:
  using Provider = security::Provider;
  struct KeyFetch {
    bool in_flight = false;
    raft::Tick periodic_at = 0;
    raft::Tick demanded_at = 0;
    // For a fetch that has not begun, because one in flight may be older than their key.
    std::vector<PendingCall> waiting = {};
    std::string problem = {};
  };

  // Null unless this node is to fetch its keys.
  const Provider* FetchedProvider(const std::string& name) const {
    const Provider* provider = security::FindProvider(member_.image(), name);
    return provider != nullptr && security::FetchesKeys(*provider) && member_.controller.leading() ? provider : nullptr;
  }

  void Decide(decltype(metadata::ChangeAccess::decide) decide, Decisions::Then then) {
    context_.decisions.Submit(metadata::ChangeAccess{.decide = std::move(decide)}, std::move(then));
  }

  void Fetch(const Provider& provider, const std::function<void(const Result<Provider>&)>& then) {
    context_.providers.Post([this, provider, then] {
      member_.executor.Post(std::bind_front(then, security::Fetch(context_.options.provider_http, provider)));
    });
  }

  // --- Settings

  void SetProvider(PendingCall call, const v1::SetProviderRequest& request) {
    if (const Status supported = security::CheckProviderSupported(member_.image(), request.provider()); !supported.ok())
      return call.Fail(supported);
    const Result<Provider> wanted = security::ProviderOf(member_.image(), request.provider());
    if (!wanted.ok()) return call.Fail(wanted.status());
    if (!security::FetchesKeys(*wanted)) return Store(call, request.replace(), *wanted, *wanted);
    if (setting_ >= security::limits::kProvidersMax) return call.Fail(Status(Reason::kOverloaded, "other providers are being set; retry"));
    ++setting_;
    Fetch(*wanted, [this, call, replace = request.replace(), wanted = *wanted](const Result<Provider>& fetched) {
      --setting_;
      Store(call, replace, wanted, fetched);
    });
  }

  // Rules can be changed while the provider is down.
  void Store(PendingCall call, bool replace, Provider provider, const Result<Provider>& fetched) {
    if (call.cancelled()) return;
    const Provider* before = security::FindProvider(member_.image(), provider.name());
    if (before != nullptr && provider.issuer().empty()) provider.set_issuer(before->issuer());
    v1::SetProviderResponse response;
    if (fetched.ok()) {
      provider = *fetched;
    } else if (const std::string problem(fetched.status().message()); before != nullptr && security::SameKeySource(*before, provider)) {
      security::CopyFetched(*before, &provider);
      response.add_warnings("the stored keys are kept, because no new ones can be fetched: " + problem);
    } else {
      return call.Fail(WrongField("issuer", "the controller cannot fetch the provider's keys: " + problem));
    }
    for (const std::string& warning : security::ProviderWarnings(member_.image(), provider)) response.add_warnings(warning);
    Decide([provider, replace](const metadata::Image& image,
                               const metadata::Context& now) { return security::DecideProvider(image, provider, replace, now.now_ms); },
           std::bind_front(&ControllerProviderCalls::Respond, this, call, response.SerializeAsString()));
  }

  void Respond(PendingCall call, const std::string& response, const metadata::Answer& answer) {
    if (!answer.status.ok()) return call.Fail(answer.status);
    RespondWhenSpread(member_, call, answer.version, response);
  }

  // --- Keys

  void RefreshKeys(PendingCall call, const internal::v1::KeyRefresh& request) {
    if (security::FindProvider(member_.image(), request.provider()) == nullptr) return call.RespondBytes(std::string());
    KeyFetch& fetch = fetches_[request.provider()];
    // A provider that hangs would hold the call beyond its deadline. The client's retry finds what the next fetch brings.
    if (!fetch.problem.empty()) Answer({call}, {}, false);
    fetch.waiting.push_back(call);
  }

  void FetchIfDue(const Provider& provider, KeyFetch& fetch) {
    const bool demanded = !fetch.waiting.empty() && member_.time.now() >= fetch.demanded_at;
    if (fetch.in_flight || (!demanded && member_.time.now() < fetch.periodic_at)) return;
    fetch.in_flight = true;
    if (demanded) fetch.demanded_at = member_.time.In(security::limits::kKeyDemandEvery);
    Fetch(provider, std::bind_front(&ControllerProviderCalls::OnFetched, this, provider.name(), std::exchange(fetch.waiting, {})));
  }

  void OnFetched(const std::string& name, const std::vector<PendingCall>& calls, const Result<Provider>& fetched) {
    if (!fetched.ok()) return EndFetch(name, calls, fetched.status());
    Decide(
        [provider = *fetched](const metadata::Image& image, const metadata::Context&) { return security::DecideFetched(image, provider); },
        [this, name, calls](const metadata::Answer& answer) { EndFetch(name, calls, answer.status); });
  }

  void EndFetch(const std::string& name, const std::vector<PendingCall>& calls, const Status& status) {
    KeyFetch& fetch = fetches_.at(name);
    LOG_IF(WARNING, !status.ok() && fetch.problem.empty()) << "provider_unreachable provider=" << name << " reason=\"" << status << '"';
    fetch.in_flight = false;
    fetch.problem = status.message();
    fetch.periodic_at = member_.time.In(status.ok() ? security::limits::kKeyRefreshEvery : security::limits::kKeyRetryEvery);
    Answer(calls, member_.image().version, status.ok());
  }

  // A token whose key cannot be looked up is not known to be wrong, so its client gets a transient error.
  static void Answer(const std::vector<PendingCall>& calls, LogIndex version, bool fetched) {
    for (const PendingCall& call : calls) {
      if (fetched) call.RespondBytes(std::string(), version);
      else call.Fail(Status(Reason::kOverloaded, "the token's key is not known, and the provider's keys cannot be fetched now"));
    }
  }

  // --- Users

  void EnrollUser(PendingCall call, const security::UserEnrollment& login) {
    const security::Subject* user = security::FindUser(member_.image(), login.user());
    const bool changes = !security::IsEnrolled(member_.image(), login) || security::IsLoginStale(*user, login, /*now_ms=*/0);
    Decide(
        [login, key = security::NewTokenKey(context_.options.secrets)](const metadata::Image& image, const metadata::Context& now) {
          return security::DecideEnrollment(image, login, key, now.now_ms);
        },
        [this, call, login, changes](const metadata::Answer& answer) {
          if (changes && answer.status.ok()) AuditEnrollment(login);
          Respond(call, "", answer);
        });
  }

  void AuditEnrollment(const security::UserEnrollment& login) {
    std::string detail = login.roles().empty() ? "no roles" : "roles:";
    for (const std::string& role : login.roles()) detail += " " + role.substr(security::kRolePrefix.size());
    v1::AuditEvent event;
    event.set_kind(v1::AUDIT_KIND_CHANGE);
    event.set_user(login.user());
    event.set_call("LoginService/Login");
    event.set_detail(detail);
    event.set_outcome("OK");
    context_.gate.audit().Add(std::move(event));
  }

  const AccessContext context_;
  const MemberContext member_;
  std::map<std::string, KeyFetch> fetches_;  // by provider
  size_t setting_ = 0;                       // calls of SetProvider whose fetch is in flight
  raft::Tick expire_at_ = 0;
};

}  // namespace

std::unique_ptr<ProviderCalls> MakeProviderCalls(const AccessContext& context) {
  return std::make_unique<ControllerProviderCalls>(context);
}

}  // namespace flotilla::broker
