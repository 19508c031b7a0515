// What the parts of this folder share. Everything outlives those who hold it. Executor only.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <optional>
#include <string>

#include "server/broker/coordinators/coordinator_registry.h"
#include "server/broker/service/member_context.h"
#include "server/coordinator/queues/queue.h"
#include "storage/base/bytes.h"

namespace flotilla::broker {

// The record of a job. For a redriven job this is the original record with its original position, and not the dead letter.
struct JobRecord {
  Bytes record;  // a serialized v1::Record
  std::string topic;
  uint32_t partition = 0;
  Offset offset;
  int64_t append_timestamp_ms = 0;
};

// The pending Takes and the readers of this node's queues. No method calls back or responds to a call before it returns.
class QueueDelivery {
 public:
  // Nothing: the log no longer has the record. An error is transient, or says that the topic is deleted.
  using RecordDone = std::function<void(Result<std::optional<JobRecord>>)>;

  virtual ~QueueDelivery() = default;

  // The queue has changed: serves its pending Takes, and reads on.
  virtual void Wake(GroupId coordinator, const std::string& name) = 0;
  // Responds to the queue's pending Takes without jobs, so that their workers call again.
  virtual void EndTakes(GroupId coordinator, const std::string& name) = 0;
  virtual size_t WaitingTakes(GroupId coordinator, const std::string& name) const = 0;
  // Adds the new partitions and topics of the queue's subscription, follows unsafe recoveries, and starts the write. Purged topics are
  // removed later, after a metadata sync.
  virtual void FollowTopics(Coordinator& coordinator, queues::Queue& queue) = 0;

  // Nothing: the record is not in the cache.
  virtual std::optional<JobRecord> CachedRecord(const queues::Source& source, Offset offset) = 0;
  // Fetches the record unless it is cached. The records after it are then cached too. Calls `done` once, in a later task.
  virtual void LoadRecord(const queues::Source& source, Offset offset, RecordDone done) = 0;
};

struct QueueContext {
  const MemberContext& member;
  CoordinatorRegistry& coordinators;
  raft::Executor& workers;  // for decompressing and encoding records
  QueueDelivery& delivery;
};

}  // namespace flotilla::broker
