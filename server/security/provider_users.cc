#include "server/security/provider_users.h"

#include <algorithm>
#include <map>
#include <set>
#include <utility>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/security/changes.h"
#include "server/security/limits.h"
#include "server/security/providers.h"

namespace flotilla::security {
namespace {

using metadata::Image;
using Records = std::vector<metadata::Record>;

void KeepRoles(const std::set<std::string>& kept, Subject* user) {
  auto& roles = *user->mutable_roles();
  roles.erase(std::remove_if(roles.begin(), roles.end(), [&kept](const std::string& role) { return !kept.contains(role); }), roles.end());
}

bool IsOfCurrentEpoch(const Image& image, const UserEnrollment& login) {
  const Provider* provider = FindProvider(image, ProviderNameOf(login.user()));
  return provider != nullptr && provider->epoch() == login.provider_epoch();
}

bool HasTokenRoles(const Image& image) { return image.feature_level() >= feature::kTokenRoles.level; }

bool HasNewestRoles(const Subject& user, const UserEnrollment& login) {
  return login.issued_at_ms() < user.login().issued_at_ms() || std::ranges::equal(user.roles(), login.roles());
}

// Positions never change while the key that signs them lasts.
void AddTokenRoles(const UserEnrollment& login, const std::string& token_key, metadata::record::ProviderLogin* stored) {
  for (const std::string& role : login.roles()) {
    if (std::ranges::count(stored->token_roles(), role) == 0) stored->add_token_roles(role);
  }
  if (static_cast<size_t>(stored->token_roles_size()) <= limits::kTokenRolesMax) return;
  stored->set_token_key(token_key);
  *stored->mutable_token_roles() = login.roles();
}

void EndSessions(Subject* user) {
  user->mutable_login()->clear_token_key();
  user->mutable_login()->clear_token_roles();
}

// Frees a row for a first login. Only users without grants and quotas are evicted, and their next login stores them again. Users without
// a mapped group come first, and then those of the provider that has the most, so that strangers evict each other.
Records Evictions(const Image& image) {
  if (image.subjects.size() < limits::kSubjectsByLoginMax) return {};
  std::map<std::pair<bool, std::string_view>, std::vector<const Subject*>> by_kind;
  for (const Provider& provider : SettingsOf(image).providers()) {
    const auto roles_of_all = std::ranges::count_if(provider.role_rules(), std::not_fn(NamesGroups));
    for (const Subject* user : UsersOf(image, provider.name())) {
      if (user->has_login() && !IsConfigured(*user)) by_kind[{user->roles_size() <= roles_of_all, provider.name()}].push_back(user);
    }
  }
  const auto kind = std::ranges::max_element(by_kind, {}, [](const auto& one) { return std::pair(one.first.first, one.second.size()); });
  if (kind == by_kind.end()) return {};
  std::vector<const Subject*>& users = kind->second;
  std::ranges::stable_sort(users, {}, [](const Subject* user) { return user->login().login_at_ms(); });
  users.resize(std::min(users.size(), image.subjects.size() - limits::kSubjectsByLoginMax + limits::kEvictedUsers));
  Records records;
  for (const Subject* user : users) records.push_back(Removal(user->name()));
  return records;
}

}  // namespace

std::vector<const Subject*> UsersOf(const Image& image, std::string_view provider) {
  std::vector<const Subject*> users;
  image.subjects.ForEach([&](const std::string& name, const metadata::Shared<Subject>& user) {
    if (ProviderNameOf(name) == provider) users.push_back(user.get());
  });
  return users;
}

Status CheckSubject(const Image& image, const UserEnrollment& login) {
  const Subject* user = FindUser(image, login.user());
  if (user == nullptr || !user->has_login() || user->login().subject() == login.subject()) return {};
  return Refuse(
      Refusal::kUnauthenticated,
      "user " + Quoted(login.user()) +
          " belongs to another subject (sub) of the provider; if one person has several, an administrator names a claim that they share "
          "with `flotilla auth provider add --identity-claim`; otherwise `flotilla user delete` frees the name, and deletes its grants");
}

bool IsEnrolled(const Image& image, const UserEnrollment& login) {
  const Subject* user = FindUser(image, login.user());
  if (user == nullptr || TokenKeyOf(*user).empty() || !IsOfCurrentEpoch(image, login) || !CheckSubject(image, login).ok()) return false;
  return HasTokenRoles(image) ? RolesOf(image, login).has_value() : HasNewestRoles(*user, login);
}

RoleSet RolesOf(const Image& image, const UserEnrollment& login) {
  if (!HasTokenRoles(image)) return std::nullopt;
  const auto& known = FindUser(image, login.user())->login().token_roles();
  uint64_t roles = 0;
  for (const std::string& role : login.roles()) {
    const auto found = std::ranges::find(known, role);
    if (found == known.end()) return std::nullopt;
    roles |= uint64_t{1} << static_cast<size_t>(found - known.begin());
  }
  return roles;
}

bool IsLoginStale(const Subject& user, const UserEnrollment& login, int64_t now_ms) {
  return user.login().login_at_ms() + limits::kDayMs < now_ms || !HasNewestRoles(user, login);
}

bool IsCrowded(const Image& image) {
  return !SettingsOf(image).providers().empty() && image.subjects.size() + limits::kEvictedUsers >= limits::kSubjectsByLoginMax;
}

Result<Records> DecideEnrollment(const Image& image, const UserEnrollment& login, const std::string& token_key, int64_t now_ms) {
  if (!IsOfCurrentEpoch(image, login)) return Status(Reason::kOverloaded, "the provider's settings have just changed; try again");
  FLOTILLA_RETURN_IF_ERROR(CheckSubject(image, login));
  const Subject* before = FindUser(image, login.user());
  if (IsEnrolled(image, login) && !IsLoginStale(*before, login, now_ms)) return Records();
  Records records = before == nullptr ? Evictions(image) : Records();
  // One eviction may not reach the limit, if an administrator has created many users since the last one.
  if (before == nullptr && records.empty()) {
    FLOTILLA_RETURN_IF_ERROR(CheckCount(image.subjects.size() + 1, limits::kSubjectsByLoginMax, "users and roles"));
  }
  Subject user = before == nullptr ? Subject() : *before;
  user.set_name(login.user());
  if (user.created_at_ms() == 0) user.set_created_at_ms(now_ms);
  metadata::record::ProviderLogin& stored = *user.mutable_login();
  stored.set_login_at_ms(now_ms);
  if (login.issued_at_ms() >= stored.issued_at_ms()) {
    stored.set_subject(login.subject());
    stored.set_issued_at_ms(login.issued_at_ms());
    *user.mutable_roles() = login.roles();
  } else if (stored.token_key().empty()) {  // after a revocation
    KeepRoles({login.roles().begin(), login.roles().end()}, &user);
  }
  if (stored.token_key().empty()) stored.set_token_key(token_key);
  if (HasTokenRoles(image)) AddTokenRoles(login, token_key, &stored);
  records.push_back(metadata::RecordOf(std::move(user)));
  return records;
}

// The user stays, with the roles that it may get again, so that its calls in flight fail with UNAUTHENTICATED and are retried.
Records RevokeLogins(const Image& image, const Provider& provider, const std::function<bool(const Subject&)>& affected) {
  std::set<std::string> possible;
  for (const auto& rule : provider.role_rules()) possible.insert(std::string(kRolePrefix) + rule.role());
  const bool crowded = IsCrowded(image);
  Records records;
  for (const Subject* user : UsersOf(image, provider.name())) {
    if (!user->has_login() || !affected(*user)) continue;
    if (crowded && !IsConfigured(*user)) {  // it may be one of the strangers that the change keeps out
      records.push_back(Removal(user->name()));
      continue;
    }
    Subject revoked = *user;
    EndSessions(&revoked);
    KeepRoles(possible, &revoked);
    records.push_back(metadata::RecordOf(std::move(revoked)));
  }
  return records;
}

Records ForgetLogins(const Image& image, std::string_view provider) {
  Records records;
  for (const Subject* user : UsersOf(image, provider)) {
    Subject unbound = *user;
    unbound.clear_login();
    unbound.clear_roles();
    std::ranges::move(RecordsOf(image, std::move(unbound)), std::back_inserter(records));
  }
  return records;
}

// A user with grants keeps its subject, so that nobody else gets them with its name.
Records ExpireLogins(const Image& image, int64_t now_ms) {
  Records records;
  image.subjects.ForEach([&](const std::string& name, const metadata::Shared<Subject>& user) {
    if (!user->has_login() || user->login().login_at_ms() + limits::kProviderUserIdleMs >= now_ms) return;
    if (!IsConfigured(*user)) return records.push_back(Removal(name));
    if (TokenKeyOf(*user).empty() && user->roles().empty()) return;
    Subject idle = *user;
    idle.clear_roles();
    EndSessions(&idle);
    records.push_back(metadata::RecordOf(std::move(idle)));
  });
  return records;
}

}  // namespace flotilla::security
