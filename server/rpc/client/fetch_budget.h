// The size budget of one fetch response: no more than the consumer asked for, and nothing that it cannot receive.
//
//   FetchBudget budget(reader, {.bytes = max_bytes, .alone = max_bytes, .frame = FrameBytes(answer)}, tools);
//   for (broker::FetchedPartition& fetched : answer.partitions) budget.Fill(max_bytes, &fetched);
//
// Batches are added as stored while they fit. A batch in a codec that the consumer does not accept is decompressed; a Kafka batch
// then becomes LZ4 if the consumer accepts that. A batch too large for any response is split (partition/fetch_parts.h); the first part in a
// response has at least one record.
//
// Any thread but the broker's, because decompression is slow.
#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "server/broker/client_api.h"
#include "server/partition/codec.h"
#include "server/partition/fetch_parts.h"

namespace flotilla::rpc::client {

// The consumer's capabilities, from FetchRequest or SubscribeRequest.
struct Reader {
  partition::CodecSet codecs;
  size_t receive_bytes_max = 0;  // of one message; 0: not specified
  bool brief_batches = false;
};
// `receive_bytes_max` is not negative.
Reader ReaderOf(const google::protobuf::RepeatedField<int>& accepted_codecs, int32_t receive_bytes_max);
template <typename Request>
Reader ReaderOfRequest(const Request& request) {
  Reader reader = ReaderOf(request.accepted_codecs(), request.receive_bytes_max());
  reader.brief_batches = request.brief_batches();
  return reader;
}

class FetchBudget {
 public:
  struct Limits {
    size_t bytes = 0;  // of records, all together
    size_t alone = 0;  // of a batch that is alone in the message
    size_t frame = 0;  // the message's size without its batches
  };
  // References outlive this.
  struct Tools {
    partition::OpenBatches& open;
    const Clock& clock;
    // Reserves memory for decompressed records until the client has read the response. OVERLOADED.
    std::function<Status(size_t)> take_memory;
  };
  // What did not fit.
  struct Left {
    std::vector<partition::FetchedBatch> batches;  // in the first one, only the records from next_offset on remain to be sent
    // Why the record at next_offset goes into no message: RECORD_NOT_RECEIVABLE (offset, size_bytes, receive_bytes_max), DATA_LOSS.
    Status refused;
  };

  FetchBudget(const Reader& reader, const Limits& limits, Tools tools);

  // Trims `fetched` to what fits, at most `bytes_max` for this partition, and updates next_offset and caught_up. Fails only if the memory
  // limit is reached.
  Result<Left> Fill(size_t bytes_max, broker::FetchedPartition* fetched);

 private:
  struct Cursor {
    broker::FetchedPartition* fetched;
    std::string name;
    Offset at;         // what comes next
    size_t bytes = 0;  // left of the partition's own limit
    size_t alone = 0;
    Status refused;
  };
  // These return whether the whole batch was added to the response.
  Result<bool> Take(const partition::FetchedBatch& batch, Cursor* cursor);
  Result<bool> TakeWhole(const partition::FetchedBatch& batch, Cursor* cursor);
  Result<bool> TakePart(const partition::FetchedBatch& batch, Cursor* cursor);
  // `bytes` count against the limits.
  void Put(partition::FetchedBatch batch, size_t bytes, Cursor* cursor);
  // As stored, or else decompressed. That also bounds the memory and the work for a batch that is compressed again.
  size_t SizeOf(const partition::FetchedBatch& batch) const;
  size_t BytesFor(const Cursor& cursor) const;

  const Reader reader_;
  const Limits limits_;
  const Tools tools_;
  const size_t receivable_;  // of batches, with their frames
  size_t bytes_left_;
  size_t receivable_left_;
  bool begun_ = false;
};

}  // namespace flotilla::rpc::client
