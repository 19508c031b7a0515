#include "tests/sim/broker/group_workers.h"

#include <algorithm>

#include "server/feature_levels.h"
#include "tests/sim/broker/batches.h"
#include "tests/sim/broker/readers.h"

namespace flotilla::sim::broker {
namespace {

constexpr char kGroup[] = "workers";
constexpr Time kTimeout = 8 * kSecond;
constexpr Time kHandling = 50 * kMillisecond;
constexpr int32_t kSessionMillis = 5000;
constexpr int32_t kRecordsAfterwards = 500;
// This many empty responses show that nothing is left. One is not enough, because a rebalance may be in progress.
constexpr int kEmptyEnough = 3;
// A member has a partition this long after the faults stop, unless there are more members than partitions.
constexpr Time kSoon = 30 * kSecond;
// After the last record of a backlog, the members have this long to commit, rebalance and leave.
constexpr Time kBacklogPauseMax = 15 * kSecond;

// Below this feature level, a coordinator with stale metadata may assign a purged topic again.
bool MayStartOver(World& world, const PartitionName& partition) {
  const metadata::Image& image = *world.moves().newest();
  const std::optional<Uuid> topic = Uuid::FromText(partition.first);
  return image.feature_level() < feature::kPurgedTopics.level && topic && !image.topics.Contains(*topic);
}

}  // namespace

// --- Both kinds

void GroupMember::Restart() {
  ++incarnation_;
  member_ = "worker-" + std::to_string(number()) + "-" + std::to_string(incarnation_);
  asking_ = false;
  empty_ = 0;
}

void GroupMember::Stop() {
  stopped_ = true;
  missing_ = "a worker of the group is at work";
}

// A fetch from the bucket returns one download, which the tiny objects and caches of a run may limit to a few records.
bool GroupMember::CatchingUp() const { return world_.swarm().tiering && world_.now() - facts_.advanced_at < kBacklogPauseMax; }

bool GroupMember::Refused(const char* call, const CallOutcome& outcome) {
  world_.Tell(place_, call, " as ", member_, ": ", outcome.ToString());
  if (outcome.broken || !outcome.error) return false;
  const v1::ErrorReason reason = outcome.error->reason();
  // The cluster stays at an older feature level.
  if (reason == v1::ERROR_REASON_COORDINATORS_MISSING || reason == v1::ERROR_REASON_UNSUPPORTED) return true;
  // No other process has this id, so a member that is replaced was considered dead.
  if (reason == v1::ERROR_REASON_MEMBER_REPLACED) {
    world_.verdict().Violated("a member with an id of its own is not replaced", member_, ": ", outcome.ToString());
  } else if (outcome.error->retry() == v1::RETRY_NEVER) {
    world_.verdict().Violated("no error stops a worker", member_, ": ", outcome.ToString());
  }
  return false;
}

void GroupMember::NoteHolder(const v1::AssignedPartition& row) {
  const PartitionName partition(row.topic().topic_id(), row.partition());
  const auto observed = facts_.holder.try_emplace({partition, row.epoch()}, member_).first;
  if (observed->second == member_) return;
  world_.verdict().Violated("a partition has one holder in an epoch", row.topic().name(), '/', row.partition(), " epoch ", row.epoch(),
                            " is with ", member_, " and with ", observed->second);
}

void GroupMember::NoteHandled(const PartitionName& partition, int64_t offset) {
  if (facts_.handled[partition].insert(offset).second) facts_.advanced_at = world_.now();
}

// --- Polling members

void GroupWorker::Restart() {
  GroupMember::Restart();
  done_.clear();
}

void GroupWorker::Work() {
  if (stopped_ && missing_.empty()) return;
  if (!stopped_ && random_.OneIn(40)) {
    world_.tally().Add("group worker died");
    Restart();
  }
  if (!stopped_ && random_.OneIn(20)) DescribeGroup(DescribeReason::kRoutine);
  if (!asking_) Poll();
  world_.events().After(About(kHandling), [this] { Work(); });
}

void GroupWorker::Poll() {
  v1::PollRequest request;
  request.set_group(kGroup);
  request.add_topics("*");
  request.set_member(member_);
  request.set_done(done_);
  request.set_session_ms(kSessionMillis);
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(1000)));
  // Few records during faults, so that many responses meet many faults. Afterwards the backlog has to drain.
  request.set_max_records(stopped_ ? kRecordsAfterwards : static_cast<int32_t>(1 + random_.Below(30)));
  asking_ = true;
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.GroupService/Poll", request.SerializeAsString(), kTimeout,
                            [this, incarnation = incarnation_](const CallOutcome& outcome) {
                              if (incarnation != incarnation_) return;
                              asking_ = false;
                              v1::PollResponse answer;
                              if (outcome.ok() && answer.ParseFromString(outcome.response)) return Take(answer, incarnation);
                              if (Refused("Poll", outcome) && stopped_) missing_.clear();
                            });
}

