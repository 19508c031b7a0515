#include "client/cpp/group_consumer_core.h"

#include <algorithm>
#include <charconv>
#include <utility>

namespace flotilla::client {
namespace {

constexpr char kJoinGroup[] = "/flotilla.v1.GroupService/JoinGroup";
constexpr char kCommitOffsets[] = "/flotilla.v1.GroupService/CommitOffsets";
constexpr char kLeaveGroup[] = "/flotilla.v1.GroupService/LeaveGroup";
constexpr Duration kJoinWait = std::chrono::seconds(5);          // for a change
constexpr Duration kSilenceMax = std::chrono::seconds(3);        // beyond that: the node may be frozen
constexpr Duration kJoinAgain = std::chrono::milliseconds(100);  // after an answer that came at once and had no news
constexpr Duration kCommitTimeout = std::chrono::seconds(5);
constexpr Duration kLeaveTimeoutMin = std::chrono::milliseconds(500);
constexpr Duration kLookEvery = std::chrono::seconds(1);
constexpr Duration kRefreshTimeout = std::chrono::seconds(2);
constexpr Duration kBackoffMin = std::chrono::milliseconds(20);
constexpr Duration kBackoffMax = std::chrono::seconds(1);
constexpr size_t kCommitsMax = 1000;  // in a request
constexpr std::string_view kMemberReplaced = "MEMBER_REPLACED";
constexpr std::string_view kOffsetOutOfRange = "OFFSET_OUT_OF_RANGE";
constexpr std::string_view kRecordNotReceivable = "RECORD_NOT_RECEIVABLE";

int64_t Millis(Duration duration) { return std::chrono::duration_cast<std::chrono::milliseconds>(duration).count(); }

TopicPartition PartitionOf(const GroupPlace& place) { return {.topic = place.topic, .partition = place.partition}; }

std::string Name(const TopicPartition& partition) { return partition.topic + "/" + std::to_string(partition.partition); }

GroupNotice NoticeOf(const v1::PollNotice& notice) {
  return {.kind = static_cast<GroupNotice::Kind>(notice.kind()),
          .topic = notice.topic(),
          .partition = notice.partition(),
          .offset = notice.offset(),
          .next_offset = notice.next_offset(),
          .message = notice.message()};
}

std::optional<int64_t> NumberIn(const Error& error, std::string_view key) {
  const std::optional<std::string> text = error.Metadata(key);
  int64_t number = 0;
  if (!text || std::from_chars(text->data(), text->data() + text->size(), number).ec != std::errc()) return std::nullopt;
  return number;
}

Error Silent(const std::string& address) {
  return Error(ErrorCode::kUnavailable, reasons::kConnectionLost, Retry::kSafe, address + ": no answer about the group");
}

// Before the partitions are subscribed to: a subscription stays at its node, which would pass on all records from their leaders.
void LearnLeaders(Client& client, const std::vector<GroupPlace>& places) {
  const MonotonicTime until = client.clock().Now() + kRefreshTimeout;
  for (const GroupPlace& place : places) {
    if (place.partition < client.view().PartitionCount(place.topic).value_or(0)) continue;
    const Duration left = until - client.clock().Now();
    if (left <= Duration::zero() || !client.RefreshTopic(place.topic, left).ok()) return;  // without it any node serves
  }
}

}  // namespace

class GroupConsumerCore::JoinCall final : public StreamEvents, public std::enable_shared_from_this<JoinCall> {
 public:
  JoinCall(std::weak_ptr<GroupConsumerCore> core, std::string to, MonotonicTime now)
      : address(std::move(to)), since(now), core_(std::move(core)) {}

  void OnMessage(Bytes message) override {
    if (const auto core = core_.lock()) core->OnJoined(shared_from_this(), message);
  }
  void OnWritten() override {}
  void OnEnd(const Error& error) override {
    if (const auto core = core_.lock()) core->OnJoinEnded(shared_from_this(), error);
  }

  const std::string address;
  const MonotonicTime since;
  std::shared_ptr<Stream> stream;  // guarded by the core's mutex

