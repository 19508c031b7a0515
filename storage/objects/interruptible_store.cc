// A Store whose callers can stop waiting for a system call that never returns.
#include <atomic>
#include <future>
#include <thread>
#include <utility>

#include "storage/objects/stores.h"

namespace flotilla::objects {
namespace {

// After a shutdown, a request gets at least this long. So only hung threads are still running when the process exits.
constexpr Duration kAbandonAfter = std::chrono::seconds(1);

class InterruptibleStore final : public Store {
 public:
  explicit InterruptibleStore(std::unique_ptr<Store> store) : store_(std::move(store)) {}

  Status Put(const std::string& name, const Bytes& content) override { return Run(&Store::Put, name, content); }
  Result<Bytes> Get(const std::string& name, size_t bytes_max) override { return Run(&Store::Get, name, bytes_max); }
  Result<Bytes> GetRange(const std::string& name, ByteRange range) override { return Run(&Store::GetRange, name, range); }
  Result<std::vector<ObjectInfo>> List(const std::string& folder, size_t count_max) override {
    return Run(&Store::List, folder, count_max);
  }
  Status Delete(const std::string& name) override { return Run(&Store::Delete, name); }
  Status MakeTopFolder(const std::string& name) override { return Run(&Store::MakeTopFolder, name); }
  void Shutdown() override { shut_down_ = true; }

 private:
  // The thread has copies of the arguments and shares the store, because it may outlive both this and the caller.
  template <typename Method, typename... Arguments>
  std::invoke_result_t<Method, Store&, Arguments...> Run(Method method, const Arguments&... arguments) {
    std::packaged_task request([store = store_, method, arguments...] { return std::invoke(method, *store, arguments...); });
    auto response = request.get_future();
    if (shut_down_) return ShutDown();
    std::thread thread(std::move(request));
    for (bool abandons = false; response.wait_for(kAbandonAfter) == std::future_status::timeout; abandons = shut_down_) {
      if (!abandons) continue;
      thread.detach();
      return ShutDown();
    }
    thread.join();
    return response.get();
  }

  static Status ShutDown() { return StoreError(Failure::kUnavailable, "the store is shut down"); }

  const std::shared_ptr<Store> store_;
  std::atomic<bool> shut_down_ = false;
};

}  // namespace

std::unique_ptr<Store> NewInterruptibleStore(std::unique_ptr<Store> store) {
  return std::make_unique<InterruptibleStore>(std::move(store));
}

}  // namespace flotilla::objects
