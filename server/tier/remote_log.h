// A node's access to the object store, for all its partitions. Executor only.
//
//   remote.Maintain([objects] { return objects.DeleteBefore(...); },  // on a thread that may block
//                   [](Result<bool> finished) { ... });               // afterwards, on the executor
//
// Only its own threads wait for the store, so a store that hangs delays no produce request, local read or replication.
#pragma once

#include <deque>
#include <functional>
#include <utility>

#include "server/tier/cold_reads.h"
#include "server/tier/guarded_store.h"
#include "server/tier/options.h"
#include "storage/base/random.h"

namespace flotilla::tier {

class RemoteLog {
 public:
  // References outlive this, and the threads stop before it is destroyed.
  RemoteLog(const Options& options, const Surroundings& around, raft::Executor& executor, const Clock& clock, Random random);

  const Options& options() const { return options_; }
  GuardedStore& store() { return store_; }
  ColdReads& reads() { return reads_; }
  uint64_t NewObjectNumber() { return random_.Next(); }

  // Whether the node's disk is so full that records should be uploaded early, and evicted at once.
  bool short_of_space() const { return short_of_space_; }
  void SetShortOfSpace(bool is_short) { short_of_space_ = is_short; }

  // For an upload, whose result has `size_bytes`. Uploads take turns, under the rate limit.
  template <typename Work, typename Done>
  void Upload(Work work, Done done) {
    Enqueue(uploads_, [this, work = std::move(work), done = std::move(done)] {
      RunJob(around_.writers, work, executor_, std::bind_front(&RemoteLog::OnUploaded<decltype(work()), Done>, this, done));
    });
  }
  // For checks before an eviction, samples and deletions.
  template <typename Work, typename Done>
  void Maintain(Work work, Done done) {
    RunJob(around_.writers, std::move(work), executor_, std::move(done));
  }
  // For a read that a client waits for. STORE_UNAVAILABLE: too many wait already, and `done` is not called.
  template <typename Work, typename Done>
  Status Search(Work work, Done done) {
    if (searches_.waiting.size() >= kWaitingSearchesMax)
      return objects::StoreError(objects::Failure::kTransient, "too many searches are waiting");
    Enqueue(searches_, [this, work = std::move(work), done = std::move(done)] {
      RunJob(around_.readers, work, executor_, std::bind_front(&RemoteLog::OnSearched<decltype(work()), Done>, this, done));
    });
    return {};
  }
  // For the marker's check, which waits behind no other job.
  template <typename Work, typename Done>
  void CheckMarker(Work work, Done done) {
    RunJob(around_.readers, std::move(work), executor_, std::move(done));
  }

  void Tick();

 private:
  static constexpr size_t kWaitingSearchesMax = 10'000;

  struct Queue {
    size_t running_max = 0;
    size_t running = 0;
    std::deque<std::function<void()>> waiting = {};
    MonotonicTime paused_until = MonotonicTime::min();
  };

  template <typename Outcome, typename Done>
  void OnUploaded(Done& done, Outcome outcome) {
    Throttle(outcome.ok() ? outcome->size_bytes : 0);
    Finish(uploads_);
    done(std::move(outcome));
  }
  template <typename Outcome, typename Done>
  void OnSearched(Done& done, const Outcome& outcome) {
    Finish(searches_);
    done(outcome);
  }
  void Enqueue(Queue& queue, std::function<void()> start);
  void Finish(Queue& queue);
  void StartJobs(Queue& queue);
  void Throttle(uint64_t uploaded_bytes);

  const Options options_;
  const Surroundings around_;
  raft::Executor& executor_;
  const Clock& clock_;
  Random random_;
  GuardedStore store_;
  ColdReads reads_;
  Queue uploads_{.running_max = kUploadsMax};
  Queue searches_{.running_max = kSearchesMax};
  bool short_of_space_ = false;
};

}  // namespace flotilla::tier
