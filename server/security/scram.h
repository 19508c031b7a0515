// The server side of SCRAM-SHA-256 and SCRAM-SHA-512 (RFC 5802 and RFC 7677), without channel binding. Pure.
//
//   const Result<ClientFirst> first = ParseClientFirst(message);
//   const ScramExchange exchange(*first, ScramKeysOf(image, first->user, DecoySecret(image)), client_address);
//   exchange.ServerFirst(now_ms, secrets);                  // the first round
//   exchange.ServerFinal(server_first, *last, now_ms);      // the second round, at any node
//
// Nodes keep no state between the rounds. The server nonce is signed instead, so a recorded exchange is rejected from any other address
// and port, and after limits::kScramExchangeMsMax:
//
//   server nonce = base64(random:16 expiry_ms:8 signature:24)        the numbers count bytes
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/metadata/image.h"
#include "server/security/secrets.h"

namespace flotilla::security {

struct ClientFirst {
  std::string gs2_header;
  std::string bare;  // the message after the GS2 header
  // Escapes are not decoded, because no user's name has a ',' or '='.
  std::string user;
  std::string nonce;
};
// INVALID_ARGUMENT.
Result<ClientFirst> ParseClientFirst(std::string_view message);

struct ClientFinal {
  std::string without_proof;
  std::string channel_binding;
  std::string nonce;
  std::string proof;
};
// INVALID_ARGUMENT.
Result<ClientFinal> ParseClientFinal(std::string_view message, tls::Hash hash = tls::Hash::kSha256);

// A secret that is the same at every node. It changes with the password of the oldest user that has one. Scans all users.
std::string DecoySecret(const metadata::Image& image);
// The keys of the user's password. An unknown user, or one without a password for the mechanism, gets decoy keys: its salt looks real and
// does not change between logins, and no password matches.
PasswordKeys ScramKeysOf(const metadata::Image& image, std::string_view user, std::string_view decoy_secret,
                         tls::Hash hash = tls::Hash::kSha256);

class ScramExchange {
 public:
  ScramExchange(ClientFirst first, PasswordKeys keys, std::string client_address, tls::Hash hash = tls::Hash::kSha256);

  std::string ServerFirst(int64_t now_ms, const SecretSource& source) const;
  // Verifies the client's proof. UNAUTHENTICATED, with a message for the audit log that the client must not see.
  Result<std::string> ServerFinal(std::string_view server_first, const ClientFinal& last, int64_t now_ms) const;

 private:
  // `seed` is the server nonce without its signature.
  std::string NonceFor(const std::string& seed) const;
  std::string ServerFirstWith(const std::string& nonce) const;

  const ClientFirst first_;
  const PasswordKeys keys_;
  const std::string client_address_;
  const tls::Hash hash_;
};

}  // namespace flotilla::security
