#include "storage/oidc/jwt.h"

#include <jansson.h>  // before José, whose headers lack C linkage

#include <algorithm>
#include <array>
#include <cctype>
#include <cstdarg>
#include <set>

#include "storage/base/base64.h"
#include "storage/base/text.h"
extern "C" {
#include <jose/jws.h>
}

namespace flotilla::oidc {
namespace {

constexpr size_t kUsableKeysMax = 32;
constexpr size_t kKeyIdBytesMax = 256;
// 2,048 to 8,192 bits, and a leading zero that some providers send.
constexpr size_t kModulusBytesMin = 256;
constexpr size_t kModulusBytesMax = 1025;
constexpr size_t kExponentBytesMax = 8;
constexpr size_t kCoordinateBytesMax = 66;

struct Algorithm {
  std::string_view name;
  std::string_view curve;  // empty: RSA
};
constexpr std::array<Algorithm, 9> kAlgorithms = {{{"RS256", ""},
                                                   {"RS384", ""},
                                                   {"RS512", ""},
                                                   {"PS256", ""},
                                                   {"PS384", ""},
                                                   {"PS512", ""},
                                                   {"ES256", "P-256"},
                                                   {"ES384", "P-384"},
                                                   {"ES512", "P-521"}}};

Status Invalid(std::string message) { return Status(Reason::kInvalidArgument, std::move(message)); }

std::string Shown(const Json& value) { return "'" + EscapeBytes(value.text().substr(0, 32)) + "'"; }

std::optional<std::string> FromBase64Url(std::string text) {
  if (text.find_first_of("+/=") != std::string::npos) return std::nullopt;
  std::ranges::replace(text, '-', '+');
  std::ranges::replace(text, '_', '/');
  return FromBase64(text);
}

// Some providers pad the numbers of a key, or use the other alphabet.
std::string KeyNumber(const Json& number, size_t bytes_min, size_t bytes_max) {
  std::string text = number.text();
  std::erase(text, '=');
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  const size_t bytes = FromBase64Url(text).value_or("").size();
  return bytes_min <= bytes && bytes <= bytes_max ? text : "";
}

bool Fits(const Algorithm& algorithm, const Json& key) {
  return algorithm.curve == key["crv"].text() && key["kty"].text() == (algorithm.curve.empty() ? "RSA" : "EC") &&
         (!key["alg"].present() || key["alg"].text() == algorithm.name);
}

// Empty: the key is not usable.
std::string PublicPart(const Json& key) {
  const bool verifies = (!key["use"].present() || key["use"].text() == "sig" || key["use"].text() == "jwt-svid") &&
                        (!key["key_ops"].present() || std::ranges::count(key["key_ops"].texts(), "verify") != 0);
  const auto fits = [&key](const Algorithm& algorithm) { return Fits(algorithm, key); };
  if (!verifies || std::ranges::none_of(kAlgorithms, fits) || key["kid"].text().size() > kKeyIdBytesMax) return "";
  std::map<std::string, std::string> members;
  for (const char* name : {"kty", "kid", "alg", "crv"}) {
    if (!key[name].text().empty()) members[name] = key[name].text();
  }
  if (members["kty"] == "RSA") {
    members["n"] = KeyNumber(key["n"], kModulusBytesMin, kModulusBytesMax);
    members["e"] = KeyNumber(key["e"], 1, kExponentBytesMax);
  } else {
    for (const char* name : {"x", "y"}) members[name] = KeyNumber(key[name], 1, kCoordinateBytesMax);
  }
  const bool complete = std::ranges::none_of(members, [](const auto& member) { return member.second.empty(); });
  return complete ? Json::ObjectOf(members).Dump() : "";
}

const Algorithm* AlgorithmOf(const Jwt& jwt) {
  const auto* found = std::ranges::find(kAlgorithms, jwt.header["alg"].text(), &Algorithm::name);
  return found == kAlgorithms.end() ? nullptr : found;
}

// The default prints to the standard error.
void IgnoreJoseError(void* /*misc*/, const char* /*file*/, int /*line*/, uint64_t /*error*/, const char* /*format*/, va_list /*values*/) {}

}  // namespace

std::optional<int64_t> Jwt::TimeMs(std::string_view claim) const {
  constexpr double kSecondsMax = 1e12;
  const std::optional<double> seconds = claims[claim].number();
  return seconds ? std::optional(static_cast<int64_t>(1000 * std::clamp(*seconds, 0.0, kSecondsMax))) : std::nullopt;
}

Json Jwt::Claim(std::string_view path) const {
  Json object = claims;
  for (size_t dot = path.find('.'); !object[path].present() && dot != std::string_view::npos; dot = path.find('.', dot + 1)) {
    if (!object[path.substr(0, dot)].present()) continue;
    object = object[path.substr(0, dot)];
    path.remove_prefix(dot + 1);
    dot = 0;
  }
  return object[path];
}

std::vector<Json> Jwt::Values(std::string_view path) const {
  if (const Json claim = Claim(path); claim.present()) return claim.is_array() ? claim.items() : std::vector{claim};
  const size_t dot = path.rfind('.');
  if (dot == std::string_view::npos) return {};
  std::vector<Json> values = Claim(path.substr(0, dot)).items();
  for (Json& value : values) value = value[path.substr(dot + 1)];
  return values;
}

std::string ToBase64Url(std::string_view bytes) {
  std::string text = ToBase64(bytes);
  std::erase(text, '=');
  std::ranges::replace(text, '+', '-');
  std::ranges::replace(text, '/', '_');
  return text;
}

Result<Jwt> ParseJwt(std::string_view token) {
  if (token.size() > kJwtBytesMax) {
    return Invalid("the token has " + std::to_string(token.size()) + " bytes, and the limit is " + std::to_string(kJwtBytesMax) +
                   "; have the provider put fewer groups into it");
  }
  if (token.starts_with('{')) return Invalid("the token is JSON; give only the value of its access_token");
  if (token.find_first_of(" \t\r\n\"'") != std::string_view::npos) {
    return Invalid("the token has a space, a line break or quotes; give only the JWT, on one line and without the word Bearer");
  }
  if (std::ranges::count(token, '.') != 2) {
    return Invalid("the token is not a signed JWT, which has three parts; opaque and encrypted tokens are not supported");
  }
  const size_t first = token.find('.');
  const size_t last = token.rfind('.');
  const std::string header(token.substr(0, first));
  const std::string payload(token.substr(first + 1, last - first - 1));
  const std::string signature(token.substr(last + 1));
  const Json decoded_header = Json::ParseObject(FromBase64Url(header).value_or(""));
  const Json claims = Json::ParseObject(FromBase64Url(payload).value_or(""));
  if (!decoded_header.present() || !claims.present() || !FromBase64Url(signature)) {
    return Invalid("the token is not a JWT: its parts are not two JSON objects and a signature in base64url; was all of it copied?");
  }
  return Jwt{.header = decoded_header,
             .claims = claims,
             .jws = Json::ObjectOf({{"protected", header}, {"payload", payload}, {"signature", signature}})};
}

Status CheckHeader(const Jwt& jwt) {
  if (AlgorithmOf(jwt) == nullptr) {
    return Invalid("the token's algorithm is " + Shown(jwt.header["alg"]) + "; only RSA and ECDSA signatures are accepted");
  }
  for (const std::string name : {"jwk", "jku", "x5c", "x5u"}) {
    if (jwt.header[name].present()) return Invalid("the token's header has a key or URL of its own (" + name + ")");
  }
  if (jwt.header["crit"].present()) return Invalid("the token's header requires an extension (crit)");
  // A provider signs other things with the same key, such as logout tokens.
  std::string type = jwt.header["typ"].text();
  std::ranges::transform(type, type.begin(), [](unsigned char c) { return static_cast<char>(std::tolower(c)); });
  if (type.ends_with("okta-internal-at+jwt")) return Invalid("the token is only for Okta itself; use a custom authorization server");
  if (type.ends_with("+jwt") && type != "at+jwt" && type != "application/at+jwt") {
    return Invalid("the token has the type " + Shown(jwt.header["typ"]) + "; use an access token or an ID token");
  }
  return {};
}

Result<std::string> UsableKeys(std::string_view key_set) {
  const Json keys = Json::ParseObject(key_set)["keys"];
  if (!keys.is_array()) return Invalid(R"(it is not a JSON Web Key Set, which is {"keys": [...]})");
  std::set<std::string> usable;
  for (const Json& key : keys.items()) {
    if (std::string kept = PublicPart(key); !kept.empty() && usable.size() < kUsableKeysMax) usable.insert(std::move(kept));
  }
  std::string text;
  for (const std::string& key : usable) text += (text.empty() ? "" : ",") + key;
  return R"({"keys":[)" + text + "]}";
}

std::vector<Json> KeysFor(const Jwt& jwt, std::string_view key_set) {
  const Algorithm* algorithm = AlgorithmOf(jwt);
  const Json id = jwt.header["kid"];
  std::vector<Json> keys = Json::ParseObject(key_set)["keys"].items();
  std::erase_if(keys, [&](const Json& key) {
    return algorithm == nullptr || !Fits(*algorithm, key) || (id.present() && key["kid"].present() && id.text() != key["kid"].text());
  });
  return keys;
}

bool IsSignedBy(const Jwt& jwt, const Json& key) {
  const std::unique_ptr<jose_cfg_t, decltype(&jose_cfg_decref)> config(jose_cfg(), jose_cfg_decref);
  if (config == nullptr) return false;
  jose_cfg_set_err_func(config.get(), IgnoreJoseError, nullptr);
  return jose_jws_ver(config.get(), jwt.jws.value(), nullptr, key.value(), /*all=*/false);
}

}  // namespace flotilla::oidc
