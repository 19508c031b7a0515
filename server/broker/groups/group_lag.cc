#include "server/broker/groups/group_lag.h"

#include <utility>

#include "server/broker/groups/group_rules.h"

namespace flotilla::broker {
namespace {

// Shorter than the time between two scrapes, which is 15 s by default.
constexpr Duration kLookInterval = std::chrono::seconds(10);
// While there is no group: the first one is seen soon.
constexpr Duration kIdleInterval = std::chrono::seconds(1);
constexpr Duration kTimeout = std::chrono::seconds(1);
// So many questions in one tick: a look at many partitions keeps nobody waiting.
constexpr size_t kQuestionsPerTick = 20;
// The ends, the ages, and once more the ages where a trim came between.
constexpr int kRoundsMax = 3;

}  // namespace

Status CheckHasLeader(const MemberContext& member, const groups::PartitionId& partition) {
  const metadata::PartitionKey key{.topic = partition.topic, .partition = partition.partition};
  const Result<GroupId> group = GroupOf(member.image(), key);
  if (!group.ok()) return group.status();
  const Leader leader = member.leaders.Of(*group);
  return leader.node.value() != 0 ? Status() : LeaderIsElsewhere(member.image(), key, leader);
}

void GroupLagWatch::Tick() {
  if (!questions_.empty()) return AskSome();
  if (!waiting_.empty()) return;
  if (rounds_ == 0) {
    if (look_at_ <= member_.time.now()) Look();
    return;
  }
  if (rounds_ < kRoundsMax) questions_ = AgesWanted();
  ++rounds_;
  if (!questions_.empty()) return AskSome();
  Publish();
  rounds_ = 0;
}

void GroupLagWatch::Look() {
  rounds_ = 1;
  places_.clear();
  left_out_ = 0;
  std::vector<Coordinator*> keepers;
  look_at_ = member_.time.In(kLookInterval);
  bool loading = false;
  const metadata::Topic* topic = coordinators_.topic();
  for (uint32_t i = 0; topic != nullptr && i < topic->partitions.size(); ++i) {
    const GroupId group = topic->partitions[i]->group;
    const partition::Partition* here = member_.replicas.Find(group);
    if (here == nullptr || !here->MayServe().ok()) continue;
    Coordinator& keeper = coordinators_.KeeperOf(group);
    if (keeper.current()) {
      keepers.push_back(&keeper);
    } else {
      loading = true;
      keeper.WhenReady([this](const Status& status) {
        if (status.ok()) look_at_ = 0;
      });
    }
  }
  for (const bool with_members : {true, false}) {
    for (Coordinator* keeper : keepers) AddPlaces(*keeper, with_members);
  }
  if (places_.empty() && !loading) look_at_ = member_.time.In(kIdleInterval);
  ForgetWhatNobodyReads();
  for (const auto& [partition, seen] : seen_) questions_.push_back({.partition = partition, .record = {}});
}

void GroupLagWatch::AddPlaces(Coordinator& keeper, bool with_members) {
  for (const auto& [name, group] : keeper.groups().groups()) {
    if (group->members().empty() == with_members) continue;
    if (places_.size() >= kGroupLagsMax) {
      left_out_ += group->partitions().size();
      continue;
    }
    for (const auto& [id, partition] : group->partitions()) {
      // One without a place gets it with the next call of the member that has the partition.
      if (!partition.next || TopicInUse(member_.image(), id.topic) == nullptr) continue;
      if (places_.size() >= kGroupLagsMax) {
        ++left_out_;
        continue;
      }
      places_.push_back({.group = name, .partition = id, .next = *partition.next, .committed_at_ms = partition.committed_at_ms});
    }
  }
}

void GroupLagWatch::ForgetWhatNobodyReads() {
  std::map<groups::PartitionId, Seen> kept;
  for (const Place& place : places_) {
    Seen& seen = kept[place.partition];
    const auto before = seen_.find(place.partition);
    if (before == seen_.end()) continue;
    seen.known = before->second.known;
    seen.log_start = before->second.log_start;
    seen.end = before->second.end;
    const std::optional<Offset> next = seen.NextOf(place.next);
    const auto age = next ? before->second.appended_at_ms.find(*next) : before->second.appended_at_ms.end();
    if (age != before->second.appended_at_ms.end()) seen.appended_at_ms.insert(*age);
  }
  seen_ = std::move(kept);
}

std::vector<GroupLagWatch::Question> GroupLagWatch::AgesWanted() const {
  std::map<std::pair<groups::PartitionId, Offset>, Question> wanted;  // groups may stand at the same record
  for (const Place& place : places_) {
    const Seen& seen = seen_.at(place.partition);
    const std::optional<Offset> next = seen.NextOf(place.next);
    if (next && !seen.appended_at_ms.contains(*next)) wanted[{place.partition, *next}] = {.partition = place.partition, .record = next};
  }
  std::vector<Question> questions;
  questions.reserve(wanted.size());
  for (const auto& [record, question] : wanted) questions.push_back(question);
  return questions;
}

void GroupLagWatch::AskSome() {
  const Caller self{.principal = "", .address = "", .deadline = member_.time.clock().Now() + kTimeout};
  for (size_t i = 0; i < kQuestionsPerTick && !questions_.empty(); ++i) {
    const Question question = questions_.back();
    questions_.pop_back();
    if (!CheckHasLeader(member_, question.partition).ok()) continue;
    const uint64_t token = next_token_++;
    waiting_.emplace(token, question);
    ReadCall call{.partition = {.topic = question.partition.topic, .partition = question.partition.partition},
                  .start = partition::Latest{},
                  .max_bytes = 1,
                  .deadline = member_.time.In(kTimeout)};
    if (question.record) {
      call.start = *question.record;
      member_.reads.Fetch(call, self, token, *this);
    } else {
      member_.reads.Locate(call, self, token, *this);
    }
  }
}

void GroupLagWatch::OnRead(uint64_t token, ReadAnswer answer) {
  const auto at = waiting_.find(token);
  if (at == waiting_.end()) return;
  const Question question = at->second;
  waiting_.erase(at);
  const bool trimmed = answer.status.reason() == Reason::kOffsetOutOfRange;
  if (!answer.status.ok() && !trimmed) return;
  Seen& seen = seen_.at(question.partition);
  const partition::FetchResult& read = answer.result;
  // A shorter log has other records at these offsets.
  if (read.high_watermark < seen.end) seen.appended_at_ms.clear();
  seen.known = true;
  seen.log_start = read.log_start_offset;
  seen.end = read.high_watermark;
  if (question.record && !read.batches.empty()) seen.appended_at_ms[*question.record] = read.batches.front().header.append_timestamp_ms;
}

void GroupLagWatch::Publish() {
  const int64_t now_ms = member_.time.clock().WallMillis();
  auto lags = std::make_shared<GroupLags>();
  lags->left_out = left_out_;
  for (const Place& place : places_) {
    const Seen& seen = seen_.at(place.partition);
    const metadata::Topic* topic = TopicInUse(member_.image(), place.partition.topic);
    if (!seen.known || topic == nullptr) continue;
    GroupLag& lag = lags->places.emplace_back();
    lag.group = place.group;
    lag.topic = topic->name;
    lag.partition = place.partition.partition;
    lag.records = RecordsWaiting(place.next, seen.log_start, seen.end);
    const std::optional<Offset> next = seen.NextOf(place.next);
    if (!next) {
      lag.waiting_ms = lag.standing_ms = 0;
    } else if (const auto appended = seen.appended_at_ms.find(*next); appended != seen.appended_at_ms.end()) {
      lag.waiting_ms = std::max<int64_t>(0, now_ms - appended->second);
      lag.standing_ms = std::max<int64_t>(0, now_ms - std::max(appended->second, place.committed_at_ms));
    }
  }
  lags_ = std::move(lags);
}

}  // namespace flotilla::broker