void GroupWorker::Take(const v1::PollResponse& answer, uint64_t incarnation) {
  const bool news = std::any_of(answer.notices().begin(), answer.notices().end(), [](const v1::PollNotice& notice) {
    return notice.kind() != v1::POLL_NOTICE_KIND_TOPIC_MISSING;  // in a cluster without topics
  });
  empty_ = answer.records().empty() && !news ? empty_ + 1 : 0;
  std::map<PartitionName, int64_t> at;
  for (const v1::PolledRecord& record : answer.records()) {
    const TopicFacts& topic = world_.ledger().topics()[record.topic()];
    const auto [before, first] = at.emplace(PartitionName(topic.id, record.partition()), record.offset());
    if (!first && record.offset() != before->second + 1) {
      world_.verdict().Violated("records of a partition come in order", topic.name, '/', record.partition(), " offset ", record.offset(),
                                " behind ", before->second);
    }
    before->second = record.offset();
  }
  // Sometimes the member dies before it commits the records.
  if (!stopped_ && !answer.records().empty() && random_.OneIn(30)) {
    world_.tally().Add("group worker died with uncommitted records");
    return Restart();
  }
  for (const v1::PolledRecord& record : answer.records()) Handle(record);
  if (incarnation == incarnation_) done_ = answer.token();
  if (!stopped_ || empty_ < kEmptyEnough) return;
  Leave(done_);
}

void GroupWorker::Handle(const v1::PolledRecord& polled) {
  const TopicFacts& topic = world_.ledger().topics()[polled.topic()];
  if (topic.id.empty()) return;  // no client learned the topic's id
  v1::Record record;
  record.ParseFromString(polled.SerializeAsString());
  const PartitionName partition(topic.id, polled.partition());
  world_.ledger().Saw(partition, polled.offset(), NumberIn(record), "Poll");
  NoteHandled(partition, polled.offset());
  world_.tally().Add(polled.lost_deliveries() == 0 ? "record handled in a group" : "record handled that others died with");
}

void GroupMember::Handle(const char* how, const std::string& topic, const PartitionName& partition,
                         const flotilla::broker::FetchedPartition& fetched, int64_t* position) {
  const int64_t from = *position;
  if (world_.ledger().topics()[topic].id == partition.first) {
    if (!TakeFetched(world_, how, partition, fetched, position)) return;
  } else {
    *position = static_cast<int64_t>(fetched.next_offset.value());  // no client knows this topic or its records
  }
  for (int64_t offset = from; offset < *position; ++offset) NoteHandled(partition, offset);
}

// --- Self-fetching members

void GroupReader::Restart() {
  GroupMember::Restart();
  reads_.clear();
  fetching_ = false;
  committing_ = false;
}

void GroupReader::Work() {
  if (stopped_ && missing_.empty()) return;
  if (!stopped_ && random_.OneIn(60)) {
    world_.tally().Add(reads_.empty() ? "group reader died" : "group reader died with partitions");
    Restart();
  }
  const bool done = std::all_of(reads_.begin(), reads_.end(), [](const auto& entry) {
    const Reading& reading = entry.second;
    return reading.at_end && reading.position == reading.committed;
  });
  const bool leaves = stopped_ && done && empty_ >= kEmptyEnough && !asking_ && !fetching_ && !committing_;
  if (leaves) {
    asking_ = true;  // until it has checked the group after leaving
    reads_.clear();
    Leave("");
  }
  if (!fetching_ && !leaves) Fetch();
  if (!committing_ && (stopped_ || random_.OneIn(2))) Commit();
  if (!asking_) Join();
  world_.events().After(About(kHandling), [this] { Work(); });
}

