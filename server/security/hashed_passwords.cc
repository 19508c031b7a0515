#include "server/security/hashed_passwords.h"

#include <set>

#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/security/changes.h"
#include "server/security/limits.h"

namespace flotilla::security {
namespace {

// Checks the salt and the iteration count of a ScramCredential or an ExportedPassword.
template <typename Credential>
Result<PasswordKeys> ParametersOf(const std::string& field, const Credential& credential) {
  FLOTILLA_RETURN_IF_ERROR(CheckBytes(field + ".salt", credential.salt(), 1, limits::kImportedSaltBytesMax));
  if (credential.iterations() < limits::kImportedIterationsMin || credential.iterations() > limits::kImportedIterationsMax) {
    return InvalidField(field + ".iterations", "is " + std::to_string(credential.iterations()) + "; use " +
                                                   std::to_string(limits::kImportedIterationsMin) + " to " +
                                                   std::to_string(limits::kImportedIterationsMax));
  }
  PasswordKeys keys;
  keys.set_salt(credential.salt());
  keys.set_iterations(static_cast<uint32_t>(credential.iterations()));
  return keys;
}

Result<PasswordKeys> KeysOfCredential(tls::Hash hash, const v1::ScramCredential& credential) {
  if (credential.salted_password().empty()) return PasswordKeys();
  const size_t bytes = tls::DigestBytes(hash);
  FLOTILLA_RETURN_IF_ERROR(CheckBytes("scram_credentials.salted_password", credential.salted_password(), bytes, bytes));
  FLOTILLA_ASSIGN_OR_RETURN(const PasswordKeys parameters, ParametersOf("scram_credentials", credential));
  return WithSaltedPassword(hash, credential.salted_password(), parameters);
}

Status ImportKeys(tls::Hash hash, const std::string& field, const v1::ExportedPassword& exported, Subject* user) {
  const size_t bytes = tls::DigestBytes(hash);
  FLOTILLA_RETURN_IF_ERROR(CheckBytes(field + ".stored_key", exported.stored_key(), bytes, bytes));
  FLOTILLA_RETURN_IF_ERROR(CheckBytes(field + ".server_key", exported.server_key(), bytes, bytes));
  FLOTILLA_ASSIGN_OR_RETURN(PasswordKeys keys, ParametersOf(field, exported));
  keys.set_stored_key(exported.stored_key());
  keys.set_server_key(exported.server_key());
  SetKeysFor(hash, keys, user->mutable_password());
  return {};
}

void ExportKeys(const PasswordKeys& keys, v1::ExportedPassword* exported) {
  exported->set_salt(keys.salt());
  exported->set_iterations(static_cast<int32_t>(keys.iterations()));
  exported->set_stored_key(keys.stored_key());
  exported->set_server_key(keys.server_key());
}

}  // namespace

Result<tls::Hash> HashOf(v1::ScramMechanism mechanism) {
  if (mechanism == v1::SCRAM_MECHANISM_SHA_256) return tls::Hash::kSha256;
  if (mechanism == v1::SCRAM_MECHANISM_SHA_512) return tls::Hash::kSha512;
  return InvalidField("mechanism", std::to_string(mechanism) + " is not known; use SHA_256 or SHA_512");
}

Status ApplyScramCredentials(const ScramCredentials& credentials, const std::string& token_key, const metadata::Image& image,
                             Subject* user) {
  FLOTILLA_RETURN_IF_ERROR(metadata::CheckLevel("a SCRAM credential", feature::kScramCredentials.level, image));
  std::set<tls::Hash> seen;
  for (const v1::ScramCredential& credential : credentials) {
    FLOTILLA_ASSIGN_OR_RETURN(const tls::Hash hash, HashOf(credential.mechanism()));
    if (!seen.insert(hash).second) return InvalidField("scram_credentials", "name a mechanism twice; name each once");
    FLOTILLA_ASSIGN_OR_RETURN(const PasswordKeys keys, KeysOfCredential(hash, credential));
    SetKeysFor(hash, keys, user->mutable_password());
  }
  user->mutable_password()->set_token_key(token_key);
  if (DescribeScramCredentials(*user).empty()) user->clear_password();
  return {};
}

ScramCredentials DescribeScramCredentials(const Subject& user) {
  ScramCredentials credentials;
  for (const v1::ScramMechanism mechanism : {v1::SCRAM_MECHANISM_SHA_256, v1::SCRAM_MECHANISM_SHA_512}) {
    const PasswordKeys* keys = KeysFor(*HashOf(mechanism), user.password());
    if (keys == nullptr) continue;
    v1::ScramCredential& credential = *credentials.Add();
    credential.set_mechanism(mechanism);
    credential.set_iterations(static_cast<int32_t>(keys->iterations()));
  }
  return credentials;
}

Status ImportPassword(const v1::ExportedSubject& exported, const SecretSource& secrets, Subject* user) {
  if (exported.has_password()) FLOTILLA_RETURN_IF_ERROR(ImportKeys(tls::Hash::kSha256, "password", exported.password(), user));
  if (exported.has_password_sha512()) {
    FLOTILLA_RETURN_IF_ERROR(ImportKeys(tls::Hash::kSha512, "password_sha512", exported.password_sha512(), user));
  }
  if (user->has_password()) user->mutable_password()->set_token_key(NewPasswordKeys(secrets).token_key());
  return {};
}

void ExportPassword(const Subject& user, v1::ExportedSubject* exported) {
  if (const PasswordKeys* keys = KeysFor(tls::Hash::kSha256, user.password())) ExportKeys(*keys, exported->mutable_password());
  if (const PasswordKeys* keys = KeysFor(tls::Hash::kSha512, user.password())) ExportKeys(*keys, exported->mutable_password_sha512());
}

void DropUnsupportedKeys(const metadata::Image& image, Subject* user) {
  if (!user->password().has_sha512() || image.feature_level() >= feature::kScramCredentials.level) return;
  user->mutable_password()->clear_sha512();
  if (DescribeScramCredentials(*user).empty()) user->clear_password();
}

}  // namespace flotilla::security
