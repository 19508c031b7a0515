// The administrative calls of QueueService. QueueCalls routes them. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <string>
#include <vector>

#include "flotilla/internal/v1/group_state.pb.h"
#include "flotilla/v1/queue.pb.h"
#include "server/broker/queues/queue_watch.h"
#include "server/broker/queues/single_jobs.h"
#include "server/broker/routing/coordinator_router.h"

namespace flotilla::broker {

class QueueAdmin {
 public:
  // References outlive this. Registers the internal method ListOwnQueues with `router`.
  QueueAdmin(const QueueContext& context, CoordinatorRouter& router, DeadLetterWriter& dead_letters);

  // These run on the queue's coordinator, which is ready. They validate the request, and respond to the call.
  void Get(uint64_t call, const v1::GetQueueRequest& request, Coordinator& coordinator);
  void Alter(uint64_t call, const v1::AlterQueueRequest& request, Coordinator& coordinator);
  void Redrive(uint64_t call, const v1::RedriveQueueRequest& request, Coordinator& coordinator);
  void Delete(uint64_t call, const v1::DeleteQueueRequest& request, Coordinator& coordinator);
  void Export(uint64_t call, const v1::ExportQueueRequest& request, Coordinator& coordinator);
  // The queue's name is `request.state().queue()`.
  void Import(uint64_t call, const v1::ImportQueueRequest& request, Coordinator& coordinator);
  // Runs on the node that the client called, so it is registered with the CallBoard.
  void List(uint64_t call, const v1::ListQueuesRequest& request);

  void Tick() { watch_.Tick(); }
  // As of the last scan. Never null; any thread may keep it.
  const std::shared_ptr<const QueueMetrics>& metrics() const { return watch_.metrics(); }

 private:
  // A coordinator is asked for its queues as it is for its groups.
  using ListOwnRequest = internal::v1::ListOwnGroupsRequest;
  // A ListQueues that collects the coordinators' responses.
  struct Listing {
    size_t page_size = 0;
    size_t missing = 0;
    std::map<std::string, v1::QueueSummary> queues = {};
    Status failure = {};
  };

  // In queue_admin.cc.
  // Null: the queue does not exist, and the call is refused.
  queues::Queue* FindOrRefuse(uint64_t call, Coordinator& coordinator, const std::string& name);
  // Responds once all changes are durable and the leadership is confirmed, because a deposed coordinator's state may be stale.
  void Respond(uint64_t call, Coordinator& coordinator, const google::protobuf::MessageLite& response);
  void Refuse(uint64_t call, Coordinator& coordinator, const Status& error);
  // Calls `then` if the call is pending and the coordinator is ready, perhaps at once. Otherwise fails the call.
  void WhenReady(uint64_t call, Coordinator& coordinator, std::function<void()> then);
  // Null: the topic is deleted, or the caller may not describe it.
  const metadata::Topic* VisibleTopic(const std::string& principal, const Uuid& id) const;
  SourceTopics VisibleSources(const std::string& principal, const queues::Queue& queue) const;
  Status CheckInactive(Coordinator& coordinator, const queues::Queue& queue) const;
  void RedriveScanned(uint64_t call, const v1::RedriveQueueRequest& request, Coordinator& coordinator, const LagScan& scan);
  void ImportSynced(uint64_t call, const std::shared_ptr<const v1::ImportQueueRequest>& request, Coordinator& coordinator);

  // In queue_listing.cc.
  // Scans the positions, and then acts as WhenReady.
  void Scan(uint64_t call, Coordinator& coordinator, std::vector<LagScan::Position> positions, std::function<void(const LagScan&)> then);
  void Describe(uint64_t call, const v1::GetQueueRequest& request, Coordinator& coordinator, const LagScan& scan);
  void ListAll(uint64_t call, const v1::ListQueuesRequest& request, const Status& synced);
  void OnListed(uint64_t call, const Result<std::string>& bytes);
  void ListOwn(uint64_t call, const ListOwnRequest& request);
  void ScanPage(uint64_t call, const ListOwnRequest& request, Coordinator& coordinator);
  void Summarize(uint64_t call, const ListOwnRequest& request, Coordinator& coordinator, const LagScan& scan);
  std::vector<queues::Queue*> PageOfQueues(uint64_t call, const ListOwnRequest& request, Coordinator& coordinator) const;

  const QueueContext context_;
  const MemberContext& member_ = context_.member;
  CoordinatorRouter& router_;
  DeadLetterWriter& dead_letters_;
  QueueWatch watch_;
  std::map<uint64_t, std::shared_ptr<LagScan>> scans_;  // by call
  std::map<uint64_t, Listing> listings_;                // by call
};

}  // namespace flotilla::broker
