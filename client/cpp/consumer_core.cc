#include "client/cpp/consumer_core.h"

#include <algorithm>
#include <utility>

#include "client/cpp/discovery.h"
#include "client/cpp/wire_walk.h"
#include "flotilla/v1/common.pb.h"
#include "proto/methods.h"

namespace flotilla::client {
namespace {

constexpr Duration kLookEvery = std::chrono::seconds(5);  // for partitions that were added
constexpr Duration kWaitMin = std::chrono::milliseconds(20);
constexpr Duration kWaitMax = std::chrono::milliseconds(100);
// The API's limit for one subscription.
constexpr size_t kSubscribedPartitionsMax = 1000;
// Decompressed records that Next returns at a time, or one larger batch: a message of few bytes may hold a thousand times as much.
constexpr size_t kUnpackedBytesMax = size_t{4} << 20;

}  // namespace

v1::StartPosition PositionOf(const StartAt& start) {
  v1::StartPosition position;
  switch (start.kind) {
    case StartAt::Kind::kEarliest: position.set_point(v1::START_POINT_EARLIEST); break;
    case StartAt::Kind::kLatest: position.set_point(v1::START_POINT_LATEST); break;
    case StartAt::Kind::kOffset: position.set_offset(start.value); break;
    case StartAt::Kind::kTime: position.set_timestamp_ms(start.value); break;
    case StartAt::Kind::kLast: position.set_last_records(start.value); break;
  }
  return position;
}

class ConsumerCore::Subscription final : public StreamEvents, public std::enable_shared_from_this<Subscription> {
 public:
  Subscription(std::weak_ptr<ConsumerCore> core, std::string to) : address(std::move(to)), core_(std::move(core)) {}

  void OnMessage(Bytes message) override {
    if (const auto core = core_.lock()) core->OnMessage(shared_from_this(), message);
  }
  void OnEnd(const Error& error) override {
    if (const auto core = core_.lock()) core->OnEnd(shared_from_this(), error);
  }

  const std::string address;
  // Guarded by the core's mutex.
  std::shared_ptr<Stream> stream;
  bool left = false;  // what comes from it no longer counts

