#include "storage/tls/chain.h"

#include <algorithm>
#include <utility>

#include "storage/tls/openssl.h"

namespace flotilla::tls {
namespace {

// OpenSSL's security level 2, the default of Debian: RSA from 2048 bits, and no SHA-1.
constexpr int kSecurityBitsMin = 112;

// The certificate and those of its issuers that stand in the same file. Of a renewed issuer the later one counts.
std::vector<X509*> IssuersInFile(const std::vector<CertificatePtr>& file) {
  std::vector<X509*> path = {file.front().get()};
  while (true) {
    X509* issuer = nullptr;
    for (const CertificatePtr& candidate : file) {
      const bool known = std::find(path.begin(), path.end(), candidate.get()) != path.end();
      if (known || X509_check_issued(candidate.get(), path.back()) != X509_V_OK) continue;
      if (issuer == nullptr || EndOf(candidate.get()) > EndOf(issuer)) issuer = candidate.get();
    }
    if (issuer == nullptr || X509_self_signed(path.back(), 0) == 1) return path;
    path.push_back(issuer);
  }
}

class ChainCheck {
 public:
  ChainCheck(const std::vector<CertificatePtr>& file, Use use, int64_t now_s) : file_(file), use_(use), now_s_(now_s) {}

  CheckedChain Run(const std::vector<X509*>& path) {
    checked_.end_s = EndOf(path.front());
    // A port loads all of its file, also what the path does not need.
    for (const CertificatePtr& certificate : file_) CheckStrength(certificate.get());
    for (size_t i = 1; i < path.size(); ++i) {
      if (!IsInFile(path[i])) CheckStrength(path[i]);
      CheckAuthority(path[i]);
      checked_.end_s = std::min(checked_.end_s, EndOf(path[i]));
    }
    ERR_clear_error();
    return std::move(checked_);
  }

 private:
  bool IsInFile(const X509* certificate) const {
    return std::any_of(file_.begin(), file_.end(), [&](const CertificatePtr& one) { return X509_cmp(one.get(), certificate) == 0; });
  }

  // `fault` follows the certificate as its subject: "has ...".
  void Add(X509* certificate, KeyProblem::Kind kind, const std::string& fault) {
    const bool own = X509_cmp(certificate, file_.front().get()) == 0;
    checked_.problems.push_back({.file = IsInFile(certificate) ? KeyProblem::File::kCertificate : KeyProblem::File::kAuthorities,
                                 .kind = kind,
                                 .text = own ? fault : "holds the CA certificate '" + Describe(certificate).name + "', and that " + fault});
  }

  void CheckStrength(X509* certificate) {
    const EVP_PKEY* const key = X509_get0_pubkey(certificate);
    if (key == nullptr || EVP_PKEY_get_security_bits(key) < kSecurityBitsMin) {
      Add(certificate, KeyProblem::Kind::kWrong,
          "has a key of " + std::to_string(key == nullptr ? 0 : EVP_PKEY_get_bits(key)) +
              " bits, too weak for a TLS handshake; use RSA from 2048 bits, or P-256");
    }
    // Nobody verifies the signature of a root.
    if (X509_self_signed(certificate, 0) == 1) return;
    int bits = 0;
    if (X509_get_signature_info(certificate, nullptr, nullptr, &bits, nullptr) == 1 && bits >= kSecurityBitsMin) return;
    Add(certificate, KeyProblem::Kind::kWrong,
        std::string("is signed with ") + OBJ_nid2ln(X509_get_signature_nid(certificate)) +
            ", too weak for a TLS handshake; have it signed with SHA-256");
  }

  void CheckAuthority(X509* authority) {
    const Certificate described = Describe(authority);
    if (described.end_s <= now_s_) {
      Add(authority, KeyProblem::Kind::kUntimely, "expired on " + DateText(described.end_s) + "; renew it, or use another CA");
    }
    if (described.begin_s > now_s_) {
      Add(authority, KeyProblem::Kind::kUntimely, "is not valid before " + DateText(described.begin_s) + "; is the clock right?");
    }
    if (use_ != Use::kClient && X509_check_purpose(authority, X509_PURPOSE_SSL_SERVER, 1) == 0) {
      Add(authority, KeyProblem::Kind::kWrong, "may not sign certificates of servers; use another CA");
    }
    if (use_ != Use::kServer && X509_check_purpose(authority, X509_PURPOSE_SSL_CLIENT, 1) == 0) {
      Add(authority, KeyProblem::Kind::kWrong, "may not sign certificates of clients; use another CA");
    }
  }

  const std::vector<CertificatePtr>& file_;
  const Use use_;
  const int64_t now_s_;
  CheckedChain checked_;
};

}  // namespace

CheckedChain CheckChain(const ChainText& text, Use use, int64_t now_s) {
  const Result<std::vector<CertificatePtr>> file = ReadCertificates(text.certificates);
  CHECK(file.ok()) << file.status();
  const Result<std::vector<CertificatePtr>> authorities = ReadCertificates(text.authorities);
  const Result<std::vector<CertificatePtr>> trusted =
      authorities.ok() ? PathToAuthority(*file, *authorities) : Result<std::vector<CertificatePtr>>(authorities.status());
  if (!trusted.ok()) return ChainCheck(*file, use, now_s).Run(IssuersInFile(*file));
  std::vector<X509*> path;
  path.reserve(trusted->size());
  for (const CertificatePtr& certificate : *trusted) path.push_back(certificate.get());
  return ChainCheck(*file, use, now_s).Run(path);
}

}  // namespace flotilla::tls
