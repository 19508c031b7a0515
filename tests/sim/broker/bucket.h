// The object store that all machines share. It fails, loses responses, returns wrong bytes, damages objects, and completes writes after
// their sender has given up or died.
#pragma once

#include <functional>
#include <map>
#include <optional>
#include <set>
#include <string>
#include <vector>

#include "raft/node/executor.h"
#include "storage/base/random.h"
#include "tests/sim/computer.h"
#include "tests/sim/tally.h"
#include "tests/support/memory_bucket.h"

namespace flotilla::sim::broker {

struct BucketFaults {
  // One in so many requests; 0: never.
  uint64_t fails = 0;
  uint64_t lies = 0;
  // One in so many jobs waits up to kStallMax.
  uint64_t stalls = 0;
  Time outage = 0;  // the mean time between two
  Time damage = 0;  // the mean time between two objects of a partition that are damaged before their eviction

  static constexpr Time kStallMax = 4 * kSecond;
  // Less than the time until the last sweep of a purged topic.
  static constexpr Time kLateWriteMax = 5 * kSecond;
};

class Bucket final : public objects::Store {
 public:
  // References outlive it.
  Bucket(EventQueue& events, Tally& tally, const BucketFaults& faults, Random random)
      : events_(events), tally_(tally), faults_(faults), random_(random) {}

  // Called when a broker sends the request.
  std::function<void(const std::string& name, const Bytes& content)> on_put = [](const std::string&, const Bytes&) {};
  std::function<void(const std::string& name)> on_delete = [](const std::string&) {};
  // What it has, without faults.
  MemoryBucket& contents() { return contents_; }
  void FailUntil(Time end) { down_until_ = end; }
  void Heal() { faults_ = {}, down_until_ = 0; }
  // Flips one of the object's first `bytes` for all later reads. If these are all its bytes, it may truncate or lose the object instead.
  // Returns false if a broker has read the object's records already, and so may have decided to evict them.
  bool Damage(const std::string& name, size_t bytes);

  Status Put(const std::string& name, const Bytes& content) override;
  Result<Bytes> Get(const std::string& name, size_t bytes_max) override;
  Result<Bytes> GetRange(const std::string& name, objects::ByteRange range) override;
  Result<std::vector<objects::ObjectInfo>> List(const std::string& folder, size_t count_max) override;
  Status Delete(const std::string& name) override;

  // The threads of one process that wait for the bucket. Jobs overtake each other.
  class Threads final : public raft::Executor {
   public:
    // `serve_clients`: their reads are never wrong twice in a row, which would be an error that clients do not retry.
    Threads(Bucket& bucket, Computer& computer, bool serve_clients) : bucket_(bucket), computer_(computer), serve_clients_(serve_clients) {}
    void Post(std::function<void()> work) override;

   private:
    Bucket& bucket_;
    Computer& computer_;
    const bool serve_clients_;
  };

 private:
  bool Happens(uint64_t one_in) { return one_in != 0 && random_.OneIn(one_in); }
  Status Admit();
  Status Change(std::function<void()> change);
  Bytes Garble(const Bytes& bytes, size_t at, bool truncates);

  EventQueue& events_;
  Tally& tally_;
  BucketFaults faults_;
  Random random_;
  MemoryBucket contents_;
  std::map<std::string, std::optional<Bytes>> damaged_;  // what is read instead of the contents; nothing: the object is lost
  std::set<std::string> read_;                           // from their first byte
  Time down_until_ = 0;
  bool serves_client_ = false;
  bool lied_ = false;  // in the last read of this job
};

}  // namespace flotilla::sim::broker
