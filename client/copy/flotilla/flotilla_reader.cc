#include "client/copy/flotilla/flotilla_reader.h"

#include <algorithm>
#include <map>
#include <set>
#include <string>
#include <utility>
#include <vector>

#include "client/copy/flotilla/flotilla_calls.h"
#include "client/copy/flotilla/node_calls.h"
#include "client/copy/holes.h"
#include "client/cpp/record_cursor.h"
#include "client/cpp/wire_walk.h"
#include "storage/base/crc32c.h"
#include "storage/base/text.h"

namespace flotilla::copy {
namespace {

constexpr Duration kReaderMaintenanceInterval = std::chrono::milliseconds(100);
constexpr Duration kReaderRetryBackoff = std::chrono::milliseconds(200);
constexpr Duration kReaderProbeAfterIdle = std::chrono::milliseconds(500);
constexpr Duration kReaderProbeTimeout = std::chrono::seconds(10);
constexpr Duration kReaderDiscoveryTimeout = std::chrono::seconds(2);
constexpr int32_t kReaderProbeBytes = 64 << 10;
// Subscriptions to one node that are not full. New cursors beyond that replace the smallest, so the others are not interrupted.
constexpr size_t kReaderSubscriptionsPerNode = 4;
// A subscription cannot drop a partition. It is replaced once it has delivered this much for closed cursors.
constexpr size_t kReaderDiscardedBytesMax = size_t{4} << 20;

std::optional<int64_t> OffsetInError(const Error& error, std::string_view name) {
  return ParseNumber<int64_t>(error.Metadata(name).value_or(""));
}

// The hole that the error of a read at `offset` stands for.
std::optional<v1::CopyHole> HoleOfReadError(const Error& error, int32_t partition, int64_t offset) {
  v1::CopyHole hole;
  hole.set_partition(partition);
  hole.set_first_offset(offset);
  hole.set_end_offset(offset);
  const std::optional<int64_t> log_start = OffsetInError(error, "log_start_offset");
  const std::optional<int64_t> high_watermark = OffsetInError(error, "high_watermark");
  const bool out_of_range = error.reason() == "OFFSET_OUT_OF_RANGE";
  if (error.reason() == "READ_TOO_LONG") {
    hole.set_kind(v1::COPY_HOLE_KIND_MISSED_TOMBSTONES);
  } else if (out_of_range && log_start && offset < *log_start) {
    hole.set_kind(v1::COPY_HOLE_KIND_TRIMMED);
    hole.set_end_offset(*log_start);
  } else if (out_of_range && high_watermark && offset > *high_watermark) {
    hole.set_kind(v1::COPY_HOLE_KIND_DIVERGED);
    hole.set_first_offset(*high_watermark);
  } else if (const auto end = OffsetInError(error, "end_offset"); error.reason() == "OBJECT_DAMAGED" && end > offset) {
    hole.set_kind(error.Metadata("missing") == "true" ? v1::COPY_HOLE_KIND_MISSING : v1::COPY_HOLE_KIND_DAMAGED);
    hole.set_end_offset(*end);
  } else {
    return std::nullopt;
  }
  hole.set_offset_count(hole.end_offset() - hole.first_offset());
  return hole;
}

Bytes PartOfMessage(const Bytes& message, std::string_view part) {
  return part.empty() ? Bytes() : message.Slice(static_cast<size_t>(part.data() - message.data()), part.size());
}

// The chunk from `offset` to the message's next offset, which is larger.
Result<Chunk> ChunkOfFetched(const client::FetchedMessage& message, int64_t offset) {
  Chunk chunk;
  chunk.batches.reserve(message.batches.size());
  for (const client::BatchView& batch : message.batches) {
    chunk.batches.push_back({.base_offset = batch.base_offset,
                             .record_count = batch.record_count,
                             .append_timestamp_ms = batch.append_timestamp_ms,
                             .append_time = batch.append_time,
                             .codec = batch.codec,
                             .uncompressed_bytes = batch.uncompressed_bytes,
                             .crc32c = batch.crc32c ? *batch.crc32c : crc32c::Value(batch.records),
                             .content = PartOfMessage(message.bytes, batch.records)});
  }
  return SliceChunk(std::move(chunk), offset, message.next_offset);
}

class FlotillaReader final : public Reader {
 public:
  explicit FlotillaReader(client::Client& client) : client_(client), calls_(client) {}

