// Writes transaction markers to partitions, wherever their leaders are. Markers for one partition are combined. Executor only.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <memory>
#include <utility>
#include <vector>

#include "server/broker/data/partition_reads.h"
#include "server/transaction_types.h"

namespace flotilla::broker {

class MarkerWriter final : private AttemptSink, private LeaderWaitSink {
 public:
  // References outlive this.
  explicit MarkerWriter(const PartitionReads::Surroundings& around);
  // No callback is called any more.
  ~MarkerWriter() override;

  // Follows leader changes, and calls `done` once, in a later task. OK: the marker is committed, also in a deleted topic that can be
  // undeleted. TOPIC_NOT_FOUND, PARTITION_NOT_FOUND: this node's image lacks the partition; if it still does after a metadata sync, the
  // topic is purged and needs no marker. Any other error comes within limits::kPeerCallTimeout: write the marker again.
  void Write(const metadata::PartitionKey& partition, const TransactionMarker& marker, std::function<void(const Status&)> done);

 private:
  // Markers that share a control entry.
  struct Batch {
    metadata::PartitionKey partition;
    std::vector<TransactionMarker> markers = {};
    std::vector<std::function<void(const Status&)>> callbacks = {};
    raft::Tick deadline = 0;
    uint64_t attempt = 0;  // in flight, or
    uint64_t wait = 0;     // waiting for a leader
  };

  void SendUnsent();
  void Send(uint64_t number);
  void Finish(uint64_t number, const Status& status);

  void OnAttempt(uint64_t number, AttemptAnswer answer) override;
  void OnLeaderAwaited(uint64_t number) override;

  const PartitionReads::Surroundings around_;
  uint64_t next_number_ = 1;
  std::map<uint64_t, Batch> batches_;
  // The batches that still take markers, by topic id and partition.
  std::map<std::pair<Uuid, uint32_t>, uint64_t> unsent_;
  std::shared_ptr<bool> alive_ = std::make_shared<bool>(true);
};

}  // namespace flotilla::broker
