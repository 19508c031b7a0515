// The users of identity providers. A login stores its user as a Subject, so that permissions and tokens work as for a local user. Pure.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/internal/v1/access.pb.h"
#include "server/security/permission.h"

namespace flotilla::security {

using internal::v1::UserEnrollment;

// Valid as long as the image.
std::vector<const Subject*> UsersOf(const metadata::Image& image, std::string_view provider);

// UNAUTHENTICATED: the user's name belongs to another subject of the provider.
Status CheckSubject(const metadata::Image& image, const UserEnrollment& login);
// Whether the stored user can get a token for this login. A token never replaces the roles of a newer one.
bool IsEnrolled(const metadata::Image& image, const UserEnrollment& login);
// Whether the user's last login was recorded over a day ago.
bool IsLoginStale(const Subject& user, int64_t now_ms);

// `token_key` is for a user that has none. UNAUTHENTICATED, LIMIT_EXCEEDED; OVERLOADED if the provider has changed since the login.
Result<std::vector<metadata::Record>> DecideEnrollment(const metadata::Image& image, const UserEnrollment& login,
                                                       const std::string& token_key, int64_t now_ms);
// Ends the tokens of the affected users. `provider` has the new settings.
std::vector<metadata::Record> RevokeLogins(const metadata::Image& image, const metadata::record::Provider& provider,
                                           const std::function<bool(const Subject&)>& affected);
// Deletes the users of all providers that have long not logged in. Those with grants or a quota only lose their roles.
std::vector<metadata::Record> ExpireLogins(const metadata::Image& image, int64_t now_ms);

}  // namespace flotilla::security
