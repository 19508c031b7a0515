// A distributed lock or leadership that is held by scope and reports its loss.
//
//   auto lock = Lock::Acquire(client, {.name = "/billing/nightly"});
//   if (!lock.ok()) return lock.error();
//   if (Error error = (*lock)->RaiseFence("invoices"); !error.ok()) return error;     // before reading what the last holder wrote
//   auto producer = Producer::Open(client, {.topic = "invoices", .fence = (*lock)->fence()});
//   while ((*lock)->held()) Work();
//
// Each lock has a session and a thread that renews it. The lock counts as lost when nine tenths of the TTL have passed since the last
// successful renewal was sent, which is before another client can acquire it. A lost lock stays lost. Any thread.
#pragma once

#include <condition_variable>
#include <cstdint>
#include <functional>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>

#include "client/cpp/client.h"
#include "client/cpp/error.h"
#include "client/cpp/fence.h"

namespace flotilla::client {

namespace reasons {
inline constexpr std::string_view kLockHeld = "LOCK_HELD";
inline constexpr std::string_view kLockFenced = "LOCK_FENCED";
inline constexpr std::string_view kSessionNotFound = "SESSION_NOT_FOUND";
inline constexpr std::string_view kLockLost = "LOCK_LOST";  // the client's own
}  // namespace reasons

struct LockOptions {
  // A path such as "/billing/nightly". The first "/" may be left out.
  std::string name;
  // A human-readable owner name. Default: "HOST:PID".
  std::string owner = {};
  // How long the lock outlives this process, 5 to 60 seconds.
  Duration ttl = std::chrono::seconds(10);
  // Together with other shared holders.
  bool shared = false;
  // A semaphore with this many permits; its holders have no token. 0: a lock.
  int32_t permits = 0;
  // How long to wait; zero tries once. Default: for ever.
  std::optional<Duration> wait = {};
  // Called about once a second while Acquire waits, with LOCK_HELD or the connection error. Returning false fails Acquire with that error.
  std::function<bool(const Error& why)> on_waiting = {};
  // Called once, on the lock's thread, when a lock that was held is lost. It must not destroy the lock.
  std::function<void(const Error& why)> on_lost = {};
};

class Lock {
 public:
  // Waits in the lock's queue. `client` outlives the lock. LOCK_HELD, INVALID_ARGUMENT, UNREACHABLE, UNSUPPORTED.
  static Result<std::unique_ptr<Lock>> Acquire(Client& client, const LockOptions& options);
  // The same for an election, which is an exclusive lock. Observers see `value`.
  static Result<std::unique_ptr<Lock>> Elect(Client& client, const LockOptions& options, const std::string& value);
  // Releases it. If no broker answers, it ends with its TTL.
  ~Lock();
  Lock(const Lock&) = delete;
  Lock& operator=(const Lock&) = delete;

  // The fencing token: larger than that of every earlier holder.
  int64_t token() const { return token_; }
  Fence fence() const { return {.name = name_, .token = token_}; }
  // After OK, earlier holders cannot write to the topic, and all they wrote can be read. LOCK_FENCED, TOPIC_NOT_FOUND.
  Error RaiseFence(const std::string& topic) const;

  bool held() const { return lost().ok(); }
  // OK, or LOCK_LOST with the cause.
  Error lost() const { return WaitUntilLost(Duration::zero()); }
  // The same, as soon as it is lost or after `timeout`.
  Error WaitUntilLost(Duration timeout) const;
  // Work under the lock has to end by then, unless it is renewed.
  MonotonicTime valid_until() const;

 private:
  Lock(Client& client, const LockOptions& options);
  static Result<std::unique_ptr<Lock>> Take(Client& client, const LockOptions& options, const std::string* value);
  Error OpenSession();
  // One short call, so that a frozen broker is noticed. Opens the session first if there is none.
  Error AskTurn(const std::string* value, Duration wait);
  void KeepRenewing();
  Error LostLocked() const;
  // One attempt on one broker. After a broker-specific failure, the next attempt goes to another broker.
  Error Attempt(const google::protobuf::Message& request, google::protobuf::Message* response, Duration timeout);

  Client& client_;
  const LockOptions options_;
  const std::string name_;
  std::string session_;
  int64_t token_ = 0;

  mutable std::mutex mutex_;
  mutable std::condition_variable changed_;
  std::string address_;                               // guarded by mutex_
  MonotonicTime valid_until_ = MonotonicTime::max();  // guarded by mutex_
  Error refusal_;                                     // of the last renewal; guarded by mutex_
  bool granted_ = false;                              // guarded by mutex_
  bool releasing_ = false;                            // guarded by mutex_
  std::thread renewer_;
};

// The name with a "/" in front, if it has none.
std::string AsPath(const std::string& name);

}  // namespace flotilla::client
