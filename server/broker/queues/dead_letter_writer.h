// Writes the dead letters of the queues that this node coordinates, exactly once.
//
// A round loads the records of some dead jobs, creates or alters the dead-letter topic if it must, encodes the letters on a worker, and
// commits them in a transaction whose decision also finishes the jobs. A queue has one round at a time. Any step may find that the queue
// is gone or that a job is no longer dead; the round then commits nothing. Executor only.
#pragma once

#include <cstddef>
#include <deque>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <string_view>

#include "server/broker/queues/queue_context.h"

namespace flotilla::broker {

class CommitHandler;
struct DeadLetterBatches;
struct DeadLetterTarget;

class DeadLetterWriter {
 public:
  // References outlive this. `commits` is TransactionCalls::commits(). Also makes a Commit with receipts wake its queue.
  DeadLetterWriter(const QueueContext& context, CommitHandler& commits);
  ~DeadLetterWriter();

  // Starts a round in a later task if the queue has dead jobs, unless one is running or backing off. Cheap; changes nothing.
  void Kick(Coordinator& coordinator, queues::Queue& queue);
  // Why the queue's dead letters cannot be written, and what to do. Empty: they are not blocked.
  std::string BlockedReason(const queues::Queue& queue) const;
  // The queue's settings have changed, so its earlier errors and their backoff no longer apply.
  void OnAltered(const queues::Queue& queue);

  void Tick();
  void OnDropped(GroupId group);

 private:
  struct Progress;
  struct Round;
  using RoundPtr = std::shared_ptr<Round>;

  void StartSoon();
  void Start(const RoundPtr& round);
  void LoadRecords(const RoundPtr& round);
  void OnLoaded(const RoundPtr& round, const Result<std::optional<JobRecord>>& loaded);
  void PrepareTopic(const RoundPtr& round);
  void ChangeTopic(const RoundPtr& round, std::string_view method, const google::protobuf::MessageLite& request);
  void Encode(const RoundPtr& round, const DeadLetterTarget& target);
  void Commit(const RoundPtr& round, const DeadLetterTarget& target, DeadLetterBatches batches);
  void Finish(const RoundPtr& round, const Status& status);
  // Records why a job or a source is left out of the next rounds.
  void NoteSkipped(Progress& progress, std::string reason) const;

  const QueueContext context_;
  CommitHandler& commits_;
  std::map<std::string, std::shared_ptr<Progress>, std::less<>> progress_;  // by queue
  std::deque<RoundPtr> waiting_;
  size_t running_ = 0;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace flotilla::broker
