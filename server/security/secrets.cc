#include "server/security/secrets.h"

#include <algorithm>
#include <charconv>

#include "server/errors/refusal.h"
#include "server/security/limits.h"
#include "server/security/permission.h"
#include "storage/base/text.h"
#include "storage/tls/digests.h"

namespace flotilla::security {
namespace {

constexpr std::string_view kKeyPrefix = "flk_";
constexpr std::string_view kTokenPrefix = "flt_";
constexpr std::string_view kDigits = "0123456789abcdef";
constexpr size_t kKeyIdDigits = 8;
constexpr size_t kKeySecretDigits = 48;
constexpr size_t kSessionDigits = 32;
constexpr size_t kTimeDigits = 16;
constexpr size_t kSignatureDigits = 64;
constexpr size_t kSaltBytes = 16;
constexpr size_t kTokenKeyBytes = 32;

std::string HexDigits(uint64_t number) {
  std::string text(kTimeDigits, '0');
  for (auto digit = text.rbegin(); digit != text.rend(); ++digit, number >>= 4U) *digit = kDigits[number & 0x0FU];
  return text;
}

PasswordKeys DeriveKeysFor(tls::Hash hash, std::string_view password, const PasswordKeys& keys) {
  return WithSaltedPassword(hash, tls::StretchPassword(hash, password, keys.salt(), keys.iterations()), keys);
}

bool HasOnlySha512(const PasswordKeys& keys) { return keys.stored_key().empty() && keys.has_sha512(); }

}  // namespace

Status CheckPassword(std::string_view password) {
  if (password.size() >= limits::kPasswordBytesMin && password.size() <= limits::kPasswordBytesMax) return {};
  return WrongField("password", "a password has " + std::to_string(limits::kPasswordBytesMin) + " to " +
                                    std::to_string(limits::kPasswordBytesMax) + " bytes; choose another one");
}

PasswordKeys NewPasswordKeys(const SecretSource& source) {
  PasswordKeys keys;
  keys.set_salt(source(kSaltBytes));
  keys.set_iterations(limits::kPasswordIterations);
  keys.set_token_key(NewTokenKey(source));
  return keys;
}

PasswordKeys DeriveKeys(std::string_view password, PasswordKeys keys) {
  for (const tls::Hash hash : {tls::Hash::kSha256, tls::Hash::kSha512}) SetKeysFor(hash, DeriveKeysFor(hash, password, keys), &keys);
  return keys;
}

// RFC 5802, section 3.
PasswordKeys WithSaltedPassword(tls::Hash hash, std::string_view salted_password, PasswordKeys keys) {
  keys.set_stored_key(tls::Digest(hash, tls::Hmac(hash, salted_password, "Client Key")));
  keys.set_server_key(tls::Hmac(hash, salted_password, "Server Key"));
  return keys;
}

const PasswordKeys* KeysFor(tls::Hash hash, const PasswordKeys& password) {
  const PasswordKeys& keys = hash == tls::Hash::kSha256 ? password : password.sha512();
  return keys.stored_key().empty() ? nullptr : &keys;
}

void SetKeysFor(tls::Hash hash, const PasswordKeys& keys, PasswordKeys* password) {
  PasswordKeys& own = hash == tls::Hash::kSha256 ? *password : *password->mutable_sha512();
  own.set_salt(keys.salt());
  own.set_iterations(keys.iterations());
  own.set_stored_key(keys.stored_key());
  own.set_server_key(keys.server_key());
  if (password->sha512().stored_key().empty()) password->clear_sha512();
}

std::string DeriveStoredKey(std::string_view password, const PasswordKeys& keys) {
  if (HasOnlySha512(keys)) return DeriveKeysFor(tls::Hash::kSha512, password, keys.sha512()).stored_key();
  return DeriveKeysFor(tls::Hash::kSha256, password, keys).stored_key();
}

bool HasStoredKey(const PasswordKeys& keys, std::string_view stored_key) {
  return tls::SameSecret(HasOnlySha512(keys) ? keys.sha512().stored_key() : keys.stored_key(), stored_key);
}

NewKey MakeKey(std::string_view user, const SecretSource& source) {
  NewKey key;
  key.kept.set_key_id(ToHex(source(kKeyIdDigits / 2)));
  key.text = std::string(kKeyPrefix) + key.kept.key_id() + ToHex(source(kKeySecretDigits / 2)) + "_" + std::string(user);
  key.kept.set_hash(tls::Sha256(key.text));
  return key;
}

std::string EncodeRoles(RoleSet roles) { return roles ? HexDigits(*roles) : ""; }

RoleSet DecodeRoles(std::string_view digits) {
  if (digits.empty()) return std::nullopt;
  uint64_t roles = 0;
  std::from_chars(digits.data(), digits.data() + digits.size(), roles, 16);
  return roles;
}

std::string PrincipalOf(const metadata::record::Subject& user, RoleSet roles) {
  if (!roles) return user.name();
  std::string principal = user.name();
  for (const std::string& role : user.login().token_roles()) {
    if ((*roles & 1U) != 0) principal += kPrincipalSeparator + role;
    *roles >>= 1U;
  }
  return principal == user.name() ? principal + kPrincipalSeparator : principal;
}

std::string NewSession(const SecretSource& source) { return ToHex(source(kSessionDigits / 2)); }

std::string NewTokenKey(const SecretSource& source) { return source(kTokenKeyBytes); }

const std::string& TokenKeyOf(const metadata::record::Subject& user) {
  return user.has_login() ? user.login().token_key() : user.password().token_key();
}

std::string SignToken(const Token& token, const metadata::record::Subject& user) {
  const std::string head =
      std::string(kTokenPrefix) + token.session + HexDigits(static_cast<uint64_t>(token.until_ms)) + EncodeRoles(token.roles);
  // The signature covers the names of the roles, so a node that lacks one of them refuses the token.
  return head + ToHex(tls::HmacSha256(TokenKeyOf(user), head + PrincipalOf(user, token.roles))) + "_" + user.name();
}

std::string_view UserIn(std::string_view bearer) {
  if (!bearer.starts_with(kKeyPrefix) && !bearer.starts_with(kTokenPrefix)) return {};
  const size_t separator = bearer.find('_', kKeyPrefix.size());
  return separator == std::string_view::npos ? std::string_view() : bearer.substr(separator + 1);
}

const HashedKey* KeyOf(std::string_view bearer, const metadata::record::Subject& user) {
  if (!bearer.starts_with(kKeyPrefix)) return nullptr;
  const std::string hash = tls::Sha256(bearer);
  const auto found =
      std::find_if(user.keys().begin(), user.keys().end(), [&hash](const HashedKey& key) { return tls::SameSecret(key.hash(), hash); });
  return found == user.keys().end() ? nullptr : &*found;
}

std::optional<Token> TokenOf(std::string_view bearer, const metadata::record::Subject& user) {
  constexpr size_t kTimeAt = kTokenPrefix.size() + kSessionDigits;
  constexpr size_t kRolesAt = kTimeAt + kTimeDigits;
  const size_t size_without_roles = kRolesAt + kSignatureDigits + 1 + user.name().size();
  if (TokenKeyOf(user).empty() || !bearer.starts_with(kTokenPrefix) || bearer.size() < size_without_roles) return std::nullopt;
  Token token{.session = std::string(bearer.substr(kTokenPrefix.size(), kSessionDigits)),
              .roles = DecodeRoles(bearer.substr(kRolesAt, bearer.size() - size_without_roles))};
  // Invalid digits produce a token that differs from the presented one.
  std::from_chars(bearer.data() + kTimeAt, bearer.data() + kTimeAt + kTimeDigits, token.until_ms, 16);
  if (!tls::SameSecret(SignToken(token, user), bearer)) return std::nullopt;
  return token;
}

}  // namespace flotilla::security
