// Authenticates, authorizes, throttles and audits every client call at the node that received it.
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

// Any thread unless noted. Outlives the call contexts that it creates.
class Gate {
 public:
  struct Options {
    // Returns the node's latest metadata image. Null: the node is in no cluster.
    std::function<metadata::Shared<metadata::Image>()> image;
    // The node uses TLS, so access control may have been enabled while it was down.
    bool encrypts = false;
    // The caller must present a certificate, an API key or a token in every auth mode.
    bool demands_identity = false;
  };
  // `clock` outlives this.
  Gate(Options options, const Clock& clock);

  std::unique_ptr<CallContext> Begin(CallInfo call_info);

  // Called once, when the image contains everything committed before the node started.
  void Confirm() { confirmed_ = true; }
  // NO_LEADER: the image has access control disabled, but may be stale.
  Status CheckKnown(const metadata::Image& image) const;
  // Returns the error for a denied call. Before Confirm a newer image may allow the call, so the error is retriable.
  Status Final(const Status& refusal) const;
  // Extends the open calls of this token's session until the token expires.
  void Renew(const Token& token);
  // Executor only. Resumes throttled calls whose pause is over.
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
  std::map<std::string, int64_t> renewals_ FLOTILLA_GUARDED_BY(mutex_);  // expiry time, by session
};

}  // namespace flotilla::security
