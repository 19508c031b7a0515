#include "server/rpc/peer/peer_guard.h"

#include <string>
#include <utility>

#include "server/errors/refusal.h"

namespace flotilla::rpc {

PeerGuard::PeerGuard(CertificateCheck check, const PeerLimits& bounds)
    : check_(std::move(check)),
      limits_(bounds),
      connections_({.calls_left_max = bounds.calls_max + kPeerBurstCallsMax,
                    .empty_calls_max = kPeerEmptyCallsMax,
                    .flood_empty_calls = 2 * kPeerEmptyCallsMax,
                    .empty_calls_max_in_flood = kPeerEmptyCallsMax / 10,
                    .late_calls_per_empty_call = 1}),
      incomplete_(std::make_shared<IncompleteRequests>(kPeerIncompleteBytesMax, connections_, clock_)) {}

void PeerGuard::Begin(ConnectionPort& port) {
  connections_.SetPort(port);
  incomplete_->Begin(port);
}

void PeerGuard::Look() {
  connections_.Look();
  incomplete_->Look();
}

PeerGuard::CallContext::CallContext(PeerGuard& guard, const grpc::CallbackServerContext& context)
    : guard_(guard),
      connection_(guard.connections_.Enter(context.peer())),
      caller_(context.auth_context()),
      began_(guard.clock_.Now()),
      below_limit_(guard.calls_.fetch_add(1, std::memory_order_relaxed) < guard.limits_.calls_max) {}

Status PeerGuard::CallContext::Admit() const {
  if (below_limit_) return Check();
  const size_t limit = guard_.limits_.calls_max;
  return Status(Reason::kOverloaded,
                "this node has " + std::to_string(limit) + " calls of other nodes to answer, its limit; try again shortly")
      .With("limit", limit);
}

Status PeerGuard::CallContext::Check() const {
  if (!heard_ && guard_.clock_.Now() - began_ > guard_.limits_.first_message_max) {
    return Refuse(Refusal::kDeadlineExceeded, "the call's first message did not arrive in time; nothing of it was done");
  }
  return guard_.check_ == nullptr || caller_ == nullptr ? Status() : guard_.check_(*caller_);
}

void PeerGuard::CallContext::Arrived(size_t bytes) {
  heard_ = true;
  guard_.connections_.RequestArrived(connection_, bytes);
  guard_.incomplete_->Arrived(bytes);
}

void PeerGuard::CallContext::Closed() {
  if (!closed_.exchange(true) && !heard_) guard_.connections_.NoRequest(connection_, /*late=*/false);
}

void PeerGuard::CallContext::Leave() {
  Connections::ReceivingEnded(connection_, /*whole=*/heard_ && !closed_);
  Connections::Leave(connection_);
  guard_.calls_.fetch_sub(1, std::memory_order_relaxed);
}

}  // namespace flotilla::rpc
