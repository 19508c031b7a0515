#include <glog/logging.h>

#include <chrono>
#include <functional>
#include <memory>
#include <utility>

#include "flotilla/internal/v1/access.pb.h"
#include "flotilla/v1/security.pb.h"
#include "server/broker/access/other_nodes.h"
#include "server/broker/access/services.h"
#include "server/broker/limits.h"
#include "server/broker/messages/paging.h"
#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/security/access_transfer.h"
#include "server/security/changes.h"
#include "server/security/gate.h"
#include "server/security/hashed_passwords.h"
#include "server/security/identity.h"
#include "server/security/limits.h"
#include "server/security/providers.h"
#include "server/security/warnings.h"

namespace flotilla::broker {
namespace {

using security::Subject;

constexpr std::string_view kResetAdmin = "/flotilla.internal.v1.AccessService/ResetAdmin";
// A page ends with the subject that exceeds this size. Any stub can receive this much plus one subject, whose dangling grants appear twice.
constexpr size_t kPageBytes = flotilla::limits::kMiB;

// Builds the serialized response to a change from the image that contains the change.
using Respond = std::function<std::string(const metadata::Image& image)>;

class SecurityCalls final : public CallService {
 public:
  explicit SecurityCalls(const AccessContext& context) : context_(context), member_(context.member) {
    AtLeader(&SecurityCalls::UpdateAuth);
    AtLeader(&SecurityCalls::ChangeWithPassword<v1::CreateUserRequest, v1::CreateUserResponse>);
    AtLeader(&SecurityCalls::ChangeWithPassword<v1::UpdateUserRequest, v1::UpdateUserResponse>);
    AtLeader(&SecurityCalls::ChangeWithWarnings<v1::DeleteUserRequest, v1::DeleteUserResponse>);
    AtLeader(&SecurityCalls::Change<v1::DeleteProviderRequest>);
    AtLeader(&SecurityCalls::CreateApiKey);
    AtLeader(&SecurityCalls::Change<v1::DeleteApiKeyRequest>);
    AtLeader(&SecurityCalls::ChangeWithWarnings<v1::AddGrantsRequest, v1::AddGrantsResponse>);
    AtLeader(&SecurityCalls::Change<v1::RemoveGrantsRequest>);
    AtLeader(&SecurityCalls::Change<v1::SetQuotaRequest>);
    AtLeader(&SecurityCalls::ImportAccess);
    member_.board.Register(this, &SecurityCalls::ResetAdmin, {.name = kResetAdmin, .place = Place::kMetadataLeader});
    Here(&SecurityCalls::GetAuth);
    Here(&SecurityCalls::ListPage<v1::ListUsersRequest, v1::ListUsersResponse>);
    Here(&SecurityCalls::ListPage<v1::ListGrantsRequest, v1::ListGrantsResponse>);
    Here(&SecurityCalls::ListPage<v1::ListQuotasRequest, v1::ListQuotasResponse>);
    Here(&SecurityCalls::CheckAccess);
    Here(&SecurityCalls::ExportAccess);
    if (!context.options.admin_reset.empty()) reset_at_ = 0;
  }

  void Tick() override {
    if (reset_at_ > member_.time.now()) return;
    reset_at_ = raft::kNever;
    const Caller self{.principal = "", .address = "", .deadline = member_.time.clock().Now() + limits::kPeerCallTimeout};
    member_.board.Begin(0, kResetAdmin, context_.options.admin_reset, self,
                        [this](const Result<std::string>& answer) { OnAdminReset(answer.status()); });
  }

 private:
  void AtLeader(auto serve) { member_.board.Register(this, serve, {.place = Place::kMetadataLeader}); }
  void Here(auto serve) { member_.board.Register(this, serve, {.look = Look::kMonotonic}); }

  // --- Changes

  void Submit(PendingCall call, const metadata::ChangeAccess& change, const Respond& respond = nullptr) {
    context_.decisions.Submit(change, [this, call, respond](const metadata::Answer& answer) {
      if (!answer.status.ok()) return call.Fail(answer.status);
      RespondWhenSpread(member_, call, answer.version, respond ? respond(member_.image()) : std::string());
    });
  }

