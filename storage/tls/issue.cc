#include "storage/tls/issue.h"

#include <openssl/rand.h>

#include <algorithm>
#include <array>
#include <string_view>

#include "storage/tls/certificate.h"
#include "storage/tls/openssl.h"

namespace flotilla::tls {
namespace {

using NamePtr = std::unique_ptr<X509_NAME, FreedBy<&X509_NAME_free>>;
using HostNames = std::unique_ptr<GENERAL_NAMES, FreedBy<&GENERAL_NAMES_free>>;

constexpr int64_t kDay = int64_t{24} * 60 * 60;
// Clocks of other machines may be behind.
constexpr int64_t kEarlier = int64_t{60} * 60;
constexpr size_t kNameBytesMax = 64;  // of a common name, by the standard
constexpr size_t kHostBytesMax = 253;

Status Unusable(std::string text) { return Status(Reason::kInvalidArgument, std::move(text)); }

bool IsLetterOrDigit(char c) { return (c >= 'a' && c <= 'z') || (c >= 'A' && c <= 'Z') || (c >= '0' && c <= '9'); }

Issued Write(X509* certificate, EVP_PKEY* key) {
  const BioPtr certificate_text(BIO_new(BIO_s_mem()));
  const BioPtr key_text(BIO_new(BIO_s_mem()));
  CHECK_EQ(PEM_write_bio_X509(certificate_text.get(), certificate), 1);
  CHECK_EQ(PEM_write_bio_PKCS8PrivateKey(key_text.get(), key, nullptr, nullptr, 0, nullptr, nullptr), 1);
  return {.certificate = Written(certificate_text.get()), .key = Written(key_text.get())};
}

// A random serial number: unpredictable and unique.
void SetSerial(X509* certificate) {
  std::array<unsigned char, 16> bytes{};
  CHECK_EQ(RAND_bytes(bytes.data(), static_cast<int>(bytes.size())), 1);
  bytes[0] = static_cast<unsigned char>((bytes[0] & 0x7f) | 0x40);  // positive, and of one length
  const std::unique_ptr<BIGNUM, FreedBy<&BN_free>> number(BN_bin2bn(bytes.data(), static_cast<int>(bytes.size()), nullptr));
  CHECK(BN_to_ASN1_INTEGER(number.get(), X509_get_serialNumber(certificate)) != nullptr);
}

NamePtr CommonName(const std::string& text) {
  NamePtr name(X509_NAME_new());
  const auto* bytes = reinterpret_cast<const unsigned char*>(text.data());
  CHECK_EQ(X509_NAME_add_entry_by_NID(name.get(), NID_commonName, MBSTRING_UTF8, bytes, static_cast<int>(text.size()), -1, 0), 1);
  return name;
}

// `issuer` is the certificate itself when it signs itself.
void Extend(X509* certificate, X509* issuer, int kind, const char* value) {
  X509V3_CTX context{};
  X509V3_set_ctx(&context, issuer, certificate, nullptr, nullptr, 0);
  const std::unique_ptr<X509_EXTENSION, FreedBy<&X509_EXTENSION_free>> extension(X509V3_EXT_conf_nid(nullptr, &context, kind, value));
  CHECK(extension != nullptr) << value;
  CHECK_EQ(X509_add_ext(certificate, extension.get(), -1), 1);
}

// Without an issuer, extensions and signature.
CertificatePtr Begin(const std::string& name, EVP_PKEY* key, int64_t begin_s, int64_t end_s) {
  CertificatePtr certificate(X509_new());
  CHECK_EQ(X509_set_version(certificate.get(), 2), 1);  // which is 3
  SetSerial(certificate.get());
  CHECK(ASN1_TIME_set(X509_getm_notBefore(certificate.get()), static_cast<time_t>(begin_s)) != nullptr);
  CHECK(ASN1_TIME_set(X509_getm_notAfter(certificate.get()), static_cast<time_t>(end_s)) != nullptr);
  CHECK_EQ(X509_set_subject_name(certificate.get(), CommonName(name).get()), 1);
  CHECK_EQ(X509_set_pubkey(certificate.get(), key), 1);
  return certificate;
}

KeyPtr MakeKey() {
  KeyPtr key(EVP_EC_gen("P-256"));
  CHECK(key != nullptr) << "OpenSSL cannot generate a key: " << ERR_error_string(ERR_get_error(), nullptr);
  return key;
}

void AddHost(const std::string& host, GENERAL_NAMES* names) {
  GENERAL_NAME* const name = GENERAL_NAME_new();
  if (ASN1_OCTET_STRING* const address = a2i_IPADDRESS(host.c_str())) {
    GENERAL_NAME_set0_value(name, GEN_IPADD, address);
  } else {
    ERR_clear_error();
    ASN1_IA5STRING* const text = ASN1_IA5STRING_new();
    CHECK_EQ(ASN1_STRING_set(text, host.data(), static_cast<int>(host.size())), 1);
    GENERAL_NAME_set0_value(name, GEN_DNS, text);
  }
  CHECK_GT(sk_GENERAL_NAME_push(names, name), 0);
}

void AddHosts(const Subject& subject, X509* certificate) {
  std::vector<std::string> hosts;
  const auto add = [&hosts](const std::string& host) {
    if (std::find(hosts.begin(), hosts.end(), host) == hosts.end()) hosts.push_back(host);
  };
  if (subject.is_node) add(std::string(kNodeName));
  if (CheckHost(subject.name).ok()) add(subject.name);
  for (const std::string& host : subject.hosts) add(host);
  if (hosts.empty()) return;
  const HostNames names(sk_GENERAL_NAME_new_null());
  for (const std::string& host : hosts) AddHost(host, names.get());
  CHECK_EQ(X509_add1_ext_i2d(certificate, NID_subject_alt_name, names.get(), 0, 0), 1);
}

const char* ExtendedKeyUsageOf(const Subject& subject) {
  if (subject.is_node) return "serverAuth,clientAuth";
  return subject.is_server ? "serverAuth" : "clientAuth";
}

}  // namespace

Status CheckName(const std::string& name) {
  const auto allowed = [](char c) { return IsLetterOrDigit(c) || c == '.' || c == '_' || c == '-'; };
  const bool good =
      !name.empty() && name.size() <= kNameBytesMax && IsLetterOrDigit(name.front()) && std::all_of(name.begin(), name.end(), allowed);
  if (good) return {};
  return Unusable("'" + name.substr(0, kNameBytesMax) +
                  "' is not a valid certificate name; use letters, digits, '.', '_' and '-', at most 64, a letter or a digit first");
}

Status CheckHost(const std::string& host) {
  ASN1_OCTET_STRING* const address = a2i_IPADDRESS(host.c_str());
  ASN1_OCTET_STRING_free(address);
  ERR_clear_error();
  if (address != nullptr) return {};
  const std::string_view labels = host.starts_with("*.") ? std::string_view(host).substr(2) : std::string_view(host);
  const auto allowed = [](char c) { return IsLetterOrDigit(c) || c == '.' || c == '-'; };
  const bool good = !labels.empty() && host.size() <= kHostBytesMax && IsLetterOrDigit(labels.front()) && IsLetterOrDigit(labels.back()) &&
                    std::all_of(labels.begin(), labels.end(), allowed);
  if (good) return {};
  const bool has_port = host.contains(':');
  return Unusable("'" + host.substr(0, kHostBytesMax) + "' is not a valid host; write its name or its IP address" +
                  (has_port ? ", without a port" : ""));
}

Issued MakeAuthority(const std::string& name, const Validity& validity) {
  const KeyPtr key = MakeKey();
  const CertificatePtr certificate = Begin(name, key.get(), validity.now_s - kEarlier, validity.now_s + validity.days * kDay);
  CHECK_EQ(X509_set_issuer_name(certificate.get(), X509_get_subject_name(certificate.get())), 1);
  Extend(certificate.get(), certificate.get(), NID_basic_constraints, "critical,CA:TRUE,pathlen:0");
  Extend(certificate.get(), certificate.get(), NID_key_usage, "critical,keyCertSign,cRLSign");
  Extend(certificate.get(), certificate.get(), NID_subject_key_identifier, "hash");
  CHECK_GT(X509_sign(certificate.get(), key.get(), EVP_sha256()), 0);
  return Write(certificate.get(), key.get());
}

Result<Issued> MakeCertificate(const Issued& authority, const Subject& subject, const Validity& validity) {
  FLOTILLA_RETURN_IF_ERROR(CheckName(subject.name));
  for (const std::string& host : subject.hosts) FLOTILLA_RETURN_IF_ERROR(CheckHost(host));
  if (!subject.is_node && (subject.name == kNodeName || std::count(subject.hosts.begin(), subject.hosts.end(), kNodeName) != 0)) {
    return Unusable("the name " + std::string(kNodeName) + " would make a node of this client; choose another name or address");
  }
  FLOTILLA_RETURN_IF_ERROR(CheckKey(authority.certificate, authority.key));
  const Certificate issuer = ParseCertificates(authority.certificate)->front();
  if (!issuer.is_authority) return Unusable("'" + issuer.name + "' is not a CA: it may not sign certificates");
  if (issuer.end_s <= validity.now_s)
    return Unusable("the CA certificate '" + issuer.name + "' expired on " + DateText(issuer.end_s) + "; make a new one");
  const Result<std::vector<CertificatePtr>> issuers = ReadCertificates(authority.certificate);
  X509* const signer = issuers->front().get();
  const KeyPtr signing_key = ReadKey(authority.key);

  const KeyPtr key = MakeKey();
  const int64_t end_s = std::min(issuer.end_s, validity.now_s + validity.days * kDay);
  const CertificatePtr certificate = Begin(subject.name, key.get(), validity.now_s - kEarlier, end_s);
  CHECK_EQ(X509_set_issuer_name(certificate.get(), X509_get_subject_name(signer)), 1);
  Extend(certificate.get(), signer, NID_basic_constraints, "critical,CA:FALSE");
  Extend(certificate.get(), signer, NID_key_usage, "critical,digitalSignature");
  Extend(certificate.get(), signer, NID_ext_key_usage, ExtendedKeyUsageOf(subject));
  Extend(certificate.get(), signer, NID_subject_key_identifier, "hash");
  Extend(certificate.get(), signer, NID_authority_key_identifier, "keyid");
  AddHosts(subject, certificate.get());
  CHECK_GT(X509_sign(certificate.get(), signing_key.get(), EVP_sha256()), 0);
  return Write(certificate.get(), key.get());
}

}  // namespace flotilla::tls
