#include "storage/service/grpc_tuning.h"

#include <absl/synchronization/mutex.h>
#include <dlfcn.h>

#include <atomic>
#include <cstdint>

namespace flotilla {

void TuneGrpc() {
  // Debian's Abseil looks for deadlocks whenever gRPC takes a lock, in a graph that all threads share.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
}

}  // namespace flotilla

// gRPC 1.51 answers every message on a stream with a WINDOW_UPDATE in a packet of its own, which doubles the system calls and wakeups of
// small messages. No channel argument turns that off. So the program defines the function that decides it, and the dynamic linker prefers
// this definition: a small update waits for the next write on the connection, or until it has grown. Other versions, whose types differ,
// and a static gRPC are left alone.
#ifdef FLOTILLA_SHARED_GRPC_1_51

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

// gRPC's own definition of a member function, which takes the object as its first argument.
template <typename Function>
Function* Original(const char* symbol) {
  return reinterpret_cast<Function*>(::dlsym(RTLD_NEXT, symbol));
}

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
