// Follows a source cluster: its topics, their records, the groups' committed offsets, the states of queues, and users.
//
//   Mirror running(link, {.topics = {"orders*"}});
//   while (host.pause(interval).ok()) Publish(running.Round());
//
// Records move continuously, on the engine's thread. Everything else happens in rounds, on the caller's thread. A mirror keeps no state
// that it needs after a restart, so several may run at once.
#pragma once

#include <atomic>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <thread>
#include <vector>

#include "client/copy/mirror/hidden_consumers.h"
#include "client/copy/mirror/queue_sync.h"
#include "client/copy/mirror/topic_copier.h"

namespace flotilla::copy {

struct MirrorOptions {
  // Patterns (patterns.h).
  std::vector<std::string> topics = {};
  std::vector<std::string> groups = {};  // and queues
  bool access = false;
  // Of new copies. 0: the sink's default.
  int32_t replication_factor = 0;
  // 0: no limit.
  uint64_t bytes_per_second = 0;
  // A loss (holes.h) is stored and skipped. Otherwise its partition waits.
  bool skips_losses = false;
};

// A mirror after a round.
struct MirrorState {
  std::vector<CopyStatus> topics;  // by name; without those that are not this mirror's to copy
  CopiedAmount copied;             // since the start
  // When the committed offsets that were applied last had been read. 0: never.
  int64_t offsets_time_ms = 0;
  // Groups that were skipped then, because they have members at the sink.
  std::vector<std::string> active_groups;
  // Queues that were skipped then, because they have workers there.
  std::vector<std::string> active_queues;
  // Promoted topics whose source takes writes too.
  std::vector<std::string> diverging_topics;
  // The first error of the round, in any part.
  Error error;
  // Whether any round has reached both clusters.
  bool connected = false;
};

// Whether waiting cannot help: the options or the credentials are wrong.
bool IsMisconfiguration(const Error& error);

class Mirror {
 public:
  using Observer = std::function<void(const MirrorState&)>;

  // `link` outlives it.
  Mirror(const Link& link, MirrorOptions options);
  ~Mirror();
  Mirror(const Mirror&) = delete;
  Mirror& operator=(const Mirror&) = delete;

  const MirrorState& Round();
  // Runs rounds until the sink has the records and the committed offsets that the source had at the call. Fails if errors have prevented
  // all progress for `timeout`. Once everything else has caught up: MIRROR_STOPPED, CONSUMER_GROUP_ACTIVE, QUEUE_ACTIVE, TOPIC_DIVERGED.
  Error CatchUp(Duration timeout, const Observer& observe);
  const MirrorState& state() const { return state_; }

 private:
  struct Entry {
    std::unique_ptr<TopicCopier> copier;
    std::optional<v1::Topic> sink;
    CopyState state = mirror::v1::COPY_STATE_UNSPECIFIED;
    std::string problem;
    int64_t refused_failback_version = -1;  // the mode version whose end offsets did not allow a failback in place
    int64_t offsets_time_ms = 0;
    ConsumerNames consumers;  // at the source, with the hidden ones
    // Of the last report that was stored.
    std::optional<MonotonicTime> reported_at;
    std::string reported_problems;
    bool reported_promoted_problem = false;
  };

  // How far the source's groups and queues have come.
  struct ConsumerStates {
    GroupOffsets offsets;
    QueueStates queues;
    std::vector<TopicKey> topics;  // as listed before
  };

  Result<ConsumerStates> ReadConsumerStates(const std::vector<TopicKey>& topics);
  Error FollowTopics();
  Error FollowTopic(const TopicPair& pair, Entry& entry);
  Error CopyTopic(const TopicPair& pair, Entry& entry);
  Error TryFailback(const TopicPair& pair, Entry& entry);
  Error OpenCopier(Entry& entry);
  void SetState(const std::string& name, Entry& entry, CopyState state, const std::string& problem) const;
  Error FollowOffsets(std::optional<ConsumerStates> read, int64_t read_time_ms);
  Error FollowConsumerNames(const ConsumerStates& read);
  void TakeSnapshot(ConsumerStates read, int64_t read_time_ms, const CopyPositions& positions);
  Error ImportQueues(const CopyPositions& positions, const std::vector<TopicKey>& copies);
  Error FollowAccess();
  Error Report(bool current, bool all);
  void LogChange(const std::string& subject, const std::string& problem, std::string* logged) const;
  void WarnOfUnmatchedPattern(const std::vector<std::string>& patterns, const std::vector<std::string>& names, const std::string& noun,
                              std::string* logged) const;

  const Link& link_;
  const MirrorOptions options_;
  const std::unique_ptr<Reader> reader_;
  const std::unique_ptr<Writer> writer_;
  Engine engine_;

  MirrorState state_;
  std::map<std::string, Entry> entries_;
  std::string source_cluster_id_;
  std::optional<std::vector<TopicKey>> source_topics_;  // of the previous round
  OffsetSync offsets_;
  QueueSync queues_;
  Error hidden_consumer_error_;  // of the snapshot
  std::string access_fingerprint_;
  // As last logged.
  std::string link_problem_;
  std::string offsets_problem_;
  std::string access_problem_;
  std::string report_problem_;
  std::string unmatched_topics_;
  std::string unmatched_groups_;
  std::set<std::string> queue_warnings_;

  std::atomic<bool> stopping_{false};
  std::thread engine_thread_;
};

}  // namespace flotilla::copy