 private:
  const std::weak_ptr<GroupConsumerCore> core_;
};

GroupConsumerCore::GroupConsumerCore(Client& client, const GroupConsumerOptions& options)
    : client_(client),
      options_(options),
      member_(NewRequestId()),
      reader_(std::make_shared<ConsumerCore>(client, ConsumerOptions{.buffer_bytes = options.buffer_bytes,
                                                                     .verify_checksum = options.verify_checksum,
                                                                     .give_up_after = options.give_up_after})),
      places_(options.records_max),
      backoff_(kBackoffMin) {}

Error GroupConsumerCore::Start() {
  v1::JoinGroupRequest request = JoinRequest();
  request.set_max_wait_ms(0);
  v1::JoinGroupResponse answer;
  if (Error error = client_.Call(kJoinGroup, request, &answer); !error.ok()) return error;
  {
    const std::lock_guard lock(mutex_);
    returned_at_ = client_.clock().Now();
    Take(answer);
  }
  keeper_ = std::thread([this] { Keep(); });
  return {};
}

v1::JoinGroupRequest GroupConsumerCore::JoinRequest() const {
  v1::JoinGroupRequest request;
  request.set_group(options_.group);
  for (const std::string& topic : options_.topics) request.add_topics(topic);
  request.set_member(member_);
  request.set_instance(options_.instance);
  request.set_rack(options_.rack);
  request.set_session_ms(static_cast<int32_t>(Millis(options_.session)));
  *request.mutable_start() = PositionOf(options_.start);
  request.set_max_wait_ms(static_cast<int32_t>(Millis(kJoinWait)));
  for (v1::HeldPartition& held : places_.Held()) *request.add_held() = std::move(held);
  return request;
}

// --- The program's thread

Result<FetchedMessage> GroupConsumerCore::Next(Duration wait) {
  std::unique_lock lock(mutex_);
  const MonotonicTime now = client_.clock().Now();
  const MonotonicTime until = now + wait;
  if (IsAway(now)) to_keep_.notify_one();
  in_next_ = true;
  Result<FetchedMessage> next = NextUntil(lock, until);
  in_next_ = false;
  returned_at_ = client_.clock().Now();
  return next;
}

Result<FetchedMessage> GroupConsumerCore::NextUntil(std::unique_lock<std::mutex>& lock, MonotonicTime until) {
  if (options_.auto_commit) {
    places_.Settle();
    if (commit_at_ == MonotonicTime::max() && places_.HasToCommit()) {
      commit_at_ = client_.clock().Now() + options_.commit_every;
      to_keep_.notify_one();
    }
    // The next one may kill this process, and the one before was not to blame.
    if (places_.IsCareful()) (void)WaitForCommit(lock, kCommitTimeout);
  }
  while (true) {
    if (!news_.empty()) {
      Tell(lock);
      continue;
    }
    if (!final_error_.ok()) return final_error_;
    if (interrupted_) return FetchedMessage{};
    Result<ConsumerEvent> event = reader_->Next(Duration::zero());
    if (!event.ok()) return event.error();
    switch (event->kind) {
      case ConsumerEvent::Kind::kRecords:
        if (auto records = TakeRecords(*std::move(event))) return *std::move(records);
        continue;
      case ConsumerEvent::Kind::kCaughtUp:
        if (auto* place = places_.Find({.topic = event->topic, .partition = event->partition})) place->caught_up = true;
        continue;
      case ConsumerEvent::Kind::kPartitionError:
        if (Error error = TakeError(*event); !error.ok()) return error;
        continue;
      case ConsumerEvent::Kind::kEnded:
      case ConsumerEvent::Kind::kNothing: break;
    }
    const MonotonicTime now = client_.clock().Now();
    if (failing_since_ && options_.give_up_after > Duration::zero() && now - *failing_since_ > options_.give_up_after) {
      return last_error_.Prefixed("group " + options_.group + ": gave up after " + std::to_string(Millis(now - *failing_since_) / 1000) +
                                  " s");
    }
    if (now >= until) return FetchedMessage{};
    lock.unlock();
    reader_->Wait(until);
    lock.lock();
  }
}

std::optional<FetchedMessage> GroupConsumerCore::TakeRecords(ConsumerEvent event) {
  const TopicPartition partition{.topic = event.topic, .partition = event.partition};
  const GroupPlaces::Place* place = places_.Find(partition);
  if (place == nullptr || place->revoked) return std::nullopt;
  const bool was_careful = place->careful > 0;
  places_.OnReturned(partition, event.next_offset);
  if (was_careful && place->careful == 0) reader_->LimitRecords(partition, options_.records_max);
  return std::move(event.message);
}

// OK: it was dealt with.
Error GroupConsumerCore::TakeError(const ConsumerEvent& event) {
  const TopicPartition partition{.topic = event.topic, .partition = event.partition};
  GroupPlaces::Place* place = places_.Find(partition);
  if (place == nullptr || event.error.code() == ErrorCode::kNotFound) return {};  // JoinGroup will take it away
  GroupNotice notice{.topic = partition.topic, .partition = partition.partition, .offset = place->position};
  const std::optional<int64_t> log_start = NumberIn(event.error, "log_start_offset");
  const std::optional<int64_t> log_end = NumberIn(event.error, "high_watermark");
  if (event.error.reason() == kOffsetOutOfRange && log_start && log_end) {
    const bool trimmed = place->position < *log_start;
    notice.kind = trimmed ? GroupNotice::Kind::kTrimmed : GroupNotice::Kind::kLogCut;
    notice.next_offset = trimmed ? *log_start : *log_end;
    notice.message = Name(partition) + (trimmed ? ": records from offset " : ": the log has lost its end; the group was at offset ") +
                     std::to_string(notice.offset) +
                     (trimmed ? " on were trimmed away before the group had them; it goes on at " : ", and goes on at ") +
                     std::to_string(notice.next_offset);
    places_.Seek(place, notice.next_offset);
  } else if (event.error.reason() == kRecordNotReceivable) {
    notice.kind = GroupNotice::Kind::kNotReceivable;
    notice.next_offset = notice.offset;
    notice.message = Name(partition) + ": " + std::string(event.error.message());
    news_.push_back({.notices = {std::move(notice)}});
    return {};
  } else {
    reader_->Seek(partition, place->position);  // for who calls Next again
    return event.error.Prefixed(Name(partition));
  }
  reader_->Seek(partition, place->position);
  news_.push_back({.notices = {std::move(notice)}});
  return {};
}

void GroupConsumerCore::Tell(std::unique_lock<std::mutex>& lock) {
  const News news = std::move(news_.front());
  news_.pop_front();
  in_next_ = false;
  returned_at_ = client_.clock().Now();
  lock.unlock();
  const auto tell = [](const auto& callback, const std::vector<GroupPlace>& places) {
    if (callback && !places.empty()) callback(places);
  };
  tell(options_.on_lost, news.changes.lost);
  tell(options_.on_revoked, news.changes.revoked);
  LearnLeaders(client_, news.changes.assigned);
  tell(options_.on_assigned, news.changes.assigned);
  for (const GroupNotice& notice : news.notices) {
    if (options_.on_notice) options_.on_notice(notice);
  }
  lock.lock();
  in_next_ = true;
  LetGo(news.changes.revoked);
}

void GroupConsumerCore::LetGo(const std::vector<GroupPlace>& revoked) {
  for (const GroupPlace& one : revoked) {
    GroupPlaces::Place* place = places_.Find(PartitionOf(one));
    if (place != nullptr && place->revoked) place->let_go = true;
  }
  if (!revoked.empty()) to_keep_.notify_one();
}

Error GroupConsumerCore::Commit(const TopicPartition* partition, int64_t offset, Duration timeout) {
  std::unique_lock lock(mutex_);
  if (partition == nullptr) {
    places_.Settle();
  } else if (GroupPlaces::Place* place = places_.Find(*partition)) {
    place->settled = offset;
  } else {
    return NotHere(*partition);
  }
  return WaitForCommit(lock, timeout);
}

Error GroupConsumerCore::WaitForCommit(std::unique_lock<std::mutex>& lock, Duration timeout) {
  if (stop_until_) return Error(ErrorCode::kFailedPrecondition, reasons::kClosed, Retry::kNever, "the consumer is closed");
  const uint64_t asked = ++commits_asked_;
  to_keep_.notify_one();
  const auto done = [&] { return commits_done_ >= asked || !final_error_.ok(); };
  if (!committed_.wait_until(lock, client_.clock().Now() + timeout, done)) {
    return Error(
        ErrorCode::kDeadlineExceeded, reasons::kTimedOut, Retry::kSafe,
        "not committed yet, it is tried on" + (commit_error_.ok() ? "" : "; the last attempt ended with " + commit_error_.ToString()));
  }
  return commits_done_ >= asked ? commit_error_ : final_error_;
}

Error GroupConsumerCore::NotHere(const TopicPartition& partition) const {
  return Error(ErrorCode::kNotFound, reasons::kPartitionNotFound, Retry::kNever,
               Name(partition) + " is not with this member of group " + options_.group);
}

Error GroupConsumerCore::Seek(const TopicPartition& partition, int64_t offset) {
  if (offset < 0) {
    return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever,
                 "offset " + std::to_string(offset) + " is none; they begin at 0");
  }
  const std::lock_guard lock(mutex_);
  GroupPlaces::Place* place = places_.Find(partition);
  if (place == nullptr || place->revoked) return NotHere(partition);
  places_.Seek(place, offset);
  reader_->Seek(partition, offset);
  return {};
}

