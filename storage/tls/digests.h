// Hashes and random bytes, for passwords, keys and tokens. Results are raw bytes. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <string>
#include <string_view>

namespace flotilla::tls {

std::string Sha256(std::string_view bytes);
std::string HmacSha256(std::string_view key, std::string_view bytes);
// PBKDF2 with HMAC-SHA-256, 32 bytes. Slow on purpose: about a millisecond for each thousand iterations.
std::string StretchPassword(std::string_view password, std::string_view salt, uint32_t iterations);
// Constant-time comparison.
bool SameSecret(std::string_view a, std::string_view b);
// Cryptographically secure random bytes.
std::string SecretBytes(size_t count);

}  // namespace flotilla::tls