 private:
  const std::weak_ptr<ConsumerCore> core_;
};

ConsumerCore::ConsumerCore(Client& client, ConsumerOptions options, const std::string& rack)
    : client_(client), options_(std::move(options)), rack_(rack.empty() ? client.options().rack : rack) {
  look_at_ = return_at_ = client_.clock().Now() + kLookEvery;
}

Result<ConsumerEvent> ConsumerCore::Next(Duration wait) {
  const MonotonicTime until = client_.clock().Now() + wait;
  ReadOn();  // dropped records freed queue space, too
  ConsumerEvent event;
  {
    std::unique_lock lock(mutex_);
    if (!rack_.empty()) ReturnToRack(client_.clock().Now());
    if (to_subscribe_) Subscribe(client_.clock().Now());
    while (queue_.empty()) {
      if (!final_error_.ok()) return final_error_;
      if (AllFinished() || stopped_) return ConsumerEvent{.kind = ConsumerEvent::Kind::kEnded};
      const MonotonicTime now = client_.clock().Now();
      Subscribe(now);
      LookForPartitions(now);
      if (failing_since_ && options_.give_up_after > Duration::zero() && now - *failing_since_ > options_.give_up_after) {
        return last_error_.Prefixed("gave up after " + std::to_string((now - *failing_since_) / std::chrono::seconds(1)) + " s");
      }
      if (now >= until) return ConsumerEvent{};
      arrived_.wait_until(lock, std::min({until, now + kWaitMax, std::max(retry_at_, now + kWaitMin)}));
    }
    event = Pop();
  }
  ReadOn();
  if (event.kind == ConsumerEvent::Kind::kRecords) Prepare(&event);
  return event;
}

void ConsumerCore::ReadOn() {
  std::vector<std::shared_ptr<Stream>> streams;
  {
    const std::lock_guard lock(mutex_);
    if (stalled_.empty() || queued_bytes_ >= options_.buffer_bytes) return;
    for (const auto& subscription : std::exchange(stalled_, {})) {
      if (subscription->stream) streams.push_back(subscription->stream);
    }
  }
  for (const auto& stream : streams) stream->Read();
}

void ConsumerCore::Wait(MonotonicTime until) {
  std::unique_lock lock(mutex_);
  const MonotonicTime look_again = client_.clock().Now() + kWaitMax;  // for lost subscriptions
  arrived_.wait_until(lock, std::min(until, look_again), [this] { return !queue_.empty() || interrupted_; });
  interrupted_ = false;
}

void ConsumerCore::Interrupt() {
  {
    const std::lock_guard lock(mutex_);
    interrupted_ = true;
  }
  arrived_.notify_all();
}

// Decompresses, and keeps back what would be too much at a time.
void ConsumerCore::Prepare(ConsumerEvent* event) {
  std::optional<FetchedMessage> later = CutBehind(kUnpackedBytesMax, &event->message);
  const Error error = Unpack(&event->message);
  const std::lock_guard lock(mutex_);
  const TopicPartition place{.topic = event->topic, .partition = event->partition};
  const auto partition = partitions_.find(place);
  if (partition == partitions_.end()) return;
  if (!error.ok()) {
    // Its checksum was right: another replica has the same.
    Drop(place);
    Finish(place);
    *event = {.kind = ConsumerEvent::Kind::kPartitionError, .partition = place.partition, .error = error, .topic = place.topic};
    return;
  }
  PutBack(std::move(later));
  PutBack(CutAfter(partition->second.source.records_max, &event->message));
  event->next_offset = event->message.next_offset;
  partition->second.returned = event->next_offset;
}

void ConsumerCore::Stop() {
  std::vector<std::shared_ptr<Stream>> streams;
  {
    const std::lock_guard lock(mutex_);
    stopped_ = true;
    for (const auto& subscription : subscriptions_) {
      if (subscription->stream) streams.push_back(subscription->stream);
    }
  }
  arrived_.notify_all();
  for (const auto& stream : streams) stream->Cancel();
}

std::vector<std::pair<int32_t, int64_t>> ConsumerCore::Positions() const {
  const std::lock_guard lock(mutex_);
  std::vector<std::pair<int32_t, int64_t>> positions;
  for (const auto& [place, partition] : partitions_) positions.emplace_back(place.partition, partition.returned);
  return positions;
}

// --- Dynamic assignment

void ConsumerCore::Add(const TopicPartition& partition, const Source& source) {
  const std::lock_guard lock(mutex_);
  Drop(partition);
  const bool known = source.start.kind == StartAt::Kind::kOffset;
  partitions_[partition] = {.source = source, .returned = known ? source.start.value : -1};
  to_subscribe_ = true;
}

void ConsumerCore::Remove(const TopicPartition& partition) {
  const std::lock_guard lock(mutex_);
  Drop(partition);
  partitions_.erase(partition);
}

void ConsumerCore::Seek(const TopicPartition& partition, int64_t offset) {
  const std::lock_guard lock(mutex_);
  Drop(partition);
  const auto it = partitions_.find(partition);
  if (it == partitions_.end()) return;
  it->second.received = it->second.returned = offset;
  it->second.finished = false;
}

void ConsumerCore::Pause(const TopicPartition& partition, bool paused) {
  const std::lock_guard lock(mutex_);
  const auto it = partitions_.find(partition);
  if (it == partitions_.end() || it->second.paused == paused) return;
  Drop(partition);
  it->second.paused = paused;
}

bool ConsumerCore::Has(const TopicPartition& partition) const {
  const std::lock_guard lock(mutex_);
  return partitions_.contains(partition);
}

bool ConsumerCore::HasEnded(const TopicPartition& partition) const {
  const std::lock_guard lock(mutex_);
  const auto it = partitions_.find(partition);
  const auto is_of_it = [&](const ConsumerEvent& event) {
    return event.partition == partition.partition && event.topic == partition.topic;
  };
  return it != partitions_.end() && it->second.at_end && std::none_of(queue_.begin(), queue_.end(), is_of_it);
}

void ConsumerCore::LimitRecords(const TopicPartition& partition, int64_t records_max) {
  const std::lock_guard lock(mutex_);
  if (const auto it = partitions_.find(partition); it != partitions_.end()) it->second.source.records_max = records_max;
}

// Forgets what was read ahead, and reads no more of it before the next Subscribe. Others on the same subscription go on with another.
void ConsumerCore::Drop(const TopicPartition& partition) {
  const auto it = partitions_.find(partition);
  if (it == partitions_.end()) return;
  for (auto event = queue_.begin(); event != queue_.end();) {
    if (event->partition != partition.partition || event->topic != partition.topic) {
      ++event;
      continue;
    }
    queued_bytes_ -= event->message.bytes.size();
    event = queue_.erase(event);
  }
  it->second.received = it->second.returned;
  if (std::exchange(it->second.at_end, false)) it->second.finished = false;
  if (it->second.from) Leave(std::shared_ptr(it->second.from));
  to_subscribe_ = true;
}

// --- Subscribing

void ConsumerCore::Subscribe(MonotonicTime now) {
  if (now < retry_at_ || stopped_) return;
  to_subscribe_ = false;
  std::multimap<std::string, std::vector<TopicPartition>> by_address;  // one for each subscription
  for (const auto& [place, partition] : partitions_) {
    if (partition.finished || partition.paused || partition.from) continue;
    const std::string address = client_.view().ReplicaAddressFor(place.topic, place.partition, rack_);
    const auto [first, end] = by_address.equal_range(address);
    const bool fits = first != end && std::prev(end)->second.size() < kSubscribedPartitionsMax;
    (fits ? std::prev(end) : by_address.emplace(address, std::vector<TopicPartition>()))->second.push_back(place);
  }
  for (const auto& [address, places] : by_address) {
    const auto subscription = std::make_shared<Subscription>(weak_from_this(), address);
    for (const TopicPartition& place : places) partitions_[place].from = subscription;
    subscriptions_.push_back(subscription);
    // Only written to: gRPC calls back on its own threads, which wait for the mutex.
    subscription->stream = client_.ConnectionTo(address)->Open(PathOf<v1::SubscribeRequest>(), RackMetadata(rack_), subscription);
    subscription->stream->set_mode(CallMode::kRepeatable);
    subscription->stream->WriteOnlyRequest(RequestFor(places).SerializeAsString());
  }
}

v1::SubscribeRequest ConsumerCore::RequestFor(const std::vector<TopicPartition>& places) const {
  v1::SubscribeRequest request;
  request.set_until_end(options_.until_end);
  if (options_.isolation_level == IsolationLevel::kReadUncommitted) request.set_isolation_level(v1::ISOLATION_LEVEL_READ_UNCOMMITTED);
  request.set_skip_trimmed(options_.skip_trimmed);
  // A group member cannot restart from the earliest offset on its own.
  request.set_check_read_time(!options_.topic.empty());
  request.set_receive_bytes_max(ReceiveBytesMax(client_.options().connection));
  request.add_accepted_codecs(v1::CODEC_LZ4);
  request.add_accepted_codecs(v1::CODEC_ZSTD);
  for (const TopicPartition& place : places) {
    const Partition& partition = partitions_.at(place);
    v1::SubscribeTopic& topic = *request.add_topics();
    topic.mutable_topic()->set_name(place.topic);
    topic.mutable_topic()->set_topic_id(partition.source.topic_id);
    topic.add_partitions(place.partition);
    if (request.check_read_time()) topic.set_read_since_ms(partition.read_since_ms);
    *topic.mutable_start() = PositionOf(partition.received >= 0 ? StartAt::Offset(partition.received) : partition.source.start);
  }
  return request;
}

void ConsumerCore::Leave(const std::shared_ptr<Subscription>& subscription) {
  if (std::exchange(subscription->left, true)) return;
  std::erase(subscriptions_, subscription);
  std::erase(stalled_, subscription);
  to_subscribe_ = true;
  for (auto& [place, partition] : partitions_) {
    if (partition.from == subscription) partition.from.reset();
  }
  if (subscription->stream) subscription->stream->Cancel();
}

void ConsumerCore::LookForPartitions(MonotonicTime now) {
  if (options_.topic.empty() || !options_.partitions.empty() || options_.until_end) return;
  if (now >= look_at_) client_.discovery().RefreshInBackground(options_.topic, kLookEvery);
  const int32_t count = client_.view().PartitionCount(options_.topic).value_or(0);
  for (auto number = static_cast<int32_t>(partitions_.size()); number < count; ++number) {
    partitions_.try_emplace({.topic = options_.topic, .partition = number});  // from its beginning
    to_subscribe_ = true;
  }
}

void ConsumerCore::ReturnToRack(MonotonicTime now) {
  if (now < return_at_) return;
  return_at_ = now + kLookEvery;
  for (const auto& [place, partition] : partitions_) {
    if (!partition.from || partition.finished) continue;
    client_.discovery().RefreshInBackground(place.topic, kLookEvery);
    if (client_.view().ReplicaAddressFor(place.topic, place.partition, rack_) != partition.from->address)
      Leave(std::shared_ptr(partition.from));
  }
}

// --- What comes

void ConsumerCore::OnMessage(const std::shared_ptr<Subscription>& from, const Bytes& message) {
  // Records are a bytes field of this message: found without parsing them.
  std::optional<Result<FetchedMessage>> records;
  v1::SubscribeResponse event;
  bool decoded = true;
  if (WireWalk walk(message.view()); walk.Next() && walk.field() == 2 && walk.is_bytes()) {
    const auto position = static_cast<size_t>(walk.bytes().data() - message.data());
    records = ParseFetchedPartition(message.Slice(position, walk.bytes().size()), options_.verify_checksum);
  } else {
    decoded = event.ParseFromArray(message.data(), static_cast<int>(message.size()));
  }
  std::shared_ptr<Stream> read_on;
  {
    const std::lock_guard lock(mutex_);
    if (from->left || stopped_) return;
    failing_since_.reset();
    backoff_ = {};
    client_.view().Reached(from->address);
    if (!decoded) {
      Leave(from);
    } else if (records) {
      TakeRecords(from, *std::move(records));
    } else {
      Take(from, event);
    }
    if (queued_bytes_ < options_.buffer_bytes) {
      read_on = from->stream;
    } else {
      stalled_.push_back(from);
    }
  }
  arrived_.notify_one();
  if (read_on) read_on->Read();
}

void ConsumerCore::Take(const std::shared_ptr<Subscription>& from, const v1::SubscribeResponse& event) {
  // Of partitions that were dropped meanwhile nothing counts.
  const auto find = [&](const v1::TopicRef& topic, int32_t number) {
    // Without a name it is the only topic there is.
    const auto it = partitions_.find({.topic = topic.name().empty() ? options_.topic : topic.name(), .partition = number});
    return it != partitions_.end() && it->second.from == from ? it : partitions_.end();
  };
  switch (event.event_case()) {
    case v1::SubscribeResponse::kStarted:
      // From here on a lost stream resumes at these places, not at "latest" again.
      for (const v1::PartitionOffsets& offsets : event.started().partitions()) {
        const auto it = find(offsets.topic(), offsets.partition());
        if (it == partitions_.end()) continue;
        Partition& partition = it->second;
        if (partition.received < 0) partition.received = partition.returned = offsets.offset();
        if (options_.until_end && partition.end < 0) partition.end = offsets.high_watermark();
      }
      return;
    case v1::SubscribeResponse::kCaughtUp: {
      const auto it = find(event.caught_up().topic(), event.caught_up().partition());
      if (it == partitions_.end()) return;
      return Push({.kind = ConsumerEvent::Kind::kCaughtUp,
                   .partition = it->first.partition,
                   .next_offset = event.caught_up().next_offset(),
                   .topic = it->first.topic});
    }
    case v1::SubscribeResponse::kEnded: {
      const auto it = find(event.ended().topic(), event.ended().partition());
      if (it != partitions_.end()) it->second.finished = it->second.at_end = true;
      return;
    }
    case v1::SubscribeResponse::kPartitionError: {
      const auto it = find(event.partition_error().topic(), event.partition_error().partition());
      if (it == partitions_.end()) return;
      it->second.finished = true;
      return Push({.kind = ConsumerEvent::Kind::kPartitionError,
                   .partition = it->first.partition,
                   .error = Error::From(event.partition_error().error()),
                   .topic = it->first.topic});
    }
    case v1::SubscribeResponse::kLeader: client_.view().Learn(event.leader()); return;
    default: return;  // heartbeats, and what is newer than this client
  }
}

void ConsumerCore::TakeRecords(const std::shared_ptr<Subscription>& from, Result<FetchedMessage> message) {
  if (!message.ok()) {
    last_error_ = message.error();
    client_.view().Avoid(from->address);
    if (!failing_since_) failing_since_ = client_.clock().Now();
    return Leave(from);
  }
  const auto it = partitions_.find({.topic = message->topic, .partition = message->partition});
  if (it == partitions_.end() || it->second.from != from || it->second.finished) return;
  Partition& partition = it->second;
  if (partition.returned < 0) partition.returned = message->start_offset;
  partition.received = message->next_offset;
  partition.read_since_ms = message->read_since_ms;
  // The end of a compacted partition moves when compaction overtakes the reader: only the broker knows where it is.
  const bool compacted = message->read_since_ms != 0;
  const bool at_end = options_.until_end && !compacted && partition.end >= 0 && partition.received >= partition.end;
  Push({.kind = ConsumerEvent::Kind::kRecords,
        .partition = it->first.partition,
        .next_offset = message->next_offset,
        .message = *std::move(message),
        .topic = it->first.topic});
  if (at_end) partition.finished = partition.at_end = true;
}

void ConsumerCore::Finish(const TopicPartition& partition) {
  const auto it = partitions_.find(partition);
  if (it != partitions_.end()) it->second.finished = true;
}

void ConsumerCore::Push(ConsumerEvent event) {
  queued_bytes_ += event.message.bytes.size();
  queue_.push_back(std::move(event));
}

void ConsumerCore::PutBack(std::optional<FetchedMessage> message) {
  if (!message) return;
  queued_bytes_ += message->bytes.size();
  ConsumerEvent event{.kind = ConsumerEvent::Kind::kRecords, .partition = message->partition, .next_offset = message->next_offset};
  event.topic = message->topic;
  event.message = *std::move(message);
  queue_.push_front(std::move(event));
}

ConsumerEvent ConsumerCore::Pop() {
  ConsumerEvent event = std::move(queue_.front());
  queue_.pop_front();
  queued_bytes_ -= event.message.bytes.size();
  return event;
}

bool ConsumerCore::AllFinished() const {
  if (options_.topic.empty()) return false;
  return std::all_of(partitions_.begin(), partitions_.end(), [](const auto& entry) { return entry.second.finished; });
}

std::set<std::string> ConsumerCore::TopicsOf(const std::shared_ptr<Subscription>& subscription) const {
  std::set<std::string> topics;
  for (const auto& [place, partition] : partitions_) {
    if (partition.from == subscription) topics.insert(place.topic);
  }
  return topics;
}

// One topic that is gone ends a subscription to several. False: the error is about something else.
bool ConsumerCore::FinishTopic(const Error& error) {
  const std::optional<std::string> topic = error.Metadata("topic");
  if (!options_.topic.empty() || error.code() != ErrorCode::kNotFound || !topic) return false;
  for (auto& [place, partition] : partitions_) {
    if (place.topic != *topic || partition.finished) continue;
    partition.finished = true;
    Push({.kind = ConsumerEvent::Kind::kPartitionError, .partition = place.partition, .error = error, .topic = place.topic});
  }
  return true;
}

void ConsumerCore::OnEnd(const std::shared_ptr<Subscription>& from, const Error& error) {
  std::shared_ptr<Stream> released;
  std::set<std::string> to_refresh;
  {
    const std::lock_guard lock(mutex_);
    released = std::move(from->stream);
    if (from->left || stopped_) return;
    std::set<std::string> topics = TopicsOf(from);
    const auto is_done = [&](const auto& row) { return row.second.from != from || row.second.finished; };
    const bool done = std::all_of(partitions_.begin(), partitions_.end(), is_done);
    Leave(from);
    if (error.ok() && done) {
      // All that was asked for has come.
    } else if (!error.ok() && error.retry() == Retry::kNever) {
      if (!FinishTopic(error)) final_error_ = error;
    } else {
      const MonotonicTime now = client_.clock().Now();
      if (!error.ok()) last_error_ = error;
      if (error.code() == ErrorCode::kUnavailable) client_.view().Avoid(from->address);
      if (!failing_since_) failing_since_ = now;
      retry_at_ = now + backoff_.After(error);
      to_refresh = std::move(topics);
    }
  }
  arrived_.notify_one();
  for (const std::string& topic : to_refresh) client_.discovery().RefreshInBackground(topic);
}

}  // namespace flotilla::client