Error GroupConsumerCore::Pause(const TopicPartition& partition, bool paused) {
  const std::lock_guard lock(mutex_);
  GroupPlaces::Place* place = places_.Find(partition);
  if (place == nullptr) return NotHere(partition);
  place->paused = paused;
  reader_->Pause(partition, paused);
  return {};
}

std::vector<GroupPlace> GroupConsumerCore::Places() const {
  const std::lock_guard lock(mutex_);
  std::vector<GroupPlace> places;
  for (const auto& [partition, place] : places_.all()) {
    if (!place.revoked) places.push_back(places_.Describe(partition));
  }
  return places;
}

bool GroupConsumerCore::caught_up() const {
  const std::lock_guard lock(mutex_);
  const auto& places = places_.all();
  return !places.empty() && news_.empty() &&
         std::all_of(places.begin(), places.end(), [](const auto& row) { return row.second.caught_up; });
}

void GroupConsumerCore::Interrupt() {
  {
    const std::lock_guard lock(mutex_);
    interrupted_ = true;
  }
  reader_->Interrupt();
}

bool GroupConsumerCore::interrupted() const {
  const std::lock_guard lock(mutex_);
  return interrupted_;
}

Error GroupConsumerCore::Close(Duration timeout) {
  {
    std::unique_lock lock(mutex_);
    if (stop_until_) return {};
    in_next_ = true;
    if (options_.auto_commit) places_.Settle();
    while (!news_.empty()) Tell(lock);
    News last;
    for (const auto& [partition, place] : places_.all()) {
      if (!place.revoked) last.changes.revoked.push_back(places_.Describe(partition));
    }
    news_.push_back(std::move(last));
    Tell(lock);
  }
  Stop(timeout);
  const std::lock_guard lock(mutex_);
  if (!places_.HasToCommit() || !final_error_.ok()) return final_error_;
  return Error(ErrorCode::kDeadlineExceeded, reasons::kTimedOut, Retry::kSafe,
               "the last records are not committed, another member gets them again; " + commit_error_.ToString());
}

