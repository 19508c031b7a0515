// The side of GroupConsumerCore that talks to the coordinator: joining, rebalances, commits, leaving.
#include <algorithm>
#include <utility>

#include "client/cpp/broker_round.h"
#include "client/cpp/group_consumer_core.h"
#include "client/cpp/group_support.h"
#include "proto/methods.h"

namespace flotilla::client {
namespace {

using namespace group_support;  // NOLINT(google-build-using-namespace): shared by the two files of this class

constexpr Duration kJoinWait = std::chrono::seconds(5);  // for a change
constexpr Duration kJoinTimeout = std::chrono::seconds(8);
constexpr Duration kJoinAgain = std::chrono::milliseconds(100);  // after an answer that came at once and had no changes
constexpr Duration kLeaveTimeoutMin = std::chrono::milliseconds(500);
constexpr Duration kLookEvery = std::chrono::seconds(1);
constexpr Duration kCommitRetryPause = std::chrono::seconds(1);
constexpr size_t kCommitsMax = 1000;  // in a request
constexpr std::string_view kMemberReplaced = "MEMBER_REPLACED";

}  // namespace

Error GroupConsumerCore::Start() {
  v1::JoinGroupRequest request = JoinRequest();
  request.set_max_wait_ms(0);
  v1::JoinGroupResponse answer;
  if (Error error = client_.Call(request, &answer); !error.ok()) return error;
  // Else the other nodes are learned with the leaders of the partitions.
  if (answer.partitions().empty()) (void)MeetBrokers(client_);
  {
    const std::lock_guard lock(mutex_);
    returned_at_ = client_.clock().Now();
    Take(answer);
  }
  heartbeat_thread_ = std::thread([this] { Keep(); });
  return {};
}

v1::JoinGroupRequest GroupConsumerCore::JoinRequest() const {
  v1::JoinGroupRequest request;
  request.set_group(options_.group);
  for (const std::string& topic : options_.topics) request.add_topics(topic);
  request.set_member(member_);
  request.set_instance(options_.instance);
  request.set_rack(options_.rack.empty() ? client_.options().rack : options_.rack);
  request.set_session_ms(static_cast<int32_t>(Millis(options_.session)));
  *request.mutable_start() = PositionOf(options_.start);
  request.set_max_wait_ms(static_cast<int32_t>(Millis(kJoinWait)));
  for (v1::HeldPartition& held : places_.Held()) *request.add_held() = std::move(held);
  return request;
}

// --- JoinGroup responses

void GroupConsumerCore::Take(const v1::JoinGroupResponse& answer) {
  failing_since_.reset();
  denied_since_.reset();
  backoff_ = {};
  News news{.changes = places_.OnJoined(answer)};
  if (const auto& lost = news.changes.lost_uncommitted) {
    lost_uncommitted_ = Error(ErrorCode::kFailedPrecondition, reasons::kFenced, Retry::kNever,
                              Name(*lost) + " was lost before its records were committed; they are delivered again");
  }
  Read(news.changes);
  const bool had_withheld = std::exchange(has_withheld_partitions_, answer.withheld_partition_count() > 0);
  if (had_withheld && !has_withheld_partitions_) reader_->Interrupt();  // a waiting Next may be at the end now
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
    // No callback has to run, so release at once: the new owner need not wait for records of other partitions.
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

void GroupConsumerCore::OnJoined(const std::string& address, MonotonicTime sent_at, const Result<Bytes>& response) {
  v1::JoinGroupResponse answer;
  Error error = response.error();
  if (error.ok() && !answer.ParseFromArray(response->data(), static_cast<int>(response->size()))) {
    error = Error(ErrorCode::kInternal, reasons::kCorruptMessage, Retry::kSafe, address + ": the response to JoinGroup does not decode");
  }
  const std::lock_guard lock(mutex_);
  if (joining_ == nullptr || joining_since_ != sent_at) return;  // it was cancelled
  joining_.reset();
  client_.view().NoteOutcome(address, error);
  const MonotonicTime now = client_.clock().Now();
  if (error.ok()) {
    const size_t before = news_.size();
    Take(answer);
    const bool idle = news_.size() == before && now - sent_at < kJoinAgain;
    join_at_ = idle ? now + kJoinAgain : now;
  } else if (error.reason() == kMemberReplaced) {
    Fail(error);
  } else {
    // The member has joined before, so other errors may come from a node that has just started and has stale metadata.
    if (IsDenial(error)) {
      client_.view().Avoid(address);
      denial_ = error;
      if (!denied_since_) denied_since_ = now;
    }
    last_error_ = error;
    if (!failing_since_) failing_since_ = now;
    join_at_ = now + backoff_.After(error);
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

// --- The heartbeat thread

void GroupConsumerCore::Keep() {
  std::unique_lock lock(mutex_);
  while (true) {
    const MonotonicTime now = client_.clock().Now();
    if (places_.Release()) {  // ask again without them, at once
      EndJoin();
      join_at_ = now;
    }
    const bool wanted = !IsAway(now) && final_error_.ok() && !stop_until_;
    // JoinGroup is the heartbeat. It comes first, because a commit is always due while commits take longer than their interval.
    if (wanted && !joining_ && now >= join_at_) Join(now);
    if (MustCommit(now)) {
      CommitSome(lock);
      continue;
    }
    const bool in_vain = !final_error_.ok() || (stop_until_ && now >= *stop_until_);
    if (stop_until_ && (in_vain || !places_.HasToCommit())) break;
    if (!wanted) EndJoin();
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
  joining_since_ = std::max(now, joining_since_ + Duration(1));
  // Runs on another thread, which waits for the mutex.
  const auto done = [weak = weak_from_this(), address, sent_at = joining_since_](const Result<Bytes>& response) {
    if (const auto core = weak.lock()) core->OnJoined(address, sent_at, response);
  };
  const std::vector<Bytes> request = {Bytes(JoinRequest().SerializeAsString())};
  joining_ = client_.ConnectionTo(address)->StartCall(PathOf<v1::JoinGroupRequest>(), request, kJoinTimeout, {}, done);
  joining_->set_mode(CallMode::kRepeatable);
}

void GroupConsumerCore::EndJoin() {
  if (joining_) std::exchange(joining_, nullptr)->Cancel();
}

// The application has exceeded handling_max, so let the session expire.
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
    const Error error = client_.Call(request, &response, {.timeout = timeout});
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
    if (IsDenial(fenced_)) fenced_ = {};
    return true;
  }
  const auto partition = static_cast<int32_t>(NumberIn(error, "partition").value_or(-1));
  if (error.reason() == kMemberReplaced) {
    Fail(error);
  } else if (error.retry() == Retry::kNever && places_.OnFenced(commits, error.Metadata("topic").value_or(""), partition)) {
    fenced_ = error;
    commit_at_ = MonotonicTime();    // the others at once
    if (IsDenial(error)) EndJoin();  // the next JoinGroup tells whether the denial lasts
  } else {
    commit_error_ = error;
    commit_at_ = commit_again_at_ = client_.clock().Now() + kCommitRetryPause;
  }
  return false;
}

void GroupConsumerCore::Leave() {
  // A static member does not leave: its successor takes over the membership.
  if (!options_.instance.empty() || !final_error_.ok()) return;
  v1::LeaveGroupRequest request;
  request.set_group(options_.group);
  request.set_member(member_);
  v1::LeaveGroupResponse response;
  const Duration left = *stop_until_ - client_.clock().Now();
  const Error ignored = client_.Call(request, &response, {.timeout = std::max(left, kLeaveTimeoutMin)});  // its session ends
}

}  // namespace flotilla::client
