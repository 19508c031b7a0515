// Decides whether a provider's token is accepted, and as which user. Pure, and as slow as one signature.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "server/security/provider_users.h"

namespace flotilla::security {

struct ProviderToken {
  std::string jwt;
  // Of an authorization code: the token must have this nonce.
  std::string nonce = {};
  // Of a grant: the token must be from this provider.
  std::string provider = {};
  // Of a refresh token: the token must be of this user.
  std::string user = {};
};

struct TokenVerdict {
  // UNAUTHENTICATED, with the cause. Until the signature is verified it reveals nothing of the provider's settings but its name.
  Status status;
  std::vector<v1::TokenCheck> checks = {};
  // The token may pass once the keys of these providers are fetched again.
  std::vector<std::string> stale_providers = {};
  // Not empty: the token is accepted only because its provider predates a check.
  std::string warning = {};
  UserEnrollment login = {};
  int64_t expires_at_ms = 0;
};

TokenVerdict CheckProviderToken(const metadata::Image& image, const ProviderToken& token, int64_t now_ms);

}  // namespace flotilla::security