void GroupConsumerCore::Stop(Duration timeout) {
  {
    const std::lock_guard lock(mutex_);
    if (stop_until_) return;
    stop_until_ = client_.clock().Now() + timeout;
  }
  to_keep_.notify_one();
  if (keeper_.joinable()) keeper_.join();
  reader_->Stop();
}

// --- What JoinGroup says

void GroupConsumerCore::Take(const v1::JoinGroupResponse& answer) {
  failing_since_.reset();
  backoff_ = kBackoffMin;
  News news{.changes = places_.OnJoined(answer)};
  Read(news.changes);
  // Each answer repeats what still holds.
  std::vector<std::string> notices;
  for (const v1::PollNotice& notice : answer.notices()) {
    notices.push_back(notice.SerializeAsString());
    const bool told = std::find(last_notices_.begin(), last_notices_.end(), notices.back()) != last_notices_.end();
    if (!told) news.notices.push_back(NoticeOf(notice));
  }
  last_notices_ = std::move(notices);
  if (news.changes.empty() && news.notices.empty()) return;
  news_.push_back(std::move(news));
  reader_->Interrupt();
}

void GroupConsumerCore::Read(const GroupPlaces::Changes& changes) {
  for (const GroupPlace& gone : changes.lost) reader_->Remove(PartitionOf(gone));
  for (const GroupPlace& gone : changes.revoked) {
    reader_->Remove(PartitionOf(gone));
    // Nobody has to be asked: others need not wait until the program has dealt with what it has of other partitions.
    GroupPlaces::Place* place = places_.Find(PartitionOf(gone));
    if (!options_.on_revoked && options_.auto_commit && place->position == place->settled) place->let_go = true;
  }
  for (const GroupPlace& added : changes.assigned) {
    const TopicPartition partition = PartitionOf(added);
    const GroupPlaces::Place& place = *places_.Find(partition);
    reader_->Add(partition, {.topic_id = place.topic_id,
                             .start = StartAt::Offset(place.position),
                             .records_max = place.careful > 0 ? 1 : options_.records_max});
    if (place.paused) reader_->Pause(partition, true);
  }
}

