// Who calls, and for how long.
#pragma once

#include <string>
#include <string_view>

#include "storage/base/clock.h"
#include "storage/base/text.h"

namespace flotilla::security {
class CallContext;
}

namespace flotilla::broker {

struct Caller {
  // As the first node found it (security/permission.h): security::kNobody for a client that is none. Empty: the node itself.
  std::string principal;
  // Where the call came from, for logs.
  std::string address;
  // Always set: the edge gives calls without one a deadline of its own.
  MonotonicTime deadline;
  // The client would rather be told where the leader is than be forwarded: NOT_LEADER with its address.
  bool require_leader = false;
  // The consumer group for which it reads, for the audit log.
  std::string group = {};
  // Of a stream, which it outlives: says when records have to wait. Null: never.
  security::CallContext* call_context = nullptr;
  // The client's rack. Not empty: a follower in this node's rack may serve its fetches.
  std::string rack = {};
  // A gateway says that its client is in another rack than itself. Only for the metrics.
  bool crosses_racks = false;
};

// What a client has named as its rack, fit for a metric's label.
inline std::string RackOfCaller(std::string_view named) {
  constexpr size_t kRackBytesMax = 249;
  return EscapeBytes(named.substr(0, kRackBytesMax));
}

}  // namespace flotilla::broker