  template <typename Response, typename Request>
  Respond WithWarnings(PendingCall call, const Request& request) const {
    return [request, caller = call.principal()](const metadata::Image& image) {
      Response response;
      for (const std::string& warning : security::WarningsOf(image, request, caller)) response.add_warnings(warning);
      return response.SerializeAsString();
    };
  }

  template <typename Request>
  void Change(PendingCall call, const Request& request) {
    Submit(call, security::ChangeOf(request));
  }

  template <typename Request, typename Response>
  void ChangeWithWarnings(PendingCall call, const Request& request) {
    Submit(call, security::ChangeOf(request), WithWarnings<Response>(call, request));
  }

  template <typename Request, typename Response>
  void ChangeWithPassword(PendingCall call, const Request& request) {
    const Respond respond = WithWarnings<Response>(call, request);
    if (!request.scram_credentials().empty()) {
      if (request.password().empty())
        return Submit(call, security::ChangeOf(request, security::NewPasswordKeys(context_.options.secrets)), respond);
      return call.Fail(InvalidField("password", "and scram_credentials exclude each other"));
    }
    if (request.password().empty()) return Submit(call, security::ChangeOf(request, std::nullopt), respond);
    if (Status status = security::CheckPassword(request.password()); !status.ok()) return call.Fail(status);
    if (deriving_ >= security::limits::kLoginsWaitingMax) {
      return call.Fail(Status(Reason::kOverloaded, "too many password changes are pending; retry shortly"));
    }
    ++deriving_;
    context_.passwords.Post([this, call, request, respond, keys = security::NewPasswordKeys(context_.options.secrets)] {
      Derived(call, security::ChangeOf(request, security::DeriveKeys(request.password(), keys)), respond);
    });
  }
  // Not on the executor.
  void Derived(PendingCall call, const metadata::ChangeAccess& change, const Respond& respond) {
    member_.executor.Post([this, call, change, respond] {
      --deriving_;
      Submit(call, change, respond);
    });
  }

  void UpdateAuth(PendingCall call, const v1::UpdateAuthRequest& request) { Submit(call, security::ChangeOf(request, call.principal())); }

  void CreateApiKey(PendingCall call, const v1::CreateApiKeyRequest& request) {
    const security::NewKey key = security::MakeKey(request.user(), context_.options.secrets);
    v1::CreateApiKeyResponse response;
    response.set_key_id(key.kept.key_id());
    response.set_key(key.text);
    Submit(call, security::ChangeOf(request, key.kept), [response](const metadata::Image&) { return response.SerializeAsString(); });
  }

  void ImportAccess(PendingCall call, const v1::ImportAccessRequest& request) {
    const Result<security::AccessImport> parsed = security::ParseAccessImport(request, context_.options.secrets);
    if (!parsed.ok()) return call.Fail(parsed.status());
    // The response describes the image that the change was decided on.
    const auto response = std::make_shared<v1::ImportAccessResponse>();
    const auto decide = [wanted = *parsed, caller = call.user(), response](
                            const metadata::Image& image, const metadata::Context&) -> Result<std::vector<metadata::Record>> {
      FLOTILLA_ASSIGN_OR_RETURN(security::ImportPlan plan, security::PlanAccessImport(wanted, caller, image));
      *response = std::move(plan.response);
      return std::move(plan.records);
    };
    Submit(call, {.decide = decide}, [response](const metadata::Image&) { return response->SerializeAsString(); });
  }

  void ResetAdmin(PendingCall call, const internal::v1::AdminReset& reset) {
    security::HashedKey key;
    key.set_key_id(reset.key_id());
    key.set_hash(reset.hash());
    Submit(call, security::AdminReset(key));
  }

  void OnAdminReset(const Status& status) {
    if (!status.ok()) {
      LOG_EVERY_N(WARNING, 60) << "event=admin_not_reset_yet reason=\"" << status << '"';
      reset_at_ = member_.time.In(std::chrono::seconds(1));
      return;
    }
    LOG(WARNING) << "event=admin_reset user=" << security::kFirstAdministrator;
    context_.options.on_admin_reset();
    v1::AuditEvent event;
    event.set_kind(v1::AUDIT_KIND_CHANGE);
    event.set_user(std::string(security::kNode));
    event.set_call("flotillad/reset-admin");
    event.set_outcome("OK");
    context_.gate.audit().Add(std::move(event));
  }

