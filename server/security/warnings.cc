#include "server/security/warnings.h"

#include <algorithm>
#include <functional>

#include "server/errors/refusal.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::security {
namespace {

using metadata::Image;
using Warnings = std::vector<std::string>;

// The grants on exactly this user for which `counts` holds, as `"bob" may alter user "x"`.
std::vector<std::string> GrantsOnUser(const Image& image, const std::string& user, const std::function<bool(const SubjectGrant&)>& counts) {
  std::vector<std::string> found;
  image.subjects.ForEach([&](const std::string& name, const metadata::Shared<Subject>& subject) {
    for (const SubjectGrant& grant : subject->grants()) {
      if (static_cast<Kind>(grant.kind()) != Kind::kUser || grant.prefix() || grant.name() != user || !counts(grant)) continue;
      found.push_back(Quoted(name) + (grant.deny() ? " may not " : " may ") + Describe(NeedOf(grant)));
    }
  });
  return found;
}

std::string GrantList(const Image& image, const std::vector<std::string>& grants, std::string_view caller) {
  if (ModeOf(image) == Mode::kOn && !IsAdministrator(image, caller)) return "an administrator sees them with `flotilla acl list`";
  return metadata::NamesOf(grants) + "; `flotilla acl revoke` removes them";
}

// The quoted names of the users that the grants of `subject` apply to, and for which `counts` holds.
std::vector<std::string> UsersUnder(const Image& image, std::string_view subject, const std::function<bool(const std::string&)>& counts) {
  std::vector<std::string> users;
  image.subjects.ForEach([&](const std::string& name, const metadata::Shared<Subject>& user) {
    if (IsUser(name) && Inherits(*user, subject) && counts(name)) users.push_back(Quoted(name));
  });
  return users;
}

// Health and the calls about nodes may name any topic, so one hidden topic denies all these calls.
Warnings ClusterViewWarnings(const Image& image, std::string_view subject) {
  const std::vector<std::string> users = UsersUnder(image, subject, [&image](const std::string& user) {
    const Verdict topics = Judge(image, user, {.action = Action::kDescribe, .kind = Kind::kTopic, .extent = Extent::kAll});
    return !topics.allowed && topics.grant != nullptr && Judge(image, user, {.action = Action::kDescribe, .kind = Kind::kCluster}).allowed;
  });
  if (users.empty()) return {};
  return {"a denial that hides a topic takes `cluster health`, `node list`, `node drain` and the other node commands from " +
          metadata::NamesOf(users) +
          ", because they need describe on all topics; deny read or write instead, or deny it to other users only"};
}

bool AffectsClusterView(const v1::Grant& grant) {
  if (!grant.deny()) return grant.kind() == v1::RESOURCE_KIND_CLUSTER;
  return grant.kind() == v1::RESOURCE_KIND_TOPIC && (grant.action() == v1::ACTION_DESCRIBE || grant.action() == v1::ACTION_ADMIN);
}

}  // namespace

Warnings WarningsOf(const Image& image, const v1::CreateUserRequest& request, std::string_view caller) {
  Warnings warnings = request.roles().empty() ? Warnings() : ClusterViewWarnings(image, request.user());
  const std::vector<std::string> grants = GrantsOnUser(image, request.user(), [](const SubjectGrant& grant) {
    return !grant.deny() && (grant.action() == v1::ACTION_ALTER || grant.action() == v1::ACTION_ADMIN);
  });
  if (!grants.empty()) {
    warnings.push_back("existing grants let others set the password and keys of the new user: " + GrantList(image, grants, caller));
  }
  return warnings;
}

Warnings WarningsOf(const Image& image, const v1::UpdateUserRequest& request, std::string_view /*caller*/) {
  return request.new_roles().empty() ? Warnings() : ClusterViewWarnings(image, request.user());
}

Warnings WarningsOf(const Image& image, const v1::DeleteUserRequest& request, std::string_view caller) {
  if (!ProviderNameOf(request.user()).empty()) return {"the user can log in again as long as its provider issues tokens for it"};
  Warnings warnings{"a certificate of " + Quoted(request.user()) +
                    " stays valid, and would log in as a new user of this name; if there is one, revoke it with `flotilla cert revoke`"};
  const std::vector<std::string> grants = GrantsOnUser(image, request.user(), [](const SubjectGrant&) { return true; });
  if (!grants.empty()) {
    warnings.push_back("grants on the user remain, and would apply to a new user of this name: " + GrantList(image, grants, caller));
  }
  return warnings;
}

Warnings WarningsOf(const Image& image, const v1::AddGrantsRequest& request, std::string_view /*caller*/) {
  const auto& grants = request.grants();
  Warnings warnings;
  if (!IsUser(request.subject()) && std::any_of(grants.begin(), grants.end(), std::mem_fn(&v1::Grant::deny))) {
    const std::vector<std::string> administrators =
        UsersUnder(image, request.subject(), [&image](const std::string& user) { return IsAdministrator(image, user); });
    if (!administrators.empty()) warnings.push_back("the denial applies to administrators, too: " + metadata::NamesOf(administrators));
  }
  if (std::any_of(grants.begin(), grants.end(), AffectsClusterView)) {
    for (const std::string& warning : ClusterViewWarnings(image, request.subject())) warnings.push_back(warning);
  }
  return warnings;
}

bool IsDangling(const Image& image, const SubjectGrant& grant) {
  const auto kind = static_cast<Kind>(grant.kind());
  if (grant.prefix()) return false;
  if (kind == Kind::kTopic) return image.FindTopic(metadata::kDefaultNamespace, grant.name()) == nullptr;
  return kind == Kind::kUser && FindUser(image, grant.name()) == nullptr;
}

}  // namespace flotilla::security
