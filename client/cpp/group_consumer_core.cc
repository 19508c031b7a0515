#include "client/cpp/group_consumer_core.h"

#include <algorithm>
#include <iostream>
#include <utility>

#include "client/cpp/group_support.h"

namespace flotilla::client {
namespace {

using namespace group_support;  // NOLINT(google-build-using-namespace): shared by the two files of this class

constexpr Duration kRefreshTimeout = std::chrono::seconds(2);
// A node that has just started may not know a grant yet. A denial counts once it has lasted so long.
constexpr Duration kDenialConfirmedAfter = std::chrono::seconds(1);
constexpr Duration kReportWaitingAfter = std::chrono::seconds(3);
constexpr std::string_view kOffsetOutOfRange = "OFFSET_OUT_OF_RANGE";
constexpr std::string_view kRecordNotReceivable = "RECORD_NOT_RECEIVABLE";

// Called before subscribing: a subscription stays on its node, which would otherwise proxy all records from the leaders.
void LearnLeaders(Client& client, const std::vector<GroupPlace>& places) {
  const MonotonicTime until = client.clock().Now() + kRefreshTimeout;
  for (const GroupPlace& place : places) {
    if (place.partition < client.view().PartitionCount(place.topic).value_or(0)) continue;
    const Duration left = until - client.clock().Now();
    if (left <= Duration::zero() || !client.RefreshTopic(place.topic, left).ok()) return;  // without it any node serves
  }
}

}  // namespace

GroupConsumerCore::GroupConsumerCore(Client& client, const GroupConsumerOptions& options)
    : client_(client),
      options_(options),
      member_(NewRequestId()),
      reader_(std::make_shared<ConsumerCore>(client,
                                             ConsumerOptions{.until_end = options.until_end,
                                                             .buffer_bytes = options.buffer_bytes,
                                                             .verify_checksum = options.verify_checksum,
                                                             .give_up_after = options.give_up_after},
                                             options.rack)),
      places_(options.records_max) {}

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
    ScheduleCommit();
    // The next record may crash this process, so commit the previous one first.
    if (places_.IsCareful()) (void)WaitForCommit(lock, kCommitTimeout);
  }
  while (true) {
    if (!news_.empty()) {
      Tell(lock);
      continue;
    }
    if (Error error = Refusal(client_.clock().Now()); !error.ok()) return error;
    if (interrupted_) return FetchedMessage{};
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(ConsumerEvent event, reader_->Next(Duration::zero()));
    switch (event.kind) {
      case ConsumerEvent::Kind::kRecords:
        if (auto records = TakeRecords(std::move(event))) return *std::move(records);
        continue;
      case ConsumerEvent::Kind::kCaughtUp:
        if (auto* place = places_.Find({.topic = event.topic, .partition = event.partition})) place->caught_up = true;
        continue;
      case ConsumerEvent::Kind::kPartitionError:
        if (Error error = TakeError(event); !error.ok()) return error;
        continue;
      case ConsumerEvent::Kind::kEnded:
      case ConsumerEvent::Kind::kNothing: break;
    }
    const MonotonicTime now = client_.clock().Now();
    if (HasTimedOut(now)) {
      return last_error_.Prefixed("group " + options_.group + ": gave up after " + std::to_string(Millis(now - *failing_since_) / 1000) +
                                  " s");
    }
    if (NoteWaiting(now)) continue;
    if (now >= until || AtEnd()) return FetchedMessage{};
    lock.unlock();
    reader_->Wait(until);
    lock.lock();
  }
}

bool GroupConsumerCore::HasTimedOut(MonotonicTime now) const {
  if (!failing_since_ || options_.give_up_after <= Duration::zero()) return false;
  // On a slow link the coordinator's responses queue up behind records, while the requests still keep the session alive.
  const bool only_silent = last_error_.reason() == reasons::kConnectionLost;
  return now - (only_silent ? std::max(*failing_since_, records_at_) : *failing_since_) > options_.give_up_after;
}

void GroupConsumerCore::ScheduleCommit() {
  if (commit_at_ != MonotonicTime::max() || !places_.HasToCommit()) return;
  commit_at_ = client_.clock().Now() + options_.commit_every;
  to_keep_.notify_one();
}

bool GroupConsumerCore::NoteWaiting(MonotonicTime now) {
  if (!failing_since_ && !places_.all().empty()) {
    waiting_since_.reset();
    waiting_reported_ = false;
    return false;
  }
  if (!waiting_since_) waiting_since_ = now;
  if (now - *waiting_since_ < kReportWaitingAfter || std::exchange(waiting_reported_, true)) return false;
  const std::string what = failing_since_ ? "the cluster: " + std::string(last_error_.message())
                                          : "partitions; a member that died keeps its partitions until its session times out";
  news_.push_back({.notices = {{.kind = GroupNotice::Kind::kWaiting, .message = "group " + options_.group + ": waiting for " + what}}});
  return true;
}

std::optional<FetchedMessage> GroupConsumerCore::TakeRecords(ConsumerEvent event) {
  const TopicPartition partition{.topic = event.topic, .partition = event.partition};
  const GroupPlaces::Place* place = places_.Find(partition);
  if (place == nullptr || place->revoked) return std::nullopt;
  records_at_ = client_.clock().Now();
  const bool was_careful = place->careful > 0;
  places_.OnReturned(partition, event.next_offset);
  if (was_careful && place->careful == 0) reader_->LimitRecords(partition, options_.records_max);
  return std::move(event.message);
}