void GroupReader::Join() {
  v1::JoinGroupRequest request;
  request.set_group(kGroup);
  request.add_topics("*");
  request.set_member(member_);
  request.set_session_ms(kSessionMillis);
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(1000)));
  for (const auto& [partition, reading] : reads_) {
    v1::HeldPartition& held = *request.add_held();
    held.mutable_topic()->set_topic_id(partition.first);
    held.set_partition(partition.second);
    held.set_epoch(reading.epoch);
  }
  asking_ = true;
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.GroupService/JoinGroup", request.SerializeAsString(), kTimeout,
                            [this, incarnation = incarnation_, known = facts_.observed](const CallOutcome& outcome) {
                              if (incarnation != incarnation_) return;
                              asking_ = false;
                              v1::JoinGroupResponse answer;
                              if (outcome.ok() && answer.ParseFromString(outcome.response)) return Take(answer, known);
                              if (Refused("JoinGroup", outcome) && stopped_) missing_.clear();
                            });
}

// `known`: the state when the request was sent.
void GroupReader::Take(const v1::JoinGroupResponse& answer, const GroupFacts::Observed& known) {
  world_.tally().Add("group joined by a reader");
  std::map<PartitionName, Reading> reads;
  bool news = false;
  for (const v1::AssignedPartition& row : answer.partitions()) {
    const PartitionName partition(row.topic().topic_id(), row.partition());
    NoteHolder(row);
    const auto epoch = known.epoch.find(partition);
    if (epoch != known.epoch.end() && row.epoch() < epoch->second) {
      world_.verdict().Violated("no epoch goes back", row.topic().name(), '/', row.partition(), " has epoch ", row.epoch(), ", and had ",
                                epoch->second);
    }
    const auto earlier = known.offset.find(partition);
    if (earlier != known.offset.end() && row.offset() < earlier->second && !MayStartOver(world_, partition)) {
      world_.verdict().Violated("no committed offset goes back", row.topic().name(), '/', row.partition(), " is at ", row.offset(),
                                ", and was at ", earlier->second);
    }
    int64_t& newest = facts_.observed.epoch[partition];
    newest = std::max(newest, row.epoch());
    int64_t& furthest = facts_.observed.offset[partition];
    furthest = std::max(furthest, row.offset());
    const auto before = reads_.find(partition);
    const bool same = before != reads_.end() && before->second.epoch == row.epoch();
    if (!same && row.revoked()) continue;  // the member has released it meanwhile
    news |= !same || row.revoked();
    Reading& reading = reads[partition];
    reading = same ? before->second : Reading{.epoch = row.epoch(), .position = row.offset(), .committed = row.offset()};
    reading.topic = row.topic().name();
    reading.revoked = row.revoked();
    if (row.revoked()) world_.tally().Add("partition revoked from a reader");
  }
  news |= reads.size() != reads_.size();
  reads_ = std::move(reads);
  empty_ = news ? 0 : empty_ + 1;
  if (!reads_.empty() || !stopped_) nothing_since_ = 0;
  if (!stopped_ || !reads_.empty()) return;
  if (nothing_since_ == 0) nothing_since_ = world_.now();
  if (world_.now() - nothing_since_ <= kSoon) return;
  nothing_since_ = 0;
  DescribeGroup(DescribeReason::kStarving);
}

void GroupReader::Fetch() {
  v1::FetchRequest request;
  std::vector<std::pair<PartitionName, Reading>> asked;
  for (const auto& [partition, reading] : reads_) {
    if (reading.revoked) continue;
    v1::FetchPartition& wanted = *request.add_partitions();
    wanted.mutable_topic()->set_topic_id(partition.first);
    wanted.set_partition(partition.second);
    wanted.mutable_start()->set_offset(reading.position);
    asked.emplace_back(partition, reading);
  }
  if (asked.empty()) return;
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(500)));
  fetching_ = true;
  world_.connections().Fetch(place_, AnyMachine(), request, 3 * kSecond,
                             [this, incarnation = incarnation_, asked](const FetchOutcome& outcome) {
                               if (incarnation != incarnation_) return;
                               fetching_ = false;
                               if (outcome.broken || outcome.error) return;
                               // Sometimes the member dies before it commits the records.
                               if (!stopped_ && random_.OneIn(60)) return Restart();
                               for (size_t i = 0; i < asked.size() && i < outcome.answer.partitions.size(); ++i) {
                                 const auto now = reads_.find(asked[i].first);
                                 // The member skips partitions that it has lost, or that were assigned again meanwhile.
                                 if (now != reads_.end() && now->second.epoch == asked[i].second.epoch)
                                   TakeFetched(asked[i].first, outcome.answer.partitions[i]);
                               }
                             });
}

