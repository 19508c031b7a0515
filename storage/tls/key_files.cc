#include "storage/tls/key_files.h"

#include <fcntl.h>
#include <sys/stat.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <cstring>
#include <optional>

#include "storage/tls/certificate.h"
#include "storage/tls/chain.h"

namespace flotilla::tls {
namespace {

using File = KeyProblem::File;
using Kind = KeyProblem::Kind;

// A bundle of all public CAs is a quarter of this size.
constexpr size_t kFileBytesMax = 1 << 20;

class Reader {
 public:
  Reader(const KeyFiles& files, Use use, int64_t now_s) : files_(files), use_(use), now_s_(now_s) {}

  CheckedKeys Run() {
    ReadAuthorities();
    if (use_ != Use::kClient || !files_.certificate.empty() || !files_.key.empty()) ReadCertificateAndKey();
    return std::move(checked_);
  }

 private:
  void Add(File file, Kind kind, std::string text) { checked_.problems.push_back({.file = file, .kind = kind, .text = std::move(text)}); }

  std::optional<std::string> Read(File file, const std::string& path) {
    if (path.empty()) return Add(file, Kind::kWrong, "is not given"), std::nullopt;
    const int fd = ::open(path.c_str(), O_RDONLY | O_CLOEXEC | O_NONBLOCK);
    if (fd < 0) {
      const int why = errno;
      if (why == EACCES || why == EPERM) Add(file, Kind::kDenied, "cannot be read by this user");
      else
        Add(file, Kind::kWrong,
            why == ENOENT ? "is missing; flotilla cert makes it" : std::string("cannot be read: ") + std::strerror(why));
      return std::nullopt;
    }
    struct stat status{};
    const bool is_file = ::fstat(fd, &status) == 0 && S_ISREG(status.st_mode);
    std::string text;
    std::array<char, 4096> buffer;
    for (ssize_t got = 1; is_file && got > 0 && text.size() <= kFileBytesMax;) {
      got = ::read(fd, buffer.data(), buffer.size());
      if (got > 0) text.append(buffer.data(), static_cast<size_t>(got));
    }
    ::close(fd);
    if (!is_file || text.size() > kFileBytesMax) {
      return Add(file, Kind::kWrong, is_file ? "is longer than 1 MiB, too large for a certificate" : "is not a regular file"), std::nullopt;
    }
    if (file == File::kKey && (status.st_mode & S_IROTH) != 0) {
      std::array<char, 8> mode{};
      std::snprintf(mode.data(), mode.size(), "%04o", status.st_mode & 07777);
      Add(file, Kind::kWrong,
          std::string("may be read by everybody on this machine (mode ") + mode.data() +
              "); fix it with chmod o=, or for a Kubernetes secret `defaultMode: 0440` with the pod's fsGroup");
    }
    return text;
  }

  void ReadAuthorities() {
    const std::optional<std::string> text = Read(File::kAuthorities, files_.authorities);
    if (!text) return;
    const Result<std::vector<Certificate>> found = ParseCertificates(*text);
    if (!found.ok()) return Add(File::kAuthorities, Kind::kWrong, std::string(found.status().message()));
    const Certificate* last = nullptr;
    for (const Certificate& one : *found) {
      if (one.is_authority && (last == nullptr || one.end_s > last->end_s)) last = &one;
    }
    if (last == nullptr) {
      return Add(File::kAuthorities, Kind::kWrong,
                 "holds the certificate of '" + found->front().name + "', which is not a CA; the file is usually called ca.crt");
    }
    if (last->end_s <= now_s_)
      Add(File::kAuthorities, Kind::kUntimely, "expired on " + DateText(last->end_s) + "; flotilla cert init makes a new one");
    checked_.keys.authorities = *text;
    checked_.keys.end_s = last->end_s;
    checked_.keys.authorities_end_s = last->end_s;
  }

  void ReadCertificateAndKey() {
    const std::optional<std::string> certificate = Read(File::kCertificate, files_.certificate);
    const std::optional<std::string> key = Read(File::kKey, files_.key);
    if (!certificate) return;
    const Result<std::vector<Certificate>> found = ParseCertificates(*certificate);
    if (!found.ok()) return Add(File::kCertificate, Kind::kWrong, std::string(found.status().message()));
    CheckPurpose(found->front());
    CheckTime(found->front());
    // The CAs verify the peer. Only nodes share a CA with their callers.
    if (use_ == Use::kPeers && !checked_.keys.authorities.empty()) {
      if (const Status issued = CheckIssuer(*certificate, checked_.keys.authorities); !issued.ok()) {
        Add(File::kCertificate, Kind::kWrong, std::string(issued.message()) + "; others would refuse it");
      }
    }
    if (key) {
      const Status fits = CheckKey(*certificate, *key);
      if (!fits.ok()) Add(File::kKey, Kind::kWrong, std::string(fits.message()));
      checked_.keys.key = *key;
    }
    checked_.keys.certificate = *certificate;
    checked_.keys.name = found->front().name;
    CheckItsChain();
  }

  void CheckItsChain() {
    // One date is enough: a wrong clock would fault every certificate of the chain.
    const bool untimely = std::any_of(checked_.problems.begin(), checked_.problems.end(),
                                      [](const KeyProblem& problem) { return problem.kind == Kind::kUntimely; });
    KeyMaterial& keys = checked_.keys;
    CheckedChain chain = CheckChain({.certificates = keys.certificate, .authorities = keys.authorities}, use_, now_s_);
    keys.end_s = std::min(keys.end_s, chain.end_s);
    for (KeyProblem& problem : chain.problems) {
      if (!untimely || problem.kind != Kind::kUntimely) checked_.problems.push_back(std::move(problem));
    }
  }

  void CheckPurpose(const Certificate& own) {
    if (use_ != Use::kClient && !own.for_servers) {
      return Add(File::kCertificate, Kind::kWrong, "is a certificate for clients, not for a node; flotilla cert node makes one");
    }
    if (use_ != Use::kServer && !own.for_clients) {
      return Add(File::kCertificate, Kind::kWrong,
                 "may not be used by clients, and nodes are clients of each other; use one with that purpose, such as flotilla cert makes");
    }
    if (use_ == Use::kPeers && !own.IsNode()) {
      Add(File::kCertificate, Kind::kWrong,
          "does not carry the name " + std::string(kNodeName) + ", by which nodes know each other; flotilla cert node makes one that does");
    }
  }

  void CheckTime(const Certificate& own) {
    if (own.end_s <= now_s_)
      Add(File::kCertificate, Kind::kUntimely, "expired on " + DateText(own.end_s) + "; flotilla cert makes a new one");
    if (own.begin_s > now_s_)
      Add(File::kCertificate, Kind::kUntimely, "is not valid before " + DateText(own.begin_s) + "; is the clock right?");
  }

  const KeyFiles& files_;
  const Use use_;
  const int64_t now_s_;
  CheckedKeys checked_;
};

}  // namespace

bool CheckedKeys::usable() const {
  return std::all_of(problems.begin(), problems.end(), [](const KeyProblem& problem) { return problem.kind == Kind::kUntimely; });
}

CheckedKeys ReadKeyFiles(const KeyFiles& files, Use use, int64_t now_s) { return Reader(files, use, now_s).Run(); }

}  // namespace flotilla::tls