  // --- Reads

  void GetAuth(PendingCall call, const v1::GetAuthRequest& /*request*/) {
    const metadata::record::AccessSettings& kept = security::SettingsOf(member_.image());
    v1::GetAuthResponse response;
    v1::AuthSettings& settings = *response.mutable_settings();
    settings.set_mode(static_cast<v1::AuthMode>(kept.mode()));
    settings.set_token_lifetime_ms(kept.token_lifetime_ms());
    settings.set_audit_retention_ms(kept.audit_retention_ms());
    *settings.mutable_certificate_rules() = kept.certificate_rules();
    for (const std::string& name : security::Administrators(member_.image())) response.add_administrators(name);
    for (const security::Provider& provider : kept.providers()) *response.add_providers() = security::DescribeProvider(provider);
    call.RespondWith(response);
  }

  Reply<v1::CheckAccessResponse> CheckAccess(PendingCall call, const v1::CheckAccessRequest& request) {
    if (!request.batch().empty()) return CheckBatch(request, call.principal());
    FLOTILLA_ASSIGN_OR_RETURN(const security::SubjectGrant wanted, security::GrantOf(request.wanted()));
    if (security::FindUser(member_.image(), request.user()) == nullptr) return security::NoSuchUser(request.user());
    const security::Need need = security::NeedOf(wanted);
    v1::CheckAccessResponse response;
    const std::string principal = request.user() == call.user() ? call.principal() : request.user();
    response.set_allowed(security::Judge(member_.image(), principal, need).allowed);
    response.set_explanation(security::Explain(member_.image(), principal, need, call.principal()));
    return response;
  }

  Result<v1::CheckAccessResponse> CheckBatch(const v1::CheckAccessRequest& request, const std::string& caller) const {
    const metadata::Image& image = member_.image();
    FLOTILLA_RETURN_IF_ERROR(metadata::CheckLevel("batch", feature::kKafkaAcls.level, image));
    FLOTILLA_RETURN_IF_ERROR(security::CheckCount(static_cast<size_t>(request.batch_size()), limits::kRequestItemsMax, "checks"));
    const bool own = request.user().empty() || request.user() == security::UserOf(caller);
    if (!request.user().empty() && security::FindUser(image, request.user()) == nullptr) return security::NoSuchUser(request.user());
    const bool unchecked = request.user().empty() && security::ModeOf(image) != security::Mode::kOn;
    v1::CheckAccessResponse response;
    for (const v1::Grant& wanted : request.batch()) {
      FLOTILLA_ASSIGN_OR_RETURN(const security::SubjectGrant grant, security::GrantOf(wanted));
      response.add_batch_allowed(unchecked || security::Judge(image, own ? caller : request.user(), security::NeedOf(grant)).allowed);
    }
    return response;
  }

  // A stale export would restore a revoked key in the other cluster.
  void ExportAccess(PendingCall call, const v1::ExportAccessRequest& request) {
    member_.board.SyncMetadata([this, call, request](const Status& synced) { synced.ok() ? Export(call, request) : call.Fail(synced); });
  }

  void Export(PendingCall call, const v1::ExportAccessRequest& request) {
    const Caller* caller = call.caller();
    if (caller == nullptr) return;
    const metadata::Image& image = member_.image();
    if (const Status level = metadata::CheckLevel("ExportAccess", feature::kAccessExport.level, image); !level.ok()) {
      return call.Fail(level);
    }
    if (std::exchange(fingerprint_version_, image.version) != image.version) fingerprint_ = security::AccessFingerprint(image);
    Result<v1::ExportAccessResponse> response = v1::ExportAccessResponse();
    if (request.known_fingerprint() != fingerprint_) response = *ListPage<v1::ExportAccessRequest, v1::ExportAccessResponse>(call, request);
    if (!response.ok()) return call.Fail(response.status());
    response->set_fingerprint(fingerprint_);
    if (!response->subjects().empty()) AuditExport(*caller, *response);
    call.RespondWith(*response);
  }

