// Arbitrary bytes as a key, a token, a certificate's name, a rule, an address and a password: nobody gets in by them.
#include <memory>

#include "server/security/identity.h"
#include "server/security/permission.h"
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

}  // namespace

FLOTILLA_FUZZ(input) {
  static const metadata::Image kImage = ImageWithAnn();
  CHECK(!security::Identify(kImage, {.encrypted = true, .authorization = std::string(input)}).ok());
  const auto certified = security::Identify(kImage, {.encrypted = true, .certificate = {std::string(input)}});
  CHECK_EQ(certified.ok() && certified->user == "ann", input == "cn:ann");
  const security::PasswordKeys& keys = security::FindUser(kImage, "ann")->password();
  CHECK(security::DeriveKeys(input, keys).stored_key() != keys.stored_key());
  CHECK(!security::CheckCertificateRule(input).ok() || input.find('*') != std::string_view::npos);
  CHECK_LE(security::HostOf(input).size(), input.size());
}
