#include "server/broker/data/subscription.h"

#include <algorithm>
#include <utility>

#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/routing/call_board.h"
#include "server/errors/error_codec.h"
#include "server/errors/refusal.h"
#include "server/metadata/tiered_topics.h"
#include "server/metadata/transactional_topics.h"

namespace flotilla::broker {
namespace {

constexpr size_t kAheadMax = limits::kStreamBufferBytes / limits::kStreamMessageBytes;
constexpr size_t kTieredTurnBytes = 8 * limits::kMiB;
// Partitions whose place was not found by then come later, so that one without a leader does not hold up the others.
constexpr Duration kStartWithin = std::chrono::seconds(3);
// Tokens of reads are cursors' numbers; with this, of lookups of their ends.
constexpr uint64_t kProof = uint64_t{1} << 32;

ReadEnd::Gaps GapsIn(const metadata::Topic* topic) {
  if (topic == nullptr) return ReadEnd::Gaps::kCompaction;
  // The gaps of a copy count as aborted records: no newer record replaces them.
  return metadata::AcceptsTransactions(*topic) || topic->mode != nullptr ? ReadEnd::Gaps::kCompactionOrAborts : ReadEnd::Gaps::kCompaction;
}

}  // namespace

Subscription::Subscription(const Surroundings& around, std::string id, const v1::SubscribeRequest& request, const Caller& caller,
                           SubscribeSink& sink, std::function<void()> on_gone, const Synchronise& synchronise)
    : around_(around),
      id_(std::move(id)),
      caller_(caller),
      sink_(sink),
      on_gone_(std::move(on_gone)),
      until_end_(request.until_end()),
      skip_trimmed_(request.skip_trimmed()),
      check_read_time_(request.check_read_time()),
      start_by_(around.time.In(kStartWithin)),
      quiet_since_(around.time.now()) {
  const Status resolved = Resolve(request);
  const Refusal missing = RefusalOf(resolved);
  const bool unknown = missing == Refusal::kTopicNotFound || missing == Refusal::kPartitionNotFound;
  if (!unknown) Begin(resolved);
  // It may have been made through another node a moment ago.
  if (unknown)
    synchronise([self = self_, request](const Status& synced) {
      Subscription* subscription = *self;
      if (subscription == nullptr || subscription->ended_) return;
      subscription->Begin(MissingOrUnsure(subscription->Resolve(request), synced));
    });
}

Subscription::Subscription(const Surroundings& around, std::string id, std::optional<int64_t> credit, const Caller& caller,
                           SubscribeSink& sink, std::function<void()> on_gone)
    : around_(around),
      id_(std::move(id)),
      caller_(caller),
      sink_(sink),
      on_gone_(std::move(on_gone)),
      follows_(true),
      max_wait_(limits::kSubscribeWaitDefault),
      credit_(credit),
      started_(true),
      resolved_(true),
      quiet_since_(around.time.now()) {}

void Subscription::Begin(const Status& resolved) {
  if (!resolved.ok()) return End(resolved);
  resolved_ = true;
  start_by_ = around_.time.In(kStartWithin);
  for (size_t i = 0; i < cursors_.size(); ++i) Locate(i);
}

Subscription::~Subscription() {
  *self_ = nullptr;
  for (const Cursor& cursor : cursors_) {
    if (cursor.read != 0) around_.reads.Cancel(cursor.read);
    if (cursor.proof != 0) around_.reads.Cancel(cursor.proof);
  }
  around_.buffers.Return(held_);
  if (on_gone_) on_gone_();
}

// --- What to read

Status Subscription::Resolve(const v1::SubscribeRequest& request) {
  if (request.topics().empty()) return WrongField("topics", "no topics to subscribe to; name at least one");
  if (request.has_credit_bytes()) {
    if (request.credit_bytes() < 1) {
      return InvalidField("credit_bytes", std::to_string(request.credit_bytes()) + " allows no records; give at least 1, or leave it out");
    }
    credit_ = request.credit_bytes();
  }
  if (request.min_bytes() < 0 || request.max_wait_ms() < 0 || request.receive_bytes_max() < 0) {
    return WrongField("min_bytes", "min_bytes, max_wait_ms and receive_bytes_max must not be negative");
  }
  const Result<IsolationLevel> isolation = IsolationOf(request.isolation_level());
  if (!isolation.ok()) return isolation.status();
  isolation_ = *isolation;
  min_bytes_ = std::clamp<size_t>(static_cast<size_t>(request.min_bytes()), 1, limits::kStreamMessageBytes);
  max_wait_ = request.max_wait_ms() == 0 ? limits::kSubscribeWaitDefault
                                         : std::min<Duration>(std::chrono::milliseconds(request.max_wait_ms()), limits::kSubscribeWaitMax);
  cursors_.clear();
  by_partition_.clear();
  grows_.clear();
  const auto names_some = [](const v1::SubscribeTopic& wanted) { return !wanted.partitions().empty(); };
  for (const v1::SubscribeTopic& wanted : request.topics()) {
    if (names_some(wanted)) FLOTILLA_RETURN_IF_ERROR(Resolve(wanted));
  }
  // The others are for all that is not named.
  for (const v1::SubscribeTopic& wanted : request.topics()) {
    if (!names_some(wanted)) FLOTILLA_RETURN_IF_ERROR(Resolve(wanted));
  }
  return {};
}

Status Subscription::Resolve(const v1::SubscribeTopic& wanted) {
  const Result<const metadata::Topic*> topic = FindTopic(wanted.topic(), *around_.metadata.image());
  if (!topic.ok()) return topic.status();
  const Result<partition::StartPosition> start = StartOf(wanted.start());
  if (!start.ok()) return start.status();
  if (!wanted.partitions().empty()) {
    const size_t first = cursors_.size();
    FLOTILLA_RETURN_IF_ERROR(AddCursors({wanted.partitions().begin(), wanted.partitions().end()}, **topic, *start));
    for (size_t i = first; i < cursors_.size(); ++i) cursors_[i].read_since_ms = wanted.read_since_ms();
    return {};
  }
  v1::SubscribeTopic rest;
  *rest.mutable_topic() = RefOf(**topic);
  const auto is_it = [&](const v1::SubscribeTopic& other) { return other.topic().topic_id() == rest.topic().topic_id(); };
  if (std::any_of(grows_.begin(), grows_.end(), is_it)) {
    return WrongField("topics",
                      "topic " + Quoted((*topic)->name) + " has two entries without partitions; one stands for all that are not named");
  }
  grows_.push_back(std::move(rest));
  std::vector<int32_t> unnamed;
  for (size_t i = 0; i < (*topic)->partitions.size(); ++i) {
    if (!by_partition_.contains({(*topic)->id, static_cast<uint32_t>(i)})) unnamed.push_back(static_cast<int32_t>(i));
  }
  const size_t first = cursors_.size();
  FLOTILLA_RETURN_IF_ERROR(AddCursors(unnamed, **topic, *start));
  for (size_t i = first; i < cursors_.size(); ++i) cursors_[i].read_since_ms = wanted.read_since_ms();
  return {};
}

Status Subscription::AddCursors(const std::vector<int32_t>& partitions, const metadata::Topic& topic,
                                const partition::StartPosition& start) {
  for (const int32_t partition : partitions) {
    const Result<metadata::PartitionKey> key = FindPartition(RefOf(topic), partition, *around_.metadata.image());
    if (!key.ok()) return key.status();
    if (!by_partition_.emplace(std::pair{key->topic, key->partition}, cursors_.size()).second) {
      return WrongField("topics", "partition " + topic.name + "/" + std::to_string(partition) + " is named twice; once is enough");
    }
    if (cursors_.size() == limits::kRequestItemsMax) {
      return Status(Reason::kLimitExceeded,
                    "more than " + std::to_string(limits::kRequestItemsMax) +
                        " partitions in one subscription; open several, each for some of the partitions, or add members to the group")
          .With("field", "topics")
          .With("limit", limits::kRequestItemsMax);
    }
    Cursor cursor;
    cursor.key = *key;
    cursor.topic = RefOf(topic);
    cursor.start = start;
    cursors_.push_back(std::move(cursor));
  }
  return {};
}

void Subscription::OnMetadata() {
  if (ended_ || !resolved_) return;
  const metadata::Image& image = *around_.metadata.image();
  for (const v1::SubscribeTopic& wanted : grows_) {
    const Result<const metadata::Topic*> topic = FindTopic(wanted.topic(), image);
    if (!topic.ok()) continue;  // its cursors find out
    for (const auto& partition : (*topic)->partitions) {
      if (until_end_ || by_partition_.contains({(*topic)->id, partition->number})) continue;
      // A topic that outgrows the limit of a subscription ends it: the reader must not miss the new partitions silently.
      const Status added = AddCursors({static_cast<int32_t>(partition->number)}, **topic, partition::Earliest{});
      if (!added.ok()) return End(added);
      Locate(cursors_.size() - 1);
    }
  }
}

void Subscription::Read(const metadata::PartitionKey& key, const v1::TopicRef& topic, Offset from) {
  if (ended_) return;
  const auto [at, added] = by_partition_.try_emplace({key.topic, key.partition}, cursors_.size());
  const size_t index = at->second;
  if (added) {
    cursors_.emplace_back();
  } else {
    Halt(index);
    if (cursors_[index].stage == Stage::kOver) --over_;
  }
  Cursor cursor;
  cursor.key = key;
  cursor.topic = topic;
  cursor.start = from;
  cursor.next = from;
  cursor.leader = cursors_[index].leader;
  cursors_[index] = std::move(cursor);
  Locate(index);
}

Offset Subscription::StopReading(const metadata::PartitionKey& key) {
  const auto at = by_partition_.find({key.topic, key.partition});
  if (at == by_partition_.end()) return {};
  Cursor& cursor = cursors_[at->second];
  const Offset next = cursor.stage == Stage::kReady ? cursor.message.start_offset : cursor.next;
  Halt(at->second);
  if (std::exchange(cursor.stage, Stage::kOver) != Stage::kOver) ++over_;
  return next;
}

void Subscription::Halt(size_t index) {
  Cursor& cursor = cursors_[index];
  // Its end was noted when its records were handed over; it was not reached.
  const auto is_it = [&cursor](const v1::CaughtUp& end) {
    return int64_t{end.partition()} == int64_t{cursor.key.partition} && end.topic().topic_id() == cursor.topic.topic_id();
  };
  std::erase_if(events_, [&](const v1::SubscribeResponse& event) {
    return (event.has_caught_up() && is_it(event.caught_up())) || (event.has_ended() && is_it(event.ended()));
  });
  if (cursor.read != 0) around_.reads.Cancel(std::exchange(cursor.read, 0));
  if (cursor.proof != 0) around_.reads.Cancel(std::exchange(cursor.proof, 0));
  if (cursor.stage == Stage::kReady || (cursor.stage == Stage::kReading && cursor.behind)) --ahead_;
  std::erase(ready_, index);
  std::erase(idle_, index);
  std::erase(unproven_, index);
  cursor.message = {};
  Drop(std::exchange(cursor.held, 0));
}

// --- Where to begin

void Subscription::Locate(size_t index) {
  Cursor& cursor = cursors_[index];
  cursor.read = around_.reads.Locate({.partition = cursor.key, .start = cursor.start, .deadline = raft::kNever, .isolation = isolation_},
                                     caller_, index, *this);
}

std::optional<Offset> Subscription::StartBehind(Offset wanted, const ReadAnswer& answer) const {
  const bool trimmed = answer.status.reason() == Reason::kOffsetOutOfRange && wanted < answer.result.log_start_offset;
  return skip_trimmed_ && trimmed ? std::optional(answer.result.log_start_offset) : std::nullopt;
}

void Subscription::OnLocated(size_t index, ReadAnswer answer) {
  Cursor& cursor = cursors_[index];
  if (const auto* wanted = std::get_if<Offset>(&cursor.start); wanted != nullptr && StartBehind(*wanted, answer)) {
    cursor.start = partition::Earliest{};
    return Locate(index);
  }
  cursor.located = true;
  if (!answer.status.ok()) return Fail(index, answer.status);
  cursor.offset = cursor.next = answer.result.start_offset;
  cursor.log_start = answer.result.log_start_offset;
  cursor.end = ReadEnd(answer.result);
  cursor.last_stable_offset = LastStableOffsetOf(answer.result);
  NoteBacklog(&cursor, cursor.next, answer.result);
  cursor.surely = true;
  NoteLeader(&cursor, answer);
  cursor.stage = Stage::kIdle;
  if (started_) {
    NoteEnd(index);
    if (cursor.stage == Stage::kIdle) idle_.push_back(index);
    return;
  }
  if (std::all_of(cursors_.begin(), cursors_.end(), [](const Cursor& other) { return other.located; })) SendStarted();
}

void Subscription::SendStarted() {
  started_ = true;
  v1::SubscribeResponse event;
  v1::SubscriptionStarted& started = *event.mutable_started();
  started.set_subscription_id(id_);
  for (const Cursor& cursor : cursors_) {
    if (!cursor.located || cursor.stage == Stage::kOver) continue;
    v1::PartitionOffsets& offsets = *started.add_partitions();
    *offsets.mutable_topic() = cursor.topic;
    offsets.set_partition(static_cast<int32_t>(cursor.key.partition));
    offsets.set_offset(static_cast<int64_t>(cursor.offset.value()));
    offsets.set_log_start_offset(static_cast<int64_t>(cursor.log_start.value()));
    offsets.set_high_watermark(static_cast<int64_t>(cursor.end.offset().value()));
    if (cursor.last_stable_offset) offsets.set_last_stable_offset(static_cast<int64_t>(cursor.last_stable_offset->value()));
  }
  // It is the first of all: what was noted while places were looked up comes behind it.
  events_.push_front(std::move(event));
  for (size_t i = 0; i < cursors_.size(); ++i) {
    if (cursors_[i].stage != Stage::kIdle) continue;
    NoteEnd(i);
    if (cursors_[i].stage == Stage::kIdle) idle_.push_back(i);
  }
}

// --- Reading

void Subscription::StartReads() {
  for (size_t count = idle_.size(); count > 0; --count) {
    const size_t index = idle_.front();
    idle_.pop_front();
    Cursor& cursor = cursors_[index];
    if (cursor.stage != Stage::kIdle) continue;
    if (!MayRead(cursor)) {
      idle_.push_back(index);
      continue;
    }
    if (cursor.behind) {
      ++ahead_;
      cursor.held = limits::kStreamMessageBytes;
      Hold(cursor.held);
    }
    cursor.stage = Stage::kReading;
    cursor.read = around_.reads.Fetch({.partition = cursor.key,
                                       .start = cursor.next,
                                       .min_bytes = cursor.behind ? 1 : min_bytes_,
                                       .max_bytes = limits::kStreamMessageBytes,
                                       .max_wait = min_bytes_ > 1 && !cursor.behind ? max_wait_ : limits::kSubscribePoll,
                                       .read_since_ms = cursor.read_since_ms,
                                       .deadline = raft::kNever,
                                       .isolation = isolation_},
                                      caller_, index, *this);
  }
}

bool Subscription::MayRead(const Cursor& cursor) const {
  if (!cursor.behind) return true;
  if (ahead_ >= kAheadMax) return false;
  return around_.buffers.MayRead(held_) && (has_credit() || !around_.buffers.scarce());
}

void Subscription::PutBack() {
  for (; !ready_.empty(); ready_.pop_front()) {
    Cursor& cursor = cursors_[ready_.front()];
    cursor.next = cursor.message.start_offset;
    cursor.behind = true;
    cursor.message = {};
    cursor.stage = Stage::kIdle;
    Drop(std::exchange(cursor.held, 0));
    --ahead_;
    idle_.push_back(ready_.front());
  }
}

void Subscription::Hold(size_t bytes) {
  held_ += bytes;
  around_.buffers.Take(bytes);
}

void Subscription::Drop(size_t bytes) {
  held_ -= bytes;
  around_.buffers.Return(bytes);
}

void Subscription::OnRead(uint64_t token, ReadAnswer answer) {
  const auto index = static_cast<size_t>(token & ~kProof);
  const bool proof = (token & kProof) != 0;
  (proof ? cursors_[index].proof : cursors_[index].read) = 0;
  if (ended_) return;
  if (proof) {
    OnProof(index, answer);
  } else if (cursors_[index].stage == Stage::kLocating) {
    OnLocated(index, std::move(answer));
  } else {
    OnMessage(index, std::move(answer));
  }
  Pump();
}

void Subscription::OnMessage(size_t index, ReadAnswer answer) {
  Cursor& cursor = cursors_[index];
  if (cursor.behind) --ahead_;
  Drop(std::exchange(cursor.held, 0));
  if (const std::optional<Offset> start = StartBehind(cursor.next, answer)) {
    answer.status = {};
    answer.result.next_offset = *start;
  }
  if (!answer.status.ok()) return Fail(index, answer.status);
  NoteLeader(&cursor, answer);
  partition::FetchResult& result = answer.result;
  if (until_end_) cursor.end.Bound(cursor.next, &result, GapsIn(around_.metadata.image()->FindTopic(cursor.key.topic)));
  NoteBacklog(&cursor, result.next_offset, result);
  cursor.surely = result.caught_up;
  cursor.log_start = result.log_start_offset;
  if (cursor.since_ms == 0) cursor.since_ms = result.read_since_ms;
  if (check_read_time_) cursor.read_since_ms = cursor.since_ms;
  if (result.batches.empty()) {
    cursor.next = result.next_offset;  // beyond compacted or aborted records
    cursor.stage = Stage::kIdle;
    NoteEnd(index);
    if (cursor.stage == Stage::kIdle) idle_.push_back(index);
    return;
  }
  cursor.message = {};
  cursor.message.topic = cursor.topic;
  cursor.message.partition = static_cast<int32_t>(cursor.key.partition);
  FillFetched(result, &cursor.message);
  cursor.message.read_since_ms = cursor.since_ms;
  cursor.message.batches = std::move(result.batches);
  cursor.held = BytesOf(cursor.message.batches);
  Hold(cursor.held);
  cursor.next = result.next_offset;
  cursor.told_caught_up = false;
  cursor.stage = Stage::kReady;
  ++ahead_;
  ready_.push_back(index);
}

// A held-back cursor does not count as behind. Its read waits, and would take the buffers from partitions that have records.
void Subscription::NoteBacklog(Cursor* cursor, Offset next, const partition::FetchResult& result) const {
  const Offset readable_end = isolation_ == IsolationLevel::kReadCommitted ? result.last_stable_offset() : result.high_watermark;
  cursor->behind = next < readable_end;
  cursor->held_back = !cursor->behind && next < result.high_watermark;
}

void Subscription::NoteLeader(Cursor* cursor, const ReadAnswer& answer) {
  const Result<GroupId> group = GroupOf(*around_.metadata.image(), cursor->key);
  if (!group.ok()) return;
  Leader leader = around_.leaders.Of(*group);
  if (answer.remote.value() != 0) leader = {.node = answer.remote, .epoch = answer.epoch};
  if (leader.node.value() == 0 || leader == cursor->leader) return;
  cursor->leader = leader;
  v1::SubscribeResponse event;
  *event.mutable_leader() = HintOf(*around_.metadata.image(), cursor->topic, static_cast<int32_t>(cursor->key.partition), leader);
  events_.push_back(std::move(event));
}

// At an end that has to be told?
void Subscription::NoteEnd(size_t index) {
  Cursor& cursor = cursors_[index];
  if (until_end_ && cursor.next >= cursor.end.offset()) {
    cursor.stage = Stage::kOver;
    ++over_;
    v1::SubscribeResponse event;
    *event.mutable_ended() = CaughtUpOf(cursor);
    events_.push_back(std::move(event));
    return;
  }
  if (cursor.behind || cursor.held_back || cursor.told_caught_up) return;
  if (cursor.surely) return TellCaughtUp(&cursor);
  unproven_.push_back(index);
}

void Subscription::TellCaughtUp(Cursor* cursor) {
  cursor->told_caught_up = true;
  v1::SubscribeResponse event;
  *event.mutable_caught_up() = CaughtUpOf(*cursor);
  events_.push_back(std::move(event));
}

// A leader that was deposed and has not heard of it knows an end that is none. So it is asked, beside the reads and once a tick at most: a
// reader who keeps up with a busy partition reaches its end a thousand times a second.
void Subscription::ProveEnds() {
  for (const size_t index : std::exchange(unproven_, {})) {
    Cursor& cursor = cursors_[index];
    if (cursor.stage == Stage::kOver || cursor.behind || cursor.held_back || cursor.told_caught_up || cursor.proof != 0) continue;
    cursor.proof = around_.reads.Locate({.partition = cursor.key, .start = partition::Latest{}, .deadline = raft::kNever}, caller_,
                                        index | kProof, *this);
  }
}

void Subscription::OnProof(size_t index, const ReadAnswer& answer) {
  Cursor& cursor = cursors_[index];
  // With a message on its way its end is noted again when that is sent.
  if (cursor.stage == Stage::kOver || cursor.stage == Stage::kReady || cursor.told_caught_up) return;
  if (!answer.status.ok()) {
    unproven_.push_back(index);
  } else if (cursor.next >= answer.result.high_watermark) {
    TellCaughtUp(&cursor);
  }
}

v1::CaughtUp Subscription::CaughtUpOf(const Cursor& cursor) const {
  v1::CaughtUp end;
  *end.mutable_topic() = cursor.topic;
  end.set_partition(static_cast<int32_t>(cursor.key.partition));
  end.set_next_offset(static_cast<int64_t>(cursor.next.value()));
  return end;
}

void Subscription::Fail(size_t index, const Status& status) {
  Cursor& cursor = cursors_[index];
  cursor.stage = Stage::kOver;
  ++over_;
  ++failed_;
  if (first_error_.ok()) first_error_ = status;
  v1::SubscribeResponse event;
  v1::PartitionError& error = *event.mutable_partition_error();
  *error.mutable_topic() = cursor.topic;
  error.set_partition(static_cast<int32_t>(cursor.key.partition));
  *error.mutable_error() = ToError(status);
  events_.push_back(std::move(event));
  const bool all = std::all_of(cursors_.begin(), cursors_.end(), [](const Cursor& other) { return other.located; });
  if (!started_ && all) SendStarted();
}

Status SlowConsumer(Duration stall) {
  return Refuse(Refusal::kSlowConsumer, "the client has not read from this stream for " + std::to_string(stall / std::chrono::seconds(1)) +
                                            " seconds; open it again where it stopped")
      .With("limit_ms", std::to_string(stall / std::chrono::milliseconds(1)));
}

// --- Sending

void Subscription::Pump() {
  if (ended_) return;
  if (started_) StartReads();
  if (busy_ || !started_) return;
  SubscribeEvent event;
  if (NextEvent(&event)) {
    busy_ = true;
    handed_at_ = quiet_since_ = around_.time.now();
    sink_.OnEvent(std::move(event));
    return;
  }
  if (!follows_ && over_ == cursors_.size()) End(failed_ == cursors_.size() ? first_error_ : Status());
}

// A download from the object store holds several messages. With many partitions, it would leave the cache before the next turn.
bool Subscription::KeepsTurn(Cursor* cursor, size_t sent_bytes) const {
  cursor->turn_bytes += sent_bytes;
  const metadata::Topic* topic = cursor->behind ? around_.metadata.image()->FindTopic(cursor->key.topic) : nullptr;
  if (topic == nullptr || !metadata::IsTiered(*topic) || cursor->turn_bytes >= kTieredTurnBytes) cursor->turn_bytes = 0;
  return cursor->turn_bytes != 0;
}

bool Subscription::NextEvent(SubscribeEvent* event) {
  if (!events_.empty()) {
    *event = std::move(events_.front());
    events_.pop_front();
    return true;
  }
  if (ready_.empty() || !has_credit()) return false;
  const size_t index = ready_.front();
  ready_.pop_front();
  Cursor& cursor = cursors_[index];
  const size_t bytes = BytesOf(cursor.message.batches);
  for (const partition::FetchedBatch& batch : cursor.message.batches) around_.totals.records += batch.record_count;
  around_.totals.bytes += bytes;
  sent_bytes_ += static_cast<int64_t>(bytes);
  *event = std::move(cursor.message);
  held_by_event_ = std::exchange(cursor.held, 0);
  cursor.stage = Stage::kIdle;
  --ahead_;
  NoteEnd(index);
  if (cursor.stage == Stage::kIdle) idle_.insert(KeepsTurn(&cursor, bytes) ? idle_.begin() : idle_.end(), index);
  StartReads();
  return true;
}

void Subscription::Ready() {
  busy_ = false;
  Drop(std::exchange(held_by_event_, 0));
  Pump();
}

void Subscription::GiveUp(const v1::TopicRef& topic, int32_t partition, const Status& why) {
  if (ended_) return;
  const auto is_it = [&](const v1::TopicRef& other, int64_t number) { return number == partition && other.topic_id() == topic.topic_id(); };
  const auto found = std::find_if(cursors_.begin(), cursors_.end(),
                                  [&](const Cursor& cursor) { return is_it(cursor.topic, int64_t{cursor.key.partition}); });
  if (found == cursors_.end()) return;
  const auto index = static_cast<size_t>(found - cursors_.begin());
  Halt(index);
  if (found->stage == Stage::kOver) --over_;
  Fail(index, why);
}

int64_t Subscription::Grant(int64_t total_bytes) {
  credit_ = std::max(credit_.value_or(total_bytes), total_bytes);
  Pump();
  return *credit_;
}

void Subscription::Tick() {
  if (ended_) return;
  ProveEnds();
  const raft::Tick now = around_.time.now();
  if (!started_ && resolved_ && start_by_ <= now) {
    SendStarted();
    Pump();
  }
  const bool scarce = around_.buffers.scarce();
  if (busy_) {
    const Duration stall = scarce && held_ > 0 ? std::min(around_.options.stall, limits::kStallWhenScarce) : around_.options.stall;
    if (now - handed_at_ < around_.time.Ticks(stall)) return;
    return End(SlowConsumer(stall));
  }
  if (scarce && !has_credit()) PutBack();
  // What it may not read or send at one moment it may at another.
  if (!idle_.empty() || !ready_.empty()) Pump();
  if (busy_ || ended_) return;
  if (!started_ || now - quiet_since_ < around_.time.Ticks(around_.options.heartbeat)) return;
  v1::SubscribeResponse heartbeat;
  heartbeat.mutable_heartbeat()->set_time_ms(around_.time.clock().WallMillis());
  events_.push_back(std::move(heartbeat));
  Pump();
}

void Subscription::End(const Status& status) {
  if (std::exchange(ended_, true)) return;
  for (Cursor& cursor : cursors_) {
    if (cursor.read != 0) around_.reads.Cancel(std::exchange(cursor.read, 0));
    if (cursor.proof != 0) around_.reads.Cancel(std::exchange(cursor.proof, 0));
    cursor.message = {};
    Drop(std::exchange(cursor.held, 0));
  }
  sink_.OnEnd(status);
}

}  // namespace flotilla::broker
