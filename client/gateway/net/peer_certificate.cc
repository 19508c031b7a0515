#include "client/gateway/net/peer_certificate.h"

#include <glog/logging.h>
#include <openssl/pem.h>
#include <openssl/x509v3.h>

#include <memory>
#include <string_view>

namespace flotilla::gateway {
namespace {

using MemoryBio = std::unique_ptr<BIO, decltype(&BIO_free)>;

MemoryBio NewMemoryBio() {
  MemoryBio bio(BIO_new(BIO_s_mem()), &BIO_free);
  CHECK(bio != nullptr) << "out of memory";
  return bio;
}

std::string ContentOf(const MemoryBio& bio) {
  std::string text(BIO_ctrl_pending(bio.get()), '\0');
  BIO_read(bio.get(), text.data(), static_cast<int>(text.size()));
  return text;
}

void AddName(std::string_view prefix, const ASN1_STRING* value, std::vector<std::string>* names) {
  unsigned char* utf8 = nullptr;
  const int size = ASN1_STRING_to_UTF8(&utf8, value);
  if (size < 0) return;
  names->emplace_back(prefix).append(reinterpret_cast<const char*>(utf8), static_cast<size_t>(size));
  OPENSSL_free(utf8);
}

}  // namespace

std::string PemOf(x509_st* certificate) {
  const MemoryBio bio = NewMemoryBio();
  CHECK_EQ(PEM_write_bio_X509(bio.get(), certificate), 1) << "out of memory";
  return ContentOf(bio);
}

std::vector<std::string> NamesIn(x509_st* certificate) {
  std::vector<std::string> names;
  const X509_NAME* subject = X509_get_subject_name(certificate);
  if (const int index = X509_NAME_get_index_by_NID(subject, NID_commonName, -1); index >= 0) {
    AddName("cn:", X509_NAME_ENTRY_get_data(X509_NAME_get_entry(subject, index)), &names);
  }
  const MemoryBio bio = NewMemoryBio();
  X509_NAME_print_ex(bio.get(), subject, 0, XN_FLAG_RFC2253);
  names.push_back("subject:" + ContentOf(bio));

  const std::unique_ptr<GENERAL_NAMES, decltype(&GENERAL_NAMES_free)> alternatives(
      static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)), &GENERAL_NAMES_free);
  for (int i = 0; i < sk_GENERAL_NAME_num(alternatives.get()); ++i) {
    const GENERAL_NAME* name = sk_GENERAL_NAME_value(alternatives.get(), i);
    if (name->type == GEN_DNS) AddName("dns:", name->d.dNSName, &names);
    if (name->type == GEN_URI) AddName("uri:", name->d.uniformResourceIdentifier, &names);
    if (name->type == GEN_EMAIL) AddName("email:", name->d.rfc822Name, &names);
  }
  return names;
}

}  // namespace flotilla::gateway
