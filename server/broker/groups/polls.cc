#include "server/broker/groups/polls.h"

#include <glog/logging.h>

#include <algorithm>
#include <optional>
#include <utility>

#include "server/broker/coordinators/subscriptions.h"
#include "server/broker/groups/group_access.h"
#include "server/broker/groups/group_rules.h"
#include "server/broker/limits.h"
#include "server/coordinator/groups/limits.h"
#include "server/partition/codec.h"

namespace flotilla::broker {
namespace {

using groups::HeldPartition;
using groups::PartitionId;

constexpr int32_t kRecordsDefault = 100;
constexpr int32_t kRecordsMax = 10'000;
// The default receive limit of a gRPC stub, and the part of a response that is reserved for its token and notices.
constexpr size_t kReceiveBytesDefault = 4 * flotilla::limits::kMiB;
constexpr size_t kReceiveBytesMin = 64 * flotilla::limits::kKiB;
constexpr size_t kBytesBesideRecords = 32 * flotilla::limits::kKiB;
// The size limit of a response, unless the client asks for more. A response is built in memory and may pass through another node.
constexpr size_t kAnswerBytesMax = 3 * flotilla::limits::kMiB;
// What a transactional member makes of a response must fit into one Commit of 8 MiB. The limit of the fetch does not ensure that, because
// it counts compressed bytes.
constexpr size_t kTransactionalAnswerBytesMax = flotilla::limits::kMiB;
// An empty response after an error is delayed this long, so that a member does not poll in a tight loop.
constexpr Duration kAfterError = std::chrono::milliseconds(500);
// A record that is too large for its member is not fetched again for this long. After that it may have been trimmed.
constexpr Duration kNotReceivableFor = std::chrono::seconds(5);
// The backlog estimates are cleared at this interval, to drop those of deleted partitions. That costs each member one full fetch.
constexpr Duration kBacklogsKept = std::chrono::minutes(10);

size_t RecordsWanted(const v1::PollRequest& request) {
  return static_cast<size_t>(request.max_records() == 0 ? kRecordsDefault : std::min(request.max_records(), kRecordsMax));
}

size_t AnswerBytes(const v1::PollRequest& request) {
  const auto asked = static_cast<size_t>(std::max(request.receive_bytes_max(), 0));
  const size_t receives = asked == 0 ? kReceiveBytesDefault : std::max(asked, kReceiveBytesMin);
  return std::min(receives - kBytesBesideRecords, asked > kReceiveBytesDefault ? asked - kBytesBesideRecords : kAnswerBytesMax);
}

}  // namespace

// The records of a response. A worker thread builds them from its own copy of the fetched batches.
struct Polls::Composed {
  std::string records;
  size_t count = 0;
  std::map<PartitionId, Offset> next;  // of the partitions that contributed records
  std::optional<std::pair<PartitionId, PolledRecords::TooLarge>> too_large;
};

Polls::Polls(const MemberContext& member, raft::Executor& workers, CoordinatorRegistry& coordinators, OffsetResolver& resolver)
    : member_(member),
      workers_(workers),
      coordinators_(coordinators),
      resolver_(resolver),
      fetches_({.executor = member.executor, .time = member.time, .metadata = member.metadata, .reads = member.reads}, totals_) {}

// --- Membership and commit

void Polls::Begin(const PollCall& call) {
  if (Status status = CheckPoll(call.request()); !status.ok()) return call.Fail(status);
  coordinators_.WhenReady(call, coordinators_.GroupFor(call.request().group()), std::bind_front(&Polls::Serve, this, call, false));
}

groups::PollCall Polls::CallOf(PendingCall call, const v1::PollRequest& request, const groups::PollToken& done) const {
  groups::PollCall poll{.from = MemberCallOf(request, call.caller()), .done = done, .skip = {}, .transactional = request.transactional()};
  if (request.has_skip()) {
    const metadata::Topic* topic = member_.image().FindTopic(metadata::kDefaultNamespace, request.skip().topic());
    if (topic != nullptr) {
      poll.skip = {.partition = {.topic = topic->id, .partition = static_cast<uint32_t>(request.skip().partition())},
                   .offset = Offset{static_cast<uint64_t>(request.skip().offset())}};
    }
  }
  return poll;
}

void Polls::Serve(const PollCall& call, bool synced, Coordinator& coordinator) {
  const v1::PollRequest& request = call.request();
  const Caller* caller = call.caller();
  const Result<groups::PollToken> done = groups::DecodePollToken(request.done());
  if (!done.ok()) return call.Fail(done.status());
  for (const auto& [partition, offset] : done->offsets) {
    if (Status status = AuthorizePartition(member_.image(), member_.authorizer, caller->principal, partition); !status.ok())
      return call.Fail(status);
  }
  const SubscriptionMatch asked = MatchSubscription(member_.image(), request.topics());
  if (asked.missing && !synced) {
    // The topic may just have been created through another node.
    return member_.board.SyncMetadata([this, call, group = coordinator.group()](const Status&) {
      coordinators_.WhenReady(call, group, std::bind_front(&Polls::Serve, this, call, true));
    });
  }
  if (asked.nothing_there && request.done().empty()) return call.Fail(NoSuchTopic(*asked.missing));
  const Caller client = *caller;
  groups::Group& group = coordinator.groups().Make(request.group());
  const groups::Now now = coordinator.now();
  group.SetClusterView(ViewOf(member_.metadata));
  if (Status status = FollowSubscription(member_.image(), request.topics(), &group, now); !status.ok()) return call.Fail(status);
  Result<groups::PollGrant> grant = group.Poll(CallOf(call, request, *done), now);
  coordinator.WriteSoon();  // the write runs while the partitions are fetched
  if (!grant.ok()) return call.Fail(grant.status());

  const raft::Tick until = coordinators_.WaitUntil(call, WaitOf(request));
  Poll& poll = polls_.Park(call, {.coordinator = coordinator.group(), .subject = request.group(), .until = until},
                           {.request = call.shared_request(), .caller = client, .grant = *std::move(grant)});
  poll.caller.group = request.group();
  poll.caller.require_leader = false;  // it applied to the coordinator only
  if (asked.missing) AddMissing(*asked.missing, poll.response.mutable_notices());
  EndOthersOf(call, poll);
  resolver_.FollowRecoveries(poll.grant.partitions, &group, now, poll.response.mutable_notices());
  coordinators_.NoteChange(coordinator.group(), request.group());
  if (const Poll* parked = polls_.Find(call)) ResolveOffsets(call, *parked);
}

void Polls::ResolveOffsets(PendingCall call, const Poll& poll) {
  const OffsetResolver::Search search{.coordinator = poll.coordinator,
                                      .group = poll.request->group(),
                                      .start = poll.request->start(),
                                      .caller = poll.caller,
                                      .deadline = std::max(poll.until, member_.time.In(kAfterError))};
  resolver_.Find(search, poll.grant.partitions, [this, call] {
    if (const Poll* found = polls_.Find(call); found != nullptr && found->stage == Stage::kResolvingOffsets) Read(call);
  });
}

// A member has at most one pending poll.
void Polls::EndOthersOf(PendingCall call, const Poll& poll) {
  for (const PendingCall other : polls_.On(poll.coordinator, poll.subject)) {
    const Poll& waiting = polls_.at(other);
    if (other != call && waiting.stage != Stage::kEnding && waiting.request->member() == poll.request->member()) End(other);
  }
}

v1::PollNotice& Polls::Notice(Poll* poll, v1::PollNoticeKind kind, const PartitionId& partition) {
  return AddNotice(member_.image(), kind, partition, poll->response.mutable_notices());
}

void Polls::ReportNotReceivable(Poll* poll, const PartitionId& partition, const PolledRecords::TooLarge& record) {
  v1::PollNotice& notice = Notice(poll, v1::POLL_NOTICE_KIND_NOT_RECEIVABLE, partition);
  notice.set_offset(static_cast<int64_t>(record.offset.value()));
  notice.set_next_offset(static_cast<int64_t>(record.offset.value()));
  notice.set_message("the record has " + std::to_string(record.bytes) +
                     " bytes, more than fit into a response to this client; raise receive_bytes_max and the stub's limit, or skip it "
                     "with the field skip");
}

groups::Group* Polls::GroupOf(const Poll& poll) {
  Coordinator& coordinator = coordinators_.CoordinatorOf(poll.coordinator);
  return coordinator.ready() ? coordinator.groups().Find(poll.request->group()) : nullptr;
}

// --- Reading

void Polls::Read(PendingCall call) {
  Poll& poll = polls_.at(call);
  groups::Group* group = GroupOf(poll);
  if (group == nullptr) return End(call);
  // The notice of a missing topic does not end the wait.
  const bool news = std::any_of(poll.response.notices().begin(), poll.response.notices().end(),
                                [](const v1::PollNotice& notice) { return notice.kind() != v1::POLL_NOTICE_KIND_TOPIC_MISSING; });
  if (news || group->NeedsRebalance(poll.request->member())) poll.until = 0;
  std::vector<PollRead>& reads = poll.reads;
  if (!poll.request->paused()) reads = ReadsOf(&poll, *group);
  if (reads.empty()) {
    poll.stage = Stage::kWaiting;
    if (poll.until <= member_.time.now()) End(call);
    return;
  }
  poll.stage = Stage::kReading;
  // Each response starts with a different partition, so that a busy partition starves no other.
  std::rotate(reads.begin(), reads.begin() + static_cast<ptrdiff_t>(poll.grant.token.number % reads.size()), reads.end());
  if (reads.size() > limits::kRequestItemsMax) {
    reads.resize(limits::kRequestItemsMax);
    poll.until = std::min(poll.until, member_.time.In(kAfterError));  // the next poll reads the other partitions
  }
  // Suspected poison records alternate with other records, which changes the order in which the response is filled. A skip needs the
  // first record of its partition.
  const bool suspected_poison = std::any_of(poll.grant.partitions.begin(), poll.grant.partitions.end(),
                                            [](const HeldPartition& held) { return held.suspected_poison; });
  if (!suspected_poison && !poll.request->has_skip()) poll.narrow = backlogs_.Narrow(reads, RecordsWanted(*poll.request));
  if (poll.narrow.empty()) return FetchAll(call);
  poll.narrow_until = member_.time.In(limits::kFetchGatherMax);
  Fetch(call, poll.narrow, Duration::zero());
}

// The grant may be outdated: a start offset was resolved, or the offsets were reset.
std::vector<PollRead> Polls::ReadsOf(Poll* poll, const groups::Group& group) {
  std::vector<PollRead> reads;
  const MonotonicTime now = member_.time.clock().Now();
  for (const HeldPartition& held : poll->grant.partitions) {
    const auto at = group.partitions().find(held.id);
    if (at == group.partitions().end() || TopicInUse(member_.image(), held.id.topic) == nullptr) continue;
    const groups::Group::Partition& state = at->second;
    if (group.HasPendingOffset(held.id)) {
      poll->held_back.push_back(held.id);
      continue;
    }
    // A marker came after the grant. The next poll resolves the start offset or the unsafe recovery that had to wait for it.
    if (held.has_pending_offset) {
      poll->until = 0;
      continue;
    }
    if (!state.next || state.mark != held.mark) continue;
    if (state.not_receivable_bytes > AnswerBytes(*poll->request) && now - state.not_receivable_at < kNotReceivableFor) {
      ReportNotReceivable(poll, held.id, {.offset = *state.next, .bytes = state.not_receivable_bytes});
      continue;
    }
    reads.push_back({.partition = held.id, .next = *state.next, .since_ms = state.read_since_ms});
  }
  return reads;
}

void Polls::FetchAll(PendingCall call) {
  Poll& poll = polls_.at(call);
  poll.narrow.clear();
  Fetch(call, poll.reads, member_.time.Until(poll.until));
}

void Polls::Fetch(PendingCall call, const std::vector<PollRead>& reads, Duration wait) {
  v1::FetchRequest request;
  request.set_max_wait_ms(static_cast<int32_t>(wait / std::chrono::milliseconds(1)));
  for (const PollRead& read : reads) {
    v1::FetchPartition& wanted = *request.add_partitions();
    wanted.mutable_topic()->set_topic_id(read.partition.topic.ToString());
    wanted.set_partition(static_cast<int32_t>(read.partition.partition));
    wanted.mutable_start()->set_offset(static_cast<int64_t>(read.next.value()));
    wanted.set_max_bytes(static_cast<int32_t>(read.bytes_max));
    wanted.set_read_since_ms(read.since_ms);
  }
  Poll& poll = polls_.at(call);
  poll.fetch = next_fetch_++;
  fetches_.Begin(poll.fetch, request, poll.caller, [this, call](Result<FetchAnswer> answer) { OnFetched(call, std::move(answer)); });
}

void Polls::OnFetched(PendingCall call, Result<FetchAnswer> answer) {
  if (polls_.Find(call) == nullptr) return;
  Poll& poll = polls_.at(call);
  if (!answer.ok()) return Fail(call, answer.status());
  groups::Group* group = GroupOf(poll);
  if (group == nullptr) return End(call);
  backlogs_.Learn(*answer, RecordsWanted(*poll.request));
  if (!poll.narrow.empty() && !Suffices(poll.narrow, *answer, RecordsWanted(*poll.request))) return FetchAll(call);
  if (SkipRecordAfterGap(&poll, group, *answer)) return FetchAll(call);
  bool records = false;
  bool failed = false;
  for (const FetchedPartition& fetched : answer->partitions) {
    records |= !fetched.batches.empty();
    failed |= !fetched.status.ok();
    FollowReadTime(&poll, group, fetched);
    if (fetched.status.reason() == Reason::kOffsetOutOfRange) ResetOutOfRange(&poll, group, fetched);
    if (fetched.status.ok() && fetched.batches.empty()) SkipGap(poll, group, fetched);
  }
  const bool has_news = !failed || !poll.response.notices().empty();
  for (const FetchedPartition& fetched : answer->partitions) NoteStoreFailure(&poll, fetched);
  if (records) return Compose(call, *std::move(answer));
  if (has_news) return End(call);
  poll.stage = Stage::kWaiting;
  poll.until = member_.time.In(kAfterError);
}

void Polls::NoteStoreFailure(Poll* poll, const FetchedPartition& fetched) {
  const Reason reason = fetched.status.reason();
  const std::optional<Uuid> topic = Uuid::FromText(fetched.topic.topic_id());
  if (!topic || (reason != Reason::kStoreUnavailable && reason != Reason::kObjectDamaged)) return;
  Notice(poll, v1::POLL_NOTICE_KIND_STORE_FAILED, {.topic = *topic, .partition = static_cast<uint32_t>(fetched.partition)})
      .set_message("the group waits for tiered storage: " + std::string(fetched.status.message()));
}

// The committed offset skips compacted and aborted records, so that they do not count as lag. It does so only if the fetch found no record.
// Otherwise it would leave the first offset of a transactional token, whose commit would then fail.
void Polls::SkipGap(const Poll& poll, groups::Group* group, const FetchedPartition& fetched) {
  const std::optional<Uuid> topic = Uuid::FromText(fetched.topic.topic_id());
  if (!topic || fetched.next_offset == fetched.start_offset) return;
  const PartitionId id{.topic = *topic, .partition = static_cast<uint32_t>(fetched.partition)};
  const auto at = group->partitions().find(id);
  if (at == group->partitions().end() || at->second.next != fetched.start_offset) return;  // it was reset meanwhile
  group->AdvanceTo(id, fetched.next_offset, coordinators_.CoordinatorOf(poll.coordinator).now());
}

// The group skips a record only at the committed offset. Only a fetch shows that a record at a later offset is the next one.
bool Polls::SkipRecordAfterGap(Poll* poll, groups::Group* group, const FetchAnswer& answer) {
  if (!poll->request->has_skip()) return false;
  const v1::RecordPlace& skip = poll->request->skip();
  const Offset offset{static_cast<uint64_t>(skip.offset())};
  const auto fetched = std::find_if(answer.partitions.begin(), answer.partitions.end(), [&skip](const FetchedPartition& each) {
    return each.partition == skip.partition() && each.topic.name() == skip.topic();
  });
  if (fetched == answer.partitions.end() || fetched->batches.empty()) return false;
  const std::optional<Uuid> topic = Uuid::FromText(fetched->topic.topic_id());
  if (!topic || fetched->batches.front().base_offset != offset || offset <= fetched->start_offset) return false;
  const PartitionId id{.topic = *topic, .partition = static_cast<uint32_t>(fetched->partition)};
  const auto at = group->partitions().find(id);
  if (at == group->partitions().end() || at->second.next != fetched->start_offset) return false;  // it was reset meanwhile
  group->AdvanceTo(id, offset + 1, coordinators_.CoordinatorOf(poll->coordinator).now());
  for (PollRead& read : poll->reads) {
    if (read.partition == id) read.next = offset + 1;
  }
  return true;
}

void Polls::FollowReadTime(Poll* poll, groups::Group* group, const FetchedPartition& fetched) {
  const bool too_long = RefusalOf(fetched.status) == Refusal::kReadTooLong;
  if (!too_long && (fetched.read_since_ms == 0 || fetched.batches.empty())) return;
  const std::optional<Uuid> topic = Uuid::FromText(fetched.topic.topic_id());
  if (!topic) return;
  const PartitionId id{.topic = *topic, .partition = static_cast<uint32_t>(fetched.partition)};
  const auto at = group->partitions().find(id);
  if (at == group->partitions().end() || !at->second.next) return;
  const Offset next = *at->second.next;
  if (!too_long) {
    if (next == fetched.start_offset) group->NoteReadSince(id, fetched.read_since_ms);  // else it was reset meanwhile
    return;
  }
  group->NoteReadSince(id, 0);
  v1::PollNotice& notice = Notice(poll, v1::POLL_NOTICE_KIND_READ_TOO_LONG, id);
  notice.set_offset(static_cast<int64_t>(next.value()));
  notice.set_next_offset(static_cast<int64_t>(next.value()));
  notice.set_message(
      "compaction removed tombstones before the group read them (tombstone_retention_ms); it continues. If you build state from the topic, "
      "clear that state and reset the group to the earliest offset");
}

void Polls::ResetOutOfRange(Poll* poll, groups::Group* group, const FetchedPartition& fetched) {
  const std::optional<Uuid> topic = Uuid::FromText(fetched.topic.topic_id());
  if (!topic) return;
  const PartitionId id{.topic = *topic, .partition = static_cast<uint32_t>(fetched.partition)};
  const auto at = group->partitions().find(id);
  if (at == group->partitions().end() || !at->second.next) return;
  const Offset next = *at->second.next;
  Coordinator& coordinator = coordinators_.CoordinatorOf(poll->coordinator);
  const bool trimmed = next < fetched.log_start_offset;
  if (!trimmed && next <= fetched.high_watermark) return;  // it moved meanwhile
  v1::PollNotice& notice = Notice(poll, trimmed ? v1::POLL_NOTICE_KIND_TRIMMED : v1::POLL_NOTICE_KIND_LOG_CUT, id);
  const Offset to = trimmed ? fetched.log_start_offset : fetched.high_watermark;
  notice.set_offset(static_cast<int64_t>(next.value()));
  notice.set_next_offset(static_cast<int64_t>(to.value()));
  notice.set_message(trimmed ? "records were trimmed before the group consumed them; it continues at the log start offset"
                             : "the committed offset is beyond the end of the log; the group continues at the end");
  if (trimmed) {
    group->AdvanceTo(id, to, coordinator.now());
  } else {
    group->ResetTo(id, to, coordinator.now());
  }
}

// A suspected poison record is delivered alone in its response. Such responses alternate with those for other partitions.
void Polls::Compose(PendingCall call, FetchAnswer answer) {
  Poll& poll = polls_.at(call);
  poll.stage = Stage::kEnding;
  struct Source {
    PartitionId id;
    Offset next;
    bool suspected_poison = false;
    uint32_t lost_deliveries = 0;
    std::string topic;
    std::vector<partition::FetchedBatch> batches;
  };
  std::vector<Source> sources;
  groups::Group* group = GroupOf(poll);
  for (FetchedPartition& fetched : answer.partitions) {
    const std::optional<Uuid> topic = Uuid::FromText(fetched.topic.topic_id());
    if (!topic || fetched.batches.empty()) continue;
    const PartitionId partition{.topic = *topic, .partition = static_cast<uint32_t>(fetched.partition)};
    const auto at = group->partitions().find(partition);
    if (at == group->partitions().end()) continue;
    sources.push_back({.id = partition,
                       .next = fetched.start_offset,
                       .suspected_poison = fetched.start_offset < at->second.poison_suspected_until,
                       .lost_deliveries = at->second.lost_deliveries,
                       .topic = fetched.topic.name(),
                       .batches = std::move(fetched.batches)});
  }
  const bool suspects_first = poll.grant.token.number % 2 == 0;
  std::stable_sort(sources.begin(), sources.end(), [suspects_first](const Source& a, const Source& b) {
    return suspects_first ? a.suspected_poison > b.suspected_poison : a.suspected_poison < b.suspected_poison;
  });
  const PolledRecords::Limits wanted{.records_max = RecordsWanted(*poll.request),
                                     .bytes_max = AnswerBytes(*poll.request),
                                     .soft_bytes_max = poll.request->transactional() ? kTransactionalAnswerBytesMax : SIZE_MAX};
  workers_.Post([this, call, sources = std::move(sources), wanted]() mutable {
    Composed composed;
    PolledRecords records(wanted);
    for (Source& source : sources) {
      if (source.suspected_poison && records.size() != 0) break;
      const size_t most = source.suspected_poison ? 1 : wanted.records_max;
      const size_t before = records.size();
      Offset next = source.next;
      PolledRecords::TooLarge too_large;
      for (partition::FetchedBatch& batch : source.batches) {
        if (batch.header.codec != partition::Codec::kNone && !partition::DecompressBatch(&batch).ok()) break;
        const RecordSource from{.topic = source.topic,
                                .partition = source.id.partition,
                                .lost_deliveries = source.suspected_poison ? source.lost_deliveries : 0};
        if (!records.Take(from, batch, &next, most - std::min(most, records.size() - before), &too_large)) break;
      }
      if (too_large.bytes != 0 && !composed.too_large) composed.too_large = {source.id, too_large};
      if (records.size() != before) composed.next[source.id] = next;
      if (source.suspected_poison && records.size() != 0) break;
    }
    composed.records = records.bytes();
    composed.count = records.size();
    member_.executor.Post([this, call, composed = std::move(composed)] { OnComposed(call, composed); });
  });
}

void Polls::OnComposed(PendingCall call, const Composed& composed) {
  if (polls_.Find(call) == nullptr) return;
  Poll& poll = polls_.at(call);
  groups::Group* group = GroupOf(poll);
  if (group == nullptr) return End(call);
  if (composed.too_large) {
    const auto& [partition, record] = *composed.too_large;
    ReportNotReceivable(&poll, partition, record);
    const auto at = group->partitions().find(partition);
    if (at != group->partitions().end() && at->second.next == record.offset) {
      group->NoteNotReceivable(partition, record.bytes, coordinators_.CoordinatorOf(poll.coordinator).now());
    }
  }
  // The token has the marks from before the fetch, so it commits nothing where the offset was reset meanwhile.
  for (const HeldPartition& held : poll.grant.partitions) {
    const auto read = composed.next.find(held.id);
    if (read != composed.next.end()) poll.grant.token.offsets[held.id] = {.next = read->second, .mark = held.mark};
  }
  if (poll.grant.token.transactional) {
    for (const PollRead& read : poll.reads) {
      const auto position = poll.grant.token.offsets.find(read.partition);
      if (position != poll.grant.token.offsets.end()) position->second.first = read.next;
    }
  }
  poll.records = composed.records;
  End(call);
}

// --- Responding

void Polls::End(PendingCall call) {
  Poll& poll = polls_.at(call);
  if (poll.stage == Stage::kReading) fetches_.Cancel(poll.fetch);
  poll.stage = Stage::kEnding;
  Coordinator& coordinator = coordinators_.CoordinatorOf(poll.coordinator);
  coordinator.WhenWritten([this, call](const Status& status) {
    if (polls_.Find(call) == nullptr) return;
    if (!status.ok()) return Fail(call, status);
    Answer(call);
  });
}

void Polls::Answer(PendingCall call) {
  Poll& poll = polls_.at(call);
  groups::Group* group = GroupOf(poll);
  if (group != nullptr) {
    const groups::Now now = coordinators_.CoordinatorOf(poll.coordinator).now();
    group->MarkDelivered(poll.request->member(), poll.grant.token, now);
    if (poll.grant.partitions.empty() && poll.response.notices().empty() && !group->NeedsRebalance(poll.request->member())) {
      const std::string& taken_by = poll.grant.taken_by;
      AddNothingAssigned(taken_by.empty() ? HoldersOf(*group) : Quoted(taken_by) + ", which has the same instance id",
                         poll.response.mutable_notices());
      poll.response.mutable_notices(0)->set_held_until_ms(HeldUntilMillis(*group, now));
    }
  }
  poll.response.set_token(groups::Encode(poll.grant.token));
  std::string bytes = poll.response.SerializeAsString() + poll.records;
  polls_.Unpark(call);
  call.RespondBytes(std::move(bytes));
}

void Polls::Fail(PendingCall call, const Status& status) {
  if (const Poll* poll = polls_.Find(call); poll != nullptr && poll->stage == Stage::kReading) fetches_.Cancel(poll->fetch);
  polls_.Fail(call, status);
}

void Polls::EndAllOf(GroupId coordinator, const std::string& group) {
  for (const PendingCall call : polls_.On(coordinator, group)) {
    if (polls_.at(call).stage != Stage::kEnding) End(call);
  }
}

void Polls::OnDropped(GroupId group, const Status& why) {
  for (const PendingCall call : polls_.Of(group)) Fail(call, why);
}

bool Polls::ShouldPollAgain(const Poll& poll, const groups::Group& group) {
  const auto is_freed = [&group](const PartitionId& partition) { return !group.HasPendingOffset(partition); };
  return group.NeedsRebalance(poll.request->member()) || std::any_of(poll.held_back.begin(), poll.held_back.end(), is_freed);
}

void Polls::OnGroupChanged(GroupId coordinator, const std::string& name) {
  for (const PendingCall call : polls_.On(coordinator, name)) {
    const Poll& poll = polls_.at(call);
    if (poll.stage != Stage::kReading && poll.stage != Stage::kWaiting) continue;
    if (const groups::Group* group = GroupOf(poll); group == nullptr || ShouldPollAgain(poll, *group)) End(call);
  }
}

void Polls::Tick() {
  const auto authorize = [this](const Poll& poll) {
    const auto& topics = poll.request->topics();
    return AuthorizeSubscription(member_, poll.caller.principal, poll.subject, {topics.begin(), topics.end()});
  };
  for (const auto& [call, denial] : polls_.NewlyDenied(member_.image().version, authorize)) Fail(call, denial);
  fetches_.Tick();
  if (clear_backlogs_at_ <= member_.time.now()) {
    backlogs_.Clear();
    clear_backlogs_at_ = member_.time.In(kBacklogsKept);
  }
  const raft::Tick now = member_.time.now();
  // An unresponsive leader must not delay the member's other partitions.
  const auto is_stalled = [now](const Poll& poll) {
    return poll.stage == Stage::kReading && !poll.narrow.empty() && poll.narrow_until <= now;
  };
  for (const PendingCall call : polls_.Where(is_stalled)) {
    const Poll& poll = polls_.at(call);
    fetches_.Cancel(poll.fetch);
    backlogs_.Forget(poll.narrow);
    FetchAll(call);
  }
  for (const PendingCall call : polls_.Due(now)) {
    const Poll& poll = polls_.at(call);
    // A fetch that outlasts its wait has found no leader for any partition.
    const bool overdue = poll.stage == Stage::kReading && poll.until + member_.time.Ticks(kAfterError) <= now;
    if (overdue || poll.stage == Stage::kWaiting) End(call);
  }
}

}  // namespace flotilla::broker
