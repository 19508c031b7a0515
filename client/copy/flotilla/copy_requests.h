// Turns a chunk into the requests of a ProduceStream. Pure. The records are shared and not copied.
#pragma once

#include <cstddef>
#include <cstdint>
#include <vector>

#include "client/copy/transfer.h"

namespace flotilla::copy {

struct CopyRequest {
  // A serialized ProduceStreamRequest.
  std::vector<Bytes> pieces;
  int64_t correlation_id = 0;
  int item_count = 0;
  // The partition's end offset after its last item.
  int64_t end_offset = 0;
};

// The requests that append `chunk`, in order, with correlation ids from `first_correlation_id`. A batch that is too large for a request is
// split, or compressed if it is one record. CORRUPT_MESSAGE, RECORD_TOO_LARGE.
Result<std::vector<CopyRequest>> EncodeCopyRequests(const WriteTo& to, const Chunk& chunk, int64_t first_correlation_id);

}  // namespace flotilla::copy
