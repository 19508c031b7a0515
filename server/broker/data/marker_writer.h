// Writes transaction markers to partitions, wherever their leaders are. Markers for one partition are combined. Executor only.
#pragma once

#include <functional>

#include "server/broker/data/partition_reads.h"
#include "server/transaction_types.h"

namespace flotilla::broker {

class MarkerWriter {
 public:
  explicit MarkerWriter(const PartitionReads::Surroundings& around);
  ~MarkerWriter();

  // Follows leader changes, and calls `done` once, in a later task. OK: the marker is committed, also in a deleted topic that can be
  // undeleted. TOPIC_NOT_FOUND, PARTITION_NOT_FOUND: this node's image lacks the partition; if it still does after a metadata sync, the
  // topic is purged and needs no marker. Any other error comes within limits::kPeerCallTimeout: write the marker again.
  void Write(const metadata::PartitionKey& partition, const TransactionMarker& marker, std::function<void(const Status&)> done);
};

}  // namespace flotilla::broker
