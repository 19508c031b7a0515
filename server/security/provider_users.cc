#include "server/security/provider_users.h"

#include <algorithm>
#include <set>
#include <utility>

#include "server/errors/refusal.h"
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
  return Refuse(Refusal::kUnauthenticated, "user " + Quoted(login.user()) +
                                               " belongs to another subject (sub) of the provider; an administrator can free the name "
                                               "with `flotilla user delete`");
}

bool IsEnrolled(const Image& image, const UserEnrollment& login) {
  const Subject* user = FindUser(image, login.user());
  if (user == nullptr || TokenKeyOf(*user).empty() || !IsOfCurrentEpoch(image, login) || !CheckSubject(image, login).ok()) return false;
  return login.issued_at_ms() < user->login().issued_at_ms() || std::ranges::equal(user->roles(), login.roles());
}

bool IsLoginStale(const Subject& user, int64_t now_ms) { return user.login().login_at_ms() + limits::kDayMs < now_ms; }

Result<Records> DecideEnrollment(const Image& image, const UserEnrollment& login, const std::string& token_key, int64_t now_ms) {
  if (!IsOfCurrentEpoch(image, login)) return Status(Reason::kOverloaded, "the provider's settings have just changed; try again");
  FLOTILLA_RETURN_IF_ERROR(CheckSubject(image, login));
  const Subject* before = FindUser(image, login.user());
  const bool enrolled = IsEnrolled(image, login);
  if (enrolled && !IsLoginStale(*before, now_ms)) return Records();
  Subject user;
  if (before != nullptr) user = *before;
  else FLOTILLA_RETURN_IF_ERROR(CheckCount(image.subjects.size() + 1, limits::kSubjectsByLoginMax, "users and roles"));
  user.set_name(login.user());
  if (user.created_at_ms() == 0) user.set_created_at_ms(now_ms);
  metadata::record::ProviderLogin& stored = *user.mutable_login();
  stored.set_login_at_ms(now_ms);
  if (stored.token_key().empty()) stored.set_token_key(token_key);
  if (!enrolled && login.issued_at_ms() < stored.issued_at_ms()) {  // after a revocation
    KeepRoles({login.roles().begin(), login.roles().end()}, &user);
  } else if (!enrolled) {
    stored.set_subject(login.subject());
    stored.set_issued_at_ms(login.issued_at_ms());
    *user.mutable_roles() = login.roles();
  }
  return Records{metadata::RecordOf(std::move(user))};
}

// The user stays, with the roles that it may get again, so that its calls in flight fail with UNAUTHENTICATED and are retried.
Records RevokeLogins(const Image& image, const Provider& provider, const std::function<bool(const Subject&)>& affected) {
  std::set<std::string> possible;
  for (const auto& rule : provider.role_rules()) possible.insert(std::string(kRolePrefix) + rule.role());
  Records records;
  for (const Subject* user : UsersOf(image, provider.name())) {
    if (!user->has_login() || !affected(*user)) continue;
    Subject revoked = *user;
    revoked.mutable_login()->clear_token_key();
    KeepRoles(possible, &revoked);
    records.push_back(metadata::RecordOf(std::move(revoked)));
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
    idle.mutable_login()->clear_token_key();
    records.push_back(metadata::RecordOf(std::move(idle)));
  });
  return records;
}

}  // namespace flotilla::security
