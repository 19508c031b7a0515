// Owning pointers for OpenSSL objects, and PEM helpers. For the .cc files of this folder.
#pragma once

#include <glog/logging.h>
#include <openssl/bio.h>
#include <openssl/err.h>
#include <openssl/evp.h>
#include <openssl/pem.h>
#include <openssl/x509.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string>
#include <vector>

#include "storage/base/status.h"
#include "storage/tls/certificate.h"

namespace flotilla::tls {

template <auto kFree>
struct FreedBy {
  template <typename Object>
  void operator()(Object* object) const {
    kFree(object);
  }
};
using BioPtr = std::unique_ptr<BIO, FreedBy<&BIO_free_all>>;
using KeyPtr = std::unique_ptr<EVP_PKEY, FreedBy<&EVP_PKEY_free>>;
using CertificatePtr = std::unique_ptr<X509, FreedBy<&X509_free>>;
using RevocationListPtr = std::unique_ptr<X509_CRL, FreedBy<&X509_CRL_free>>;

inline BioPtr ReadFrom(const std::string& text) {
  BioPtr bio(BIO_new_mem_buf(text.data(), static_cast<int>(text.size())));
  CHECK(bio != nullptr);
  return bio;
}

std::string Written(BIO* bio);
// Keeps OpenSSL from prompting for a password on the terminal.
inline int NoPassword(char* /*buffer*/, int /*size*/, int /*writing*/, void* /*data*/) { return -1; }
// After a failed read: true at the end of the text, false if the text is corrupt.
bool PemHasEnded();

std::string SerialText(const ASN1_INTEGER* serial);
int64_t SecondsOf(const ASN1_TIME* time);
inline int64_t EndOf(const X509* certificate) { return SecondsOf(X509_get0_notAfter(certificate)); }
Certificate Describe(X509* certificate);

// All of a PEM text, in its order; at least one. INVALID_ARGUMENT, to follow "FILE " as a sentence does.
Result<std::vector<CertificatePtr>> ReadCertificates(const std::string& pem);
Result<std::vector<RevocationListPtr>> ReadRevocationLists(const std::string& text);
// Null: there is none, or it has a password.
KeyPtr ReadKey(const std::string& pem);

// The certification path from the first of `chain` up to one of `authorities`. Ignores validity periods. INVALID_ARGUMENT: there is no such
// path.
Result<std::vector<CertificatePtr>> PathToAuthority(const std::vector<CertificatePtr>& chain,
                                                    const std::vector<CertificatePtr>& authorities);
// Whether the authority has signed the list.
bool IsListOf(X509* authority, X509_CRL* list);

}  // namespace flotilla::tls
