// Fetches committed records into the cache, as the node itself. Executor only.
//
// Each load reads one partition through PartitionReads. Fetches would wait for the slowest of several partitions, and confirm the
// leadership whenever it reaches the end of a log. Both would delay jobs.
#pragma once

#include <cstddef>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>

#include "server/broker/queues/queue_context.h"
#include "server/broker/queues/record_cache.h"

namespace flotilla::broker {

class RecordLoader final : private ReadSink {
 public:
  struct Request {
    SourceLog log;
    Offset offset;
    size_t bytes_max = 0;  // the first batch may exceed it
    Duration wait = {};    // for records
  };
  struct Loaded {
    Status status;
    Offset log_start = {};  // also with OFFSET_OUT_OF_RANGE
    // The cache covers the offsets from the request's up to this one.
    Offset next = {};
    bool at_end = false;  // `next` is the last stable offset
    bool has_open_transaction = false;
    size_t memory_bytes = 0;
  };
  using Done = std::function<void(const Loaded&)>;

  // References outlive this.
  RecordLoader(const MemberContext& member, raft::Executor& workers);

  // Returns a ticket, never 0. Calls `done` once, in a later task, unless the ticket is cancelled.
  uint64_t Load(const Request& request, Done done);
  // Ignores a ticket that is 0 or done.
  void Cancel(uint64_t ticket);
  RecordCache& cache() { return cache_; }

  // As in QueueDelivery.
  std::optional<JobRecord> CachedRecord(const SourceLog& log, Offset offset);
  void LoadRecord(const SourceLog& log, Offset offset, QueueDelivery::RecordDone done);

 private:
  struct Pending {
    Request request;
    Done done;
    uint64_t read = 0;   // 0: the batches are being indexed
    bool waits = false;  // the read waits for records, and for their download
    Offset log_start = {};
    Offset last_stable_offset = {};
    Offset high_watermark = {};
  };

  void Fetch(uint64_t ticket, Pending& load, bool waits);
  void OnRead(uint64_t token, ReadAnswer answer) override;
  void Index(uint64_t ticket, RecordRange range, std::vector<partition::FetchedBatch> batches);
  void Finish(uint64_t ticket, Result<RecordRange> range);
  void OnRecordLoaded(const SourceLog& log, Offset offset, const QueueDelivery::RecordDone& done, const Loaded& loaded);

  const MemberContext member_;
  raft::Executor& workers_;
  RecordCache cache_;
  uint64_t next_ticket_ = 1;
  std::map<uint64_t, Pending> pending_;
};

}  // namespace flotilla::broker