// OK: the error was handled.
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
    notice.message = Name(partition) + (trimmed ? ": records from offset " : ": the log was truncated; the group was at offset ") +
                     std::to_string(notice.offset) +
                     (trimmed ? " on were deleted before the group read them; it continues at " : ", and continues at ") +
                     std::to_string(notice.next_offset);
    places_.Seek(place, notice.next_offset);
  } else if (event.error.reason() == kRecordNotReceivable) {
    notice.kind = GroupNotice::Kind::kNotReceivable;
    notice.next_offset = notice.offset;
    notice.message = Name(partition) + ": " + std::string(event.error.message());
    news_.push_back({.notices = {std::move(notice)}});
    return {};
  } else {
    reader_->Seek(partition, place->position);  // in case Next is called again
    return event.error.Prefixed(Name(partition));
  }
  reader_->Seek(partition, place->position);
  news_.push_back({.notices = {std::move(notice)}});
  return {};
}

void GroupConsumerCore::Tell(std::unique_lock<std::mutex>& lock) {
  const News news = std::move(news_.front());
  news_.pop_front();
  if (!news.changes.lost.empty()) lost_uncommitted_ = {};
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
    if (options_.on_notice) {
      options_.on_notice(notice);
    } else if (notice.kind == GroupNotice::Kind::kWaiting) {
      std::clog << "flotilla: " + notice.message + "\n" << std::flush;
    }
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
  } else if (GroupPlaces::Place* place = FindOwned(*partition)) {
    place->settled = offset;
  } else {
    return NotHere(*partition);
  }
  const Error error = WaitForCommit(lock, timeout);
  const Error lost = partition == nullptr ? std::exchange(lost_uncommitted_, {}) : Error();
  return error.ok() ? lost : error;
}

Error GroupConsumerCore::StoreOffset(const TopicPartition& partition, int64_t offset) {
  const std::lock_guard lock(mutex_);
  GroupPlaces::Place* place = FindOwned(partition);
  if (place == nullptr) return NotHere(partition);
  place->settled = offset;
  returned_at_ = client_.clock().Now();
  ScheduleCommit();
  return {};
}

GroupPlaces::Place* GroupConsumerCore::FindOwned(const TopicPartition& partition) {
  for (const News& news : news_) {
    const auto is_it = [&](const GroupPlace& lost) { return PartitionOf(lost) == partition; };
    if (std::any_of(news.changes.lost.begin(), news.changes.lost.end(), is_it)) return nullptr;
  }
  return places_.Find(partition);
}

Error GroupConsumerCore::WaitForCommit(std::unique_lock<std::mutex>& lock, Duration timeout) {
  if (stop_until_) return Error(ErrorCode::kFailedPrecondition, reasons::kClosed, Retry::kNever, "the consumer is closed");
  const uint64_t asked = ++commits_asked_;
  to_keep_.notify_one();
  const auto done = [&] { return commits_done_ >= asked || !final_error_.ok(); };
  if (!committed_.wait_until(lock, client_.clock().Now() + timeout, done)) {
    return Error(ErrorCode::kDeadlineExceeded, reasons::kTimedOut, Retry::kSafe,
                 "not committed yet; the commit is being retried" +
                     (commit_error_.ok() ? "" : "; the last attempt ended with " + commit_error_.ToString()));
  }
  return commits_done_ >= asked ? commit_error_ : final_error_;
}

Error GroupConsumerCore::NotHere(const TopicPartition& partition) const {
  return Error(ErrorCode::kNotFound, reasons::kPartitionNotFound, Retry::kNever,
               Name(partition) + " is not assigned to this member of group " + options_.group);
}

Error GroupConsumerCore::Seek(const TopicPartition& partition, int64_t offset) {
  if (offset < 0) {
    return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever,
                 "offset " + std::to_string(offset) + " is negative; offsets begin at 0");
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

bool GroupConsumerCore::HasWholeAssignment() const { return !places_.all().empty() && news_.empty() && !has_withheld_partitions_; }

bool GroupConsumerCore::caught_up() const {
  const std::lock_guard lock(mutex_);
  const auto& places = places_.all();
  return HasWholeAssignment() && std::all_of(places.begin(), places.end(), [](const auto& row) { return row.second.caught_up; });
}

bool GroupConsumerCore::at_end() const {
  const std::lock_guard lock(mutex_);
  return AtEnd();
}

bool GroupConsumerCore::AtEnd() const {
  const auto& places = places_.all();
  const auto ended = [this](const auto& row) { return reader_->HasEnded(row.first); };
  return options_.until_end && HasWholeAssignment() && std::all_of(places.begin(), places.end(), ended);
}

Error GroupConsumerCore::refusal() const {
  const std::lock_guard lock(mutex_);
  return Refusal(client_.clock().Now());
}

Error GroupConsumerCore::Refusal(MonotonicTime now) const {
  if (!final_error_.ok()) return final_error_;
  return denied_since_ && now - *denied_since_ >= kDenialConfirmedAfter ? denial_ : Error();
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
  if (IsDenial(fenced_)) return fenced_.Prefixed("the last records are not committed");
  if (!places_.HasToCommit() || !final_error_.ok()) return final_error_;
  return Error(ErrorCode::kDeadlineExceeded, reasons::kTimedOut, Retry::kSafe,
               "the last records are not committed and will be redelivered; " + commit_error_.ToString());
}

void GroupConsumerCore::Stop(Duration timeout) {
  {
    const std::lock_guard lock(mutex_);
    if (stop_until_) return;
    stop_until_ = client_.clock().Now() + timeout;
  }
  to_keep_.notify_one();
  if (heartbeat_thread_.joinable()) heartbeat_thread_.join();
  reader_->Stop();
}

}  // namespace flotilla::client
