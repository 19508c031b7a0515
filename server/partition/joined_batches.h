// Small batches that wait to become one entry. An entry costs each replica about the same whether it has one record or fifty.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "server/partition/batch.h"

namespace flotilla::partition {

class JoinedBatches {
 public:
  // The call that waits for a batch.
  struct Part {
    uint64_t call = 0;
    uint64_t chain = 0;
    uint32_t records = 0;
  };

  // `batch` is not compressed.
  void Add(const Part& part, PreparedBatch batch);
  // All records, in the order in which they were added.
  PreparedBatch Join() const;

  const std::vector<Part>& parts() const { return parts_; }
  size_t bytes() const { return bytes_; }

 private:
  std::vector<Part> parts_;
  std::vector<PreparedBatch> batches_;
  size_t bytes_ = 0;
};

}  // namespace flotilla::partition
