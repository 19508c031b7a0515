// The inside of a Producer. Callers, gRPC's threads and a timer thread of its own meet here under one mutex, which is held to
// look and to decide; what was decided (writes, callbacks) is done after it is released.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <thread>
#include <vector>

#include "client/cpp/produce_clock.h"
#include "client/cpp/produce_lane.h"
#include "client/cpp/produce_wire.h"
#include "client/cpp/producer.h"
#include "client/cpp/record_set_writer.h"

namespace flotilla::v1 {
class ProduceStreamResponse;
}

namespace flotilla::client {

class ProducerCore : public std::enable_shared_from_this<ProducerCore> {
 public:
  ProducerCore(Client& client, const ProducerOptions& options, int32_t partition_count, ProducerIdentity identity);
  ~ProducerCore();

  void Start();
  Error Send(const RecordView& record, const SendOptions& options, bool at_once);
  Error Flush(Duration timeout);
  void Stop();
  int32_t partition_count() const { return partition_count_; }

 private:
  // The ProduceStream to one node.
  class NodeStream;
  struct Written {  // and not answered
    size_t lane = 0;
    uint64_t batch_id = 0;
    size_t bytes = 0;
    size_t sent_bytes = 0;  // as they were sent
    MonotonicTime since;
    bool started = false;  // some of it may have left
  };
  struct Outgoing {
    int64_t correlation_id = 0;
    int32_t partition = 0;
    WireBatch batch;  // without its content
    std::shared_ptr<PackedRecords> records;
  };
  struct Lane {
    Lane(const ProduceLaneOptions& options, ProducerIdentity identity) : batches(options, identity) {}
    ProduceLane batches;
    // The batch that is being filled. Null: none.
    std::unique_ptr<RecordSetWriter> open;
    std::unique_ptr<ProduceBatch> open_batch;
    MonotonicTime open_until;
    MonotonicTime last_deadline;         // in the open batch
    size_t last_bytes = 0;               // of the last batch, as a guess at the next
    std::shared_ptr<NodeStream> stream;  // all that is outstanding went there
    bool identity_asked = false;
    const NodeStream* waits_for = nullptr;  // for its answers, before the open batch is sent; null: none
  };
  // What is left to do without the mutex.
  struct Todo {
    struct Write {
      std::shared_ptr<NodeStream> stream;
      Outgoing what;
      bool more_follows;
    };
    std::vector<Write> writes;
    std::vector<std::shared_ptr<NodeStream>> cancelled;
    bool refresh = false;
    std::vector<size_t> identities;
  };

  // --- with the mutex
  MonotonicTime Now() { return clock_.Now(buffered_bytes_ > 0); }
  // Waits until `done`, but at most `timeout` on the ProduceClock.
  template <typename Condition>
  bool WaitFor(std::unique_lock<std::mutex>& lock, Duration timeout, Condition done);
  std::unique_ptr<Lane> NewLane(size_t partition) const;
  // Takes the partition count that a broker reported.
  void LearnPartitionCount(int32_t told, const Error& error);
  // Switches the partition count. A key may now map to another partition, so new records wait until all earlier ones are settled.
  void GoOverTo(int32_t partition_count);
  void Allow();
  void CountSettled(const std::vector<SettledBatch>& settled, Todo* todo);
  size_t ChooseLane(const RecordView& record, const SendOptions& options);
  MonotonicTime DeadlineAfter(MonotonicTime now) const;
  void Append(size_t lane, const RecordView& record, size_t size, const SendOptions& options, MonotonicTime now);
  void Complete(Lane& lane);  // the open batch
  void Pump(size_t lane, MonotonicTime now, Todo* todo);
  std::shared_ptr<NodeStream> StreamFor(size_t lane);
  bool MustWait(size_t lane);
  void Refill(const std::shared_ptr<NodeStream>& stream, MonotonicTime now, Todo* todo);
  void StartWrite(const std::shared_ptr<NodeStream>& stream, Todo* todo);
  void TakeAnswer(const std::shared_ptr<NodeStream>& stream, const v1::ProduceStreamResponse& answer, MonotonicTime now, Todo* todo);
  void EndStream(const std::shared_ptr<NodeStream>& stream, const Error& error, MonotonicTime now, Todo* todo);
  void CheckTimes(MonotonicTime now, Todo* todo);
  MonotonicTime NextTime() const;

  // --- without it
  void Do(Todo todo);
  void Write(std::vector<Todo::Write>* writes);
  std::vector<Bytes> Encode(Outgoing what) const;
  void Deliver();
  // Runs the delivery callbacks. Returns the buffer bytes to free.
  size_t Tell(std::vector<SettledBatch>& settled) const;
  void RunTimer();
  // For a partition that is not known: it may have been added. PARTITION_NOT_FOUND.
  Error FindPartition(int32_t partition, bool wait);
  void AskForIdentity(size_t lane);

  // --- from streams
  void OnMessage(const std::shared_ptr<NodeStream>& stream, const Bytes& message);
  void OnWritten(const std::shared_ptr<NodeStream>& stream);
  void OnEnd(const std::shared_ptr<NodeStream>& stream, const Error& error);

  Client& client_;
  const ProducerOptions options_;
  const ProducerIdentity identity_;  // that all lanes begin with
  const std::shared_ptr<ChunkPool> pool_;
  std::atomic<int32_t> partition_count_;  // written with the mutex

  std::mutex mutex_;  // guards all below
  std::condition_variable room_;
  std::condition_variable timer_wakeup_;
  ProduceClock clock_;
  size_t batch_bytes_;                        // not more than the topic takes
  std::vector<std::unique_ptr<Lane>> lanes_;  // by partition; those that the topic has no longer stay
  std::map<std::string, std::shared_ptr<NodeStream>> streams_;
  // Lanes with an open batch, in the order in which they are due; entries may be out of date.
  std::deque<std::pair<MonotonicTime, size_t>> due_;
  size_t sticky_ = 0;
  size_t buffered_bytes_ = 0;
  size_t unsettled_records_ = 0;
  std::vector<SettledBatch> settled_;  // whose outcomes are not reported yet
  std::thread::id delivers_;           // the thread that is reporting them
  uint32_t wave_ = 0;                  // of what is sent now; another one begins when the number of partitions changes
  size_t records_before_ = 0;          // of earlier waves, not settled
  int flushing_ = 0;
  uint64_t next_id_ = 1;
  MonotonicTime scanned_{};
  bool stopped_ = false;
  Error fatal_;
  std::thread timer_;
};

}  // namespace flotilla::client
