#include "client/cpp/producer_core.h"

#include <algorithm>
#include <utility>

#include "client/cpp/discovery.h"
#include "client/cpp/producer_stream.h"
#include "client/cpp/record_size.h"
#include "flotilla/v1/produce.pb.h"
#include "proto/methods.h"
#include "proto/partitioner.h"

namespace flotilla::client {
namespace {

constexpr Duration kRefreshTimeout = std::chrono::seconds(2);
constexpr size_t kFirstChunkBytes = size_t{4} << 10;
// While a node owes answers for so much, batches that are due and not full stay open: they would wait there, and can grow instead.
// Else each batch stays small for ever when there are many partitions. 20 ms of 100 MB/s; full batches are sent nevertheless.
constexpr size_t kUnansweredBytesMax = size_t{2} << 20;
// Records of a batch that were sent soon after each other share a deadline, that of the last: within this part of delivery_timeout, and
// at least this time, by which the clock may be behind that the timer looks at for them.
constexpr int kDeadlinesPerTimeout = 500;
constexpr Duration kDeadlineStepMin = std::chrono::milliseconds(100);
constexpr Duration kWaitMax = std::chrono::hours(24 * 365);  // longer is for ever, and does not overflow
constexpr Duration kLookWhileWaiting = std::chrono::milliseconds(100);

Error ErrorOf(const v1::Error& error) { return Error::From(error); }

Delivery DeliveryOf(const v1::ProduceStreamResponse& answer, bool logs_in) {
  // The broker is about to end the stream, and the next one has a new token.
  if (logs_in && answer.has_error() && ErrorOf(answer.error()).code() == ErrorCode::kUnauthenticated) {
    return {.error = Error(ErrorCode::kUnavailable, "UNAUTHENTICATED", Retry::kSafe, answer.error().message())};
  }
  if (answer.has_error()) return {.error = ErrorOf(answer.error())};
  if (answer.response().results_size() != 1) {
    return {.error = Error(ErrorCode::kInternal, reasons::kCorruptMessage, Retry::kIfIdempotent,
                           "one batch was sent, the broker answered " + std::to_string(answer.response().results_size()) + " results")};
  }
  const v1::ProduceResult& result = answer.response().results(0);
  if (result.has_error()) return {.error = ErrorOf(result.error())};
  if (result.placements_size() == 0) return {};
  const v1::Placement& placement = result.placements(0);
  if (placement.has_error()) return {.error = ErrorOf(placement.error())};
  return {.base_offset = placement.has_base_offset() ? placement.base_offset() : -1,
          .deduplicated = placement.deduplicated(),
          .append_timestamp_ms = placement.append_timestamp_ms()};
}

}  // namespace

ProducerCore::ProducerCore(Client& client, const ProducerOptions& options, int32_t partition_count, ProducerIdentity identity)
    : client_(client),
      options_(options),
      identity_(identity),
      pool_(std::make_shared<ChunkPool>(options.batch_bytes, options.buffer_bytes)),
      partition_count_(partition_count),
      clock_(client.clock()),
      batch_bytes_(options.batch_bytes) {
  while (lanes_.size() < static_cast<size_t>(partition_count)) lanes_.push_back(NewLane(lanes_.size()));
}

ProducerCore::~ProducerCore() = default;

std::unique_ptr<ProducerCore::Lane> ProducerCore::NewLane(size_t partition) const {
  const ProduceLaneOptions lane{.partition = static_cast<int32_t>(partition),
                                .idempotent = options_.idempotent,
                                .in_flight_max = options_.in_flight_max,
                                .wait_for_disk = options_.wait_for_disk};
  return std::make_unique<Lane>(lane, identity_);
}

void ProducerCore::Start() {
  timer_ = std::thread([this] { RunTimer(); });
}

// --- Taking records

Error ProducerCore::Send(const RecordView& record, const SendOptions& options, bool at_once) {
  const size_t size = EncodedSize(record);
  if (size > kSentRecordBytesMax) {
    if (Error error = CheckLargeRecord(record, options_.compression); !error.ok()) return error;
  }
  if (options.partition && (*options.partition < 0 || *options.partition >= partition_count_)) {
    if (Error error = FindPartition(*options.partition, options.wait); !error.ok()) return error;
  }
  Todo todo;
  {
    std::unique_lock lock(mutex_);
    const auto fits = [&] { return stopped_ || !fatal_.ok() || buffered_bytes_ == 0 || buffered_bytes_ + size <= options_.buffer_bytes; };
    if (!fits()) {
      const bool made_room = options.wait && WaitFor(lock, options_.delivery_timeout, fits);
      if (!made_room) {
        return Error(ErrorCode::kResourceExhausted, reasons::kBufferFull, Retry::kSafe,
                     std::to_string(buffered_bytes_) + " bytes wait for acknowledgement, the limit is " +
                         std::to_string(options_.buffer_bytes) + "; wait, or raise buffer_bytes");
      }
    }
    if (stopped_) return Error(ErrorCode::kFailedPrecondition, reasons::kClosed, Retry::kNever, "the producer is closed");
    if (!fatal_.ok()) return fatal_;
    const size_t number = ChooseLane(record, options);
    Lane& lane = *lanes_[number];
    const bool fresh = lane.open == nullptr || lane.open->size() + size > batch_bytes_;
    const bool eager = at_once || options_.linger == Duration::zero();
    // Else the timer has read the clock a moment ago.
    MonotonicTime now = fresh || eager ? Now() : clock_.LastSeen();
    Append(number, record, size, options, now);
    if (at_once) lane.open_until = now;
    const bool full = lane.open->size() >= batch_bytes_;
    if (full && !fresh && !eager) now = Now();
    if (full) Complete(lane);
    if (!fresh && !full && !eager) return {};
    Pump(number, now, &todo);
  }
  Do(std::move(todo));
  return {};
}

Error ProducerCore::FindPartition(int32_t partition, bool wait) {
  if (wait && partition >= 0) {
    (void)client_.RefreshTopic(options_.topic, kRefreshTimeout);
  } else {
    client_.discovery().RefreshInBackground(options_.topic);  // the next record will know
  }
  const std::lock_guard lock(mutex_);
  LearnPartitionCount(client_.view().PartitionCount(options_.topic).value_or(0), {});
  if (partition >= 0 && partition < partition_count_) return {};
  return Error(ErrorCode::kNotFound, reasons::kPartitionNotFound, Retry::kNever,
               "topic \"" + options_.topic + "\" has partitions 0 to " + std::to_string(partition_count_ - 1) + ", not " +
                   std::to_string(partition));
}

size_t ProducerCore::ChooseLane(const RecordView& record, const SendOptions& options) {
  if (options.partition) return static_cast<size_t>(*options.partition);
  if (record.key) return static_cast<size_t>(PartitionForKey(*record.key, partition_count_));
  const auto partitions = static_cast<size_t>(partition_count_);
  // Not into a partition that stands still while others move.
  const auto crowded = [this](const Lane& lane) { return lane.batches.unsettled() > static_cast<size_t>(options_.in_flight_max); };
  for (size_t tried = 0; tried < partitions && !lanes_[sticky_]->open && crowded(*lanes_[sticky_]); ++tried) {
    sticky_ = (sticky_ + 1) % partitions;
  }
  return sticky_;
}

// Of a record that is sent now, and of those behind it that are sent soon.
MonotonicTime ProducerCore::DeadlineAfter(MonotonicTime now) const {
  return now + options_.delivery_timeout + std::max(kDeadlineStepMin, options_.delivery_timeout / kDeadlinesPerTimeout);
}

void ProducerCore::Append(size_t number, const RecordView& record, size_t size, const SendOptions& options, MonotonicTime now) {
  Lane& lane = *lanes_[number];
  if (lane.open && lane.open->size() + size > batch_bytes_) Complete(lane);
  if (!lane.open) {
    const size_t guess = lane.last_bytes > batch_bytes_ / 4 ? batch_bytes_ : std::max(kFirstChunkBytes, lane.last_bytes * 2);
    lane.open = std::make_unique<RecordSetWriter>(*pool_, std::max(std::min(guess, batch_bytes_), size), batch_bytes_);
    lane.open_batch = std::make_unique<ProduceBatch>();
    lane.open_batch->id = next_id_++;
    lane.open_batch->wave = wave_;
    lane.open_batch->deadline = lane.last_deadline = DeadlineAfter(now);
    lane.open_until = now + options_.linger;
    if (options_.linger > Duration::zero()) {
      due_.emplace_back(lane.open_until, number);
      if (due_.size() == 1) timer_wakeup_.notify_one();
    }
  }
  ProduceBatch& batch = *lane.open_batch;
  if (now + options_.delivery_timeout > lane.last_deadline) {
    lane.last_deadline = DeadlineAfter(now);
    batch.later_deadlines.emplace_back(lane.open->records(), lane.last_deadline);
  }
  if (options.tag) batch.tags.push_back(*options.tag);
  if (options.callback) batch.callbacks.emplace_back(lane.open->records(), options.callback);
  lane.open->Append(record, size);
  if (buffered_bytes_ == 0) timer_wakeup_.notify_one();
  buffered_bytes_ += size;
  ++unsettled_records_;
}

void ProducerCore::Complete(Lane& lane) {
  lane.last_bytes = lane.open->size();
  ProduceBatch& batch = *lane.open_batch;
  batch.record_count = lane.open->records();
  batch.records = lane.open->Finish();
  lane.batches.Add(std::move(lane.open_batch));
  lane.open.reset();
  if (&lane == lanes_[sticky_].get()) sticky_ = (sticky_ + 1) % static_cast<size_t>(partition_count_);
}

// --- Changes of the partition count

void ProducerCore::LearnPartitionCount(int32_t told, const Error& error) {
  // A node may have stale metadata, so a smaller count is accepted only with PARTITION_NOT_FOUND.
  if (told > partition_count_ || (told > 0 && error.reason() == reasons::kPartitionNotFound)) GoOverTo(told);
}

void ProducerCore::GoOverTo(int32_t partition_count) {
  if (partition_count == partition_count_ || records_before_ > 0) return;  // the next response reports it again
  for (const auto& lane : lanes_) {
    if (lane->open) Complete(*lane);
  }
  while (lanes_.size() < static_cast<size_t>(partition_count)) lanes_.push_back(NewLane(lanes_.size()));
  partition_count_ = partition_count;
  sticky_ = 0;
  ++wave_;
  records_before_ = unsettled_records_;
  if (records_before_ == 0) Allow();
}

void ProducerCore::Allow() {
  for (const auto& lane : lanes_) lane->batches.Allow(wave_);
}

void ProducerCore::CountSettled(const std::vector<SettledBatch>& settled, Todo* todo) {
  size_t records = 0;
  size_t before = 0;
  for (const SettledBatch& one : settled) {
    const auto told = static_cast<size_t>(one.delivery.record_count);
    records += told;
    if (one.batch->wave < wave_) before += told;
  }
  unsettled_records_ -= records;
  if (records_before_ == 0) return;
  records_before_ -= before;
  if (records_before_ > 0 || stopped_) return;
  Allow();
  const MonotonicTime now = Now();
  for (size_t number = 0; number < lanes_.size(); ++number) Pump(number, now, todo);
}

// --- Sending

void ProducerCore::Pump(size_t number, MonotonicTime now, Todo* todo) {
  Lane& lane = *lanes_[number];
  while (!stopped_) {
    // An open batch that is due stays open while there is no room: it would only wait, and can grow instead.
    const bool due = lane.open && records_before_ == 0 && (flushing_ > 0 || lane.open_until <= now);
    if (due && lane.batches.HasRoom(now) && !MustWait(number)) Complete(lane);
    if (lane.batches.NeedsIdentity() && !lane.identity_asked) {
      lane.identity_asked = true;
      todo->identities.push_back(number);
    }
    if (!lane.batches.CanSend(now)) return;
    const std::shared_ptr<NodeStream> stream = StreamFor(number);
    if (!stream) return;
    ProduceBatch& batch = *lane.batches.NextToSend(now);
    if (!batch.packed) batch.packed = std::make_shared<PackedRecords>(options_.compression, options_.checksum, batch.records);
    const auto correlation_id = static_cast<int64_t>(next_id_++);
    stream->queue.push_back({.correlation_id = correlation_id,
                             .partition = static_cast<int32_t>(number),
                             .batch = {.uncompressed_bytes = batch.records.size(),
                                       .record_count = batch.record_count,
                                       .identity = batch.identity,
                                       .base_sequence = batch.base_sequence},
                             .records = batch.packed});
    stream->unanswered[correlation_id] = {.lane = number, .batch_id = batch.id, .bytes = batch.records.size(), .since = now};
    stream->unanswered_bytes += batch.records.size();
    stream->stream->set_mode(options_.idempotent ? CallMode::kRepeatable : CallMode::kOnce);
    StartWrite(stream, todo);
  }
}

std::shared_ptr<ProducerCore::NodeStream> ProducerCore::StreamFor(size_t number) {
  Lane& lane = *lanes_[number];
  const std::string address = client_.view().AddressFor(options_.topic, static_cast<int32_t>(number));
  if (lane.stream && !lane.stream->ended && lane.stream->address == address) return lane.stream;
  // What is on its way there has to be answered first: two ways would overtake each other.
  if (lane.batches.outstanding() > 0) return nullptr;
  std::shared_ptr<NodeStream>& stream = streams_[address];
  if (!stream || stream->ended) {
    stream = std::make_shared<NodeStream>(weak_from_this(), address);
    Metadata metadata = RackMetadata(client_.options().rack);
    if (options_.require_leader) metadata.emplace_back("flotilla-require-leader", "1");
    stream->stream = client_.ConnectionTo(address)->Open(PathOf<v1::ProduceStreamRequest>(), metadata, stream);
  }
  lane.stream = stream;
  return stream;
}

// Whether the open batch of the lane had better grow, because what is sent now waits. It is looked at again when there is room.
bool ProducerCore::MustWait(size_t number) {
  Lane& lane = *lanes_[number];
  const std::shared_ptr<NodeStream>& stream = lane.stream;
  if (!stream || stream->ended || stream->unanswered_bytes < kUnansweredBytesMax) return false;
  if (stream->address != client_.view().AddressFor(options_.topic, static_cast<int32_t>(number))) return false;
  if (lane.waits_for != stream.get()) stream->waiting.push_back(number);
  lane.waits_for = stream.get();
  return true;
}

void ProducerCore::Refill(const std::shared_ptr<NodeStream>& stream, MonotonicTime now, Todo* todo) {
  while (!stream->waiting.empty() && (stream->ended || stream->unanswered_bytes < kUnansweredBytesMax)) {
    const size_t number = stream->waiting.front();
    stream->waiting.pop_front();
    if (lanes_[number]->waits_for != stream.get()) continue;
    lanes_[number]->waits_for = nullptr;
    Pump(number, now, todo);
  }
}

void ProducerCore::StartWrite(const std::shared_ptr<NodeStream>& stream, Todo* todo) {
  if (stream->writing || stream->ended || stream->queue.empty()) return;
  Outgoing next = std::move(stream->queue.front());
  stream->queue.pop_front();
  stream->writing = true;
  stream->unanswered[next.correlation_id].started = true;
  todo->writes.push_back({stream, std::move(next), !stream->queue.empty()});
}

void ProducerCore::EndStream(const std::shared_ptr<NodeStream>& stream, const Error& error, MonotonicTime now, Todo* todo) {
  if (stream->ended) return;
  stream->ended = true;
  stream->queue.clear();
  stream->unanswered_bytes = 0;
  if (const auto it = streams_.find(stream->address); it != streams_.end() && it->second == stream) streams_.erase(it);
  client_.view().NoteOutcome(stream->address, error);
  const std::map<int64_t, Written> lost = std::exchange(stream->unanswered, {});
  for (const auto& [correlation_id, written] : lost) {
    ProduceLane& lane = lanes_[written.lane]->batches;
    if (error.retry() == Retry::kNever) {
      lane.OnAnswer(written.batch_id, {.error = error}, now, &settled_);
    } else {
      const bool sent = written.started && error.reason() != reasons::kUnreachable;
      lane.OnLost(written.batch_id, error, sent, now, &settled_);
    }
  }
  todo->refresh = true;
  for (const auto& [correlation_id, written] : lost) Pump(written.lane, now, todo);
  Refill(stream, now, todo);
}

// --- What streams tell

void ProducerCore::OnMessage(const std::shared_ptr<NodeStream>& stream, const Bytes& message) {
  v1::ProduceStreamResponse answer;
  const bool decoded = answer.ParseFromArray(message.data(), static_cast<int>(message.size()));
  Todo todo;
  std::shared_ptr<Stream> read_on;
  {
    const std::lock_guard lock(mutex_);
    if (stream->ended) return;
    read_on = stream->stream;
    const MonotonicTime now = Now();
    if (!std::exchange(stream->answered, true)) client_.view().Reached(stream->address);
    if (decoded) {
      TakeAnswer(stream, answer, now, &todo);
      for (const v1::ProduceStreamResponse& next : answer.more()) TakeAnswer(stream, next, now, &todo);
    }
    if (stream->unanswered.empty()) read_on->set_mode(CallMode::kIdle);
  }
  read_on->Read();
  Do(std::move(todo));
}

void ProducerCore::TakeAnswer(const std::shared_ptr<NodeStream>& stream, const v1::ProduceStreamResponse& answer, MonotonicTime now,
                              Todo* todo) {
  for (const v1::LeaderHint& hint : answer.response().leaders()) client_.view().Learn(hint);
  const auto it = stream->unanswered.find(answer.correlation_id());
  if (answer.has_heartbeat() || it == stream->unanswered.end()) return;
  const Written written = it->second;
  stream->unanswered.erase(it);
  stream->unanswered_bytes -= written.bytes;
  const Delivery delivery = DeliveryOf(answer, client_.logs_in());
  if (delivery.error.reason() == reasons::kFenced) fatal_ = delivery.error;
  LearnPartitionCount(answer.response().partition_count(), delivery.error);
  if (const auto limit = BatchLimitIn(delivery.error, written.sent_bytes)) batch_bytes_ = std::min(batch_bytes_, *limit);
  lanes_[written.lane]->batches.SetPartitionCount(std::max(partition_count_.load(), answer.response().partition_count()));
  lanes_[written.lane]->batches.OnAnswer(written.batch_id, delivery, now, &settled_);
  if (delivery.error.reason() == reasons::kNotLeader || delivery.error.reason() == reasons::kNoLeader) {
    todo->refresh = true;
  }
  if (!fatal_.ok()) {
    for (const auto& lane : lanes_) lane->batches.FailAll(fatal_, &settled_);
  }
  Pump(written.lane, now, todo);
  Refill(stream, now, todo);
}

void ProducerCore::OnWritten(const std::shared_ptr<NodeStream>& stream) {
  Todo todo;
  {
    const std::lock_guard lock(mutex_);
    stream->writing = false;
    StartWrite(stream, &todo);
  }
  Do(std::move(todo));
}

void ProducerCore::OnEnd(const std::shared_ptr<NodeStream>& stream, const Error& error) {
  Todo todo;
  std::shared_ptr<Stream> released;
  {
    const std::lock_guard lock(mutex_);
    released = std::move(stream->stream);
    const Error why = !error.ok() ? error
                                  : Error(ErrorCode::kUnavailable, reasons::kConnectionLost, Retry::kIfIdempotent,
                                          stream->address + ": the broker ended the stream");
    if (!stopped_) EndStream(stream, why, Now(), &todo);
  }
  Do(std::move(todo));
}

// --- Without the mutex

void ProducerCore::Do(Todo todo) {
  Write(&todo.writes);
  Deliver();
  for (const auto& stream : todo.cancelled) {
    std::shared_ptr<Stream> to;
    {
      const std::lock_guard lock(mutex_);
      to = stream->stream;
    }
    if (to) to->Cancel();
  }
  if (todo.refresh) client_.discovery().RefreshInBackground(options_.topic);
  for (const size_t lane : todo.identities) AskForIdentity(lane);
}

void ProducerCore::Write(std::vector<Todo::Write>* writes) {
  for (auto& [stream, what, more_follows] : *writes) {
    const int64_t correlation_id = what.correlation_id;
    std::vector<Bytes> pieces = Encode(std::move(what));
    std::shared_ptr<Stream> to;
    {
      const std::lock_guard lock(mutex_);
      to = stream->stream;
      const auto written = stream->unanswered.find(correlation_id);
      if (written != stream->unanswered.end()) written->second.sent_bytes = pieces.back().size();
    }
    if (to) to->Write(std::move(pieces), more_follows);
  }
}

// Compresses, which takes time.
std::vector<Bytes> ProducerCore::Encode(Outgoing what) const {
  what.records->Pack();
  what.batch.codec = what.records->codec();
  what.batch.content = what.records->content();
  what.batch.crc32c = what.records->crc32c();
  const ProduceTarget target{.topic = options_.topic,
                             .partition = what.partition,
                             .acks = static_cast<int>(options_.acks),
                             .fence = options_.fence ? &*options_.fence : nullptr};
  return EncodeProduce(what.correlation_id, target, what.batch);
}

// One thread at a time, so that callbacks run in the order in which records were settled.
void ProducerCore::Deliver() {
  std::unique_lock lock(mutex_);
  if (delivers_ != std::thread::id()) return;
  delivers_ = std::this_thread::get_id();
  while (!settled_.empty()) {
    std::vector<SettledBatch> settled = std::exchange(settled_, {});
    lock.unlock();
    const size_t bytes = Tell(settled);
    Todo todo;
    lock.lock();
    buffered_bytes_ -= bytes;
    CountSettled(settled, &todo);
    lock.unlock();
    room_.notify_all();
    Do(std::move(todo));  // re-enters here, and finds a delivery in progress
    lock.lock();
  }
  delivers_ = {};
  if (stopped_) room_.notify_all();
}

size_t ProducerCore::Tell(std::vector<SettledBatch>& settled) const {
  size_t bytes = 0;
  for (SettledBatch& one : settled) {
    ProduceBatch& batch = *one.batch;
    bytes += batch.records.size();
    one.delivery.tags = batch.tags;
    if (options_.on_delivery && one.delivery.record_count > 0) options_.on_delivery(one.delivery);
    for (auto& [number, callback] : batch.callbacks) {
      const int64_t base = one.delivery.base_offset;
      callback(one.delivery.error, one.delivery.partition, base < 0 ? -1 : base + number);
    }
    batch.packed.reset();
    batch.records = {};  // back into the pool before somebody waits for room
  }
  return bytes;
}

template <typename Condition>
bool ProducerCore::WaitFor(std::unique_lock<std::mutex>& lock, Duration timeout, Condition done) {
  const MonotonicTime give_up = Now() + std::min(timeout, kWaitMax);
  while (!done()) {
    const MonotonicTime now = Now();
    if (now >= give_up) return false;
    room_.wait_for(lock, std::min<Duration>(give_up - now, kLookWhileWaiting));
  }
  return true;
}

Error ProducerCore::Flush(Duration timeout) {
  Todo todo;
  {
    const std::lock_guard lock(mutex_);
    ++flushing_;
    const MonotonicTime now = Now();
    for (size_t lane = 0; lane < lanes_.size(); ++lane) Pump(lane, now, &todo);
  }
  Do(std::move(todo));
  std::unique_lock lock(mutex_);
  const bool done = WaitFor(lock, timeout, [this] { return unsettled_records_ == 0 || stopped_; });
  --flushing_;
  if (done && unsettled_records_ == 0) return {};
  return Error(ErrorCode::kDeadlineExceeded, reasons::kTimedOut, Retry::kSafe,
               std::to_string(unsettled_records_) + " records are not acknowledged yet");
}

void ProducerCore::Stop() {
  Todo todo;
  {
    const std::lock_guard lock(mutex_);
    if (stopped_) return;
    stopped_ = true;
    const Error closed(ErrorCode::kCancelled, reasons::kClosed, Retry::kIfIdempotent,
                       "the producer was closed before this was acknowledged; it may or may not be appended");
    for (const auto& lane : lanes_) {
      if (lane->open) Complete(*lane);
      lane->batches.FailAll(closed, &settled_);
    }
    for (const auto& [address, stream] : streams_) todo.cancelled.push_back(stream);
  }
  room_.notify_all();
  timer_wakeup_.notify_all();
  Do(std::move(todo));
  timer_.join();
  std::unique_lock lock(mutex_);
  if (delivers_ == std::this_thread::get_id()) return;
  room_.wait(lock, [this] { return settled_.empty() && delivers_ == std::thread::id(); });  // no callback runs afterwards
}

// --- What takes time, on the client's thread

void ProducerCore::AskForIdentity(size_t number) {
  client_.Post([weak = weak_from_this(), &client = client_, number] {
    v1::InitProducerRequest request;
    v1::InitProducerResponse response;
    const Error error = client.Call(request, &response);
    const auto core = weak.lock();
    if (!core) return;
    Todo todo;
    {
      const std::lock_guard lock(core->mutex_);
      Lane& lane = *core->lanes_[number];
      lane.identity_asked = false;  // after a failure the next scan asks again, until the records expire
      if (core->stopped_ || !lane.batches.NeedsIdentity()) return;
      if (error.ok()) {
        lane.batches.SetIdentity({response.producer_id(), response.producer_epoch()}, &core->settled_);
        core->Pump(number, core->Now(), &todo);
      } else if (error.retry() == Retry::kNever) {
        if (lane.open) core->Complete(lane);
        lane.batches.FailAll(error, &core->settled_);
      }
    }
    core->Do(std::move(todo));
  });
}

}  // namespace flotilla::client