void GroupConsumerCore::OnJoined(const std::shared_ptr<JoinCall>& call, const Bytes& message) {
  v1::JoinGroupResponse answer;
  const bool decoded = answer.ParseFromArray(message.data(), static_cast<int>(message.size()));
  std::shared_ptr<Stream> stream;
  {
    const std::lock_guard lock(mutex_);
    stream = call->stream;
    if (joining_ == call && decoded) {
      joining_.reset();
      const size_t before = news_.size();
      Take(answer);
      const MonotonicTime now = client_.clock().Now();
      const bool idle = news_.size() == before && now - call->since < kJoinAgain;
      join_at_ = idle ? now + kJoinAgain : now;
      client_.view().Reached(call->address);
      to_keep_.notify_one();
    }
  }
  if (stream) stream->Read();  // to its end
}

void GroupConsumerCore::OnJoinEnded(const std::shared_ptr<JoinCall>& call, const Error& error) {
  const std::lock_guard lock(mutex_);
  call->stream.reset();
  if (joining_ != call) return;
  joining_.reset();
  // The member has joined before: what else is refused now may be a node that has just started, and does not know yet.
  if (error.reason() == kMemberReplaced) {
    Fail(error);
  } else {
    if (error.code() == ErrorCode::kUnavailable) client_.view().Avoid(call->address);
    PauseJoin(!error.ok() ? error : Silent(call->address));
  }
  to_keep_.notify_one();
}

void GroupConsumerCore::Fail(const Error& error) {
  final_error_ = error;
  const GroupPlaces::Changes changes = places_.OnJoined({});
  Read(changes);
  news_.push_back({.changes = changes});
  committed_.notify_all();
  reader_->Interrupt();
}

// --- The keeper's thread

void GroupConsumerCore::Keep() {
  std::unique_lock lock(mutex_);
  while (true) {
    const MonotonicTime now = client_.clock().Now();
    if (MustCommit(now)) {
      CommitSome(lock);
      continue;
    }
    const bool in_vain = !final_error_.ok() || (stop_until_ && now >= *stop_until_);
    if (stop_until_ && (in_vain || !places_.HasToCommit())) break;
    if (places_.Release()) {  // ask again without them, at once
      EndJoin();
      join_at_ = now;
    }
    const bool wanted = !IsAway(now) && final_error_.ok() && !stop_until_;
    if (!wanted) EndJoin();
    if (joining_ && now - joining_->since > kJoinWait + kSilenceMax) {
      client_.view().Avoid(joining_->address);
      PauseJoin(Silent(joining_->address));
      EndJoin();
    }
    if (wanted && !joining_ && now >= join_at_) Join(now);
    if (!places_.HasToCommit()) commit_at_ = MonotonicTime::max();
    MonotonicTime next = std::min(std::max(commit_at_, commit_again_at_), now + kLookEvery);
    if (wanted && !joining_) next = std::min(next, join_at_);
    if (commit_again_at_ > now) next = std::min(next, commit_again_at_);
    to_keep_.wait_until(lock, std::max(next, now + std::chrono::milliseconds(1)));
  }
  EndJoin();
  lock.unlock();
  Leave();
}