void GroupReader::TakeFetched(const PartitionName& partition, const flotilla::broker::FetchedPartition& fetched) {
  Reading& reading = reads_.at(partition);
  reading.at_end = fetched.status.ok() && fetched.caught_up;
  const auto start = static_cast<int64_t>(fetched.log_start_offset.value());
  if (fetched.status.reason() == Reason::kOffsetOutOfRange && reading.position < start) {
    reading.position = start;  // the earlier records were trimmed
    return;
  }
  if (!fetched.status.ok()) return;
  const int64_t from = reading.position;
  Handle("Fetch of a group", reading.topic, partition, fetched, &reading.position);
  if (reading.position != from) {
    empty_ = 0;
    world_.tally().Add("record handled by a group's reader", static_cast<uint64_t>(reading.position - from));
  }
}

void GroupReader::Commit() {
  v1::CommitOffsetsRequest request;
  request.set_group(kGroup);
  request.set_member(member_);
  std::map<PartitionName, Reading> committed;
  for (auto at = reads_.begin(); at != reads_.end();) {
    const auto& [partition, reading] = *at;
    if (reading.position == reading.committed) {
      // With everything committed, the member releases its revoked partitions. It ignores their fetches in flight.
      at = reading.revoked ? reads_.erase(at) : std::next(at);
      continue;
    }
    v1::GroupOffset& commit = *request.add_offsets();
    commit.mutable_topic()->set_topic_id(partition.first);
    commit.set_partition(partition.second);
    commit.set_offset(reading.position);
    commit.set_epoch(reading.epoch);
    committed.insert(*at++);
  }
  if (committed.empty()) return;
  committing_ = true;
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.GroupService/CommitOffsets", request.SerializeAsString(), kTimeout,
                            [this, incarnation = incarnation_, committed](const CallOutcome& outcome) {
                              if (incarnation != incarnation_) return;
                              committing_ = false;
                              const v1::ErrorReason reason = outcome.error ? outcome.error->reason() : v1::ERROR_REASON_UNSPECIFIED;
                              if (reason == v1::ERROR_REASON_FENCED) return world_.tally().Add("commit of a reader fenced");
                              if (reason == v1::ERROR_REASON_TOPIC_NOT_FOUND) return;  // the next response reports it
                              if (!outcome.ok()) return (void)Refused("CommitOffsets", outcome);
                              world_.tally().Add("offsets committed by a reader");
                              for (const auto& [partition, reading] : committed) {
                                const auto now = reads_.find(partition);
                                if (now != reads_.end() && now->second.epoch == reading.epoch) now->second.committed = reading.position;
                                int64_t& furthest = facts_.observed.offset[partition];
                                furthest = std::max(furthest, reading.position);
                              }
                            });
}

// --- Streaming members

void GroupStreamer::Restart() {
  GroupMember::Restart();
  Close();
}

void GroupStreamer::Close() {
  reads_.clear();
  // The member may have left although its stream ended without the answer, and then its id is refused.
  if (std::exchange(leaving_, false)) GroupMember::Restart();
  quiet_since_ = 0;
  if (stream_ != 0) world_.connections().Close(std::exchange(stream_, 0));
}

void GroupStreamer::Open() {
  v1::ConsumeRequest first;
  v1::ConsumeStart& start = *first.mutable_start();
  start.set_group(kGroup);
  start.add_topics("*");
  start.set_member(member_);
  start.set_session_ms(kSessionMillis);
  sent_at_ = quiet_since_ = world_.now();
  stream_ = world_.connections().Consume(place_, AnyMachine(), first, *this);
}

void GroupStreamer::Work() {
  if (stopped_ && missing_.empty()) return;
  if (!stopped_ && random_.OneIn(80)) {
    world_.tally().Add("group streamer died");
    Restart();
  } else if (!stopped_ && random_.OneIn(80)) {
    world_.tally().Add("group streamer goes on through another machine");
    Close();
  }
  if (!asking_) {
    if (stream_ == 0) {
      Open();
    } else if (world_.now() - quiet_since_ > 20 * kSecond) {
      Close();  // the stream is abandoned without a heartbeat
    } else {
      SendUpdate();
    }
  }
  world_.events().After(About(kHandling), [this] { Work(); });
}

