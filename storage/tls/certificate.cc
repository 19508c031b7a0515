#include "storage/tls/certificate.h"

#include <arpa/inet.h>

#include <algorithm>
#include <array>
#include <ctime>
#include <span>

#include "storage/tls/openssl.h"

namespace flotilla::tls {
namespace {

using Verification = std::unique_ptr<X509_STORE_CTX, FreedBy<&X509_STORE_CTX_free>>;
using Names = std::unique_ptr<GENERAL_NAMES, FreedBy<&GENERAL_NAMES_free>>;

// The objects belong to others.
struct FreeStack {
  void operator()(STACK_OF(X509) * stack) const { sk_X509_free(stack); }
};
using Stack = std::unique_ptr<STACK_OF(X509), FreeStack>;

// A CA renewed with the same key may appear twice. The first match is used, so sort the later expiry first.
Stack LatestFirst(std::span<const CertificatePtr> authorities) {
  std::vector<X509*> by_end;
  by_end.reserve(authorities.size());
  for (const CertificatePtr& authority : authorities) by_end.push_back(authority.get());
  std::sort(by_end.begin(), by_end.end(), [](X509* a, X509* b) { return EndOf(a) > EndOf(b); });
  Stack stack(sk_X509_new_null());
  for (X509* authority : by_end) sk_X509_push(stack.get(), authority);
  return stack;
}

Status Wrong(std::string text) { return Status(Reason::kInvalidArgument, std::move(text)); }

std::string NameText(const X509_NAME* name) {
  constexpr unsigned long kEscaped = ASN1_STRFLGS_RFC2253 & ~static_cast<unsigned long>(ASN1_STRFLGS_ESC_MSB);
  const BioPtr out(BIO_new(BIO_s_mem()));
  const int common_name = X509_NAME_get_index_by_NID(name, NID_commonName, -1);
  if (common_name >= 0) {
    ASN1_STRING_print_ex(out.get(), X509_NAME_ENTRY_get_data(X509_NAME_get_entry(name, common_name)), kEscaped);
  } else {
    X509_NAME_print_ex(out.get(), name, 0, (XN_FLAG_RFC2253 & ~ASN1_STRFLGS_RFC2253) | kEscaped);
  }
  return Written(out.get());
}

std::string HostOf(const GENERAL_NAME* name) {
  int type = 0;
  const auto* value = static_cast<const ASN1_STRING*>(GENERAL_NAME_get0_value(name, &type));
  if (type != GEN_DNS && type != GEN_IPADD) return "";
  const unsigned char* const data = ASN1_STRING_get0_data(value);
  const auto size = static_cast<size_t>(ASN1_STRING_length(value));
  if (type == GEN_IPADD) {
    std::array<char, INET6_ADDRSTRLEN> text{};
    const int family = size == 4 ? AF_INET : AF_INET6;
    if (size != 4 && size != 16) return "";
    return ::inet_ntop(family, data, text.data(), text.size()) == nullptr ? "" : text.data();
  }
  std::string host(reinterpret_cast<const char*>(data), size);
  std::replace_if(host.begin(), host.end(), [](char c) { return c <= ' ' || c > '~'; }, '?');
  return host;
}

std::vector<std::string> HostsOf(const X509* certificate) {
  const Names names(static_cast<GENERAL_NAMES*>(X509_get_ext_d2i(certificate, NID_subject_alt_name, nullptr, nullptr)));
  std::vector<std::string> hosts;
  for (int i = 0; names != nullptr && i < sk_GENERAL_NAME_num(names.get()); ++i) {
    if (std::string host = HostOf(sk_GENERAL_NAME_value(names.get(), i)); !host.empty()) hosts.push_back(std::move(host));
  }
  return hosts;
}

}  // namespace

std::string Written(BIO* bio) {
  char* data = nullptr;
  const long size = BIO_get_mem_data(bio, &data);
  return size <= 0 ? std::string() : std::string(data, static_cast<size_t>(size));
}

bool PemHasEnded() {
  const unsigned long why = ERR_peek_last_error();
  ERR_clear_error();
  return ERR_GET_LIB(why) == ERR_LIB_PEM && ERR_GET_REASON(why) == PEM_R_NO_START_LINE;
}

std::string SerialText(const ASN1_INTEGER* serial) {
  const BioPtr out(BIO_new(BIO_s_mem()));
  i2a_ASN1_INTEGER(out.get(), serial);
  return Written(out.get());
}

int64_t SecondsOf(const ASN1_TIME* time) {
  tm parts{};
  return ASN1_TIME_to_tm(time, &parts) == 1 ? static_cast<int64_t>(::timegm(&parts)) : 0;
}

Certificate Describe(X509* certificate) {
  return {.name = NameText(X509_get_subject_name(certificate)),
          .issuer = NameText(X509_get_issuer_name(certificate)),
          .serial = SerialText(X509_get0_serialNumber(certificate)),
          .hosts = HostsOf(certificate),
          .begin_s = SecondsOf(X509_get0_notBefore(certificate)),
          .end_s = SecondsOf(X509_get0_notAfter(certificate)),
          .is_authority = X509_check_ca(certificate) > 0,
          .for_servers = X509_check_purpose(certificate, X509_PURPOSE_SSL_SERVER, 0) == 1,
          .for_clients = X509_check_purpose(certificate, X509_PURPOSE_SSL_CLIENT, 0) == 1};
}

Result<std::vector<CertificatePtr>> ReadCertificates(const std::string& pem) {
  const BioPtr bio = ReadFrom(pem);
  std::vector<CertificatePtr> all;
  ERR_clear_error();
  while (X509* one = PEM_read_bio_X509(bio.get(), nullptr, &NoPassword, nullptr)) all.emplace_back(one);
  if (!PemHasEnded()) return Wrong("holds a certificate that cannot be read: is the file truncated?");
  if (all.empty()) return Wrong("holds no certificate; it begins with -----BEGIN CERTIFICATE-----");
  return all;
}

KeyPtr ReadKey(const std::string& pem) {
  KeyPtr key(PEM_read_bio_PrivateKey(ReadFrom(pem).get(), nullptr, &NoPassword, nullptr));
  ERR_clear_error();
  return key;
}

bool Certificate::IsNode() const { return std::find(hosts.begin(), hosts.end(), kNodeName) != hosts.end(); }

Result<std::vector<Certificate>> ParseCertificates(const std::string& pem) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<CertificatePtr> read, ReadCertificates(pem));
  std::vector<Certificate> all;
  all.reserve(read.size());
  for (const CertificatePtr& one : read) all.push_back(Describe(one.get()));
  return all;
}