  void Open(CursorId id, const ReadFrom& from, int64_t offset) override {
    // Until the nodes of the rack are known, a subscription would go to any.
    const bool finds_rack = !client_.options().rack.empty() && !std::exchange(has_opened_, true);
    if (finds_rack) (void)client_.RefreshTopic(from.topic.name, kReaderDiscoveryTimeout);
    Cursor& cursor = cursors_[id] = {.from = from, .offset = offset, .probe_at = client_.clock().Now() + kReaderProbeAfterIdle};
    // A subscription starts at the last record. If that was read but its append failed, the records from `offset` up to it would be
    // skipped as a gap.
    if (const RecordMark* last = cursor.last_record(); last != nullptr && last->offset >= offset) cursor.from.check->last_record.reset();
    maintain_at_ = {};
  }

  void Close(CursorId id) override {
    const auto cursor = cursors_.find(id);
    if (cursor == cursors_.end()) return;
    if (const auto subscription = subscriptions_.find(cursor->second.subscription); subscription != subscriptions_.end()) {
      subscription->second.cursors.erase({cursor->second.from.topic.name, cursor->second.from.partition});
      if (subscription->second.cursors.empty()) Unsubscribe(cursor->second.subscription);
    }
    cursors_.erase(cursor);
  }

  std::vector<ReadEvent> Poll(size_t bytes_max, Duration timeout) override {
    if (client_.clock().Now() >= maintain_at_) Maintain();
    const std::vector<Arrival> arrivals = calls_.Poll(bytes_max, timeout);
    for (const Arrival& arrival : arrivals) {
      if (probes_.contains(arrival.call)) OnProbeResponse(arrival);
      else if (subscriptions_.contains(arrival.call)) OnSubscriptionArrival(arrival);
    }
    return std::exchange(events_, {});
  }

 private:
  using PartitionName = std::pair<std::string, int32_t>;

  struct Cursor {
    ReadFrom from;
    int64_t offset = 0;       // the end of its last chunk
    CallId subscription = 0;  // 0: none
    MonotonicTime subscribe_at = {};
    MonotonicTime probe_at = {};
    bool probing = false;
    bool suspect = false;  // it may have failed a whole subscription, and joins none until a probe succeeds
    bool checked = false;  // its subscription has delivered the last record

    const RecordMark* last_record() const { return from.check && from.check->last_record ? &*from.check->last_record : nullptr; }
  };
  struct Subscription {
    std::string address;
    std::map<PartitionName, CursorId> cursors = {};
    size_t discarded_bytes = 0;
  };
  struct ProbedCursor {
    CursorId id = 0;
    int64_t offset = 0;
  };

  // --- Starting calls

  void Maintain() {
    const MonotonicTime now = client_.clock().Now();
    maintain_at_ = now + kReaderMaintenanceInterval;
    std::map<std::string, std::vector<CursorId>> to_subscribe;
    std::map<std::string, std::vector<CursorId>> to_probe;
    std::set<CallId> misrouted;
    for (const auto& [id, cursor] : cursors_) {
      const std::string address = calls_.AddressFor(cursor.from.topic.name, cursor.from.partition, client_.options().rack);
      if (!cursor.probing && now >= cursor.probe_at) to_probe[address].push_back(id);
      if (cursor.subscription == 0 && !cursor.suspect && now >= cursor.subscribe_at) to_subscribe[address].push_back(id);
      if (cursor.subscription != 0 && subscriptions_.at(cursor.subscription).address != address) misrouted.insert(cursor.subscription);
    }
    for (const CallId call : misrouted) Unsubscribe(call);
    if (!misrouted.empty()) maintain_at_ = now;
    for (auto& [address, ids] : to_subscribe) Subscribe(address, std::move(ids));
    for (const auto& [address, ids] : to_probe) Probe(address, ids);
  }

