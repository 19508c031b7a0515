// The event loop, with its timers, descriptors and DNS lookups. event_loop.cc is the only file that includes Boost.Asio.
// Everything here runs on the thread that calls Run, except Post and Dispatch.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <string>

#include "storage/base/clock.h"

namespace flotilla::gateway {

inline constexpr MonotonicTime kNoDeadline = MonotonicTime::max();

// Outlives its timers, descriptors and lookups, and every thread that posts to it.
class EventLoop {
 public:
  EventLoop();
  ~EventLoop();
  EventLoop(const EventLoop&) = delete;
  EventLoop& operator=(const EventLoop&) = delete;

  // Returns after Stop. May be called again.
  void Run();
  void Stop();
  // Any thread. Callbacks run in the order in which they were posted, never inside this call.
  void Post(std::function<void()> callback);
  // Any thread. Calls `callback` at once on the loop's own thread, and posts it from any other.
  void Dispatch(std::function<void()> callback);
  // Calls `callback` for the first SIGTERM or SIGINT. A second signal terminates the process.
  void OnTerminationSignal(std::function<void()> callback);

  const Clock& clock() const { return clock_; }
  MonotonicTime Now() const { return clock_.Now(); }

 private:
  friend class Descriptor;
  friend class HostLookup;
  friend class Timer;
  struct State;

  const SystemClock clock_;
  const std::unique_ptr<State> state_;
};

// Calls `callback` at `deadline`, unless the timer is destroyed first. The callback may destroy the timer.
class Timer {
 public:
  Timer(EventLoop& loop, MonotonicTime deadline, std::function<void()> callback);
  Timer(const Timer&) = delete;
  Timer& operator=(const Timer&) = delete;

 private:
  struct State;
  const std::shared_ptr<State> state_;
};

// Resolves a host on a background thread. Calls `callback` with its first IPv4 address, else its first IPv6 address, else "", unless
// the lookup is destroyed first.
class HostLookup {
 public:
  HostLookup(EventLoop& loop, const std::string& host, std::function<void(const std::string&)> callback);
  HostLookup(const HostLookup&) = delete;
  HostLookup& operator=(const HostLookup&) = delete;

 private:
  struct State;
  const std::shared_ptr<State> state_;
};

// Owns a non-blocking file descriptor, and reports when it is ready.
class Descriptor {
 public:
  enum class Direction : uint8_t { kRead, kWrite };

  // `on_ready` is never called after the destructor.
  Descriptor(EventLoop& loop, int fd, std::function<void()> on_ready);
  Descriptor(const Descriptor&) = delete;
  Descriptor& operator=(const Descriptor&) = delete;

  int fd() const { return fd_; }
  // Asks for one call of `on_ready`, when the descriptor is ready in this direction or has failed. False: epoll rejected the descriptor.
  [[nodiscard]] bool Arm(Direction direction);

 private:
  struct State;
  int fd_;  // -1: epoll rejected it
  const std::shared_ptr<State> state_;
};

}  // namespace flotilla::gateway
