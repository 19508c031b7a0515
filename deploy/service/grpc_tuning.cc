#include "deploy/service/grpc_tuning.h"

#include <absl/synchronization/mutex.h>
#include <dlfcn.h>
#include <glog/logging.h>
#include <grpc/support/time.h>
#include <pthread.h>

#include <array>
#include <string_view>

namespace flotilla {

void TuneGrpc() {
  // Debian's Abseil looks for deadlocks whenever gRPC takes a lock, in a graph that all threads share.
  absl::SetMutexDeadlockDetectionMode(absl::OnDeadlockCycle::kIgnore);
}

#ifdef FLOTILLA_SHARED_GRPC_1_51

namespace {

using SleepFunction = void(gpr_timespec);

SleepFunction* FindSleep(void* search) { return reinterpret_cast<SleepFunction*>(::dlsym(search, "gpr_sleep_until")); }

bool IsCallbackThread() {
  std::array<char, 16> name{};
  return ::pthread_getname_np(::pthread_self(), name.data(), name.size()) == 0 && std::string_view(name.data()) == "nexting_thread";
}

}  // namespace

// After a second without events, the threads that run callbacks sleep for 100 ms, and a message that arrives meanwhile waits. No setting
// turns that off, so the program defines the function, and the dynamic linker prefers this definition. The short sleep that remains keeps
// the threads from spinning if polling fails.
extern "C" void gpr_sleep_until(gpr_timespec until) {
  static SleepFunction* const original = FindSleep(RTLD_NEXT);
  if (IsCallbackThread()) until = gpr_time_add(gpr_now(until.clock_type), gpr_time_from_micros(100, GPR_TIMESPAN));
  original(until);
}

bool CheckAndLogGrpcSleep() {
  const bool supplied = FindSleep(RTLD_DEFAULT) == &gpr_sleep_until;
  CHECK(FindSleep(RTLD_NEXT) != nullptr) << "this gRPC library has no gpr_sleep_until; rebuild the program with it";
  if (supplied) LOG(INFO) << "gpr_sleep_until supplied_to_grpc=1";
  else LOG(WARNING) << "gpr_sleep_until supplied_to_grpc=0 effect=\"a request to an idle process can wait 100 ms\"";
  return supplied;
}

#else

bool CheckAndLogGrpcSleep() {
  LOG(INFO) << "gpr_sleep_until supplied_to_grpc=0 reason=\"only a shared gRPC 1.51 gets the replacement\"";
  return false;
}

#endif

}  // namespace flotilla
