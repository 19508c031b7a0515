// Creates, hashes and verifies passwords, API keys and tokens. Pure.
//
//   key   = "flk_" id:8 secret:48 "_" user                     the numbers count hexadecimal digits
//   token = "flt_" session:32 until_ms:16 [roles:16] signature:64 "_" user
//
// A token is stored nowhere. Its signature is made with a key of the user, so every node can check it.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>

#include "server/metadata/records.h"
#include "storage/tls/digests.h"

namespace flotilla::security {

using metadata::record::HashedKey;
using metadata::record::PasswordKeys;

// Returns `count` cryptographically random bytes.
using SecretSource = std::function<std::string(size_t count)>;

// INVALID_ARGUMENT: too short or too long.
Status CheckPassword(std::string_view password);
// The random parts of a new password.
PasswordKeys NewPasswordKeys(const SecretSource& source);
// `keys` with the StoredKey and ServerKey of `password`, for both mechanisms. Slow.
PasswordKeys DeriveKeys(std::string_view password, PasswordKeys keys);
// `keys` with the StoredKey and ServerKey of a SaltedPassword.
PasswordKeys WithSaltedPassword(tls::Hash hash, std::string_view salted_password, PasswordKeys keys);
// The keys of one mechanism. Null: the password is not set for it.
const PasswordKeys* KeysFor(tls::Hash hash, const PasswordKeys& password);
// Replaces the keys of one mechanism. Empty `keys` delete them.
void SetKeysFor(tls::Hash hash, const PasswordKeys& keys, PasswordKeys* password);

// A password in plain text is verified by SCRAM-SHA-256, or by SCRAM-SHA-512 if there are no other keys. The first step is slow.
std::string DeriveStoredKey(std::string_view password, const PasswordKeys& keys);
bool HasStoredKey(const PasswordKeys& keys, std::string_view stored_key);

struct NewKey {
  std::string text;
  HashedKey kept;
};
NewKey MakeKey(std::string_view user, const SecretSource& source);

// The roles of a provider's token, as positions in ProviderLogin.token_roles. Absent: the user's stored roles apply.
using RoleSet = std::optional<uint64_t>;
// Its digits in a token or a credential id; none if it is absent. Invalid digits decode to a set that encodes differently.
std::string EncodeRoles(RoleSet roles);
RoleSet DecodeRoles(std::string_view digits);
// See permission.h.
std::string PrincipalOf(const metadata::record::Subject& user, RoleSet roles);

struct Token {
  std::string session;  // the same in all tokens that renew each other
  int64_t until_ms = 0;
  RoleSet roles = {};
};
std::string NewSession(const SecretSource& source);
std::string NewTokenKey(const SecretSource& source);
// Empty: the user has no password, and no login at a provider.
const std::string& TokenKeyOf(const metadata::record::Subject& user);
// `user` has a token key.
std::string SignToken(const Token& token, const metadata::record::Subject& user);

// The user that a key or token names, without verifying it. Empty: the text is neither.
std::string_view UserIn(std::string_view bearer);
// Returns null unless `bearer` is one of the user's API keys.
const HashedKey* KeyOf(std::string_view bearer, const metadata::record::Subject& user);
// Returns nullopt unless the token was signed with the user's current token key. Does not check expiry.
std::optional<Token> TokenOf(std::string_view bearer, const metadata::record::Subject& user);

}  // namespace flotilla::security