Status CheckKey(const std::string& certificates, const std::string& key) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<CertificatePtr> read, ReadCertificates(certificates));
  const KeyPtr own = ReadKey(key);
  if (own == nullptr) return Wrong("holds no private key, or one with a password; openssl pkey writes it without one");
  const bool fits = X509_check_private_key(read.front().get(), own.get()) == 1;
  ERR_clear_error();
  return fits ? Status() : Wrong("is the key of another certificate");
}

Status CheckIssuer(const std::string& certificates, const std::string& authorities) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<CertificatePtr> chain, ReadCertificates(certificates));
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<CertificatePtr> roots, ReadCertificates(authorities));
  return PathToAuthority(chain, roots).status();
}

Result<std::vector<CertificatePtr>> PathToAuthority(const std::vector<CertificatePtr>& chain,
                                                    const std::vector<CertificatePtr>& authorities) {
  const Stack trusted = LatestFirst(authorities);
  const Stack between = LatestFirst(std::span(chain).subspan(1));

  int why = 0;
  // Build the path up to a root if there is one, so that the root's constraints on intermediates apply.
  for (const unsigned long reach : {0UL, static_cast<unsigned long>(X509_V_FLAG_PARTIAL_CHAIN)}) {
    const Verification verification(X509_STORE_CTX_new());
    CHECK_EQ(X509_STORE_CTX_init(verification.get(), nullptr, chain.front().get(), between.get()), 1);
    X509_STORE_CTX_set0_trusted_stack(verification.get(), trusted.get());
    X509_STORE_CTX_set_flags(verification.get(), reach | X509_V_FLAG_NO_CHECK_TIME);
    const bool issued = X509_verify_cert(verification.get()) == 1;
    ERR_clear_error();
    why = X509_STORE_CTX_get_error(verification.get());
    if (!issued) continue;
    const Stack found(X509_STORE_CTX_get1_chain(verification.get()));
    std::vector<CertificatePtr> path;
    while (X509* next = sk_X509_shift(found.get())) path.emplace_back(next);
    return path;
  }
  return Wrong(std::string("was not issued by that CA (") + X509_verify_cert_error_string(why) + ")");
}

std::string DateText(int64_t unix_s) {
  const auto time = static_cast<time_t>(unix_s);
  tm parts{};
  ::gmtime_r(&time, &parts);
  std::array<char, 32> text{};
  return {text.data(), std::strftime(text.data(), text.size(), "%Y-%m-%d", &parts)};
}

}  // namespace flotilla::tls
