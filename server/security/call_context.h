// One call of a client, from its first byte to its last, as the port for clients asks about it.
//
//   std::unique_ptr<CallContext> call_context = api.NewCallContext({.method = ..., .address = ..., .authorization = ...});
//   call_context->Admit()                      // before the request is received
//   call_context->Authorize(request)           // before anything is done with it
//   call_context->Throttle(request.size())         // how long it has to wait
//   call_context->Recheck()                    // while it is open
//   call_context->Ended(status)
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "storage/base/clock.h"
#include "storage/base/status.h"

namespace flotilla::security {

// With the numbers of flotilla.v1.Action.
enum class Action : uint8_t { kRead = 1, kWrite, kDescribe, kCreate, kDelete, kAlter, kAdmin };

// What a call shows before its request.
struct CallInfo {
  std::string_view method;  // "/flotilla.v1.AdminService/CreateTopic"
  std::string address;      // of the connection, with its port
  bool encrypted = false;
  std::string authorization = {};  // the metadata of that name
  // The names in the certificate that TLS has verified: "cn:app", "dns:app.example.org".
  std::vector<std::string> certificate = {};
  // Whether that certificate still holds. Any thread. Null: it does.
  std::function<Status()> check_certificate = nullptr;
};

// A topic as a request names it.
struct NamedTopic {
  std::string_view name;
  std::string_view id;
};

// Any thread, unless it says otherwise; destroyed on the broker's executor. As it is here, it lets everybody do everything.
class CallContext {
 public:
  virtual ~CallContext() = default;

  virtual std::string user() const { return {}; }
  // UNAUTHENTICATED, QUOTA_EXCEEDED (connections); NO_LEADER while the node does not know who may come in. Once, before all below.
  virtual Status Admit() { return {}; }
  // Of the call's first request, serialized. PERMISSION_DENIED, CORRUPT_MESSAGE, and as Admit.
  virtual Status Authorize(std::string_view /*request*/) { return {}; }
  // The same for Produce and Fetch, whose requests the port takes apart itself.
  virtual Status AuthorizeTopic(Action /*action*/, const NamedTopic& /*topic*/) { return {}; }
  // Whether all that was allowed so far still is. Cheap.
  virtual Status Recheck() { return {}; }

  // Counts a request, and tells how long it has to wait. QUOTA_EXCEEDED: too long; it is not counted.
  virtual Result<Duration> Throttle(size_t /*bytes*/) { return Duration::zero(); }
  // Throttle for calls that are served by name. A Poll does not wait: it becomes one that asks for no records.
  virtual Result<Duration> ThrottleCall(std::string* request) { return Throttle(request->size()); }
  virtual void Sent(size_t /*bytes*/) {}
  // Whether a stream has to keep its records for now.
  virtual bool IsThrottled() { return false; }
  // For how long the call was slowed so far.
  virtual Duration slowed() const { return Duration::zero(); }
  // Executor: calls `then` there after the pause, unless this is gone by then. One at a time.
  virtual void After(Duration /*pause*/, const std::function<void()>& then) { then(); }

  // Of a unary call.
  virtual void Ended(const Status& /*status*/) {}
};

}  // namespace flotilla::security