void GroupStreamer::SendUpdate() {
  if (leaving_) return;  // a commit would be refused
  v1::ConsumeRequest said;
  bool done = !reads_.empty() || empty_ >= kEmptyEnough;
  for (auto at = reads_.begin(); at != reads_.end();) {
    auto& [partition, reading] = *at;
    v1::GroupOffset commit;
    commit.mutable_topic()->set_topic_id(partition.first);
    commit.set_partition(partition.second);
    commit.set_epoch(reading.epoch);
    commit.set_offset(reading.position);
    done &= reading.at_end && !reading.revoked;
    if (reading.position != reading.committed) *said.add_commits() = commit;
    reading.committed = reading.position;
    if (!reading.revoked) {
      ++at;
      continue;
    }
    v1::HeldPartition& held = *said.add_released();
    *held.mutable_topic() = commit.topic();
    held.set_partition(commit.partition());
    held.set_epoch(commit.epoch());
    at = reads_.erase(at);
  }
  // Records may be in flight, so the member leaves only after a quiet period.
  said.set_leave(stopped_ && done && world_.now() - quiet_since_ > 2 * kSecond);
  leaving_ = said.leave();
  if (said.ByteSizeLong() == 0 && world_.now() - sent_at_ < kSecond) return;
  sent_at_ = world_.now();
  world_.connections().Say(stream_, said);
}

Time GroupStreamer::OnEvent(uint64_t stream, flotilla::broker::ConsumeEvent event) {
  if (stream != stream_) return 1;
  if (const auto* fetched = std::get_if<flotilla::broker::FetchedPartition>(&event)) {
    TakeRecords(*fetched);
    return random_.OneIn(10) ? About(kSecond) : 1;
  }
  Take(std::get<v1::ConsumeResponse>(event));
  return 1;
}

void GroupStreamer::TakeRecords(const flotilla::broker::FetchedPartition& fetched) {
  quiet_since_ = world_.now();
  const PartitionName partition(fetched.topic.topic_id(), fetched.partition);
  const auto found = reads_.find(partition);
  if (found == reads_.end() || found->second.revoked) {
    return world_.verdict().Violated("records come of what a member has", member_, " gets some of ", fetched.topic.name(), '/',
                                     fetched.partition);
  }
  Reading& reading = found->second;
  reading.at_end = false;
  const int64_t from = reading.position;
  Handle("Consume", reading.topic, partition, fetched, &reading.position);
  world_.tally().Add("record handled on a stream", static_cast<uint64_t>(reading.position - from));
}

void GroupStreamer::Take(const v1::ConsumeResponse& event) {
  if (event.has_heartbeat()) {
    ++empty_;
    return;
  }
  quiet_since_ = world_.now();
  world_.Tell(place_, "hears on its stream: ", event.ShortDebugString());
  if (event.has_assigned()) {
    const v1::AssignedPartition& row = event.assigned();
    NoteHolder(row);
    world_.tally().Add("partition assigned on a stream");
    reads_[{row.topic().topic_id(), row.partition()}] = {
        .topic = row.topic().name(), .epoch = row.epoch(), .position = row.offset(), .committed = row.offset()};
  }
  for (const v1::AssignedPartition* row : {event.has_revoked() ? &event.revoked() : nullptr, event.has_lost() ? &event.lost() : nullptr}) {
    if (row == nullptr) continue;
    const auto found = reads_.find({row->topic().topic_id(), row->partition()});
    if (found == reads_.end()) continue;
    found->second.revoked = true;
    if (event.has_lost()) reads_.erase(found);
  }
  if (event.has_committed()) {
    world_.tally().Add(event.committed().has_error() ? "commit on a stream fenced" : "offsets committed on a stream");
    for (const v1::GroupOffset& commit : event.committed().offsets()) {
      int64_t& furthest = facts_.observed.offset[{commit.topic().topic_id(), commit.partition()}];
      furthest = std::max(furthest, commit.offset());
    }
  }
  if (event.has_caught_up()) {
    const auto found = reads_.find({event.caught_up().topic().topic_id(), event.caught_up().partition()});
    if (found != reads_.end()) found->second.at_end = true;
  }
  if (event.has_notice() && event.notice().kind() == v1::POLL_NOTICE_KIND_TRIMMED) {
    for (auto& [partition, reading] : reads_) {
      if (reading.topic == event.notice().topic() && partition.second == event.notice().partition()) {
        reading.position = event.notice().next_offset();
      }
    }
  }
}

