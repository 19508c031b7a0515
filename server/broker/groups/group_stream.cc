#include "server/broker/groups/group_stream.h"

#include <algorithm>
#include <cstdlib>
#include <iterator>
#include <set>
#include <utility>

#include "proto/methods.h"
#include "server/broker/groups/group_rules.h"
#include "server/broker/messages/describe.h"
#include "server/errors/error_codec.h"
#include "server/errors/refusal.h"

namespace flotilla::broker {
namespace {

// On top of the call's own wait.
constexpr Duration kCallTimeout = std::chrono::seconds(10);
constexpr Duration kRetryAfter = std::chrono::milliseconds(200);
// How long one JoinGroup waits for a change of the assignment.
constexpr Duration kJoinWait = std::chrono::seconds(5);
// The backoff before a failed partition is read again.
constexpr Duration kReadAgainAfter = std::chrono::seconds(1);
// The most pending commit messages. The stream stops reading from the client until there are fewer.
constexpr size_t kCommitsMax = 64;

bool EndsStream(const Status& status) { return ToError(status).retry() == v1::RETRY_NEVER; }

Status Wrong(const std::string& message) { return WrongField("start", message); }

// The coordinator validates the other fields.
Status CheckFirst(const v1::ConsumeRequest& first) {
  if (!first.has_start()) return Wrong("the first message of a stream must have the field start, which names the group and the member");
  const v1::ConsumeStart& start = first.start();
  if (start.has_credit_bytes() && start.credit_bytes() < 1) {
    return Wrong("credit_bytes " + std::to_string(start.credit_bytes()) + " lets nothing through; give at least 1, or leave it out");
  }
  return start.receive_bytes_max() < 0 ? Wrong("receive_bytes_max must not be negative") : Status();
}

uint64_t NumberOf(const v1::Error& error, const char* name) {
  const auto found = error.metadata().find(name);
  return found == error.metadata().end() ? 0 : std::strtoull(found->second.c_str(), nullptr, 10);
}

}  // namespace

GroupStream::GroupStream(const Surroundings& around, const v1::ConsumeRequest& first, const Caller& caller, ConsumeSink& sink,
                         const OpenReader& open_reader, std::function<void()> on_gone)
    : around_(around), start_(first.start()), session_(SessionOf(start_)), caller_(caller), sink_(sink), on_gone_(std::move(on_gone)) {
  heard_at_ = around_.time.now();
  if (Status status = CheckFirst(first); !status.ok()) {
    End(status);
    return;
  }
  reader_ = open_reader(start_.has_credit_bytes() ? std::optional(start_.credit_bytes()) : std::nullopt, *this);
  if (!ended_) Join();
}

GroupStream::~GroupStream() {
  *self_ = nullptr;
  reader_.reset();
  if (on_gone_) on_gone_();
}

void GroupStream::Call(const google::protobuf::Message& request, Duration wait, Answered answered) {
  Caller caller = caller_;
  caller.deadline = around_.time.clock().Now() + wait + kCallTimeout;
  caller.require_leader = false;
  around_.board.Begin(0, PathOf(*ApiMethodOf(request)), request.SerializeAsString(), caller,
                      [self = self_, answered = std::move(answered)](const Result<std::string>& answer) {
                        if (*self != nullptr && !(*self)->ended_) answered(answer);
                      });
}

// --- Assignment

void GroupStream::Join() {
  join_at_ = raft::kNever;
  v1::JoinGroupRequest request;
  request.set_group(start_.group());
  *request.mutable_topics() = start_.topics();
  request.set_member(start_.member());
  request.set_instance(start_.instance());
  request.set_rack(start_.rack());
  request.set_session_ms(start_.session_ms());
  *request.mutable_start() = start_.begin();
  const Duration wait = std::min<Duration>(kJoinWait, session_ / 6);
  request.set_max_wait_ms(std::max(0, static_cast<int32_t>(wait / std::chrono::milliseconds(1))));
  for (const auto& [id, held] : partitions_) {
    v1::HeldPartition& row = *request.add_held();
    row.mutable_topic()->set_topic_id(id.topic.ToString());
    row.set_partition(held.row.partition());
    row.set_epoch(held.row.epoch());
  }
  joining_ = true;
  Call(request, wait, [this, number = ++join_](const Result<std::string>& answer) {
    if (number == join_) OnJoined(answer);
  });
}

void GroupStream::OnJoined(const Result<std::string>& answer) {
  joining_ = false;
  if (leaving_ != Leaving::kNo) return;
  v1::JoinGroupResponse joined;
  if (!answer.ok()) {
    if (EndsStream(answer.status())) return End(answer.status());
    join_at_ = around_.time.In(kRetryAfter);
    return;
  }
  if (joined.ParseFromString(*answer)) Take(joined);
  // The next JoinGroup is sent at once, to learn of a rebalance. It is not sent for a silent client, whose session must time out.
  if (ended_) return;
  if (around_.time.now() - heard_at_ <= around_.time.Ticks(session_ / 2)) Join();
}

void GroupStream::Take(const v1::JoinGroupResponse& answer) {
  std::set<PartitionId> mine;
  for (const v1::AssignedPartition& row : answer.partitions()) {
    const std::optional<Uuid> topic = Uuid::FromText(row.topic().topic_id());
    if (!topic) continue;
    const PartitionId id{.topic = *topic, .partition = static_cast<uint32_t>(row.partition())};
    mine.insert(id);
    const auto found = partitions_.find(id);
    if (found == partitions_.end() || found->second.row.epoch() != row.epoch()) {
      Assign(id, row);
    } else if (row.revoked() && !found->second.revoked) {
      Revoke(id, &found->second);
    } else if (!row.revoked() && found->second.revoked) {
      // The revocation was cancelled, so reading resumes where it stopped.
      v1::AssignedPartition again = row;
      again.set_offset(static_cast<int64_t>(found->second.stopped_at->value()));
      Assign(id, again);
    }
  }
  std::vector<PartitionId> lost;
  for (const auto& [id, held] : partitions_) {
    if (!mine.contains(id)) lost.push_back(id);
  }
  for (const PartitionId& id : lost) Lose(id);
  SendNotices(answer.notices());
}

void GroupStream::Assign(const PartitionId& id, const v1::AssignedPartition& row) {
  if (partitions_.contains(id)) StopReading(id);
  partitions_[id] = {.row = row};
  v1::ConsumeResponse event;
  *event.mutable_assigned() = row;
  event.mutable_assigned()->set_revoked(false);
  Send(std::move(event));
  const Offset from{static_cast<uint64_t>(row.offset())};
  if (!row.revoked()) return Read(id, from);
  Held& held = partitions_.at(id);
  held.stopped_at = from;  // the reader has no position for it, or one of an earlier epoch
  Revoke(id, &held);
}

void GroupStream::Revoke(const PartitionId& id, Held* held) {
  held->stopped_at = held->stopped_at ? *held->stopped_at : StopReading(id);
  held->again_at = raft::kNever;
  held->revoked = true;
  v1::ConsumeResponse event;
  *event.mutable_revoked() = held->row;
  event.mutable_revoked()->set_revoked(true);
  Send(std::move(event));
}

void GroupStream::Lose(const PartitionId& id) {
  StopReading(id);
  v1::ConsumeResponse event;
  *event.mutable_lost() = partitions_.at(id).row;
  partitions_.erase(id);
  Send(std::move(event));
}

// The same notices come with every answer.
void GroupStream::SendNotices(const PollNotices& notices) {
  std::string text;
  for (const v1::PollNotice& notice : notices) text += notice.SerializeAsString();
  if (text == std::exchange(last_notices_, text)) return;
  for (const v1::PollNotice& notice : notices) {
    v1::ConsumeResponse event;
    *event.mutable_notice() = notice;
    Send(std::move(event));
  }
}

// --- Messages from the client

void GroupStream::Hear(const v1::ConsumeRequest& request, std::function<void()> read_on) {
  if (ended_) return;
  heard_at_ = around_.time.now();
  if (request.has_start())
    return End(Wrong("only the first message of a stream has a start; open another stream to join as another member"));
  if (static_cast<size_t>(request.commits_size()) > limits::kRequestItemsMax) {
    return End(OverLimit(
        "commits",
        std::to_string(request.commits_size()) + " commits in one message; the limit is " + std::to_string(limits::kRequestItemsMax),
        request.commits_size(), limits::kRequestItemsMax));
  }
  if (!request.commits().empty()) commits_.push_back({.offsets = {request.commits().begin(), request.commits().end()}});
  const std::vector<v1::HeldPartition> released(request.released().begin(), request.released().end());
  if (!commits_.empty()) {
    // Another member may get a partition as soon as it is released, so the pending commits must complete first.
    std::copy(released.begin(), released.end(), std::back_inserter(commits_.back().released));
  } else {
    Release(released);
  }
  for (const v1::HeldPartition& partition : request.paused()) Pause(partition);
  for (const v1::GroupOffset& position : request.seeks()) Seek(position);
  for (const v1::HeldPartition& partition : request.resumed()) Resume(partition);
  if (request.credit_bytes_total() > 0) reader_->Grant(request.credit_bytes_total());
  if (request.leave() && leaving_ == Leaving::kNo) leaving_ = Leaving::kLeaves;
  NextCommit();
  if (ended_) return;
  if (!joining_ && join_at_ == raft::kNever && leaving_ == Leaving::kNo) Join();
  if (commits_.size() < kCommitsMax) return read_on();
  read_on_ = std::move(read_on);
}

void GroupStream::Release(const std::vector<v1::HeldPartition>& partitions) {
  bool released = false;
  for (const v1::HeldPartition& partition : partitions) {
    PartitionId id;
    if (Find(partition.topic(), partition.partition(), partition.epoch(), &id) == nullptr) continue;
    StopReading(id);
    partitions_.erase(id);
    released = true;
  }
  if (released && leaving_ == Leaving::kNo) Join();
}

void GroupStream::HearNoMore() {
  if (ended_ || leaving_ != Leaving::kNo) return;
  leaving_ = Leaving::kClosed;
  NextCommit();
}

GroupStream::Held* GroupStream::Find(const v1::TopicRef& topic, int32_t partition, int64_t epoch, PartitionId* id) {
  for (auto& [key, held] : partitions_) {
    const bool same_topic =
        topic.topic_id().empty() ? topic.name() == held.row.topic().name() : topic.topic_id() == held.row.topic().topic_id();
    if (!same_topic || held.row.partition() != partition || (epoch != 0 && epoch != held.row.epoch())) continue;
    *id = key;
    return &held;
  }
  return nullptr;
}

// --- Reading

void GroupStream::Read(const PartitionId& id, Offset from) {
  Held& held = partitions_.at(id);
  held.stopped_at.reset();
  held.paused = false;
  held.again_at = raft::kNever;
  reader_->Read({.topic = id.topic, .partition = id.partition}, held.row.topic(), from);
}

Offset GroupStream::StopReading(const PartitionId& id) {
  const Offset next = reader_->StopReading({.topic = id.topic, .partition = id.partition});
  if (!records_ || records_->topic.topic_id() != id.topic.ToString() || static_cast<uint32_t>(records_->partition) != id.partition)
    return next;
  const Offset unsent = records_->start_offset;
  records_.reset();
  around_.executor.Post([self = self_] {
    if (*self != nullptr && !(*self)->ended_) (*self)->reader_->Ready();
  });
  return unsent;
}

void GroupStream::Pause(const v1::HeldPartition& partition) {
  PartitionId id;
  Held* held = Find(partition.topic(), partition.partition(), partition.epoch(), &id);
  if (held == nullptr || held->revoked) return;
  if (!held->stopped_at) held->stopped_at = StopReading(id);
  held->again_at = raft::kNever;
  held->paused = true;
}

void GroupStream::Resume(const v1::HeldPartition& partition) {
  PartitionId id;
  const Held* held = Find(partition.topic(), partition.partition(), partition.epoch(), &id);
  if (held != nullptr && !held->revoked && held->paused) Read(id, Offset{*held->stopped_at});
}

void GroupStream::Seek(const v1::GroupOffset& position) {
  PartitionId id;
  Held* held = Find(position.topic(), position.partition(), position.epoch(), &id);
  if (held == nullptr || held->revoked) return;
  const Offset to{static_cast<uint64_t>(std::max<int64_t>(position.offset(), 0))};
  StopReading(id);
  if (!held->paused) return Read(id, to);
  held->stopped_at = to;
}

void GroupStream::OnReadFailed(const v1::PartitionError& failed) {
  PartitionId id;
  Held* held = Find(failed.topic(), failed.partition(), 0, &id);
  if (held == nullptr || held->revoked) return;
  const v1::Error& error = failed.error();
  v1::ConsumeResponse event;
  v1::PollNotice& notice = *event.mutable_notice();
  notice.set_topic(held->row.topic().name());
  notice.set_partition(held->row.partition());
  const uint64_t offset = NumberOf(error, "offset");
  notice.set_offset(static_cast<int64_t>(offset));
  notice.set_next_offset(notice.offset());
  notice.set_message(error.message());
  if (error.reason() == v1::ERROR_REASON_OFFSET_OUT_OF_RANGE) {
    const uint64_t start = NumberOf(error, "log_start_offset");
    const uint64_t next = offset < start ? start : NumberOf(error, "high_watermark");
    notice.set_kind(offset < start ? v1::POLL_NOTICE_KIND_TRIMMED : v1::POLL_NOTICE_KIND_LOG_CUT);
    notice.set_next_offset(static_cast<int64_t>(next));
    notice.set_message(offset < start ? "records were trimmed before the group consumed them; it continues at the log start offset"
                                      : "the offset is beyond the end of the log; the group continues at the end");
    Send(std::move(event));
    return Read(id, Offset{next});
  }
  if (error.reason() == v1::ERROR_REASON_RECORD_NOT_RECEIVABLE) {
    notice.set_kind(v1::POLL_NOTICE_KIND_NOT_RECEIVABLE);
    notice.set_message(error.message() + "; the partition waits for a seek");
    held->stopped_at = Offset{offset};
    return Send(std::move(event));
  }
  held->stopped_at = StopReading(id);
  held->again_at = around_.time.In(kReadAgainAfter);
  // This node may not know the partition yet. The coordinator reports a deleted topic itself.
  if (error.reason() == v1::ERROR_REASON_TOPIC_NOT_FOUND || error.reason() == v1::ERROR_REASON_PARTITION_NOT_FOUND) return;
  Send(std::move(event));
}

// --- Commits

void GroupStream::NextCommit() {
  if (committing_ || ended_) return;
  commit_at_ = raft::kNever;
  while (!commits_.empty() && commits_.front().offsets.empty()) Answer({});  // all its offsets were refused
  if (commits_.empty()) return Leave();
  v1::CommitOffsetsRequest request;
  request.set_group(start_.group());
  request.set_member(start_.member());
  for (const v1::GroupOffset& position : commits_.front().offsets) *request.add_offsets() = position;
  committing_ = true;
  Call(request, {}, [this](const Result<std::string>& answer) { OnCommitted(answer); });
}

void GroupStream::Answer(v1::ConsumeCommitted committed) {
  const Commit commit = std::move(commits_.front());
  commits_.pop_front();
  if (commit.refused) *committed.mutable_error() = *commit.refused;
  v1::ConsumeResponse event;
  *event.mutable_committed() = std::move(committed);
  Send(std::move(event));
  Release(commit.released);
}

void GroupStream::OnCommitted(const Result<std::string>& answer) {
  committing_ = false;
  Commit& commit = commits_.front();
  if (answer.ok()) {
    v1::ConsumeCommitted committed;
    for (const v1::GroupOffset& position : commit.offsets) *committed.add_offsets() = position;
    Answer(std::move(committed));
  } else if (const v1::Error error = ToError(answer.status()); !TakeOutRefused(error, &commit)) {
    if (EndsStream(answer.status())) return End(answer.status());
    commit_at_ = around_.time.In(kRetryAfter);
    return;
  }
  NextCommit();
  if (!ended_ && read_on_ && commits_.size() < kCommitsMax) std::exchange(read_on_, nullptr)();
}

bool GroupStream::TakeOutRefused(const v1::Error& error, Commit* commit) const {
  const bool gone = error.reason() == v1::ERROR_REASON_TOPIC_NOT_FOUND || error.reason() == v1::ERROR_REASON_PARTITION_NOT_FOUND;
  if (!gone && error.reason() != v1::ERROR_REASON_FENCED) return false;
  const metadata::Image& image = *around_.metadata.image();
  const auto named = error.metadata().find("topic");
  const auto partition = static_cast<int64_t>(NumberOf(error, "partition"));
  const auto refused = [&](const v1::GroupOffset& position) {
    const Result<metadata::PartitionKey> key = FindPartition(position.topic(), position.partition(), image);
    if (gone || !key.ok()) return !key.ok();
    return position.partition() == partition && named != error.metadata().end() && image.FindTopic(key->topic)->name == named->second;
  };
  const size_t taken = std::erase_if(commit->offsets, refused);
  // This node may not know yet that the topic is deleted, or its name. Dropping the whole commit is safe then.
  if (taken == 0) commit->offsets.clear();
  commit->refused = error;
  return true;
}

// Called once all earlier commits are answered.
void GroupStream::Leave() {
  if (leaving_ == Leaving::kClosed) return End({});
  if (leaving_ != Leaving::kLeaves) return;
  leaving_ = Leaving::kLeft;
  v1::LeaveGroupRequest request;
  request.set_group(start_.group());
  request.set_member(start_.member());
  Call(request, {}, [this](const Result<std::string>& answer) {
    if (answer.ok() || EndsStream(answer.status())) return End(answer.ok() ? Status() : answer.status());
    leaving_ = Leaving::kLeaves;
    commit_at_ = around_.time.In(kRetryAfter);
  });
}

// --- To the client

void GroupStream::Send(v1::ConsumeResponse event) {
  events_.push_back(std::move(event));
  Pump();
}

void GroupStream::OnEvent(SubscribeEvent event) {
  if (auto* fetched = std::get_if<FetchedPartition>(&event)) {
    records_ = std::move(*fetched);
    return Pump();
  }
  // The reader has one message in flight at a time, and most of its messages are not forwarded.
  around_.executor.Post([self = self_] {
    if (*self != nullptr && !(*self)->ended_) (*self)->reader_->Ready();
  });
  const auto& received = std::get<v1::SubscribeResponse>(event);
  if (received.has_partition_error()) return OnReadFailed(received.partition_error());
  v1::ConsumeResponse response;
  if (received.has_caught_up()) {
    *response.mutable_caught_up() = received.caught_up();
  } else if (received.has_heartbeat()) {
    *response.mutable_heartbeat() = received.heartbeat();
  } else {
    return;
  }
  Send(std::move(response));
}

void GroupStream::Pump() {
  if (busy_ || ended_ || (events_.empty() && !records_)) return;
  busy_ = true;
  handed_at_ = around_.time.now();
  if (!events_.empty()) {
    v1::ConsumeResponse event = std::move(events_.front());
    events_.pop_front();
    return sink_.OnEvent(std::move(event));
  }
  records_busy_ = true;
  FetchedPartition records = *std::exchange(records_, std::nullopt);
  sink_.OnEvent(std::move(records));
}

void GroupStream::Ready() {
  if (ended_) return;
  busy_ = false;
  if (std::exchange(records_busy_, false)) reader_->Ready();
  Pump();
}

void GroupStream::GiveUp(const v1::TopicRef& topic, int32_t partition, const Status& why) {
  if (!ended_) reader_->GiveUp(topic, partition, why);
}

void GroupStream::Tick() {
  if (ended_) return;
  const raft::Tick now = around_.time.now();
  if (busy_ && now - handed_at_ >= around_.time.Ticks(around_.options.stall)) return End(SlowConsumer(around_.options.stall));
  if (join_at_ <= now && leaving_ == Leaving::kNo) Join();
  if (commit_at_ <= now) NextCommit();
  std::vector<PartitionId> again;
  for (const auto& [id, held] : partitions_) {
    if (held.again_at <= now) again.push_back(id);
  }
  for (const PartitionId& id : again) Read(id, Offset{*partitions_.at(id).stopped_at});
  if (now - heard_at_ < around_.time.Ticks(session_)) return;
  // The session timeout has passed.
  std::vector<PartitionId> lost;
  lost.reserve(partitions_.size());
  for (const auto& [id, held] : partitions_) lost.push_back(id);
  for (const PartitionId& id : lost) Lose(id);
}

void GroupStream::End(const Status& status) {
  if (std::exchange(ended_, true)) return;
  if (reader_ != nullptr) reader_->End(status);
  records_.reset();
  read_on_ = nullptr;
  sink_.OnEnd(status);
}

}  // namespace flotilla::broker
