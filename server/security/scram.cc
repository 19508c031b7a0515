#include "server/security/scram.h"

#include <algorithm>
#include <optional>
#include <utility>

#include "server/errors/refusal.h"
#include "server/security/limits.h"
#include "server/security/permission.h"
#include "storage/base/base64.h"
#include "storage/base/coding.h"
#include "storage/tls/digests.h"

namespace flotilla::security {
namespace {

constexpr size_t kNonceRandomBytes = 16;
constexpr size_t kNonceSeedBytes = kNonceRandomBytes + sizeof(uint64_t);
constexpr size_t kNonceSignatureBytes = 24;
static_assert(kNonceSeedBytes % 3 == 0 && kNonceSignatureBytes % 3 == 0, "the nonce has no padding");
constexpr size_t kNonceSeedDigits = kNonceSeedBytes / 3 * 4;

Status InvalidScram(const std::string& field, const std::string& problem) {
  return WrongField(field, "the SCRAM message " + field + " " + problem);
}

Status ScramTooLong(const std::string& field) {
  return InvalidScram(field, "has more than " + std::to_string(limits::kScramMessageBytesMax) + " bytes");
}

// Removes the next attribute and its comma from `rest`, and returns the value. Returns nullopt if the attribute lacks `prefix`.
std::optional<std::string_view> TakeAttribute(std::string_view prefix, std::string_view* rest) {
  const std::string_view attribute = rest->substr(0, rest->find(','));
  rest->remove_prefix(std::min(rest->size(), attribute.size() + 1));
  return attribute.starts_with(prefix) ? std::optional(attribute.substr(prefix.size())) : std::nullopt;
}

bool IsClientNonce(std::string_view nonce) {
  const bool printable = std::all_of(nonce.begin(), nonce.end(), [](char c) { return c >= '!' && c <= '~'; });
  return printable && !nonce.empty() && nonce.size() <= limits::kScramNonceBytesMax;
}

std::string ClientKeyOf(std::string proof, std::string_view client_signature) {
  std::transform(proof.begin(), proof.end(), client_signature.begin(), proof.begin(),
                 [](char a, char b) { return static_cast<char>(static_cast<unsigned char>(a) ^ static_cast<unsigned char>(b)); });
  return proof;
}

}  // namespace

// RFC 5802, section 7. Optional extensions are ignored.
Result<ClientFirst> ParseClientFirst(std::string_view message) {
  const std::string field = "client_first";
  if (message.size() > limits::kScramMessageBytesMax) return ScramTooLong(field);
  if (message.starts_with("p=")) return InvalidScram(field, "requires channel binding, which is not supported");
  if (!message.starts_with("n,") && !message.starts_with("y,")) return InvalidScram(field, "has no GS2 header");
  std::string_view rest = message.substr(2);
  const bool has_authorization_id = !rest.starts_with(',');
  const std::optional<std::string_view> authorization_id = TakeAttribute("a=", &rest);
  const std::string_view bare = rest;
  const std::optional<std::string_view> user = TakeAttribute("n=", &rest);
  const std::optional<std::string_view> nonce = TakeAttribute("r=", &rest);
  if (!user || user->empty() || !nonce) return InvalidScram(field, "does not continue with n=USER,r=NONCE");
  if (has_authorization_id && authorization_id != user) return InvalidScram(field, "has an authorization identity other than its user");
  if (!IsClientNonce(*nonce)) {
    return InvalidScram(field, "needs a nonce of 1 to " + std::to_string(limits::kScramNonceBytesMax) + " printable characters");
  }
  return ClientFirst{.gs2_header = std::string(message.substr(0, message.size() - bare.size())),
                     .bare = std::string(bare),
                     .user = std::string(*user),
                     .nonce = std::string(*nonce)};
}

Result<ClientFinal> ParseClientFinal(std::string_view message, tls::Hash hash) {
  const std::string field = "client_final";
  if (message.size() > limits::kScramMessageBytesMax) return ScramTooLong(field);
  constexpr std::string_view kProofPrefix = ",p=";
  const std::string_view without_proof = message.substr(0, message.rfind(kProofPrefix));
  std::string_view rest = without_proof;
  const std::optional<std::string_view> binding = TakeAttribute("c=", &rest);
  const std::optional<std::string_view> nonce = TakeAttribute("r=", &rest);
  if (!binding || !nonce || without_proof.size() == message.size()) return InvalidScram(field, "is not c=BINDING,r=NONCE,p=PROOF");
  std::optional<std::string> channel_binding = FromBase64(*binding);
  std::optional<std::string> proof = FromBase64(message.substr(without_proof.size() + kProofPrefix.size()));
  if (!channel_binding) return InvalidScram(field, "has a channel binding that is not base64");
  if (!proof || proof->size() != tls::DigestBytes(hash))
    return InvalidScram(field, "has a proof that is not the mechanism's digest in base64");
  return ClientFinal{.without_proof = std::string(without_proof),
                     .channel_binding = *std::move(channel_binding),
                     .nonce = std::string(*nonce),
                     .proof = *std::move(proof)};
}

std::string DecoySecret(const metadata::Image& image) {
  const Subject* oldest = nullptr;
  image.subjects.ForEach([&oldest](const std::string&, const metadata::Shared<Subject>& user) {
    if (user->has_password() && (oldest == nullptr || user->created_at_ms() < oldest->created_at_ms())) oldest = user.get();
  });
  // Without passwords every name gets a decoy, so there is nothing to hide.
  return oldest == nullptr ? std::string() : tls::HmacSha256(oldest->password().token_key(), "SCRAM decoy");
}

PasswordKeys ScramKeysOf(const metadata::Image& image, std::string_view user, std::string_view decoy_secret, tls::Hash hash) {
  // The decoy is always derived, so that the response time does not reveal whether the user exists. It has no StoredKey.
  const std::string user_secret = tls::HmacSha256(decoy_secret, user);
  PasswordKeys decoy = NewPasswordKeys(
      [&user_secret, calls = 0](size_t count) mutable { return tls::HmacSha256(user_secret, std::to_string(calls++)).substr(0, count); });
  const Subject* found = FindUser(image, user);
  const PasswordKeys* own = found == nullptr ? nullptr : KeysFor(hash, found->password());
  if (own == nullptr) return decoy;
  PasswordKeys keys = *own;
  keys.set_token_key(found->password().token_key());
  return keys;
}

ScramExchange::ScramExchange(ClientFirst first, PasswordKeys keys, std::string client_address, tls::Hash hash)
    : first_(std::move(first)), keys_(std::move(keys)), client_address_(std::move(client_address)), hash_(hash) {}

std::string ScramExchange::ServerFirst(int64_t now_ms, const SecretSource& source) const {
  std::string seed = source(kNonceRandomBytes);
  AppendBig64(static_cast<uint64_t>(now_ms + limits::kScramExchangeMsMax), &seed);
  return ServerFirstWith(NonceFor(seed));
}

// RFC 5802, section 3.
Result<std::string> ScramExchange::ServerFinal(std::string_view server_first, const ClientFinal& last, int64_t now_ms) const {
  const size_t seed_at = std::min(server_first.size(), std::string_view("r=").size() + first_.nonce.size());
  const std::string seed = FromBase64(server_first.substr(seed_at, kNonceSeedDigits)).value_or("");
  const std::string nonce = NonceFor(seed);
  if (seed.size() != kNonceSeedBytes || !tls::SameSecret(ServerFirstWith(nonce), server_first)) {
    return Refuse(Refusal::kUnauthenticated, "a SCRAM exchange of another connection or an earlier password");
  }
  if (static_cast<int64_t>(GetBig64(seed.data() + kNonceRandomBytes)) <= now_ms) {
    return Refuse(Refusal::kUnauthenticated, "an expired SCRAM exchange");
  }
  // librdkafka before 2.6.1 repeats its own nonce in front of the combined one.
  if ((last.nonce != nonce && last.nonce != first_.nonce + nonce) || last.channel_binding != first_.gs2_header) {
    return Refuse(Refusal::kUnauthenticated, "a SCRAM proof of another exchange");
  }
  const std::string auth_message = first_.bare + "," + std::string(server_first) + "," + last.without_proof;
  const std::string client_key = ClientKeyOf(last.proof, tls::Hmac(hash_, keys_.stored_key(), auth_message));
  if (!tls::SameSecret(tls::Digest(hash_, client_key), keys_.stored_key())) return Refuse(Refusal::kUnauthenticated, "a wrong password");
  return "v=" + ToBase64(tls::Hmac(hash_, keys_.server_key(), auth_message));
}

std::string ScramExchange::NonceFor(const std::string& seed) const {
  // The token key also signs tokens, whose signed text begins with "flt_".
  std::string signed_text = "SCRAM nonce";
  for (const std::string& part : {seed, client_address_, first_.gs2_header, first_.bare}) AppendSized(part, &signed_text);
  return first_.nonce + ToBase64(seed + tls::HmacSha256(keys_.token_key(), signed_text).substr(0, kNonceSignatureBytes));
}

std::string ScramExchange::ServerFirstWith(const std::string& nonce) const {
  return "r=" + nonce + ",s=" + ToBase64(keys_.salt()) + ",i=" + std::to_string(keys_.iterations());
}

}  // namespace flotilla::security
