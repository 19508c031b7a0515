// What every call of a client passes at the node that it reached: who it is, whether it may, whether it has to wait, and who hears of it.
//
//   Gate gate({.image = ..., .encrypts = true}, clock);
//   std::unique_ptr<CallContext> call_context = gate.Begin(call_info);      // call_context.h
//   every tick: gate.Tick();
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>

#include "server/metadata/image.h"
#include "server/security/audit_queue.h"
#include "server/security/call_context.h"
#include "server/security/quotas.h"
#include "server/security/secrets.h"
#include "storage/base/clock.h"
#include "storage/base/mutex.h"

namespace flotilla::security {

// Any thread, unless it says otherwise. Outlives its visits.
class Gate {
 public:
  struct Options {
    // The node's newest. Null: it is in no cluster.
    std::function<metadata::Shared<metadata::Image>()> image;
    // The node speaks TLS, so permissions may have come into force while it was away.
    bool encrypts = false;
    // In every mode, a caller has to show a certificate, a key or a token.
    bool demands_identity = false;
  };
  // `clock` outlives this.
  Gate(Options options, const Clock& clock);

  std::unique_ptr<CallContext> Begin(CallInfo call_info);

  // Once: the image has all that was decided before the node started.
  void Confirm() { confirmed_ = true; }
  // NO_LEADER: the image says that permissions are not in force, and may be too old to know.
  Status CheckKnown(const metadata::Image& image) const;
  // What to tell a user whom the image refuses: before Confirm a newer image may allow it, so it is told to ask again.
  Status Final(const Status& refusal) const;
  // Calls that are open with a token of this session last as long as this one.
  void Renew(const Token& token);
  // Executor: ends pauses.
  void Tick();

  Quotas& quotas() { return quotas_; }
  const Quotas& quotas() const { return quotas_; }
  AuditQueue& audit() { return audit_; }
  const AuditQueue& audit() const { return audit_; }

 private:
  class OpenCall;
  using Pauses = std::multimap<MonotonicTime, OpenCall*>;

  int64_t RenewedUntilMs(const std::string& session) const;

  const Options options_;
  const Clock& clock_;
  std::atomic<bool> confirmed_{false};
  Quotas quotas_;
  AuditQueue audit_;
  // Executor.
  Pauses pauses_;
  MonotonicTime forget_renewals_at_;

  mutable Mutex mutex_;
  std::map<std::string, int64_t> renewals_ FLOTILLA_GUARDED_BY(mutex_);  // until when, by session
};

}  // namespace flotilla::security
