// Authentication: maps a caller's credentials to a user. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "server/metadata/image.h"
#include "server/security/call_context.h"
#include "server/security/secrets.h"

namespace flotilla::security {

struct Identity {
  std::string principal;            // or kNode
  std::optional<Token> token = {};  // set if the caller used a token; its expiry is not checked here
};

// UNAUTHENTICATED, which does not reveal whether a user exists.
Result<Identity> Identify(const metadata::Image& image, const CallInfo& call_info);
// Applies the certificate rules to the names of a verified certificate. Null: they find no user, or the certificate is a node's.
const metadata::record::Subject* UserOfCertificate(const metadata::Image& image, const std::vector<std::string>& names);

// INVALID_ARGUMENT: not "PART:PATTERN" with one "*".
Status CheckCertificateRule(std::string_view rule);
// NO_ADMINISTRATOR: access control is on, and the request's rules would no longer map the caller's certificate to `user`.
Status CheckCallerStaysMapped(const metadata::Image& image, const CallInfo& call_info, std::string_view user,
                              const v1::UpdateAuthRequest& request);

// "10.0.0.7" of "ipv4:10.0.0.7:41234", "::1" of "ipv6:%5B::1%5D:41234"; anything else as it is.
std::string_view HostOf(std::string_view address);

}  // namespace flotilla::security
