// Take, Settle and CreateQueue on the queue's coordinator, and the queues that have workers there. Executor only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <optional>
#include <string>
#include <utility>

#include "flotilla/v1/queue.pb.h"
#include "server/broker/queues/pending_takes.h"

namespace flotilla::broker {

class WorkerCalls final : public QueueDelivery {
 public:
  // References outlive this. The constructor does not use `context.delivery` and `dead_letters`.
  WorkerCalls(const QueueContext& context, DeadLetterWriter& dead_letters);

  // The coordinator is ready. These validate the request, and respond to the call.
  void Take(uint64_t call, const v1::TakeRequest& request, Coordinator& coordinator);
  void Settle(uint64_t call, const v1::SettleRequest& request, Coordinator& coordinator);
  void Create(uint64_t call, const v1::CreateQueueRequest& request, Coordinator& coordinator);

  void Tick();
  void OnDropped(GroupId group, const Status& why);

  void Wake(GroupId coordinator, const std::string& name) override;
  void EndTakes(GroupId coordinator, const std::string& name) override;
  size_t WaitingTakes(GroupId coordinator, const std::string& name) const override;
  void FollowTopics(Coordinator& coordinator, queues::Queue& queue) override { follower_.Follow(coordinator, queue); }
  std::optional<JobRecord> CachedRecord(const queues::Source& source, Offset offset) override;
  void LoadRecord(const queues::Source& source, Offset offset, RecordDone done) override;

 private:
  using Resolved = TopicFollower::Resolved;
  // A call that waits for the start offsets of its topics.
  struct Resolving {
    uint64_t call = 0;
    Coordinator* coordinator = nullptr;
    uint64_t generation = 0;
  };

  // Applies all outcomes or none, and starts the write. `queue` may be null.
  Result<SettledOutcomes> Apply(uint64_t call, const google::protobuf::RepeatedPtrField<v1::Outcome>& outcomes, Coordinator& coordinator,
                                queues::Queue* queue);
  // Gives the jobs that the outcomes have freed to pending Takes, in the same write.
  void OnSettled(Coordinator& coordinator, queues::Queue& queue);
  bool IsSubscribed(const queues::Queue& queue, const v1::TakeRequest& request) const;
  void SubscribeAndTake(uint64_t call, const v1::TakeRequest& request, const SettledOutcomes& settled, Coordinator& coordinator);
  // For `existing_only`: serves the request without the names and prefixes that the queue no longer has.
  void TakeWithout(const std::vector<std::string>& removed, uint64_t call, v1::TakeRequest request, SettledOutcomes settled,
                   Coordinator& coordinator);
  void OnTakeResolved(const Resolving& resolving, const v1::TakeRequest& request, const SettledOutcomes& settled,
                      Result<Resolved> resolved);
  void OnCreateResolved(const Resolving& resolving, const v1::CreateQueueRequest& request, Result<Resolved> resolved);
  void RespondToCreate(uint64_t call, const v1::CreateQueueRequest& request, Coordinator& coordinator, bool created);
  // False: the call has ended, perhaps just now.
  bool MayContinue(const Resolving& resolving, const Status& resolved);
  Result<queues::Queue*> CreateQueue(Coordinator& coordinator, const std::string& name, const v1::QueueSettings& settings,
                                     const std::string& request_id, const Resolved& resolved);
  // The error rests on the coordinator's state, so it waits until that is committed and current.
  void FailWhenConfirmed(uint64_t call, Coordinator& coordinator, const Status& error);

  PendingTakes& TakesOf(Coordinator& coordinator, const std::string& name);
  PendingTakes* FindTakes(GroupId coordinator, const std::string& name) const;

  const QueueContext& context_;
  const MemberContext& member_;
  DeadLetterWriter& dead_letters_;
  RecordLoader loader_;
  TopicFollower follower_;
  std::map<std::pair<GroupId, std::string>, std::shared_ptr<PendingTakes>> takes_;  // by coordinator and queue
};

}  // namespace flotilla::broker
