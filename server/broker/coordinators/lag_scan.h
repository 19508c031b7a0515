// Asks partition leaders what lies after some offsets: the log's bounds, and when the next record was appended. Consumer groups and queues
// compute their lag from it.
//
//   scan.Begin({{.partition = id, .next = committed}});
//   every tick: if (scan.Step()) Use(scan.Find(id));
//
// A scan requests each partition's start and end offsets once, however many positions it has. It requests a record's timestamp only if
// the previous scan did not. Executor only.
#pragma once

#include <algorithm>
#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <set>
#include <utility>
#include <vector>

#include "server/broker/data/partition_reads.h"
#include "server/coordinator/groups/poll_token.h"

namespace flotilla::broker {

// Whether a fetch found only aborted or compacted records up to the last stable offset. A reader has nothing left to read then.
inline bool FoundOnlyGap(const partition::FetchResult& read) {
  return read.batches.empty() && read.start_offset < read.next_offset && read.last_stable_offset() <= read.next_offset;
}

// NO_LEADER if this node knows of no leader of the partition. A read of its offsets would then only wait for its timeout.
Status CheckHasLeader(const metadata::Image& image, const LeaderTable& leaders, const groups::PartitionId& partition);

class LagScan final : private ReadSink {
 public:
  struct Position {
    groups::PartitionId partition;
    Offset next;
  };
  // What a partition's leaders have reported.
  struct LogBounds {
    bool known = false;
    bool answered = false;  // in this scan
    Offset log_start;
    Offset end;  // the last stable offset
    Offset high_watermark;
    std::map<Offset, int64_t> appended_at_ms;  // of the records at the positions
    std::set<Offset> in_last_gap;              // the positions from which this scan found no record to read

    // The offset of the next record from a position; nothing if no lag is known.
    std::optional<Offset> NextOf(Offset position) const {
      const Offset next = std::max(position, log_start);
      return known && next < end && !in_last_gap.contains(next) ? std::optional(next) : std::nullopt;
    }
  };

  // References outlive this.
  LagScan(const TickClock& time, const metadata::MetadataMachine& metadata, const LeaderTable& leaders, PartitionReads& reads)
      : time_(time), metadata_(metadata), leaders_(leaders), reads_(reads) {}

  // Require that no scan is running. After Begin the caller steps the scan.
  void Begin(std::vector<Position> positions);
  // Scans without ticks, for a client that waits. Calls `done` once, perhaps before returning. `done` may destroy the scan.
  void Run(std::vector<Position> positions, std::function<void()> done);

  bool running() const { return rounds_ != 0; }
  // Sends a few requests. True: the scan has just completed.
  bool Step();
  // Null: the last scan that began has no position in the partition.
  const LogBounds* Find(const groups::PartitionId& partition) const;

 private:
  struct OffsetRequest {
    groups::PartitionId partition;
    std::optional<Offset> record;  // whose timestamp is wanted; nothing: the start and end offsets
  };

  void DropUnusedPartitions();
  // Returns the requests for the timestamps that are still unknown.
  std::vector<OffsetRequest> AgesWanted() const;
  void SendRequests();
  void ContinueRun();
  void OnRead(uint64_t token, ReadAnswer answer) override;
  void Learn(const OffsetRequest& request, const ReadAnswer& answer);

  const TickClock& time_;
  const metadata::MetadataMachine& metadata_;
  const LeaderTable& leaders_;
  PartitionReads& reads_;
  int rounds_ = 0;  // 0: no scan is running
  std::vector<Position> positions_;
  std::function<void()> done_;                 // of Run
  std::vector<OffsetRequest> requests_;        // not sent yet
  std::map<uint64_t, OffsetRequest> waiting_;  // by token
  uint64_t next_token_ = 1;
  std::map<groups::PartitionId, LogBounds> seen_;
};

}  // namespace flotilla::broker
