// Arbitrary bytes as a key, a token, a certificate's name, a rule, an address, a password and a SCRAM message: nobody gets in by them.
#include <memory>

#include "server/security/identity.h"
#include "server/security/impersonation.h"
#include "server/security/permission.h"
#include "server/security/scram.h"
#include "storage/tls/digests.h"
#include "tests/fuzz/fuzz.h"

namespace {

using namespace flotilla;

// With secrets that no input knows.
metadata::Image ImageWithAnn() {
  security::Subject ann;
  ann.set_name("ann");
  *ann.add_keys() = security::MakeKey("ann", tls::SecretBytes).kept;
  security::PasswordKeys keys = security::NewPasswordKeys(tls::SecretBytes);
  keys.set_iterations(1);
  *ann.mutable_password() = security::DeriveKeys(tls::SecretBytes(32), keys);
  metadata::Image image;
  image.subjects = image.subjects.With("ann", std::make_shared<const security::Subject>(ann));
  return image;
}

// The input is the three messages of an exchange, one a line.
void FuzzScram(const metadata::Image& image, std::string_view input) {
  const std::string_view rest = input.substr(input.find('\n') + 1);
  const auto first = security::ParseClientFirst(input.substr(0, input.find('\n')));
  const auto last = security::ParseClientFinal(input.substr(input.rfind('\n') + 1));
  if (!first.ok() || !last.ok()) return;
  const security::ScramExchange exchange(*first, security::ScramKeysOf(image, first->user, "secret"), "ipv4:10.0.0.7:1");
  CHECK(!exchange.ServerFinal(rest.substr(0, rest.find('\n')), *last, 0).ok());
  CHECK(!exchange.ServerFinal(exchange.ServerFirst(0, tls::SecretBytes), *last, 0).ok());
}

}  // namespace

FLOTILLA_FUZZ(input) {
  static const metadata::Image kImage = ImageWithAnn();
  CHECK(!security::Identify(kImage, {.encrypted = true, .authorization = std::string(input)}).ok());
  const auto certified = security::Identify(kImage, {.encrypted = true, .certificate = {std::string(input)}});
  CHECK_EQ(certified.ok() && certified->principal == "ann", input == "cn:ann");
  const security::PasswordKeys& keys = security::FindUser(kImage, "ann")->password();
  CHECK(security::DeriveKeys(input, keys).stored_key() != keys.stored_key());
  CHECK(!security::CheckCertificateRule(input).ok() || input.contains('*'));
  CHECK_LE(security::HostOf(input).size(), input.size());
  const auto client = security::ParseGatewayClient({.address = std::string(input), .user = "ann"});
  CHECK(!client.ok() || client->has_value());
  FuzzScram(kImage, input);
}
