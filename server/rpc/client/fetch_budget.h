// What one message to a reader holds: no more batches than he asked for, and nothing that he cannot receive.
//
//   FetchBudget room(reader, {.bytes = max_bytes, .alone = max_bytes, .frame = FrameBytes(answer)}, tools);
//   for (broker::FetchedPartition& fetched : answer.partitions) room.Fill(max_bytes, &fetched);
//
// Batches go in as they are stored while they fit. One in a codec that the reader does not accept is decompressed; one that is too large
// for any message of his comes in parts (partition/fetch_parts.h), the first part of a message with one record at least.
//
// Any thread but the broker's: decompressing takes its time.
#pragma once

#include <cstddef>
#include <functional>
#include <vector>

#include "server/broker/client_api.h"
#include "server/partition/codec.h"
#include "server/partition/fetch_parts.h"

namespace flotilla::rpc::client {

// Who reads, as FetchRequest and SubscribeRequest tell it.
struct Reader {
  partition::CodecSet codecs;
  size_t receive_bytes_max = 0;  // of one message; 0: not told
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
    size_t alone = 0;  // of a batch that has the message for itself
    size_t frame = 0;  // what the message takes beside its batches
  };
  // References outlive this.
  struct Tools {
    partition::OpenBatches& open;
    partition::Decompressor& decompressor;
    const Clock& clock;
    // Memory for what is decompressed, until the message was taken. OVERLOADED.
    std::function<Status(size_t)> take_memory;
  };
  // What did not go in.
  struct Left {
    std::vector<partition::FetchedBatch> batches;  // of the first one, what is at or after next_offset
    // Why the record at next_offset goes into no message: RECORD_NOT_RECEIVABLE (offset, size_bytes, receive_bytes_max), DATA_LOSS.
    Status refused;
  };

  FetchBudget(const Reader& reader, const Limits& limits, Tools tools);

  // Keeps of `fetched` what goes in, up to `bytes_max` of this partition; next_offset and caught_up tell how far that is. Fails only when
  // there is no memory.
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
  // Each: whether all of the batch is in the message.
  Result<bool> Take(const partition::FetchedBatch& batch, Cursor* cursor);
  Result<bool> TakeWhole(const partition::FetchedBatch& batch, Cursor* cursor);
  Result<bool> TakePart(const partition::FetchedBatch& batch, Cursor* cursor);
  void Put(partition::FetchedBatch batch, Cursor* cursor);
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