  void Subscribe(const std::string& address, std::vector<CursorId> ids) {
    std::multimap<size_t, CallId> by_size;
    for (const auto& [call, subscription] : subscriptions_) {
      const bool full = std::ssize(subscription.cursors) == kItemsPerRequestMax;
      if (subscription.address == address && !full) by_size.emplace(subscription.cursors.size(), call);
    }
    if (by_size.size() >= kReaderSubscriptionsPerNode) {
      for (const auto& [name, id] : subscriptions_.at(by_size.begin()->second).cursors) ids.push_back(id);
      Unsubscribe(by_size.begin()->second);
    }
    while (!ids.empty()) {
      Subscription subscription{.address = address};
      std::vector<CursorId> rest;
      for (const CursorId id : ids) {
        const ReadFrom& from = cursors_.at(id).from;
        const bool full = std::ssize(subscription.cursors) == kItemsPerRequestMax;
        if (full || !subscription.cursors.try_emplace({from.topic.name, from.partition}, id).second) rest.push_back(id);
      }
      const CallId call = calls_.OpenStream(address, PathOf<v1::SubscribeRequest>(), SubscribeRequestOf(subscription).SerializeAsString());
      for (const auto& [name, id] : subscription.cursors) {
        cursors_.at(id).subscription = call;
        cursors_.at(id).checked = cursors_.at(id).last_record() == nullptr;
      }
      subscriptions_.emplace(call, std::move(subscription));
      ids = std::move(rest);
    }
  }

  v1::SubscribeRequest SubscribeRequestOf(const Subscription& subscription) const {
    v1::SubscribeRequest request;
    request.set_receive_bytes_max(client::ReceiveBytesMax(client_.options().connection));
    request.add_accepted_codecs(v1::CODEC_LZ4);
    request.add_accepted_codecs(v1::CODEC_ZSTD);
    for (const auto& [name, id] : subscription.cursors) {
      const Cursor& cursor = cursors_.at(id);
      v1::SubscribeTopic& topic = *request.add_topics();
      *topic.mutable_topic() = TopicRefOf(cursor.from.topic);
      topic.add_partitions(cursor.from.partition);
      topic.mutable_start()->set_offset(cursor.last_record() != nullptr ? cursor.last_record()->offset : cursor.offset);
      topic.set_read_since_ms(cursor.from.read_since_ms);
    }
    return request;
  }

  void Unsubscribe(CallId call) {
    const auto subscription = subscriptions_.find(call);
    if (subscription == subscriptions_.end()) return;
    for (const auto& [name, id] : subscription->second.cursors) cursors_.at(id).subscription = 0;
    calls_.Cancel(call);
    subscriptions_.erase(subscription);
  }

  void Probe(const std::string& address, const std::vector<CursorId>& ids) {
    for (size_t next = 0; next < ids.size();) {
      v1::FetchRequest request;
      request.set_max_wait_ms(0);
      request.set_max_bytes(kReaderProbeBytes);
      request.set_receive_bytes_max(client::ReceiveBytesMax(client_.options().connection));
      request.add_accepted_codecs(v1::CODEC_LZ4);
      request.add_accepted_codecs(v1::CODEC_ZSTD);
      std::vector<ProbedCursor> probed;
      for (; next < ids.size() && request.partitions_size() < kItemsPerRequestMax; ++next) {
        Cursor& cursor = cursors_.at(ids[next]);
        cursor.probing = true;
        probed.push_back({.id = ids[next], .offset = cursor.offset});
        v1::FetchPartition& partition = *request.add_partitions();
        *partition.mutable_topic() = TopicRefOf(cursor.from.topic);
        partition.set_partition(cursor.from.partition);
        partition.mutable_start()->set_offset(cursor.offset);
        partition.set_read_since_ms(cursor.from.read_since_ms);
      }
      probes_[calls_.Call(address, PathOf<v1::FetchRequest>(), request.SerializeAsString(), kReaderProbeTimeout)] = std::move(probed);
    }
  }

  // --- Subscriptions