  void AuditExport(const Caller& caller, const v1::ExportAccessResponse& response) {
    v1::AuditEvent event;
    event.set_kind(v1::AUDIT_KIND_CHANGE);
    event.set_user(std::string(security::UserOf(caller.principal)));
    event.set_address(std::string(security::HostOf(caller.address)));
    event.set_call("SecurityService/ExportAccess");
    event.set_detail(std::to_string(response.subjects_size()) + " subjects, " + Quoted(response.subjects(0).subject()) + " to " +
                     Quoted(response.subjects().rbegin()->subject()));
    event.set_outcome("OK");
    context_.gate.audit().Add(std::move(event));
  }

  template <typename Request, typename Response>
  Reply<Response> ListPage(PendingCall call, const Request& request) {
    FLOTILLA_ASSIGN_OR_RETURN(const Page page, PageOf(request.page_size(), request.page_token()));
    Response response;
    size_t rows = 0;
    size_t bytes = 0;
    member_.image().subjects.ForEachFrom(page.after, [&](const std::string& name, const metadata::Shared<Subject>& subject) {
      if (name == page.after || !AddRow(call, request, *subject, &response)) return true;
      bytes += subject->ByteSizeLong();
      if (++rows < page.size && bytes < kPageBytes) return true;
      response.set_next_page_token(TokenAfter(name));
      return false;
    });
    return response;
  }

  // The AddRow overloads return false if the subject does not belong in the list.
  bool AddRow(PendingCall call, const v1::ListUsersRequest& /*request*/, const Subject& subject, v1::ListUsersResponse* response) const {
    if (!security::IsUser(subject.name())) return false;
    if (!security::Sees(member_.image(), call.principal(), security::Kind::kUser, subject.name())) return false;
    v1::User& user = *response->add_users();
    user.set_name(subject.name());
    for (const std::string& role : subject.roles()) user.add_roles(role.substr(security::kRolePrefix.size()));
    user.set_password_set(subject.has_password());
    *user.mutable_scram_credentials() = security::DescribeScramCredentials(subject);
    for (const security::HashedKey& kept : subject.keys()) {
      v1::ApiKey& key = *user.add_keys();
      key.set_key_id(kept.key_id());
      key.set_create_time_ms(kept.created_at_ms());
    }
    user.set_create_time_ms(subject.created_at_ms());
    return true;
  }

  bool AddRow(PendingCall /*call*/, const v1::ListGrantsRequest& request, const Subject& subject, v1::ListGrantsResponse* response) const {
    const Subject* user = security::FindUser(member_.image(), request.subject());
    const bool inherited = user != nullptr && security::Inherits(*user, subject.name());
    if (subject.grants().empty() || !(request.subject().empty() || request.subject() == subject.name() || inherited)) return false;
    v1::SubjectGrants& row = *response->add_subjects();
    row.set_subject(subject.name());
    for (const security::SubjectGrant& grant : subject.grants()) {
      *row.add_grants() = security::DescribeGrant(grant);
      if (security::IsDangling(member_.image(), grant)) *row.add_dangling_grants() = security::DescribeGrant(grant);
    }
    return true;
  }

  static bool AddRow(PendingCall /*call*/, const v1::ListQuotasRequest& /*request*/, const Subject& subject,
                     v1::ListQuotasResponse* response) {
    if (subject.limits().empty()) return false;
    v1::UserQuota& row = *response->add_quotas();
    row.set_user(subject.name());
    *row.mutable_quota() = security::DescribeQuota(subject);
    return true;
  }

  static bool AddRow(PendingCall /*call*/, const v1::ExportAccessRequest& /*request*/, const Subject& subject,
                     v1::ExportAccessResponse* response) {
    if (!security::IsConfigured(subject)) return false;
    *response->add_subjects() = security::ExportSubject(subject);
    return true;
  }

  const AccessContext context_;
  const MemberContext member_;
  size_t deriving_ = 0;  // new passwords whose keys are being derived
  raft::Tick reset_at_ = raft::kNever;
  std::string fingerprint_;  // of the subjects in the image of `fingerprint_version_`
  LogIndex fingerprint_version_;
};

}  // namespace

std::unique_ptr<CallService> MakeSecurityCalls(const AccessContext& context) { return std::make_unique<SecurityCalls>(context); }

}  // namespace flotilla::broker
