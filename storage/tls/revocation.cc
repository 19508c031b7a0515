#include "storage/tls/revocation.h"

#include <array>
#include <utility>

#include "storage/tls/certificate.h"
#include "storage/tls/openssl.h"

namespace flotilla::tls {
namespace {

using IntegerPtr = std::unique_ptr<ASN1_INTEGER, FreedBy<&ASN1_INTEGER_free>>;
using TimePtr = std::unique_ptr<ASN1_TIME, FreedBy<&ASN1_TIME_free>>;

constexpr size_t kSerialDigitsMax = 42;  // 20 bytes by the standard, and one for the sign

Status NoList(std::string text) { return Status(Reason::kInvalidArgument, std::move(text)); }

Result<IntegerPtr> ParseSerial(const std::string& text) {
  std::string digits = text.substr(text.starts_with("0x") ? 2 : 0);
  std::erase(digits, ':');
  if (digits.empty() || digits.size() > kSerialDigitsMax || digits.find_first_not_of("0123456789abcdefABCDEF") != std::string::npos) {
    return NoList("'" + text.substr(0, 2 * kSerialDigitsMax) +
                  "' is not a serial number; flotilla cert inspect shows that of a certificate");
  }
  BIGNUM* number = nullptr;
  CHECK_GT(BN_hex2bn(&number, digits.c_str()), 0);
  IntegerPtr serial(BN_to_ASN1_INTEGER(number, nullptr));
  BN_free(number);
  return serial;
}

Result<RevocationListPtr> ListToExtend(X509* authority, const std::string& text) {
  if (text.empty()) {
    RevocationListPtr list(X509_CRL_new());
    CHECK_EQ(X509_CRL_set_issuer_name(list.get(), X509_get_subject_name(authority)), 1);
    return list;
  }
  Result<std::vector<RevocationListPtr>> lists = ReadRevocationLists(text);
  if (!lists.ok()) return NoList("the file of revoked certificates " + std::string(lists.status().message()));
  if (lists->size() != 1 || !IsListOf(authority, lists->front().get())) {
    return NoList("the file of revoked certificates holds a list of another CA; keep only this CA's list in its folder");
  }
  return std::move(lists->front());
}

// Other tools tell the newer list by its number.
void CountUp(X509_CRL* list) {
  const IntegerPtr old(static_cast<ASN1_INTEGER*>(X509_CRL_get_ext_d2i(list, NID_crl_number, nullptr, nullptr)));
  const IntegerPtr number(ASN1_INTEGER_new());
  CHECK_EQ(ASN1_INTEGER_set_uint64(number.get(), static_cast<uint64_t>(ASN1_INTEGER_get(old.get())) + 1), 1);
  CHECK_EQ(X509_CRL_add1_ext_i2d(list, NID_crl_number, number.get(), 0, X509V3_ADD_REPLACE), 1);
}

// RFC 5280 §5.2.1 demands it: it tells apart authorities of one name. One without a key identifier of its own is named by its key's hash.
void NameAuthorityKey(X509* authority, X509_CRL* list) {
  const std::unique_ptr<AUTHORITY_KEYID, FreedBy<&AUTHORITY_KEYID_free>> identifier(AUTHORITY_KEYID_new());
  if (const ASN1_OCTET_STRING* const own = X509_get0_subject_key_id(authority)) {
    identifier->keyid = ASN1_OCTET_STRING_dup(own);
  } else {
    std::array<unsigned char, EVP_MAX_MD_SIZE> hash{};
    unsigned size = 0;
    CHECK_EQ(X509_pubkey_digest(authority, EVP_sha1(), hash.data(), &size), 1);
    identifier->keyid = ASN1_OCTET_STRING_new();
    CHECK_EQ(ASN1_OCTET_STRING_set(identifier->keyid, hash.data(), static_cast<int>(size)), 1);
  }
  CHECK_EQ(X509_CRL_add1_ext_i2d(list, NID_authority_key_identifier, identifier.get(), 0, X509V3_ADD_REPLACE), 1);
}

}  // namespace

Result<std::vector<RevocationListPtr>> ReadRevocationLists(const std::string& text) {
  std::vector<RevocationListPtr> all;
  const BioPtr bio = ReadFrom(text);
  ERR_clear_error();
  while (X509_CRL* one = PEM_read_bio_X509_CRL(bio.get(), nullptr, &NoPassword, nullptr)) all.emplace_back(one);
  if (!PemHasEnded()) return NoList("holds a list that cannot be read: is the file truncated?");
  if (!all.empty()) return all;
  all.emplace_back(d2i_X509_CRL_bio(ReadFrom(text).get(), nullptr));
  ERR_clear_error();
  if (all.front() == nullptr) return NoList("holds no list of revoked certificates; flotilla cert writes one as ca.crl");
  return all;
}

bool IsListOf(X509* authority, X509_CRL* list) {
  const bool is = X509_NAME_cmp(X509_CRL_get_issuer(list), X509_get_subject_name(authority)) == 0 &&
                  X509_CRL_verify(list, X509_get0_pubkey(authority)) == 1;
  ERR_clear_error();
  return is;
}

Result<std::vector<Revoked>> ParseRevocations(const std::string& lists) {
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<RevocationListPtr> read, ReadRevocationLists(lists));
  std::vector<Revoked> all;
  for (const RevocationListPtr& list : read) {
    const STACK_OF(X509_REVOKED)* const entries = X509_CRL_get_REVOKED(list.get());
    for (int i = 0; i < sk_X509_REVOKED_num(entries); ++i) {
      const X509_REVOKED* const entry = sk_X509_REVOKED_value(entries, i);
      all.push_back(
          {.serial = SerialText(X509_REVOKED_get0_serialNumber(entry)), .since_s = SecondsOf(X509_REVOKED_get0_revocationDate(entry))});
    }
  }
  return all;
}