void GroupConsumerCore::Join(MonotonicTime now) {
  const std::string address = client_.view().Addresses().front();
  joining_ = std::make_shared<JoinCall>(weak_from_this(), address, now);
  // Only written to: gRPC calls back on its own threads, which wait for the mutex.
  joining_->stream = client_.ConnectionTo(address)->Open(kJoinGroup, {}, joining_);
  joining_->stream->Write({Bytes(JoinRequest().SerializeAsString())}, false);
  joining_->stream->CloseWrites();
}

void GroupConsumerCore::EndJoin() {
  const std::shared_ptr<JoinCall> call = std::exchange(joining_, nullptr);
  if (call && call->stream) call->stream->Cancel();
}

void GroupConsumerCore::PauseJoin(const Error& error) {
  const MonotonicTime now = client_.clock().Now();
  last_error_ = error;
  if (!failing_since_) failing_since_ = now;
  join_at_ = now + std::max(backoff_, error.retry_after());
  backoff_ = std::min(backoff_ * 2, kBackoffMax);
}

// The program has had its records for too long: the session is left to end.
bool GroupConsumerCore::IsAway(MonotonicTime now) const { return !in_next_ && now - returned_at_ > options_.handling_max; }

bool GroupConsumerCore::MustCommit(MonotonicTime now) const {
  if (now < commit_again_at_ || !final_error_.ok() || (stop_until_ && now >= *stop_until_)) return false;
  if (commits_asked_ > commits_done_) return true;
  return places_.HasToCommit() && (now >= commit_at_ || stop_until_ || places_.IsLettingGo());
}

void GroupConsumerCore::CommitSome(std::unique_lock<std::mutex>& lock) {
  const uint64_t asked = commits_asked_;
  std::vector<GroupPlaces::Commit> commits = places_.ToCommit();
  const bool all = commits.size() <= kCommitsMax;
  if (!all) commits.resize(kCommitsMax);
  commit_at_ = MonotonicTime::max();
  if (!commits.empty()) {
    v1::CommitOffsetsRequest request;
    request.set_group(options_.group);
    request.set_member(member_);
    for (const GroupPlaces::Commit& commit : commits) {
      v1::GroupOffset& offset = *request.add_offsets();
      offset.mutable_topic()->set_name(commit.partition.topic);
      offset.mutable_topic()->set_topic_id(commit.topic_id);
      offset.set_partition(commit.partition.partition);
      offset.set_offset(commit.offset);
      offset.set_epoch(commit.epoch);
    }
    const MonotonicTime now = client_.clock().Now();
    const Duration timeout = stop_until_ ? std::min<Duration>(kCommitTimeout, *stop_until_ - now) : kCommitTimeout;
    lock.unlock();
    v1::CommitOffsetsResponse response;
    const Error error = client_.Call(kCommitOffsets, request, &response, {.timeout = timeout});
    lock.lock();
    if (!OnCommitted(commits, error)) return;
  }
  if (!all) {
    commit_at_ = MonotonicTime();
    return;
  }
  commits_done_ = asked;
  commit_error_ = std::exchange(fenced_, {});
  committed_.notify_all();
}

// False: what is left has to be committed again.
bool GroupConsumerCore::OnCommitted(const std::vector<GroupPlaces::Commit>& commits, const Error& error) {
  if (error.ok()) {
    places_.OnCommitted(commits);
    return true;
  }
  const auto partition = static_cast<int32_t>(NumberIn(error, "partition").value_or(-1));
  if (error.reason() == kMemberReplaced) {
    Fail(error);
  } else if (error.retry() == Retry::kNever && places_.OnFenced(commits, error.Metadata("topic").value_or(""), partition)) {
    fenced_ = error;
    commit_at_ = MonotonicTime();  // the others at once
  } else {
    commit_error_ = error;
    commit_at_ = commit_again_at_ = client_.clock().Now() + kBackoffMax;
  }
  return false;
}

void GroupConsumerCore::Leave() {
  // A member with an instance keeps its place for who comes back.
  if (!options_.instance.empty() || !final_error_.ok()) return;
  v1::LeaveGroupRequest request;
  request.set_group(options_.group);
  request.set_member(member_);
  v1::LeaveGroupResponse response;
  const Duration left = *stop_until_ - client_.clock().Now();
  const Error ignored = client_.Call(kLeaveGroup, request, &response, {.timeout = std::max(left, kLeaveTimeoutMin)});  // its session ends
}

}  // namespace flotilla::client
