// The users of identity providers. A login stores its user as a Subject, so that permissions and tokens work as for a local user. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/internal/v1/access.pb.h"
#include "server/security/permission.h"
#include "server/security/secrets.h"

namespace flotilla::security {

using internal::v1::UserEnrollment;

// Valid as long as the image.
std::vector<const Subject*> UsersOf(const metadata::Image& image, std::string_view provider);

// UNAUTHENTICATED: the user's name belongs to another subject of the provider.
Status CheckSubject(const metadata::Image& image, const UserEnrollment& login);
// Whether the stored user can get a token for this login.
bool IsEnrolled(const metadata::Image& image, const UserEnrollment& login);
// The roles for that token. Below feature::kTokenRoles they are absent, so all tokens have the roles of the newest one.
RoleSet RolesOf(const metadata::Image& image, const UserEnrollment& login);
// Whether the user's stored login is over a day old, or is older than `login` and has other roles.
bool IsLoginStale(const Subject& user, const UserEnrollment& login, int64_t now_ms);
// Whether first logins have begun, or are about to begin, to evict users.
bool IsCrowded(const metadata::Image& image);

// `token_key` is for a user that needs a new one. UNAUTHENTICATED, LIMIT_EXCEEDED; OVERLOADED if the provider has changed since the login.
Result<std::vector<metadata::Record>> DecideEnrollment(const metadata::Image& image, const UserEnrollment& login,
                                                       const std::string& token_key, int64_t now_ms);
// Ends the tokens of the affected users. `provider` has the new settings.
std::vector<metadata::Record> RevokeLogins(const metadata::Image& image, const metadata::record::Provider& provider,
                                           const std::function<bool(const Subject&)>& affected);
// Ends the tokens of all the provider's users, and forgets to whom their names belong. Grants and quotas stay.
std::vector<metadata::Record> ForgetLogins(const metadata::Image& image, std::string_view provider);
// Deletes the users of all providers that have long not logged in. Those with grants or a quota only lose their roles.
std::vector<metadata::Record> ExpireLogins(const metadata::Image& image, int64_t now_ms);

}  // namespace flotilla::security
