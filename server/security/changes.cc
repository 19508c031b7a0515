#include "server/security/changes.h"

#include <algorithm>
#include <functional>
#include <utility>
#include <vector>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/metadata/replay.h"
#include "server/metadata/request_memory.h"
#include "server/metadata/topic_rules.h"
#include "server/security/hashed_passwords.h"
#include "server/security/identity.h"
#include "server/security/impersonation.h"
#include "server/security/limits.h"
#include "server/security/providers.h"

namespace flotilla::security {
namespace {

using metadata::ChangeAccess;
using metadata::Context;
using metadata::Image;
using metadata::RecordOf;
using Records = std::vector<metadata::Record>;
using Texts = google::protobuf::RepeatedPtrField<std::string>;
// Changes a copy of a subject.
using Edit = std::function<Status(const Image& image, const Context& context, Subject* subject)>;

// Nodes that do not support the action must never find it in the metadata log.
Status CheckImpersonationGrant(const v1::Grant& grant, const Image& image) {
  if (grant.action() != v1::ACTION_IMPERSONATE) return {};
  if (grant.kind() != v1::RESOURCE_KIND_USER) return WrongField("kind", "only a user can be impersonated; grant it on user:NAME");
  return CheckImpersonationSupported(image);
}

template <typename Request>
ChangeAccess Once(const Request& request, decltype(ChangeAccess::decide) decide) {
  ChangeAccess change{};
  change.decide = std::move(decide);
  change.tag.request_id = request.request_id();
  change.fingerprint = metadata::Fingerprint(request.GetTypeName()).Add(request.SerializeAsString()).value();
  return change;
}

enum class Whom : uint8_t { kLocalUser, kUserOrEverybody, kAnySubject };

Result<Subject> CopyOf(const Image& image, const std::string& name, Whom whom) {
  const bool role = name.starts_with(kRolePrefix);
  if ((whom == Whom::kLocalUser && !IsUser(name)) || (whom != Whom::kAnySubject && role)) return NoSuchUser(name);
  if (whom == Whom::kLocalUser && !ProviderNameOf(name).empty()) {
    return WrongField("user", Quoted(name) + " is a provider's user: it has no password or API key, and its roles come from its groups");
  }
  if (const Subject* found = FindSubject(image, name)) return *found;
  // A provider's user can get grants before its first login.
  if (IsUser(name) && FindProvider(image, ProviderNameOf(name)) == nullptr) return NoSuchUser(name);
  if (IsUser(name)) FLOTILLA_RETURN_IF_ERROR(CheckUserName(name, "subject"));
  if (role) FLOTILLA_RETURN_IF_ERROR(CheckName(name.substr(kRolePrefix.size()), "subject"));
  FLOTILLA_RETURN_IF_ERROR(CheckCount(image.subjects.size() + 1, limits::kSubjectsMax, "users and roles"));
  Subject subject;
  subject.set_name(name);
  return subject;
}

decltype(ChangeAccess::decide) Editing(const std::string& name, Whom whom, const Edit& edit, bool force = false) {
  return [name, whom, edit, force](const Image& image, const Context& context) -> Result<Records> {
    FLOTILLA_ASSIGN_OR_RETURN(Subject subject, CopyOf(image, name, whom));
    FLOTILLA_RETURN_IF_ERROR(edit(image, context, &subject));
    Records records = RecordsOf(image, std::move(subject));
    if (force) return records;
    return UnlessLockingOut(image, std::move(records));
  };
}

std::string RoleName(const std::string& role) { return role.starts_with(kRolePrefix) ? role : std::string(kRolePrefix) + role; }

Status AddRoles(const Image& image, const Texts& roles, Subject* user) {
  for (const std::string& role : roles) {
    const std::string name = RoleName(role);
    if (FindSubject(image, name) == nullptr) {
      return Refuse(Refusal::kGrantNotFound, Quoted(name) + " has no grants, so there is no such role; `flotilla acl grant` makes it");
    }
    if (std::count(user->roles().begin(), user->roles().end(), name) == 0) user->add_roles(name);
    FLOTILLA_RETURN_IF_ERROR(CheckCount(static_cast<size_t>(user->roles_size()), limits::kRolesMax, "roles of one user"));
  }
  return {};
}

Status RemoveRoles(const Texts& roles, Subject* user) {
  for (const std::string& role : roles) {
    const auto at = std::find(user->roles().begin(), user->roles().end(), RoleName(role));
    if (at == user->roles().end()) return Refuse(Refusal::kGrantNotFound, "user " + Quoted(user->name()) + " has no role " + Quoted(role));
    user->mutable_roles()->erase(at);
  }
  return {};
}

Status SetPassword(const std::optional<PasswordKeys>& password, const ScramCredentials& credentials, const Image& image, Subject* user) {
  if (!password) return {};
  if (!credentials.empty()) return ApplyScramCredentials(credentials, password->token_key(), image, user);
  *user->mutable_password() = *password;
  DropUnsupportedKeys(image, user);
  return {};
}

Status CheckKafkaOperation(const v1::Grant& grant) {
  if (!grant.kafka()) {
    return grant.action() <= v1::ACTION_IMPERSONATE ? Status()
                                                    : WrongField("action", v1::Action_Name(grant.action()) + " exists only in a Kafka ACL");
  }
  const v1::ResourceKind kind = grant.kind();
  const bool in_kafka = kind != v1::RESOURCE_KIND_USER && kind != v1::RESOURCE_KIND_PATH && kind != v1::RESOURCE_KIND_QUEUE;
  if (in_kafka && grant.action() != v1::ACTION_IMPERSONATE) return {};
  return WrongField("kafka", "a Kafka ACL has one of Kafka's operations, on a topic, a group, a transactional id or the cluster");
}

auto FindGrant(const Subject& subject, const SubjectGrant& grant) {
  return std::find_if(subject.grants().begin(), subject.grants().end(),
                      [&grant](const SubjectGrant& other) { return KeyOf(other) == KeyOf(grant); });
}

auto FindKey(const Subject& user, const std::string& id) {
  return std::find_if(user.keys().begin(), user.keys().end(), [&id](const HashedKey& key) { return key.key_id() == id; });
}

Status CheckGrantCount(int count) {
  if (count == 0) return WrongField("grants", "no grant is named; name at least one");
  return CheckCount(static_cast<size_t>(count), limits::kGrantsMax, "grants of one subject");
}

Status CheckMillis(const std::string& field, int64_t value, int64_t min, int64_t max) {
  if (value == 0 || (min <= value && value <= max)) return {};
  return InvalidField(field, "is " + std::to_string(value) + "; use " + std::to_string(min) + " to " + std::to_string(max));
}

Status CheckSettings(const v1::AuthSettings& wanted) {
  if (!v1::AuthMode_IsValid(wanted.mode())) return WrongField("mode", "mode " + std::to_string(wanted.mode()) + " is not known");
  FLOTILLA_RETURN_IF_ERROR(
      CheckMillis("token_lifetime_ms", wanted.token_lifetime_ms(), limits::kTokenLifetimeMsMin, limits::kTokenLifetimeMsMax));
  FLOTILLA_RETURN_IF_ERROR(CheckMillis("audit_retention_ms", wanted.audit_retention_ms(), limits::kDayMs, limits::kAuditRetentionMsMax));
  for (const std::string& rule : wanted.certificate_rules()) FLOTILLA_RETURN_IF_ERROR(CheckCertificateRule(rule));
  return CheckCount(static_cast<size_t>(wanted.certificate_rules_size()), limits::kCertificateRulesMax, "certificate rules");
}

// The fields of a Quota have the numbers 1 to 4, in the order of Subject.limits.
const google::protobuf::FieldDescriptor* QuotaField(int index) { return v1::Quota::descriptor()->FindFieldByNumber(index + 1); }

}  // namespace

Status CheckCount(size_t count, size_t limit, const std::string& what) {
  if (count <= limit) return {};
  return Status(Reason::kLimitExceeded, std::to_string(count) + " " + what + "; the limit is " + std::to_string(limit))
      .With("limit", limit)
      .With("value", count);
}

Status CheckBytes(const std::string& field, const std::string& bytes, size_t min, size_t max) {
  if (min <= bytes.size() && bytes.size() <= max) return {};
  return InvalidField(field, "has " + std::to_string(bytes.size()) + " bytes; use " + (min == max ? "" : std::to_string(min) + " to ") +
                                 std::to_string(max));
}

Status CheckName(std::string_view name, const std::string& field) {
  if (IsValidName(name)) return {};
  return WrongField(field, Quoted(name) + " cannot be the name of a user or role; use 1 to " + std::to_string(limits::kNameBytesMax) +
                               " letters, digits, '.', '_', '-' and '@'");
}

Status CheckUserName(std::string_view name, const std::string& field) {
  if (ProviderNameOf(name).empty()) return CheckName(name, field);
  if (IsValidUserName(name) && !name.ends_with('/')) return {};
  return WrongField(field, Quoted(name) + " cannot be the name of a provider's user; `flotilla auth explain-token` shows the name");
}

metadata::Record Removal(const std::string& name) {
  metadata::Record out;
  out.mutable_subject_removed()->set_name(name);
  return out;
}

bool IsConfigured(const Subject& subject) {
  return (IsUser(subject.name()) && ProviderNameOf(subject.name()).empty()) || !subject.grants().empty() || !subject.limits().empty();
}

Records RecordsOf(const Image& image, Subject subject) {
  if (IsConfigured(subject) || subject.has_login()) return {RecordOf(std::move(subject))};
  return image.subjects.Contains(subject.name()) ? Records{Removal(subject.name())} : Records{};
}

Result<Records> UnlessLockingOut(const Image& image, Records records) {
  if (ModeOf(image) != Mode::kOn) return records;
  metadata::ImageBuilder builder(image, metadata::RecordSource::kLog);
  for (const metadata::Record& record : records) FLOTILLA_RETURN_IF_ERROR(builder.Apply(record));
  if (!Administrators(**builder.Finish(image.version)).empty() || Administrators(image).empty()) return records;
  return Refuse(Refusal::kNoAdministrator, "nobody could administer the cluster after that; make another administrator first");
}

Status ApplyQuota(const v1::Quota& quota, Subject* subject) {
  subject->mutable_limits()->Resize(kLimits, kNotSet);
  for (int i = 0; i < kLimits; ++i) {
    const google::protobuf::FieldDescriptor* field = QuotaField(i);
    if (!v1::Quota::GetReflection()->HasField(quota, field)) continue;
    const int64_t value = v1::Quota::GetReflection()->GetInt64(quota, field);
    if (value < kNotSet) return WrongField(field->name(), field->name() + " is " + std::to_string(value) + "; use a limit, 0 or -1");
    subject->set_limits(i, value);
  }
  if (std::count(subject->limits().begin(), subject->limits().end(), kNotSet) == kLimits) subject->clear_limits();
  return {};
}

ChangeAccess ChangeOf(const v1::UpdateAuthRequest& request, const std::string& caller) {
  return Once(request, [wanted = request.settings(), caller](const Image& image, const Context&) -> Result<Records> {
    FLOTILLA_RETURN_IF_ERROR(CheckSettings(wanted));
    if (wanted.mode() == v1::AUTH_MODE_ON && !IsAdministrator(image, caller)) {
      return Refuse(Refusal::kNoAdministrator, "the caller, " + Quoted(UserOf(caller)) +
                                                   ", is no administrator and would be locked out; make one with `flotilla user create "
                                                   "admin --admin --key`, and retry with that key");
    }
    metadata::record::AccessSettings settings = SettingsOf(image);
    if (wanted.mode() != v1::AUTH_MODE_UNSPECIFIED) settings.set_mode(static_cast<uint32_t>(wanted.mode()));
    if (wanted.token_lifetime_ms() != 0) settings.set_token_lifetime_ms(wanted.token_lifetime_ms());
    if (wanted.audit_retention_ms() != 0) settings.set_audit_retention_ms(wanted.audit_retention_ms());
    if (!wanted.certificate_rules().empty()) *settings.mutable_certificate_rules() = wanted.certificate_rules();
    Records records{RecordOf(settings)};
    if (const metadata::Topic* audit = image.FindTopic(metadata::kSystemNamespace, metadata::kAuditTopic)) {
      metadata::record::ConfigChanged& change = *records.emplace_back().mutable_config_changed();
      change.set_topic_id(std::string(audit->id.bytes()));
      change.set_config_version(audit->config_version + 1);
      metadata::record::ConfigEntry& entry = *change.add_set();
      entry.set_name("retention_ms");
      entry.set_value(std::to_string(settings.audit_retention_ms()));
    }
    return records;
  });
}

ChangeAccess ChangeOf(v1::CreateUserRequest request, const std::optional<PasswordKeys>& password) {
  request.clear_password();
  return Once(request, [request, password](const Image& image, const Context& context) -> Result<Records> {
    FLOTILLA_RETURN_IF_ERROR(CheckName(request.user(), "user"));
    if (FindUser(image, request.user()) != nullptr) {
      return Refuse(Refusal::kUserExists, "user " + Quoted(request.user()) + " exists; choose another name").With("user", request.user());
    }
    FLOTILLA_RETURN_IF_ERROR(CheckCount(image.subjects.size() + 1, limits::kSubjectsMax, "users and roles"));
    Subject user;
    user.set_name(request.user());
    user.set_created_at_ms(context.now_ms);
    FLOTILLA_RETURN_IF_ERROR(SetPassword(password, request.scram_credentials(), image, &user));
    FLOTILLA_RETURN_IF_ERROR(AddRoles(image, request.roles(), &user));
    return Records{RecordOf(std::move(user))};
  });
}

ChangeAccess ChangeOf(v1::UpdateUserRequest request, const std::optional<PasswordKeys>& password) {
  if (request.has_password()) request.set_password("");
  const Edit edit = [request, password](const Image& image, const Context&, Subject* user) {
    if (request.has_password()) user->clear_password();
    FLOTILLA_RETURN_IF_ERROR(SetPassword(password, request.scram_credentials(), image, user));
    FLOTILLA_RETURN_IF_ERROR(RemoveRoles(request.old_roles(), user));
    return AddRoles(image, request.new_roles(), user);
  };
  return Once(request, Editing(request.user(), Whom::kLocalUser, edit));
}

ChangeAccess ChangeOf(const v1::DeleteUserRequest& request) {
  return Once(request, [name = request.user()](const Image& image, const Context&) -> Result<Records> {
    if (FindUser(image, name) == nullptr) return NoSuchUser(name);
    return UnlessLockingOut(image, {Removal(name)});
  });
}

ChangeAccess ChangeOf(const v1::DeleteProviderRequest& request) {
  return Once(request, [name = request.name()](const Image& image, const Context&) { return DecideProviderDeletion(image, name); });
}

ChangeAccess ChangeOf(const v1::CreateApiKeyRequest& request, const HashedKey& key) {
  const Edit edit = [key](const Image&, const Context& context, Subject* user) {
    (*user->add_keys() = key).set_created_at_ms(context.now_ms);
    return CheckCount(static_cast<size_t>(user->keys_size()), limits::kKeysMax, "keys of one user");
  };
  return {.decide = Editing(request.user(), Whom::kLocalUser, edit)};
}

ChangeAccess ChangeOf(const v1::DeleteApiKeyRequest& request) {
  const Edit edit = [id = request.key_id()](const Image&, const Context&, Subject* user) {
    const auto at = FindKey(*user, id);
    if (at == user->keys().end()) {
      return Refuse(Refusal::kApiKeyNotFound,
                    "user " + Quoted(user->name()) + " has no key with that id; `flotilla user list` shows the ids")
          .With("user", user->name());
    }
    user->mutable_keys()->erase(at);
    return Status();
  };
  return Once(request, Editing(request.user(), Whom::kLocalUser, edit));
}

ChangeAccess ChangeOf(const v1::AddGrantsRequest& request) {
  const Edit edit = [request](const Image& image, const Context&, Subject* subject) {
    FLOTILLA_RETURN_IF_ERROR(CheckGrantCount(request.grants_size()));
    for (const v1::Grant& wanted : request.grants()) {
      FLOTILLA_ASSIGN_OR_RETURN(const SubjectGrant grant, GrantOf(wanted));
      FLOTILLA_RETURN_IF_ERROR(CheckImpersonationGrant(wanted, image));
      FLOTILLA_RETURN_IF_ERROR(CheckGrantSupported(grant, image));
      if (FindGrant(*subject, grant) == subject->grants().end()) *subject->add_grants() = grant;
    }
    return CheckGrantCount(subject->grants_size());
  };
  return Once(request, Editing(request.subject(), Whom::kAnySubject, edit, request.force()));
}

ChangeAccess ChangeOf(const v1::RemoveGrantsRequest& request) {
  const Edit edit = [request](const Image&, const Context&, Subject* subject) {
    FLOTILLA_RETURN_IF_ERROR(CheckGrantCount(request.grants_size()));
    for (const v1::Grant& wanted : request.grants()) {
      FLOTILLA_ASSIGN_OR_RETURN(const SubjectGrant grant, GrantOf(wanted));
      const auto at = FindGrant(*subject, grant);
      if (at == subject->grants().end()) {
        return Refuse(Refusal::kGrantNotFound, std::string("no grant ") + (grant.deny() ? "forbids " : "allows ") +
                                                   Quoted(subject->name()) + " in these words to " + Describe(NeedOf(grant)) +
                                                   "; see `flotilla acl list`");
      }
      subject->mutable_grants()->erase(at);
    }
    return Status();
  };
  return Once(request, Editing(request.subject(), Whom::kAnySubject, edit));
}

ChangeAccess ChangeOf(const v1::SetQuotaRequest& request) {
  const Edit edit = [quota = request.quota()](const Image&, const Context&, Subject* subject) { return ApplyQuota(quota, subject); };
  return Once(request, Editing(request.user(), Whom::kUserOrEverybody, edit));
}

ChangeAccess AdminReset(const HashedKey& key) {
  return {.decide = [key](const Image& image, const Context& context) -> Result<Records> {
    const Subject* before = FindUser(image, kFirstAdministrator);
    if (before != nullptr && FindKey(*before, key.key_id()) != before->keys().end()) return Records{};
    Subject admin;
    admin.set_name(std::string(kFirstAdministrator));
    admin.set_created_at_ms(context.now_ms);
    (*admin.add_keys() = key).set_created_at_ms(context.now_ms);
    SubjectGrant everything;
    everything.set_action(v1::ACTION_ADMIN);
    everything.set_kind(v1::RESOURCE_KIND_CLUSTER);
    *admin.add_grants() = everything;
    everything.set_deny(true);
    Records records;
    if (const Subject* everybody = FindSubject(image, kEverybody)) {
      Subject freed = *everybody;
      if (const auto at = FindGrant(freed, everything); at != freed.grants().end()) freed.mutable_grants()->erase(at);
      records = RecordsOf(image, std::move(freed));
    }
    records.push_back(RecordOf(std::move(admin)));
    return records;
  }};
}

Status CheckGrantSupported(const SubjectGrant& grant, const Image& image) {
  if (grant.kafka()) return metadata::CheckLevel("a Kafka ACL", feature::kKafkaAcls.level, image);
  const auto kind = static_cast<v1::ResourceKind>(grant.kind());
  if (kind == v1::RESOURCE_KIND_QUEUE) return metadata::CheckLevel("a grant on a queue", feature::kQueues.level, image);
  if (kind != v1::RESOURCE_KIND_TRANSACTIONAL_ID) return {};
  return metadata::CheckLevel("a grant on a transactional id", feature::kTransactions.level, image);
}

Result<SubjectGrant> GrantOf(const v1::Grant& grant) {
  // A later version may narrow a grant by a new field. Without that field the grant would allow more than was meant.
  if (!v1::Grant::GetReflection()->GetUnknownFields(grant).empty())
    return WrongField("grants", "a grant has a field that is not known here");
  if (grant.action() == v1::ACTION_UNSPECIFIED || !v1::Action_IsValid(grant.action()))
    return WrongField("action", "a grant needs an action");
  if (grant.kind() == v1::RESOURCE_KIND_UNSPECIFIED || !v1::ResourceKind_IsValid(grant.kind())) {
    return WrongField("kind", "a grant needs a kind of resource");
  }
  FLOTILLA_RETURN_IF_ERROR(CheckKafkaOperation(grant));
  const std::string& name = grant.name();
  const bool cluster = grant.kind() == v1::RESOURCE_KIND_CLUSTER;
  if (cluster && !name.empty()) return WrongField("name", "the cluster has no name in a grant; leave out " + Quoted(name));
  if (!cluster && name.empty() && !grant.prefix()) return WrongField("name", "a grant needs a name; an empty prefix stands for all");
  FLOTILLA_RETURN_IF_ERROR(CheckCount(name.size(), limits::kResourceBytesMax, "bytes in the name of a resource"));
  // Denying a resource that cannot exist would silently protect nothing.
  if (!name.empty() && grant.kind() == v1::RESOURCE_KIND_TOPIC) FLOTILLA_RETURN_IF_ERROR(metadata::CheckTopicName(name));
  if (!name.empty() && grant.kind() == v1::RESOURCE_KIND_USER && !(grant.prefix() && IsValidUserName(name))) {
    FLOTILLA_RETURN_IF_ERROR(CheckUserName(name, "name"));
  }
  if (!name.empty() && grant.kind() == v1::RESOURCE_KIND_PATH && name.front() != '/') {
    return WrongField("name", "the path " + Quoted(name) + " does not begin with '/'");
  }
  SubjectGrant kept;
  kept.set_action(static_cast<uint32_t>(grant.action()));
  kept.set_kind(static_cast<uint32_t>(grant.kind()));
  kept.set_name(name);
  kept.set_prefix(grant.prefix() && !cluster);
  kept.set_deny(grant.deny());
  kept.set_kafka(grant.kafka());
  return kept;
}

v1::Grant DescribeGrant(const SubjectGrant& grant) {
  v1::Grant told;
  told.set_action(static_cast<v1::Action>(grant.action()));
  told.set_kind(static_cast<v1::ResourceKind>(grant.kind()));
  told.set_name(grant.name());
  told.set_prefix(grant.prefix());
  told.set_deny(grant.deny());
  told.set_kafka(grant.kafka());
  return told;
}

v1::Quota DescribeQuota(const Subject& subject) {
  v1::Quota quota;
  for (int i = 0; i < std::min(subject.limits_size(), kLimits); ++i) {
    if (subject.limits(i) != kNotSet) v1::Quota::GetReflection()->SetInt64(&quota, QuotaField(i), subject.limits(i));
  }
  return quota;
}

Status NoSuchUser(std::string_view name) {
  return Refuse(Refusal::kUserNotFound, "there is no user " + Quoted(name) + "; `flotilla user list` lists the users");
}

static_assert(static_cast<int>(Action::kClusterAction) == v1::ACTION_CLUSTER_ACTION &&
              static_cast<int>(Kind::kTransactionalId) == v1::RESOURCE_KIND_TRANSACTIONAL_ID &&
              static_cast<int>(Kind::kQueue) == v1::RESOURCE_KIND_QUEUE && static_cast<int>(Mode::kOn) == v1::AUTH_MODE_ON);

}  // namespace flotilla::security
