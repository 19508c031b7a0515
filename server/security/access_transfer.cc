#include "server/security/access_transfer.h"

#include <set>
#include <utility>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/security/changes.h"
#include "server/security/hashed_passwords.h"
#include "server/security/limits.h"
#include "server/security/providers.h"
#include "storage/base/base64.h"
#include "storage/tls/digests.h"

namespace flotilla::security {
namespace {

constexpr size_t kImportedHashBytes = 32;

Status CheckSubjectName(const std::string& name, const std::string& field) {
  if (name == kEverybody) return {};
  return IsUser(name) ? CheckUserName(name, field) : CheckName(name.substr(kRolePrefix.size()), field);
}

Status ImportUserFields(const v1::ExportedSubject& exported, const SecretSource& secrets, Subject* user) {
  FLOTILLA_RETURN_IF_ERROR(CheckCount(static_cast<size_t>(exported.roles_size()), limits::kRolesMax, "roles of one user"));
  FLOTILLA_RETURN_IF_ERROR(CheckCount(static_cast<size_t>(exported.keys_size()), limits::kKeysMax, "keys of one user"));
  for (const std::string& role : exported.roles()) {
    FLOTILLA_RETURN_IF_ERROR(CheckName(role, "roles"));
    user->add_roles(std::string(kRolePrefix) + role);
  }
  for (const v1::ExportedApiKey& key : exported.keys()) {
    FLOTILLA_RETURN_IF_ERROR(CheckBytes("keys.key_id", key.key_id(), 1, limits::kCredentialIdBytesMax));
    FLOTILLA_RETURN_IF_ERROR(CheckBytes("keys.hash", key.hash(), kImportedHashBytes, kImportedHashBytes));
    HashedKey& hashed = *user->add_keys();
    hashed.set_key_id(key.key_id());
    hashed.set_hash(key.hash());
    hashed.set_created_at_ms(key.create_time_ms());
  }
  user->set_created_at_ms(exported.create_time_ms());
  return ImportPassword(exported, secrets, user);
}

Result<Subject> ImportSubject(const v1::ExportedSubject& exported, const SecretSource& secrets) {
  const std::string& name = exported.subject();
  FLOTILLA_RETURN_IF_ERROR(CheckSubjectName(name, "subject"));
  FLOTILLA_RETURN_IF_ERROR(CheckCount(static_cast<size_t>(exported.grants_size()), limits::kGrantsMax, "grants of one subject"));
  Subject subject;
  subject.set_name(name);
  for (const v1::Grant& wanted : exported.grants()) {
    FLOTILLA_ASSIGN_OR_RETURN(SubjectGrant grant, GrantOf(wanted));
    *subject.add_grants() = std::move(grant);
  }
  FLOTILLA_RETURN_IF_ERROR(ApplyQuota(exported.quota(), &subject));
  if (name.starts_with(kRolePrefix) && !subject.limits().empty()) return InvalidField("quota", "is set for the role " + Quoted(name));
  if (IsUser(name) && ProviderNameOf(name).empty()) {
    FLOTILLA_RETURN_IF_ERROR(ImportUserFields(exported, secrets, &subject));
  } else if (exported.has_password() || exported.has_password_sha512() || !exported.keys().empty() || !exported.roles().empty()) {
    return InvalidField("subject", Quoted(name) + " is not a local user, so it has no password, keys or roles");
  }
  if (!ProviderNameOf(name).empty() && !exported.provider_subject().empty()) {
    FLOTILLA_RETURN_IF_ERROR(CheckBytes("provider_subject", exported.provider_subject(), 1, limits::kProviderSettingBytesMax));
    subject.mutable_login()->set_subject(exported.provider_subject());
  }
  return subject;
}

// The serialized content of a subject, without its origin.
std::string ContentOf(const Subject& subject) {
  v1::ExportedSubject exported = ExportSubject(subject);
  exported.clear_origin_cluster_id();
  return exported.SerializeAsString();
}

// Tokens stay valid unless the password changes.
void KeepTokenKey(const Subject& existing, Subject* imported) {
  if (!existing.has_password() || !imported->has_password()) return;
  PasswordKeys same = imported->password();
  same.set_token_key(existing.password().token_key());
  if (same.SerializeAsString() == existing.password().SerializeAsString()) *imported->mutable_password() = std::move(same);
}

// So do those of a provider's user, unless its name passes to another subject.
void KeepLogin(const Subject& existing, Subject* imported) {
  if (!existing.has_login() || (imported->has_login() && imported->login().subject() != existing.login().subject())) return;
  *imported->mutable_login() = existing.login();
  *imported->mutable_roles() = existing.roles();
}

void PlanSubjectImport(Subject subject, const AccessImport& request, const std::string& caller, const metadata::Image& image,
                       ImportPlan* plan) {
  const std::string name = subject.name();
  DropUnsupportedKeys(image, &subject);
  if (const Subject* existing = FindSubject(image, name); existing != nullptr) {
    KeepLogin(*existing, &subject);
    const bool differs = ContentOf(*existing) != ContentOf(subject);
    if (name == caller || request.keep_existing) {
      if (differs) plan->response.add_skipped_subjects(name);
      return;
    }
    // An equal subject gets the new origin too, so that its deletion there is followed.
    if (!differs && existing->origin_cluster_id() == request.origin_cluster_id) return;
    KeepTokenKey(*existing, &subject);
  } else if (name == caller) {  // a certificate may name a user that does not exist
    return plan->response.add_skipped_subjects(name);
  }
  subject.set_origin_cluster_id(request.origin_cluster_id);
  for (metadata::Record& record : RecordsOf(image, std::move(subject))) {
    plan->records.push_back(std::move(record));
    plan->response.add_changed_subjects(name);
  }
}

Status CheckSubjectCountAfter(const std::vector<metadata::Record>& records, const metadata::Image& image) {
  size_t count = image.subjects.size();
  for (const metadata::Record& record : records) {
    if (record.has_subject_removed()) --count;
    if (record.has_subject_changed() && !image.subjects.Contains(record.subject_changed().name())) ++count;
  }
  return CheckCount(count, limits::kSubjectsMax, "users and roles");
}

}  // namespace

v1::ExportedSubject ExportSubject(const Subject& subject) {
  v1::ExportedSubject exported;
  exported.set_subject(subject.name());
  for (const SubjectGrant& grant : subject.grants()) *exported.add_grants() = DescribeGrant(grant);
  if (!subject.limits().empty()) *exported.mutable_quota() = DescribeQuota(subject);
  exported.set_origin_cluster_id(subject.origin_cluster_id());
  exported.set_provider_subject(subject.login().subject());
  if (!ProviderNameOf(subject.name()).empty()) return exported;
  for (const std::string& role : subject.roles()) exported.add_roles(role.substr(kRolePrefix.size()));
  ExportPassword(subject, &exported);
  for (const HashedKey& hashed : subject.keys()) {
    v1::ExportedApiKey& key = *exported.add_keys();
    key.set_key_id(hashed.key_id());
    key.set_hash(hashed.hash());
    key.set_create_time_ms(hashed.created_at_ms());
  }
  exported.set_create_time_ms(subject.created_at_ms());
  return exported;
}

std::string AccessFingerprint(const metadata::Image& image) {
  std::string hashes;
  image.subjects.ForEach([&hashes](const std::string&, const metadata::Shared<Subject>& subject) {
    if (IsConfigured(*subject)) hashes += tls::Sha256(ExportSubject(*subject).SerializeAsString());
  });
  return ToBase64(tls::Sha256(hashes));
}

Result<AccessImport> ParseAccessImport(const v1::ImportAccessRequest& request, const SecretSource& secrets) {
  FLOTILLA_RETURN_IF_ERROR(CheckBytes("origin_cluster_id", request.origin_cluster_id(), 1, limits::kOriginClusterIdBytesMax));
  const size_t count = static_cast<size_t>(request.subjects_size()) + static_cast<size_t>(request.deleted_subjects_size());
  FLOTILLA_RETURN_IF_ERROR(CheckCount(count, limits::kImportSubjectsMax, "subjects in one import"));
  FLOTILLA_RETURN_IF_ERROR(CheckCount(request.ByteSizeLong(), limits::kImportBytesMax, "bytes in one import"));
  AccessImport parsed{.origin_cluster_id = request.origin_cluster_id(), .keep_existing = request.keep_existing()};
  std::set<std::string> names;
  for (const v1::ExportedSubject& exported : request.subjects()) {
    Result<Subject> subject = ImportSubject(exported, secrets);
    if (!subject.ok()) return subject.status().With("subject", exported.subject().substr(0, limits::kNameBytesMax));
    names.insert(exported.subject());
    parsed.subjects.push_back(*std::move(subject));
  }
  for (const std::string& name : request.deleted_subjects()) {
    FLOTILLA_RETURN_IF_ERROR(CheckSubjectName(name, "deleted_subjects"));
    names.insert(name);
    parsed.deleted_subjects.push_back(name);
  }
  if (names.size() != count) return InvalidField("subjects", "and deleted_subjects name a subject twice; name each once");
  return parsed;
}

Result<ImportPlan> PlanAccessImport(const AccessImport& request, const std::string& caller, const metadata::Image& image) {
  FLOTILLA_RETURN_IF_ERROR(metadata::CheckLevel("ImportAccess", feature::kAccessExport.level, image));
  for (const Subject& subject : request.subjects) {
    if (!ProviderNameOf(subject.name()).empty()) FLOTILLA_RETURN_IF_ERROR(CheckProviderSupported(image, {}));
    for (const SubjectGrant& grant : subject.grants()) FLOTILLA_RETURN_IF_ERROR(CheckGrantSupported(grant, image));
  }
  ImportPlan plan;
  for (const Subject& subject : request.subjects) PlanSubjectImport(subject, request, caller, image, &plan);
  for (const std::string& name : request.deleted_subjects) {
    const Subject* existing = FindSubject(image, name);
    if (existing == nullptr) continue;
    if (name == caller || request.keep_existing || existing->origin_cluster_id() != request.origin_cluster_id) {
      plan.response.add_skipped_subjects(name);
      continue;
    }
    plan.records.push_back(Removal(name));
    plan.response.add_changed_subjects(name);
  }
  FLOTILLA_RETURN_IF_ERROR(CheckSubjectCountAfter(plan.records, image));
  FLOTILLA_ASSIGN_OR_RETURN(std::vector<metadata::Record> records, UnlessLockingOut(image, std::move(plan.records)));
  plan.records = std::move(records);
  return plan;
}

}  // namespace flotilla::security