void GroupStreamer::OnEnd(uint64_t stream, const std::optional<v1::Error>& error) {
  if (stream != stream_) return;
  const bool left = !error && std::exchange(leaving_, false);
  stream_ = 0;
  Close();
  if (left) {
    asking_ = true;
    return DescribeGroup(DescribeReason::kLast);
  }
  CallOutcome outcome;
  outcome.error = error;
  if (Refused("Consume", outcome) && stopped_) missing_.clear();
}

void GroupStreamer::OnBroken(uint64_t stream) {
  if (stream != stream_) return;
  stream_ = 0;
  Close();
}

// --- The end

void GroupMember::Leave(const std::string& done) {
  world_.Tell(place_, "leaves the group as ", member_);
  v1::LeaveGroupRequest request;
  request.set_group(kGroup);
  request.set_member(member_);
  request.set_done(done);
  asking_ = true;
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.GroupService/LeaveGroup", request.SerializeAsString(), kTimeout,
                            [this, done](const CallOutcome& outcome) {
                              if (!outcome.ok()) return Leave(done);
                              DescribeGroup(DescribeReason::kLast);
                            });
}

void GroupMember::DescribeGroup(DescribeReason why) {
  const bool last = why == DescribeReason::kLast;
  v1::GetGroupRequest request;
  request.set_group(kGroup);
  request.set_with_lag(last);
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.GroupService/GetGroup", request.SerializeAsString(), kTimeout,
                            [this, why, last, known = facts_.observed.offset](const CallOutcome& outcome) {
                              v1::GetGroupResponse group;
                              const bool there = outcome.ok() && group.ParseFromString(outcome.response);
                              if (there) CheckOffsets(group, known);
                              if (there && why == DescribeReason::kStarving) CheckBalance(group);
                              if (!last) return;
                              world_.Tell(place_, "has left the group and looks at it: ", outcome.ToString());
                              const bool done =
                                  there && std::all_of(group.partitions().begin(), group.partitions().end(),
                                                       [](const auto& row) { return row.has_lag_records() && row.lag_records() == 0; });
                              // Where there was never a topic, nothing is left of the group.
                              const bool nothing = outcome.error && outcome.error->reason() == v1::ERROR_REASON_CONSUMER_GROUP_NOT_FOUND;
                              if (done || nothing) return missing_.clear();
                              for (const auto& row : group.partitions()) {
                                if (row.has_lag_records() && row.lag_records() == 0) continue;
                                world_.Tell(place_, "something waits for the group in ", row.topic().name(), '/', row.partition(), " from ",
                                            row.has_offset() ? row.offset() : -1, ": ", row.has_lag_records() ? row.lag_records() : -1,
                                            " records, with ", row.member());
                              }
                              Restart();
                            });
}

void GroupMember::CheckBalance(const v1::GetGroupResponse& group) {
  if (group.partitions_size() < group.members_size()) return;
  for (const v1::GroupMember& row : group.members()) {
    if (row.member() != member_ || row.partitions() != 0) continue;
    world_.verdict().Violated("everybody owns something soon after things are calm", member_, " has none of ", group.partitions_size(),
                              " partitions, for ", group.members_size(), " members");
  }
}

void GroupMember::CheckOffsets(const v1::GetGroupResponse& group, const std::map<PartitionName, int64_t>& known) {
  for (const v1::GroupPartition& row : group.partitions()) {
    if (!row.has_offset()) continue;
    const PartitionName partition(row.topic().topic_id(), row.partition());
    const auto before = known.find(partition);
    if (before != known.end() && row.offset() < before->second && !MayStartOver(world_, partition)) {
      world_.verdict().Violated("no committed offset goes back", row.topic().name(), '/', row.partition(), " is at ", row.offset(),
                                ", and was at ", before->second);
    }
    int64_t& highest = facts_.observed.offset[partition];
    highest = std::max(highest, row.offset());
    // Trimmed records need not be processed, nor lost records that were written without a majority.
    for (const auto& [offset, record] : world_.ledger().Known(partition)) {
      if (offset >= row.offset()) break;
      if (offset < world_.ledger().trim_asked(partition) || facts_.handled[partition].contains(offset)) continue;
      world_.verdict().Violated("nothing is committed that nobody handled", row.topic().name(), '/', row.partition(), " offset ", offset,
                                " (record ", record, "); the group is at ", row.offset());
    }
  }
}

}  // namespace flotilla::sim::broker
