// The node's view of the store: it counts and times requests, and refuses writes and deletions without a lease. Any thread.
#pragma once

#include <atomic>
#include <cstdint>
#include <list>
#include <optional>
#include <string>
#include <vector>

#include "storage/base/clock.h"
#include "storage/base/mutex.h"
#include "storage/objects/object_store.h"

namespace flotilla::tier {

// A retry within a request is not counted.
struct StoreCounters {
  uint64_t reads = 0;
  uint64_t writes = 0;
  uint64_t lists = 0;
  uint64_t deletes = 0;
  uint64_t failures = 0;
  uint64_t read_bytes = 0;
  uint64_t written_bytes = 0;
};

struct StoreRequest {
  std::string what;  // "write NAME"
  MonotonicTime began;
  MonotonicTime stalled_at;
};

class GuardedStore final : public objects::Store {
 public:
  // Both outlive this.
  GuardedStore(objects::Store& store, const Clock& clock) : store_(store), clock_(clock) {}

  // The marker has shown that the store is this cluster's.
  void LeaseUntil(MonotonicTime end) { lease_end_ = end; }
  bool leased() const { return clock_.Now() < lease_end_.load(); }
  // For the marker itself.
  objects::Store& unguarded() { return store_; }
  StoreCounters counters() const;
  // The oldest request in flight that has taken much longer than its size explains.
  std::optional<StoreRequest> Stalled() const;

  Status Put(const std::string& name, const Bytes& content) override;
  Result<Bytes> Get(const std::string& name, size_t bytes_max) override;
  Result<Bytes> GetRange(const std::string& name, objects::ByteRange range) override;
  Result<std::vector<objects::ObjectInfo>> List(const std::string& folder, size_t count_max) override;
  Status Delete(const std::string& name) override;

 private:
  Status CheckLease() const;
  // Returns `send()`, and lists the request as in flight meanwhile.
  template <typename Send>
  auto Timed(const std::string& what, uint64_t bytes, const Send& send);
  void Count(std::atomic<uint64_t>& requests, const Status& status);
  Result<Bytes> CountRead(Result<Bytes> read);

  objects::Store& store_;
  const Clock& clock_;
  std::atomic<MonotonicTime> lease_end_{MonotonicTime::min()};
  std::atomic<uint64_t> reads_ = 0;
  std::atomic<uint64_t> writes_ = 0;
  std::atomic<uint64_t> lists_ = 0;
  std::atomic<uint64_t> deletes_ = 0;
  std::atomic<uint64_t> failures_ = 0;
  std::atomic<uint64_t> read_bytes_ = 0;
  std::atomic<uint64_t> written_bytes_ = 0;
  mutable Mutex mutex_;
  std::list<StoreRequest> in_flight_ FLOTILLA_GUARDED_BY(mutex_);  // oldest first
};

}  // namespace flotilla::tier