  void OnSubscriptionArrival(const Arrival& arrival) {
    if (!arrival.message) return FailSubscription(arrival.call, arrival.error);
    Subscription& subscription = subscriptions_.at(arrival.call);
    const Bytes& message = *arrival.message;
    client::WireWalk walk(message.view());
    if (!walk.Next() || walk.field() != v1::SubscribeResponse::kBatchesFieldNumber || !walk.is_bytes()) {
      return OnSubscriptionEvent(arrival.call, message);
    }
    const Result<client::FetchedMessage> fetched = client::ParseFetchedPartition(PartOfMessage(message, walk.bytes()), /*verify_crc=*/true);
    if (!fetched.ok()) return FailSubscription(arrival.call, fetched.error());
    const auto cursor = subscription.cursors.find({fetched->topic, fetched->partition});
    if (cursor != subscription.cursors.end()) return OnSubscribed(cursor->second, *fetched);
    subscription.discarded_bytes += message.size();
    if (subscription.discarded_bytes < kReaderDiscardedBytesMax) return;
    Unsubscribe(arrival.call);
    maintain_at_ = {};
  }

  void OnSubscribed(CursorId id, const client::FetchedMessage& message) {
    Cursor& cursor = cursors_.at(id);
    if (const RecordMark* last = cursor.last_record(); !cursor.checked && last != nullptr && message.next_offset > last->offset) {
      const Result<Chunk> overlap = ChunkOfFetched(message, last->offset);
      cursor.checked = true;
      if (overlap.ok() && !cursor.from.check->Matches(*overlap)) {
        v1::CopyHole hole;
        hole.set_kind(v1::COPY_HOLE_KIND_DIVERGED);
        hole.set_partition(cursor.from.partition);
        events_.push_back({.cursor = id, .hole = std::move(hole)});
        return Close(id);
      }
    }
    OnFetched(id, message);
  }

  void OnSubscriptionEvent(CallId call, const Bytes& message) {
    v1::SubscribeResponse event;
    if (!event.ParseFromArray(message.data(), static_cast<int>(message.size()))) {
      return FailSubscription(call, MalformedResponseError(PathOf<v1::SubscribeRequest>()));
    }
    const std::map<PartitionName, CursorId>& ids = subscriptions_.at(call).cursors;
    if (event.has_leader()) client_.view().Learn(event.leader());
    if (event.has_caught_up()) {
      const auto cursor = ids.find({event.caught_up().topic().name(), event.caught_up().partition()});
      if (cursor != ids.end()) SkipTo(cursor->second, event.caught_up().next_offset());
    }
    if (event.has_partition_error()) {
      const auto cursor = ids.find({event.partition_error().topic().name(), event.partition_error().partition()});
      if (cursor == ids.end()) return;
      // The subscription's position may differ from the cursor's, so a probe decides what the error means.
      const CursorId id = cursor->second;
      Cursor& failed = cursors_.at(id);
      const Error error = Error::From(event.partition_error().error());
      const std::optional<int64_t> reached = error.reason() == "OFFSET_OUT_OF_RANGE" ? OffsetInError(error, "offset") : std::nullopt;
      if (reached > failed.offset) SkipTo(id, *reached);
      // A record that was trimmed or lost, or that lies before a removed tombstone, cannot be read again.
      if (const RecordMark* last = failed.last_record()) {
        const std::optional<v1::CopyHole> hole = HoleOfReadError(error, failed.from.partition, last->offset);
        if (hole && hole->kind() != v1::COPY_HOLE_KIND_DIVERGED) failed.from.check->last_record.reset();
      }
      subscriptions_.at(call).cursors.erase(cursor);
      failed.subscription = 0;
      Suspect(failed);
      if (ids.empty()) Unsubscribe(call);
    }
  }

  void FailSubscription(CallId call, const Error& error) {
    for (const auto& [name, id] : subscriptions_.at(call).cursors) {
      Cursor& cursor = cursors_.at(id);
      cursor.subscribe_at = client_.clock().Now() + std::max(kReaderRetryBackoff, error.retry_after());
      if (error.retry() == client::Retry::kNever) Suspect(cursor);
      events_.push_back({.cursor = id, .error = error, .retrying = true});
    }
    Unsubscribe(call);
  }

  void Suspect(Cursor& cursor) {
    cursor.suspect = true;
    cursor.probe_at = {};
    cursor.subscribe_at = std::max(cursor.subscribe_at, client_.clock().Now() + kReaderRetryBackoff);
  }

