// Which user a caller is. Pure.
#pragma once

#include <optional>
#include <string>
#include <string_view>

#include "flotilla/v1/security.pb.h"
#include "server/metadata/image.h"
#include "server/security/call_context.h"
#include "server/security/secrets.h"

namespace flotilla::security {

struct Identity {
  std::string user;                 // or kNode
  std::optional<Token> token = {};  // by which it is; whether that has ended is for who knows the time
};

// UNAUTHENTICATED, which does not tell whether a user exists.
Result<Identity> Identify(const metadata::Image& image, const CallInfo& call_info);

// INVALID_ARGUMENT: not "PART:PATTERN" with one "*".
Status CheckCertificateRule(std::string_view rule);
// NO_ADMINISTRATOR: the caller is `user` by its certificate, and would not be by the request's rules, with permissions in force.
Status CheckCallerStaysMapped(const metadata::Image& image, const CallInfo& call_info, std::string_view user,
                              const v1::UpdateAuthRequest& request);

// "10.0.0.7" of "ipv4:10.0.0.7:41234", "::1" of "ipv6:%5B::1%5D:41234"; anything else as it is.
std::string_view HostOf(std::string_view address);

}  // namespace flotilla::security
