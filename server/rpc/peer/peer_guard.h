// Resource limits and certificate checks of the peer port, built from the parts in server/rpc/guard. Any thread.
#pragma once

#include <grpcpp/security/auth_context.h>
#include <grpcpp/server_context.h>

#include <atomic>
#include <memory>

#include "server/rpc/credentials.h"
#include "server/rpc/guard/connections.h"
#include "server/rpc/guard/incomplete_requests.h"
#include "server/rpc/peer/peer_limits.h"

namespace flotilla::rpc {

class PeerGuard {
 public:
  // One call, from when gRPC hands it over until Leave.
  class CallContext {
   public:
    CallContext(PeerGuard& guard, const grpc::CallbackServerContext& context);

    // Admits the call. OVERLOADED, or the errors of Check.
    Status Admit() const;
    // Whether the call may continue. UNAUTHENTICATED: its certificate is no longer valid. DEADLINE_EXCEEDED: its first message timed out.
    Status Check() const;
    void Arrived(size_t bytes);
    // The caller has half-closed or disconnected. Idempotent.
    void Closed();
    void Leave();

   private:
    PeerGuard& guard_;
    Connections::Row& connection_;
    const std::shared_ptr<const grpc::AuthContext> caller_;
    const MonotonicTime began_;
    const bool below_limit_;
    std::atomic<bool> heard_{false};
    std::atomic<bool> closed_{false};
  };

  // `check` may be null.
  PeerGuard(CertificateCheck check, const PeerLimits& bounds);

  Connections& connections() { return connections_; }
  std::shared_ptr<ReadListener> reads() const { return incomplete_; }
  // Call before the first connection is passed to gRPC. `port` is not used after End.
  void Begin(ConnectionPort& port);
  void End() { incomplete_->End(); }
  // Once a second, on one thread.
  void Look();

 private:
  const CertificateCheck check_;
  const PeerLimits limits_;
  const SystemClock clock_;
  Connections connections_;
  const std::shared_ptr<IncompleteRequests> incomplete_;
  std::atomic<size_t> calls_{0};
};

}  // namespace flotilla::rpc
