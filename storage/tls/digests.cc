#include "storage/tls/digests.h"

#include <glog/logging.h>
#include <openssl/crypto.h>
#include <openssl/evp.h>
#include <openssl/hmac.h>
#include <openssl/rand.h>
#include <openssl/sha.h>

namespace flotilla::tls {
namespace {

const unsigned char* In(std::string_view bytes) { return reinterpret_cast<const unsigned char*>(bytes.empty() ? "" : bytes.data()); }
unsigned char* Out(std::string& bytes) { return reinterpret_cast<unsigned char*>(bytes.data()); }

}  // namespace

std::string Sha256(std::string_view bytes) {
  std::string hash(SHA256_DIGEST_LENGTH, '\0');
  CHECK(SHA256(In(bytes), bytes.size(), Out(hash)) != nullptr);
  return hash;
}

std::string HmacSha256(std::string_view key, std::string_view bytes) {
  std::string mac(SHA256_DIGEST_LENGTH, '\0');
  CHECK(HMAC(EVP_sha256(), In(key), static_cast<int>(key.size()), In(bytes), bytes.size(), Out(mac), nullptr) != nullptr);
  return mac;
}

std::string StretchPassword(std::string_view password, std::string_view salt, uint32_t iterations) {
  std::string key(SHA256_DIGEST_LENGTH, '\0');
  CHECK_EQ(PKCS5_PBKDF2_HMAC(password.data(), static_cast<int>(password.size()), In(salt), static_cast<int>(salt.size()),
                             static_cast<int>(iterations), EVP_sha256(), static_cast<int>(key.size()), Out(key)),
           1);
  return key;
}

bool SameSecret(std::string_view a, std::string_view b) { return a.size() == b.size() && CRYPTO_memcmp(In(a), In(b), a.size()) == 0; }

std::string SecretBytes(size_t count) {
  std::string bytes(count, '\0');
  CHECK_EQ(RAND_bytes(Out(bytes), static_cast<int>(count)), 1);
  return bytes;
}

}  // namespace flotilla::tls
