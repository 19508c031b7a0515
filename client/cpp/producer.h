// Writes records to one topic: gathers them into batches, sends those to the partitions' leaders, several at a time, and sends
// again what got lost, without duplicates and in order.
//
//   Result<std::unique_ptr<Producer>> producer = Producer::Open(client, {.topic = "logs"});
//   (*producer)->Send({.key = "k", .value = "v"}, {.callback = [](const Error& error, int32_t partition, int64_t offset) {...}});
//   (*producer)->Flush();
//
// A record's outcome is reported to its callback, or with its tag in a Delivery. A record that the broker rejects (too large for the topic,
// an invalid timestamp, no key in a compacted topic) fails alone; its Delivery holds only records rejected with the same message. So a
// program that reads lines can send each with `tag` = its line number, and report file and line on failure:
//
//   options.on_delivery = [](const Delivery& delivery) {
//     if (!delivery.error.ok()) std::cerr << "line " << delivery.tags[0] << ": " << delivery.error << "\n";   // and those behind it
//   };
//
// When partitions are added, the producer uses them once all earlier records are settled, so the records of a key keep their order. When
// the topic is recreated with fewer partitions, records in flight to a missing one fail with PARTITION_NOT_FOUND, and the others are
// partitioned by the new count.
//
// Any thread. Callbacks come on threads of the library, in the order of the records of a partition; they must not wait, and may
// Send with `wait` off.
#pragma once

#include <cstdint>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "client/cpp/client.h"
#include "client/cpp/compression.h"
#include "client/cpp/error.h"
#include "client/cpp/fence.h"
#include "client/cpp/produce_lane.h"
#include "client/cpp/record.h"

namespace flotilla::client {

enum class Acks {
  kQuorum = 1,  // on the disks of a majority
  kLeader = 2,  // on the leader's disk: lost with it
  kNone = 3,    // taken by the leader: no offsets
};

struct ProducerOptions {
  std::string topic;
  Acks acks = Acks::kQuorum;
  // Duplicates never, order always. Off: a batch whose outcome is not known is not sent again.
  bool idempotent = true;
  // A batch is sent when it has this many bytes, 1 to 4 MiB (fewer if the topic's limit is lower), ...
  size_t batch_bytes = size_t{256} << 10;
  // ... or when its first record has waited so long. 0: as soon as there is room in flight; batches then grow by themselves
  // under load.
  Duration linger = std::chrono::milliseconds(2);
  // Batches of a partition on their way at a time. With idempotence 1 to 5: more a partition does not remember.
  int in_flight_max = 5;
  // Memory for records that are not acknowledged.
  size_t buffer_bytes = size_t{64} << 20;
  // A record that is not acknowledged within this time fails: with TIMED_OUT if it was certainly not appended, else with OUTCOME_UNKNOWN.
  // The timeout is per record, not per batch. Time during which the process is suspended (Ctrl-Z) counts for none of the producer's
  // timeouts.
  Duration delivery_timeout = std::chrono::seconds(60);
  // A batch that is not answered after so long is sent again, through another connection.
  Duration request_timeout = std::chrono::seconds(15);
  // Ignored: the client's failure detector decides when a broker has failed.
  Duration silence_max = std::chrono::seconds(3);
  // The compression codec. Batches are sent and stored compressed, transparently for consumers. All limits apply to uncompressed records.
  // Larger batches compress better: a `linger` of 20 ms or more helps.
  Codec compression = Codec::kNone;
  // Let the broker check what it gets.
  bool checksum = true;
  // Ask to be refused rather than forwarded by a broker that does not lead.
  bool require_leader = false;
  // Called for records that are settled together, before their callbacks: a batch, or a part of one when only that failed.
  std::function<void(const Delivery&)> on_delivery = {};
  // Records that a full disk refuses are sent again until delivery_timeout. False: they fail with DISK_FULL at once.
  bool wait_for_disk = true;
  // The lock under which it writes (coordination.h). Once a later holder is known, records fail with LOCK_FENCED.
  std::optional<Fence> fence = {};
};

struct SendOptions {
  // Absent: by the key, as every client does it; without a key one batch goes to one partition, the next to another.
  std::optional<int32_t> partition = {};
  // When the buffer is full: wait for room (at most delivery_timeout), or refuse with BUFFER_FULL.
  bool wait = true;
  // Comes back in Delivery.tags. Cheaper than a callback. All records have one, or none.
  std::optional<uint64_t> tag = {};
  RecordCallback callback = {};
};

class ProducerCore;

class Producer {
 public:
  // Finds the topic and gets a producer id. TOPIC_NOT_FOUND, INVALID_ARGUMENT, UNREACHABLE.
  static Result<std::unique_ptr<Producer>> Open(Client& client, const ProducerOptions& options);
  // Closes without waiting.
  ~Producer();
  Producer(const Producer&) = delete;
  Producer& operator=(const Producer&) = delete;

  // OK: the record was copied into the buffer, and the callbacks report its outcome. LIMIT_EXCEEDED, PARTITION_NOT_FOUND, BUFFER_FULL,
  // CLOSED, FENCED: not accepted. A record has up to 8 MiB, or up to 32 MiB if it compresses to 8 MiB.
  Error Send(const RecordView& record, const SendOptions& options = {});
  // Sends it, with everything before it, at once, and waits. Where it is now.
  struct Place {
    int32_t partition = 0;
    int64_t offset = -1;
  };
  Result<Place> SendAndWait(const RecordView& record, SendOptions options = {});

  // Waits until everything that was sent is settled. TIMED_OUT.
  Error Flush(Duration timeout = std::chrono::seconds(60));
  // Flushes, then takes no more. What is not settled by then fails.
  Error Close(Duration timeout = std::chrono::seconds(60));

  // The partition count that the partitioner currently uses.
  int32_t partition_count() const;

 private:
  explicit Producer(std::shared_ptr<ProducerCore> core);
  const std::shared_ptr<ProducerCore> core_;
};

}  // namespace flotilla::client
