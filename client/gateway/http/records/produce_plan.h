// The records of one POST, as batches by partition, and the response that their results make. No I/O.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/gateway/cluster/metadata_cache.h"
#include "client/gateway/http/message.h"
#include "client/text/record_text.h"

namespace flotilla::gateway::web {

class ProducePlan {
 public:
  struct Batch {
    // A serialized RecordSet.
    std::string records;
    // Of each record, from 1.
    std::vector<uint32_t> lines;
    // The base offset. Absent: the batch was not sent.
    std::optional<client::Result<int64_t>> result;
  };
  struct Partition {
    int32_t number = 0;
    // To be appended in this order.
    std::vector<Batch> batches;
  };

  // Records with neither key nor partition go to `keyless_partition`, so that they stay in order.
  ProducePlan(TopicPointer topic, int32_t keyless_partition);

  // Lines ascend. PARTITION_NOT_FOUND, RECORD_TOO_LARGE, REQUEST_TOO_LARGE, INVALID_ARGUMENT.
  client::Error Add(cli::OwnedRecord record, uint32_t line);
  std::vector<Partition>& partitions() { return partitions_; }

  // The error of the first record that failed by itself, not because of another. With `name_line` the message begins with its line.
  client::Error FirstError(bool name_line) const;
  // True if it is certain that no record was appended.
  bool NothingWasAppended() const;
  // For a plan of one record that was acknowledged.
  Response SingleRecordResponse() const;
  // Lists every record. The status is 200 only if all were acknowledged.
  Response LinesResponse() const;

 private:
  struct Location {
    uint32_t partition_index = 0;
    uint32_t batch = 0;
    uint32_t record = 0;
  };

  const TopicPointer topic_;
  const int32_t keyless_partition_;
  const size_t batch_bytes_max_;
  std::vector<Partition> partitions_;
  // Into `partitions_`.
  std::map<int32_t, uint32_t> indexes_;
  // In input order.
  std::vector<Location> records_;
};

}  // namespace flotilla::gateway::web
