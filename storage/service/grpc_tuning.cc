#include "storage/service/grpc_tuning.h"

#include <absl/synchronization/mutex.h>
#include <dlfcn.h>
#include <grpc/support/time.h>
#include <pthread.h>

#include <array>
#include <atomic>
#include <cstdint>
#include <string_view>

namespace flotilla {

void TuneGrpc() {
  // Debian's Abseil looks for deadlocks whenever gRPC takes a lock, in a graph that all threads share.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
}

}  // namespace flotilla

// gRPC 1.51 has two sources of latency that no setting turns off. So the program defines the functions in question, and the dynamic linker
// prefers these definitions. Other versions, whose types differ, and a static gRPC are left alone.
#ifdef FLOTILLA_SHARED_GRPC_1_51

namespace {

// gRPC's own definition. A member function takes its object as the first argument.
template <typename Function>
Function* Original(const char* symbol) {
  return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, symbol));
}

bool IsCallbackThread() {
  std::array<char, 16> name{};
  return ::pthread_getname_np(::pthread_self(), name.data(), name.size()) == 0 && std::string_view(name.data()) == "nexting_thread";
}

}  // namespace

// After a second without events, the threads that run callbacks sleep for 100 ms, and a message that arrives meanwhile waits. The short
// sleep that remains keeps them from spinning if polling fails.
extern "C" void gpr_sleep_until(gpr_timespec until) {
  static const auto original = Original<void(gpr_timespec)>("gpr_sleep_until");
  if (IsCallbackThread()) until = gpr_time_add(gpr_now(until.clock_type), gpr_time_from_micros(100, GPR_TIMESPAN));
  original(until);
}

// Every message on a stream is answered with a WINDOW_UPDATE in a packet of its own, which doubles the system calls and wakeups of small
// messages. Here a small update waits for the next write on the connection, or until it has grown.
namespace grpc_core::chttp2 {

// The layout and the names are those of gRPC's unpublished flow_control.h.
struct FlowControlAction {
  enum class Urgency : uint8_t { kNone, kImmediately, kWithNextWrite };

  Urgency stream_update;
  Urgency transport_update;
  Urgency initial_window_update;
  Urgency frame_size_update;
  uint32_t initial_window_bytes;
  uint32_t frame_bytes;
};

class TransportFlowControl {
 public:
  FlowControlAction PeriodicUpdate();
};

class StreamFlowControl {
 public:
  FlowControlAction UpdateAction(FlowControlAction action);
};

namespace {

using Urgency = FlowControlAction::Urgency;

// HTTP/2's default. A sender that is owed less than half of it can still send the message that the reader waits for.
constexpr uint32_t kWindowBytesMin = 65'535;

// Set for good once gRPC has reduced any connection's window below that, which it does when memory is short.
std::atomic<bool> small_windows{false};

}  // namespace

FlowControlAction TransportFlowControl::PeriodicUpdate() {
  static const auto original = Original<FlowControlAction(void*)>("_ZN9grpc_core6chttp220TransportFlowControl14PeriodicUpdateEv");
  const FlowControlAction action = original(this);
  // The new size is announced by a write, which also carries the connection's deferred updates.
  if (action.initial_window_update != Urgency::kNone && action.initial_window_bytes < kWindowBytesMin) small_windows = true;
  return action;
}

FlowControlAction StreamFlowControl::UpdateAction(FlowControlAction action) {
  static const auto original = Original<FlowControlAction(void*, FlowControlAction)>(
      "_ZN9grpc_core6chttp217StreamFlowControl12UpdateActionENS0_17FlowControlActionE");
  static const auto bytes_owed = Original<int64_t(const void*)>("_ZNK9grpc_core6chttp217StreamFlowControl19DesiredAnnounceSizeEv");
  action = original(this, action);
  if (action.stream_update == Urgency::kImmediately && !small_windows && bytes_owed != nullptr && bytes_owed(this) < kWindowBytesMin / 2) {
    action.stream_update = Urgency::kWithNextWrite;
  }
  return action;
}

}  // namespace grpc_core::chttp2

#endif
