// librdkafka starts its threads with C11's functions. ThreadSanitizer does not intercept those, and crashes in a thread that it has not
// seen start. These definitions take precedence over glibc's, and go through the pthread functions that it does intercept.
#include <pthread.h>
#include <threads.h>

#include <cstdint>
#include <memory>

namespace {

struct ThreadStart {
  thrd_start_t function;
  void* argument;
};

void* RunThread(void* owned_start) {
  const ThreadStart start = *std::unique_ptr<ThreadStart>(static_cast<ThreadStart*>(owned_start));
  // NOLINTNEXTLINE(performance-no-int-to-ptr): a pthread returns its result as a pointer
  return reinterpret_cast<void*>(static_cast<intptr_t>(start.function(start.argument)));
}

}  // namespace

extern "C" int thrd_create(thrd_t* thread, thrd_start_t function, void* argument) {
  auto* start = new ThreadStart{.function = function, .argument = argument};
  if (pthread_create(thread, nullptr, &RunThread, start) == 0) return thrd_success;
  delete start;
  return thrd_error;
}

extern "C" int thrd_join(thrd_t thread, int* result) {
  void* returned = nullptr;
  if (pthread_join(thread, &returned) != 0) return thrd_error;
  if (result != nullptr) *result = static_cast<int>(reinterpret_cast<intptr_t>(returned));
  return thrd_success;
}
