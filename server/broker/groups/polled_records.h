// Encodes stored batches as the records of a PollResponse. A PolledRecord is the record's own bytes followed by a few fields, so no record
// is parsed. Pure, any thread.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>

#include "server/partition/fetch.h"

namespace flotilla::broker {

// Where the records are from.
struct RecordSource {
  std::string_view topic;
  uint32_t partition = 0;
  uint32_t lost_deliveries = 0;  // of the first record
};

class PolledRecords {
 public:
  struct Limits {
    size_t records_max = 0;
    size_t bytes_max = 0;
    size_t soft_bytes_max = 0;  // only the first record may exceed it
  };
  explicit PolledRecords(const Limits& limits)
      : records_left_(limits.records_max), bytes_left_(limits.bytes_max), soft_bytes_max_(limits.soft_bytes_max) {}

  // A record that does not fit even into an empty response.
  struct TooLarge {
    Offset offset;
    size_t bytes = 0;
  };
  // Takes records from the uncompressed batch, starting at `*next`, and advances `*next`. Returns false when a limit is reached.
  bool Take(const RecordSource& source, const partition::FetchedBatch& batch, Offset* next, size_t most, TooLarge* too_large);

  size_t size() const { return count_; }
  size_t left() const { return records_left_; }
  // Fields `records` of a PollResponse.
  const std::string& bytes() const { return bytes_; }

 private:
  size_t records_left_;
  size_t bytes_left_;
  size_t soft_bytes_max_;
  size_t count_ = 0;
  std::string bytes_;
};

}  // namespace flotilla::broker
