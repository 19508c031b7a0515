// Writes the dead letters of the queues that this node coordinates, exactly once. Executor only.
#pragma once

#include <string>

#include "server/broker/coordinators/coordinator.h"

namespace flotilla::broker {

class CommitHandler;
struct QueueContext;

class DeadLetterWriter {
 public:
  // References outlive this. `commits` is TransactionCalls::commits(). Also makes a Commit with receipts wake its queue.
  DeadLetterWriter(const QueueContext& context, CommitHandler& commits);
  ~DeadLetterWriter();

  // Starts a transaction in a later task if the queue has dead jobs, unless one is in flight or backing off. Cheap; changes nothing.
  void Kick(Coordinator& coordinator, queues::Queue& queue);
  // Why the queue's dead letters cannot be written, and what to do. Empty: they are not blocked.
  std::string BlockedReason(const queues::Queue& queue) const;

  void Tick();
  void OnDropped(GroupId group);
};

}  // namespace flotilla::broker
