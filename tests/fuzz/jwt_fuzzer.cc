// Arbitrary bytes as a provider's token, and as lines of JSON: a key set, a header, claims, and a signature.
#include <algorithm>
#include <array>

#include "server/security/provider_tokens.h"
#include "server/security/providers.h"
#include "storage/base/utf8.h"
#include "storage/oidc/jwt.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;

namespace {

void CheckToken(const std::string& token, const std::string& keys) {
  auto settings = std::make_shared<metadata::record::AccessSettings>();
  security::Provider& provider = *settings->add_providers();
  provider.set_name("corp");
  provider.set_issuer("https://sso.example.org");
  provider.set_audience("flotilla");
  provider.set_name_claim("sub");
  provider.set_groups_claim("realm.groups");
  provider.set_keys(keys);
  metadata::Image image;
  image.access = settings;
  const security::TokenVerdict verdict = security::CheckProviderToken(image, {.jwt = token}, 1'000'000);
  CHECK_EQ(verdict.status.ok(), verdict.checks.back().passed());
  CHECK(!verdict.status.ok() || security::IsValidUserName(verdict.login.user()));
  for (const v1::TokenCheck& check : verdict.checks) CHECK(IsUtf8(check.detail()));
  // The claims of a token whose signature fails, read as those of a signed one are.
  if (const Result<oidc::Jwt> jwt = oidc::ParseJwt(token); jwt.ok()) {
    CHECK_GE(jwt->TimeMs("exp").value_or(0), 0);
    for (const std::string& text : jwt->Claim(jwt->claims["path"].text()).texts()) CHECK(IsUtf8(text));
    for (const oidc::Json& value : jwt->Values(jwt->claims["path"].text())) CHECK(IsUtf8(value.scalar().value_or("")));
  }
}

}  // namespace

FLOTILLA_FUZZ(input) {
  CheckToken(std::string(input), "");
  std::array<std::string_view, 4> lines;
  for (std::string_view& line : lines) {
    line = input.substr(0, input.find('\n'));
    input.remove_prefix(std::min(line.size() + 1, input.size()));
  }
  const Result<std::string> keys = oidc::UsableKeys(lines[0]);
  if (keys.ok()) CHECK_EQ(*oidc::UsableKeys(*keys), *keys);
  CheckToken(oidc::ToBase64Url(lines[1]) + "." + oidc::ToBase64Url(lines[2]) + "." + std::string(lines[3]), keys.ok() ? *keys : "");
}