Result<std::string> Revoke(const Issued& authority, const std::string& list, const std::vector<std::string>& serials, int64_t now_s) {
  if (const Status fits = CheckKey(authority.certificate, authority.key); !fits.ok()) {
    return NoList("a file of the CA " + std::string(fits.message()));
  }
  const Result<std::vector<CertificatePtr>> signers = ReadCertificates(authority.certificate);
  X509* const signer = signers->front().get();
  FLOTILLA_ASSIGN_OR_RETURN(const RevocationListPtr extended, ListToExtend(signer, list));
  X509_CRL* const fresh = extended.get();
  const TimePtr now(ASN1_TIME_set(nullptr, static_cast<time_t>(now_s)));
  for (const std::string& text : serials) {
    FLOTILLA_ASSIGN_OR_RETURN(const IntegerPtr serial, ParseSerial(text));
    if (X509_CRL_get0_by_serial(fresh, nullptr, serial.get()) == 1) continue;
    X509_REVOKED* const entry = X509_REVOKED_new();
    CHECK_EQ(X509_REVOKED_set_serialNumber(entry, serial.get()), 1);
    CHECK_EQ(X509_REVOKED_set_revocationDate(entry, now.get()), 1);
    CHECK_EQ(X509_CRL_add0_revoked(fresh, entry), 1);
  }
  CHECK_EQ(X509_CRL_set_version(fresh, X509_CRL_VERSION_2), 1);
  CHECK_EQ(X509_CRL_set1_lastUpdate(fresh, now.get()), 1);
  CHECK_EQ(X509_CRL_set1_nextUpdate(fresh, X509_get0_notAfter(signer)), 1);
  CountUp(fresh);
  NameAuthorityKey(signer, fresh);
  if (X509_CRL_sign(fresh, ReadKey(authority.key).get(), EVP_sha256()) <= 0) {
    ERR_clear_error();
    return NoList("the CA's key cannot sign with SHA-256; revoke with the tool that created the CA");
  }
  const BioPtr out(BIO_new(BIO_s_mem()));
  CHECK_EQ(PEM_write_bio_X509_CRL(out.get(), fresh), 1);
  return Written(out.get());
}

}  // namespace flotilla::tls
