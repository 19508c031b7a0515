// The Takes that wait for jobs of one queue, first come, first served. Executor only.
//
// Every response is sent in a later task, when the coordinator's write is committed. So nothing here can drop the coordinator's state.
#pragma once

#include <cstddef>
#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "flotilla/v1/queue.pb.h"
#include "server/broker/queues/queue_reader.h"
#include "server/broker/queues/topic_follower.h"

namespace flotilla::broker {

class DeadLetterWriter;
class TakenJobs;

// What a call's outcomes came to.
struct SettledOutcomes {
  google::protobuf::RepeatedField<int> results;
  // No write follows the outcomes, so only a leadership confirmation shows that the results are not stale.
  bool needs_confirmation = false;
  std::string removed_topics = {};  // a notice, if the call names topics that the queue no longer reads
};

class PendingTakes final : public std::enable_shared_from_this<PendingTakes> {
 public:
  // All outlive this.
  struct Surroundings {
    const QueueContext& context;
    RecordLoader& loader;
    TopicFollower& follower;
    DeadLetterWriter& dead_letters;
  };
  // The owner holds it in a shared_ptr, and releases it when the coordinator drops its state.
  PendingTakes(const Surroundings& around, Coordinator& coordinator, std::string name);

  // The request is valid, the queue subscribes to its topics, and the call has not ended.
  void Add(PendingCall call, const v1::TakeRequest& request, SettledOutcomes settled);
  // Leases jobs to the pending Takes, and reads on. A response starts the write; without one, the next tick does.
  void Serve();
  // As Serve, in a later task.
  void ServeSoon();
  // Responds to all without jobs.
  void EndAll();
  void Tick();

  size_t size() const { return takes_.size(); }
  std::vector<PendingCall> calls() const;
  // It has had no Take for some seconds.
  bool idle() const;

 private:
  // The Takes with the same `topics` and `filter`. If the first of them gets no job, the others get none either.
  struct Line {
    queues::Selection selection;
    std::optional<std::string> missing = {};  // as in MatchedTopics
    std::set<PendingCall> calls = {};         // in the order of arrival
    size_t read_ahead = 0;                    // records
  };
  struct LineKey {
    std::vector<std::string> texts;
    std::optional<std::set<queues::SourceKey>> partitions;
    auto operator<=>(const LineKey&) const = default;
  };
  using Lines = std::map<LineKey, Line>;
  struct Take {
    Lines::iterator line;
    size_t jobs_max = 0;
    size_t job_bytes_max = 0;
    size_t bytes_max = 0;
    std::chrono::milliseconds lease{};
    bool concurrent = false;
    bool as_share_group = false;
    // It waits for jobs until `wait_until`, and then only for the fetches in flight, until `respond_by`.
    raft::Tick wait_until = 0;
    raft::Tick respond_by = 0;
    // Until then it also waits for fetches that may fill a response that is not full.
    raft::Tick fill_until = 0;
    uint64_t end_check = 0;
    bool needs_confirmation = false;
    std::string removed_topics;
    v1::TakeResponse response = {};  // without jobs
  };

  // Null: the queue is deleted. Ends the Takes of a deleted queue.
  queues::Queue* FindQueue();
  void FollowMetadata(queues::Queue& queue);
  void MatchTopics(const queues::Queue& queue, const LineKey& key, Line& line) const;
  void Reauthorize();

  void LeaseJobs(queues::Queue& queue, queues::Now now);
  // Serves the first Take of the line. False: the line has to wait.
  bool ServeFirst(queues::Queue& queue, Line& line, queues::Now now);
  void ReadAhead(const queues::Queue& queue, const Line& line);
  void ReadOnAfterWrite();
  void ReportLostJobs(queues::Queue& queue, Take& take);
  void RecordUsage(PendingCall call, const TakenJobs& jobs);

  void StopWaiting(PendingCall call, Take& take);
  void EndTimedOut(queues::Queue& queue);
  Take Remove(PendingCall call);
  // `queue` may be null.
  void Respond(PendingCall call, queues::Queue* queue, std::string jobs = {}, std::vector<queues::Delivery> deliveries = {});

  const Surroundings around_;
  const MemberContext& member_;
  Coordinator& coordinator_;
  const std::string name_;
  uint64_t incarnation_ = 0;
  LogIndex followed_version_;  // of the metadata
  QueueReader reader_;
  Lines lines_;
  std::map<PendingCall, Take> takes_;
  std::set<std::pair<raft::Tick, PendingCall>> timeouts_;  // each call by its `wait_until`
  bool serve_posted_ = false;
  bool awaits_write_ = false;  // to read on
  bool serve_next_tick_ = false;
  raft::Tick last_take_at_ = 0;
};

}  // namespace flotilla::broker
