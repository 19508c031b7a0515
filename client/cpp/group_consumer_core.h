// The implementation of GroupConsumer. A heartbeat thread maintains the membership: it long-polls JoinGroup, commits, and finally leaves.
// The application's thread reads (ConsumerCore) and runs the rebalance callbacks. One mutex guards the shared state; it is not held over
// calls or callbacks.
//
//   Partition in JoinGroup  Heartbeat thread    Application's thread, in Next
//   assigned                starts prefetching  on_assigned, then its records
//   revoked                 stops fetching      on_revoked, then releases it; the heartbeat thread commits, and rejoins without it
//   missing                 stops fetching      on_lost
#pragma once

#include <condition_variable>
#include <deque>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "client/cpp/consumer_core.h"
#include "client/cpp/group_consumer.h"
#include "client/cpp/group_places.h"

namespace flotilla::client {

class GroupConsumerCore : public std::enable_shared_from_this<GroupConsumerCore> {
 public:
  GroupConsumerCore(Client& client, const GroupConsumerOptions& options);

  // Sends the first JoinGroup and starts the heartbeat thread.
  Error Start();
  Result<FetchedMessage> Next(Duration wait);
  void Interrupt();
  bool interrupted() const;
  // With a partition: only that one, up to `offset`.
  Error Commit(const TopicPartition* partition, int64_t offset, Duration timeout);
  Error StoreOffset(const TopicPartition& partition, int64_t offset);
  Error Seek(const TopicPartition& partition, int64_t offset);
  Error Pause(const TopicPartition& partition, bool paused);
  std::vector<GroupPlace> Places() const;
  bool caught_up() const;
  bool at_end() const;
  Error refusal() const;
  Error Close(Duration timeout);
  void Stop(Duration timeout);

 private:
  // Events not yet reported to the application, in this order.
  struct News {
    GroupPlaces::Changes changes;
    std::vector<GroupNotice> notices;
  };

  v1::JoinGroupRequest JoinRequest() const;

  // --- Called with the mutex held; those that take a lock release it temporarily.
  Result<FetchedMessage> NextUntil(std::unique_lock<std::mutex>& lock, MonotonicTime until);
  void Take(const v1::JoinGroupResponse& answer);
  void Read(const GroupPlaces::Changes& changes);
  void LetGo(const std::vector<GroupPlace>& revoked);
  void Tell(std::unique_lock<std::mutex>& lock);
  std::optional<FetchedMessage> TakeRecords(ConsumerEvent event);
  Error TakeError(const ConsumerEvent& event);
  Error WaitForCommit(std::unique_lock<std::mutex>& lock, Duration timeout);
  Error NotHere(const TopicPartition& partition) const;
  // Null also when the partition was lost and the program does not know yet: its offsets belong to the old assignment.
  GroupPlaces::Place* FindOwned(const TopicPartition& partition);
  bool HasTimedOut(MonotonicTime now) const;
  void ScheduleCommit();
  bool HasWholeAssignment() const;
  bool AtEnd() const;
  Error Refusal(MonotonicTime now) const;
  // Queues one notice for each wait that lasts. False: nothing was queued.
  bool NoteWaiting(MonotonicTime now);
  // Called by the heartbeat thread.
  bool MustCommit(MonotonicTime now) const;
  void CommitSome(std::unique_lock<std::mutex>& lock);
  bool OnCommitted(const std::vector<GroupPlaces::Commit>& commits, const Error& error);
  void Join(MonotonicTime now);
  void EndJoin();
  bool IsAway(MonotonicTime now) const;
  // Ends the membership with a fatal error.
  void Fail(const Error& error);

  // --- threads
  void Keep();
  void Leave();
  void OnJoined(const std::string& address, MonotonicTime sent_at, const Result<Bytes>& response);

  Client& client_;
  const GroupConsumerOptions options_;
  const std::string member_;
  const std::shared_ptr<ConsumerCore> reader_;
  std::thread heartbeat_thread_;

  mutable std::mutex mutex_;  // guards all below
  std::condition_variable to_keep_;
  std::condition_variable committed_;
  GroupPlaces places_;
  std::deque<News> news_;
  std::vector<std::string> last_notices_;
  bool has_withheld_partitions_ = false;  // as of the last JoinGroup response
  Error final_error_;

  std::shared_ptr<PendingCall> joining_;  // the JoinGroup in flight
  MonotonicTime joining_since_;           // differs for each call
  MonotonicTime join_at_;
  Backoff backoff_;
  std::optional<MonotonicTime> failing_since_;
  Error last_error_;
  std::optional<MonotonicTime> denied_since_;  // JoinGroup has been denied since then
  Error denial_;
  std::optional<MonotonicTime> waiting_since_;  // without partitions, or without the coordinator
  bool waiting_reported_ = false;

  uint64_t commits_asked_ = 0;  // by Commit
  uint64_t commits_done_ = 0;   // how many of them are finished
  Error commit_error_;          // of the last one, or of the last attempt
  Error fenced_;                // some were refused since
  Error lost_uncommitted_;      // for the next Commit: a partition was lost with records that were returned and not committed
  MonotonicTime commit_at_ = MonotonicTime::max();
  MonotonicTime commit_again_at_;  // not before, after a failure

  bool in_next_ = false;
  MonotonicTime returned_at_;
  MonotonicTime records_at_;  // when records last came
  bool interrupted_ = false;
  std::optional<MonotonicTime> stop_until_;
};

}  // namespace flotilla::client
