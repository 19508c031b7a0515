// Validates and splits the writes of a TransactionService.Commit, as the client port does for Produce. Pure; any thread.
#pragma once

#include <cstddef>
#include <vector>

#include "flotilla/internal/v1/raw.pb.h"
#include "server/broker/client_api.h"
#include "server/metadata/image.h"
#include "storage/base/status.h"

namespace flotilla::broker {

class ProduceSplitter;

struct PreparedWrites {
  std::vector<ProduceCommand> commands;            // one per write
  std::vector<metadata::PartitionKey> partitions;  // each once
};

// The error is that of the first invalid write or item (write, item).
Result<PreparedWrites> SplitCommit(const internal::v1::RawCommitRequest& request, const metadata::Image& image, ProduceSplitter& splitter);

// The bytes that SplitCommit has to read, after decompression.
size_t UncompressedBytesOf(const internal::v1::RawCommitRequest& request);

// The first error of the responses that a retry cannot fix, or else their first error (write, item). OK if they have none.
Status FirstErrorOf(const std::vector<v1::ProduceResponse>& responses);

}  // namespace flotilla::broker