  // --- Probes

  void OnProbeResponse(const Arrival& arrival) {
    const std::vector<ProbedCursor> probed = std::move(probes_.extract(arrival.call).mapped());
    std::vector<Bytes> partitions;
    if (arrival.message) {
      for (client::WireWalk walk(arrival.message->view()); walk.Next();) {
        const bool is_partition = walk.field() == v1::FetchResponse::kPartitionsFieldNumber && walk.is_bytes();
        if (is_partition) partitions.push_back(PartOfMessage(*arrival.message, walk.bytes()));
      }
    }
    Error failure = arrival.error;
    if (failure.ok() && partitions.size() != probed.size()) failure = MalformedResponseError(PathOf<v1::FetchRequest>());
    for (size_t i = 0; i < probed.size(); ++i) {
      const auto cursor = cursors_.find(probed[i].id);
      if (cursor == cursors_.end()) continue;
      cursor->second.probing = false;
      if (cursor->second.offset != probed[i].offset) continue;  // its subscription was faster
      cursor->second.probe_at = client_.clock().Now() + kReaderProbeAfterIdle;
      const Result<client::FetchedMessage> fetched =
          failure.ok() ? client::ParseFetchedPartition(partitions[i], /*verify_crc=*/true) : Result<client::FetchedMessage>(failure);
      const Error error = fetched.ok() ? fetched->error : fetched.error();
      cursor->second.suspect = cursor->second.suspect && !error.ok();
      if (!error.ok()) OnReadError(probed[i].id, error);
      else if (fetched->batches.empty() || !cursor->second.from.check) OnFetched(probed[i].id, *fetched);
    }
  }

  // --- Events

  // The offsets between the cursor and the message have no committed record: its subscription or its probe has passed them.
  void OnFetched(CursorId id, const client::FetchedMessage& message) {
    Cursor& cursor = cursors_.at(id);
    ReadEvent event{.cursor = id, .source_end_offset = message.high_watermark};
    if (message.next_offset > cursor.offset) {
      Result<Chunk> chunk = ChunkOfFetched(message, cursor.offset);
      if (!chunk.ok()) {
        // The batch passed its CRC check, so every replica has the same bytes.
        events_.push_back({.cursor = id, .error = chunk.error()});
        return Close(id);
      }
      if (cursor.from.check) cursor.from.check->Advance(*chunk);
      event.chunk = *std::move(chunk);
      cursor.offset = message.next_offset;
      cursor.probe_at = client_.clock().Now() + kReaderProbeAfterIdle;
    }
    events_.push_back(std::move(event));
  }

  void SkipTo(CursorId id, int64_t offset) {
    Cursor& cursor = cursors_.at(id);
    if (offset <= cursor.offset) return;
    events_.push_back({.cursor = id, .chunk = Chunk{.first_offset = cursor.offset, .end_offset = offset}});
    cursor.offset = offset;
  }

  void OnReadError(CursorId id, const Error& error) {
    const Cursor& cursor = cursors_.at(id);
    ReadEvent event{.cursor = id, .hole = HoleOfReadError(error, cursor.from.partition, cursor.offset)};
    if (event.hole && IsLoss(*event.hole) && cursor.from.fails_at_lost_object) event.hole.reset();
    if (event.hole) {
      event.hole->set_time_ms(client_.clock().WallMillis());
      event.source_end_offset = OffsetInError(error, "high_watermark");
    } else {
      event.error = error;
      event.retrying = error.retry() != client::Retry::kNever;
    }
    if (!event.retrying) Close(id);
    events_.push_back(std::move(event));
  }

  client::Client& client_;
  NodeCalls calls_;
  std::map<CursorId, Cursor> cursors_;
  std::map<CallId, Subscription> subscriptions_;
  std::map<CallId, std::vector<ProbedCursor>> probes_;
  bool has_opened_ = false;
  MonotonicTime maintain_at_ = {};
  std::vector<ReadEvent> events_;
};

}  // namespace

std::unique_ptr<Reader> NewFlotillaReader(client::Client& client) { return std::make_unique<FlotillaReader>(client); }

}  // namespace flotilla::copy
