#include "storage/tls/trust.h"

#include <algorithm>
#include <cerrno>
#include <cstring>
#include <filesystem>
#include <fstream>
#include <utility>
#include <vector>

#include "storage/tls/certificate.h"
#include "storage/tls/openssl.h"
#include "storage/tls/revocation.h"

namespace flotilla::tls {
namespace {

// Twice as many as a node has connections by default; about 1 KiB each.
constexpr size_t kVerdictsMax = 20'000;
// Some 80,000 certificates.
constexpr uintmax_t kRevocationsBytesMax = 4 << 20;

Status Refused(std::string text) { return Status(Reason::kInvalidArgument, std::move(text)); }

}  // namespace

struct Trust::Rules {
  uint64_t version = 0;
  std::string source;  // the texts of both files
  std::vector<CertificatePtr> authorities;
  std::vector<RevocationListPtr> lists;

  // Two authorities may have one name, so the signature decides whose list it is.
  bool Revokes(X509* issuer, X509* certificate) const {
    return std::any_of(lists.begin(), lists.end(), [&](const RevocationListPtr& list) {
      return X509_CRL_get0_by_cert(list.get(), nullptr, certificate) == 1 && IsListOf(issuer, list.get());
    });
  }
};

Result<std::string> ReadRevocationsFile(const std::string& path) {
  std::error_code error;
  const uintmax_t bytes = std::filesystem::file_size(path, error);
  if (error == std::errc::no_such_file_or_directory) return Refused("is missing; flotilla cert writes it as ca.crl");
  if (error) return Refused("cannot be read: " + error.message());
  if (bytes > kRevocationsBytesMax) return Refused("is longer than 4 MiB, the limit");
  std::ifstream file(path, std::ios::binary);
  if (!file) return Refused(std::string("cannot be read: ") + std::strerror(errno));
  std::string text(bytes, '\0');
  if (!file.read(text.data(), static_cast<std::streamsize>(bytes))) return Refused("cannot be read to its end");
  if (text.empty()) return Refused("is empty; flotilla cert writes it as ca.crl");
  return text;
}

Result<std::unique_ptr<Trust>> Trust::Open(const KeyWatch& keys, std::string revocations_file, const Clock& clock) {
  std::unique_ptr<Trust> trust(new Trust(keys, std::move(revocations_file), clock));
  FLOTILLA_RETURN_IF_ERROR(trust->ReadRevocations());
  trust->UpdateRules();
  return trust;
}

void Trust::Look() {
  const Status read = ReadRevocations();
  LOG_IF(WARNING, !read.ok() && up_to_date_) << "revocations_not_taken file=" << revocations_file_ << " reason=\"it " << read.message()
                                             << "; the old list is in force\"";
  UpdateRules();
  up_to_date_ = read.ok();
}

Status Trust::ReadRevocations() {
  if (revocations_file_.empty()) return {};
  FLOTILLA_ASSIGN_OR_RETURN(std::string text, ReadRevocationsFile(revocations_file_));
  if (text == revocations_) return {};
  FLOTILLA_ASSIGN_OR_RETURN(const std::vector<Revoked> revoked, ParseRevocations(text));
  LOG(INFO) << "revocation_list_loaded file=" << revocations_file_ << " certificates=" << revoked.size();
  revocations_ = std::move(text);
  return {};
}

void Trust::UpdateRules() {
  const std::shared_ptr<const KeyMaterial> keys = keys_.keys();
  auto fresh = std::make_shared<Rules>();
  fresh->source = keys->authorities + revocations_;
  {
    const MutexLock lock(mutex_);
    if (rules_ != nullptr && rules_->source == fresh->source) return;
    fresh->version = rules_ == nullptr ? 1 : rules_->version + 1;
  }
  // Both texts were parsed before they were taken.
  fresh->authorities = *ReadCertificates(keys->authorities);
  if (!revocations_.empty()) fresh->lists = *ReadRevocationLists(revocations_);
  // Sort now: otherwise the first lookup would sort them, racing with other threads.
  for (const RevocationListPtr& list : fresh->lists) sk_X509_REVOKED_sort(X509_CRL_get_REVOKED(list.get()));
  const MutexLock lock(mutex_);
  rules_ = std::move(fresh);
}

Status Trust::Check(const Shown& shown) const {
  const std::shared_ptr<const Verdict> verdict = VerdictOn(shown);
  if (!verdict->issued) {
    return Refused(verdict->whose + " was issued by a CA that is no longer trusted, or not for this use; connect again with another one");
  }
  if (verdict->revoked) return Refused(verdict->whose + " was revoked; connect again with a new one");
  if (verdict->end_s <= clock_.WallMillis() / 1000) {
    return Refused(verdict->whose + " expired on " + DateText(verdict->end_s) + "; connect again with a new one");
  }
  return {};
}

std::shared_ptr<const Trust::Verdict> Trust::VerdictOn(const Shown& shown) const {
  std::shared_ptr<const Verdict> old;
  std::shared_ptr<const Rules> rules;
  {
    const MutexLock lock(mutex_);
    if (const auto found = verdicts_.find(shown.certificate); found != verdicts_.end()) old = found->second;
    if (old != nullptr && old->rules_version == rules_->version && (shown.chain.empty() || shown.chain == old->chain)) return old;
    rules = rules_;
  }
  const std::string_view chain = shown.chain.empty() && old != nullptr ? std::string_view(old->chain) : shown.chain;
  auto verdict = std::make_shared<const Verdict>(Judge({.certificate = shown.certificate, .chain = chain}, *rules));
  const MutexLock lock(mutex_);
  if (verdicts_.size() >= kVerdictsMax) {
    // Evicting the neighbour in this order is as good as random eviction.
    const auto neighbour = verdicts_.lower_bound(shown.certificate);
    verdicts_.erase(neighbour == verdicts_.end() ? verdicts_.begin() : neighbour);
  }
  verdicts_.insert_or_assign(std::string(shown.certificate), verdict);
  return verdict;
}

Trust::Verdict Trust::Judge(const Shown& shown, const Rules& rules) {
  Verdict verdict{.rules_version = rules.version, .chain = std::string(shown.chain), .whose = "the certificate"};
  const Result<std::vector<CertificatePtr>> read = ReadCertificates(std::string(shown.certificate) + "\n" + verdict.chain);
  if (!read.ok()) return verdict;
  const Certificate own = Describe(read->front().get());
  verdict.whose += " of '" + own.name + "' (serial " + own.serial + ")";
  const Result<std::vector<CertificatePtr>> path = PathToAuthority(*read, rules.authorities);
  if (!path.ok()) return verdict;
  verdict.issued = true;
  verdict.end_s = own.end_s;
  for (size_t i = 1; i < path->size(); ++i) {
    X509* const issuer = (*path)[i].get();
    verdict.end_s = std::min(verdict.end_s, EndOf(issuer));
    verdict.revoked = verdict.revoked || rules.Revokes(issuer, (*path)[i - 1].get());
  }
  return verdict;
}

}  // namespace flotilla::tls
