// Revalidates peer certificates after the handshake. Connections last for months, during which a certificate can expire, be revoked, or
// lose its trusted CA.
//
//   Result<std::unique_ptr<Trust>> trust = Trust::Open(keys, "/etc/flotilla/ca.crl", clock);
//   (*trust)->Check({.certificate = pem});   // with every call
//   (*trust)->Look();                        // now and then, after keys.Look()
#pragma once

#include <atomic>
#include <map>
#include <memory>
#include <string>
#include <string_view>

#include "storage/base/clock.h"
#include "storage/base/mutex.h"
#include "storage/base/status.h"
#include "storage/tls/key_watch.h"

namespace flotilla::tls {

// The certificates that the peer presented, PEM.
struct Shown {
  std::string_view certificate;
  // Intermediate CAs. A resumed TLS session presents none, so they are cached.
  std::string_view chain = {};
};

class Trust {
 public:
  // Trusts the authorities of `keys`, which outlives this. `revocations_file` may be "". INVALID_ARGUMENT says what is wrong with it.
  static Result<std::unique_ptr<Trust>> Open(const KeyWatch& keys, std::string revocations_file, const Clock& clock);

  // INVALID_ARGUMENT gives the reason for a rejection. Any thread. Signatures are verified once per certificate and change of the files.
  Status Check(const Shown& shown) const;
  bool IsRevoked(const Shown& shown) const { return VerdictOn(shown)->revoked; }

  // False: the file of revoked certificates cannot be used, and the last good one is in force.
  bool up_to_date() const { return up_to_date_; }
  // Checks the files for changes. One thread at a time.
  void Look();

 private:
  // The authorities and lists in force, parsed.
  struct Rules;
  // All about a certificate that does not depend on the time.
  struct Verdict {
    uint64_t rules_version = 0;
    std::string chain;
    std::string whose;  // "the certificate of 'app' (serial 4F...)"
    bool issued = false;
    bool revoked = false;
    int64_t end_s = 0;  // the earliest in its chain
  };

  Trust(const KeyWatch& keys, std::string revocations_file, const Clock& clock)
      : keys_(keys), revocations_file_(std::move(revocations_file)), clock_(clock) {}

  Status ReadRevocations();
  void UpdateRules();
  std::shared_ptr<const Verdict> VerdictOn(const Shown& shown) const;
  static Verdict Judge(const Shown& shown, const Rules& rules);

  const KeyWatch& keys_;
  const std::string revocations_file_;
  const Clock& clock_;
  std::atomic<bool> up_to_date_{true};
  std::string revocations_;  // of the thread that calls Look: the last good content of the file

  mutable Mutex mutex_;
  std::shared_ptr<const Rules> rules_ FLOTILLA_GUARDED_BY(mutex_);
  mutable std::map<std::string, std::shared_ptr<const Verdict>, std::less<>> verdicts_ FLOTILLA_GUARDED_BY(mutex_);  // by certificate
};

// The content of a file of revoked certificates. INVALID_ARGUMENT, to follow the file's name: "is missing; ...".
Result<std::string> ReadRevocationsFile(const std::string& path);

}  // namespace flotilla::tls
