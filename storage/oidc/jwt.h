// Signed JSON Web Tokens and key sets. José verifies the signatures; the claims are the caller's to check. Pure.
//
// Errors are INVALID_ARGUMENT, and quote no token.
#pragma once

#include <cstddef>
#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "storage/base/status.h"
#include "storage/oidc/json.h"

namespace flotilla::oidc {

// About 300 groups.
inline constexpr size_t kJwtBytesMax = size_t{16} << 10;

inline constexpr std::string_view kNoKeys = R"({"keys":[]})";

struct Jwt {
  Json header;
  Json claims;
  Json jws;  // its three parts, as José takes them

  // A claim that is a time, in milliseconds since 1970.
  std::optional<int64_t> TimeMs(std::string_view claim) const;
  // Dots in `path` lead into objects, unless they are part of a name.
  Json Claim(std::string_view path) const;
  // The claim, or the items of its list. The last part of `path` may name a member of each object in a list: "groups.name".
  std::vector<Json> Values(std::string_view path) const;
};

std::string ToBase64Url(std::string_view bytes);

// Verifies nothing.
Result<Jwt> ParseJwt(std::string_view token);
// Accepts only RSA and ECDSA signatures, and no key or URL in the header.
Status CheckHeader(const Jwt& jwt);

// Returns a key set with the public parts of the keys that can verify a token, in a stable order. It may be kNoKeys.
Result<std::string> UsableKeys(std::string_view key_set);
// The keys of such a set that fit the token's key id and algorithm.
std::vector<Json> KeysFor(const Jwt& jwt, std::string_view key_set);
bool IsSignedBy(const Jwt& jwt, const Json& key);

}  // namespace flotilla::oidc
