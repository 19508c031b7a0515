// What polls have learned about partitions: their last stable offsets and record sizes. A member with 60 full partitions that asks for 100
// records is served from a batch or two of one partition, instead of a mebibyte of each.
//
//   std::vector<PollRead> few = backlogs.Narrow(all, 100);    // empty: fetch all
//   ... fetch them ...
//   backlogs.Learn(answer, 100);
//   if (!Suffices(few, answer, 100)) ... fetch all ...
//
// These are estimates, and no records are cached. A wrong estimate costs a second fetch and changes no response. Pure.
#pragma once

#include <cstddef>
#include <map>
#include <vector>

#include "server/broker/client_api.h"
#include "server/coordinator/groups/poll_token.h"

namespace flotilla::broker {

struct PollRead {
  groups::PartitionId partition;
  Offset next;
  size_t bytes_max = 0;  // 0: the fetch default; at least one batch is returned
  int64_t since_ms = 0;  // FetchPartition.read_since_ms
};

class Backlogs {
 public:
  // Returns the shortest prefix of `reads` that has `records` records, each read with the bytes that it needs. Empty: the known backlog is
  // smaller.
  std::vector<PollRead> Narrow(const std::vector<PollRead>& reads, size_t records) const;
  // Learns from the fetch for a poll of `records` records.
  void Learn(const FetchAnswer& answer, size_t records);
  void Forget(const std::vector<PollRead>& reads);
  void Clear() { known_.clear(); }

 private:
  struct Known {
    Offset end;
    size_t record_bytes = 0;  // on average; 0: no record was seen
    size_t batch_bytes = 0;   // of the largest
    // The batch in which the next poll begins: its first offset, and one past its last.
    Offset batch_first;
    Offset batch_end;

    size_t BytesFor(Offset next, size_t records) const;
  };

  std::map<groups::PartitionId, Known> known_;
};

// Whether the answer to narrowed `reads` has all that a poll of `records` records would take from a full fetch.
bool Suffices(const std::vector<PollRead>& reads, const FetchAnswer& answer, size_t records);

}  // namespace flotilla::broker
