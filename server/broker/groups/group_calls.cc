#include "server/broker/groups/group_calls.h"

#include <algorithm>
#include <optional>
#include <set>
#include <utility>

#include "server/broker/calls/transaction_owners.h"
#include "server/broker/groups/describe_group.h"
#include "server/broker/groups/group_access.h"
#include "server/broker/groups/group_rules.h"
#include "server/broker/limits.h"
#include "server/broker/messages/describe.h"
#include "server/broker/messages/paging.h"
#include "server/errors/error_codec.h"
#include "server/feature_levels.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

using groups::Group;
using groups::PartitionId;

// Every group call is safe to repeat.
constexpr CoordinatorService kGroupService{.client_prefix = "/flotilla.v1.GroupService/",
                                           .peer_prefix = "/flotilla.internal.v1.GroupService/"};
constexpr Duration kLookupTimeout = std::chrono::seconds(1);

template <typename Request>
Duration LongestWaitOf(const Request& request) {
  return std::chrono::milliseconds(std::clamp(request.max_wait_ms(), 0, 60'000));
}

PartitionId PartitionIdOf(const v1::GroupPartition& row) {
  return {.topic = *Uuid::FromText(row.topic().topic_id()), .partition = static_cast<uint32_t>(row.partition())};
}

// `answer` is that of a fetch at the row's committed offset.
void FillLag(const ReadAnswer& answer, int64_t wall_ms, v1::GroupPartition* row) {
  if (!answer.status.ok()) {
    *row->mutable_lag_error() = ToError(answer.status);
    return;
  }
  const partition::FetchResult& read = answer.result;
  if (read.oldest_open) *row->mutable_oldest_open_transaction() = DescribeOpenTransaction(*read.oldest_open);
  const Offset committed{static_cast<uint64_t>(row->offset())};
  const uint64_t lag = FoundOnlyGap(read) ? 0 : LagRecords(committed, read.log_start_offset, read.last_stable_offset());
  row->set_lag_records(static_cast<int64_t>(lag));
  if (lag == 0) {
    row->set_lag_ms(0);
  } else if (!read.batches.empty()) {
    row->set_lag_ms(std::max<int64_t>(0, wall_ms - read.batches.front().header.append_timestamp_ms));
  }
  if (row->has_lag_ms()) row->set_standstill_ms(std::clamp<int64_t>(wall_ms - row->commit_time_ms(), 0, row->lag_ms()));
}

// The partitions that have a committed or a pending offset.
std::set<PartitionId> PartitionsWithOffsets(const Group& group) {
  std::set<PartitionId> ids;
  for (const auto& [id, partition] : group.partitions()) {
    if (partition.next) ids.insert(id);
  }
  for (const auto& [id, pending] : group.pending().ByPartition()) ids.insert(id);
  return ids;
}

uint32_t LevelOfPoll(const v1::PollRequest& request) { return request.transactional() ? feature::kTransactions.level : 0; }

uint32_t KafkaLevelIf(bool needed) { return needed ? feature::kKafkaGroups.level : 0; }

uint32_t LevelOfHeartbeat(const v1::HeartbeatRequest& request) {
  return KafkaLevelIf(request.has_generation() || !request.instance().empty());
}

uint32_t LevelOfLeave(const v1::LeaveGroupRequest& request) { return KafkaLevelIf(!request.members().empty()); }

uint32_t LevelOfCommit(const v1::CommitOffsetsRequest& request) {
  if (request.copies_only()) return feature::kCopies.level;
  if (request.transaction_id() != 0) return feature::kTransactions.level;
  const auto has_metadata = [](const v1::GroupOffset& offset) { return !offset.metadata().empty(); };
  const bool with_metadata = std::any_of(request.offsets().begin(), request.offsets().end(), has_metadata);
  if (with_metadata || request.has_generation() || !request.instance().empty()) return feature::kKafkaGroups.level;
  return request.member().empty() ? 0 : feature::kSelfFetchingMembers.level;
}

// Older nodes refuse the wider group names and the longer instance ids.
template <typename Request>
uint32_t LevelOfNames(const Request& request) {
  if constexpr (requires { request.instance(); }) {
    if (IsLongInstanceId(request.instance())) return feature::kKafkaGroups.level;
  }
  return KafkaLevelIf(IsWideGroupName(request.group()));
}

}  // namespace

template <typename Request>
void GroupCalls::Register(std::string_view name, void (GroupCalls::*serve)(uint64_t, const Request&),
                          CoordinatorRouter::Route<Request> route) {
  route.group = [this](const Request& request) { return coordinators_.GroupFor(request.group()); };
  route.serve = std::bind_front(serve, this);
  route.level = [own = route.level](const Request& request) { return std::max(own ? own(request) : 0U, LevelOfNames(request)); };
  router_.Register(name, std::move(route));
}

GroupCalls::GroupCalls(const MemberContext& member, raft::Executor& workers, Random random)
    : member_(member),
      router_(kGroupService, member.board, member.metadata, member.time),
      coordinators_(member_, random, *this),
      resolver_(member_, coordinators_),
      polls_(member_, workers, coordinators_, resolver_),
      joins_(member_, coordinators_, resolver_),
      classic_waits_(member_, coordinators_),
      maintenance_(member_, coordinators_),
      lag_watch_(member_, coordinators_),
      participant_(member_, router_, coordinators_) {
  Register("Poll", &GroupCalls::Poll, {.wait = LongestWaitOf<v1::PollRequest>, .level = LevelOfPoll});
  Register("JoinGroup", &GroupCalls::JoinGroup,
           {.wait = LongestWaitOf<v1::JoinGroupRequest>, .level = Needs(feature::kSelfFetchingMembers)});
  Register("ConsumerHeartbeat", &GroupCalls::ConsumerHeartbeat, {.level = Needs(feature::kKafkaGroups)});
  Register("JoinClassic", &GroupCalls::JoinClassic,
           {.wait = RequestedWaitOf<v1::JoinClassicRequest>, .level = Needs(feature::kKafkaGroups)});
  Register("SyncClassic", &GroupCalls::SyncClassic,
           {.wait = RequestedWaitOf<v1::SyncClassicRequest>, .level = Needs(feature::kKafkaGroups)});
  Register("Heartbeat", &GroupCalls::Heartbeat, {.level = LevelOfHeartbeat});
  Register("LeaveGroup", &GroupCalls::Leave, {.level = LevelOfLeave});
  Register("CommitOffsets", &GroupCalls::Commit, {.level = LevelOfCommit});
  Register("GetOffsets", &GroupCalls::GetOffsets, {.level = Needs(feature::kOffsetCalls)});
  Register("DeleteOffsets", &GroupCalls::DeleteOffsets, {.level = Needs(feature::kOffsetCalls)});
  Register("GetGroup", &GroupCalls::Get);
  Register("ResetOffsets", &GroupCalls::Reset);
  Register("DeleteGroup", &GroupCalls::Delete);
  member_.board.Register<v1::ListGroupsRequest>("/flotilla.v1.GroupService/ListGroups",
                                                {.serve = [this](uint64_t id, const auto& request) { List(id, request); }});
  router_.RegisterInternal<internal::v1::ListOwnGroupsRequest>(
      "ListOwnGroups", {.group = [this](const auto& request) { return coordinators_.GroupFor(request.partition()); },
                        .serve = std::bind_front(&GroupCalls::ListOwn, this)});
}

GroupCalls::~GroupCalls() = default;

void GroupCalls::Tick() {
  coordinators_.Tick();
  maintenance_.Tick();
  polls_.Tick();
  joins_.Tick();
  classic_waits_.Tick();
  lag_watch_.Tick();
  participant_.Tick();
  router_.Tick();
}

void GroupCalls::WithGroups(uint64_t id, const std::string& group, std::function<void(Coordinator&)> then) {
  if (Status status = CheckGroupName(group); !status.ok()) return member_.board.Fail(id, status);
  const Result<GroupId> coordinator_id = coordinators_.GroupFor(group);
  if (!coordinator_id.ok()) return member_.board.Fail(id, coordinator_id.status());
  Coordinator& coordinator = coordinators_.CoordinatorOf(*coordinator_id);
  coordinator.WhenReady([this, id, &coordinator, then = std::move(then)](const Status& status) {
    if (!status.ok()) return member_.board.Fail(id, status);
    then(coordinator);
  });
}

void GroupCalls::WhenLeaderConfirmed(uint64_t id, Coordinator& coordinator, std::function<void()> then) {
  if (member_.board.CallerOf(id) == nullptr) return;
  coordinator.WhenConfirmed([this, id, then = std::move(then)](const Status& status) {
    if (!status.ok()) return member_.board.Fail(id, status);
    then();
  });
}

void GroupCalls::FailWhenConfirmed(Coordinator& coordinator, uint64_t id, const Status& error) {
  coordinator.WhenConfirmed([this, id, error](const Status& confirmed) { member_.board.Fail(id, confirmed.ok() ? error : confirmed); });
}

// --- Membership

void GroupCalls::Heartbeat(uint64_t id, const v1::HeartbeatRequest& request) {
  if (request.has_generation()) return HeartbeatClassic(id, request);
  if (Status status = CheckMemberId(request.member(), "member"); !status.ok()) return member_.board.Fail(id, status);
  WithGroups(id, request.group(), [this, id, request](Coordinator& coordinator) {
    Group* group = Current(coordinator, request.group());
    if (group == nullptr) return member_.board.Fail(id, NoSuchGroup(request.group()));
    Status status = AuthorizeHeartbeat(member_, member_.board.PrincipalOf(id), *group, request.member());
    if (status.ok()) status = group->Heartbeat(request.member(), coordinator.now());
    if (!status.ok()) return member_.board.Fail(id, status);
    AnswerWhenWritten(coordinator, id, v1::HeartbeatResponse());
  });
}

void GroupCalls::Leave(uint64_t id, const v1::LeaveGroupRequest& request) {
  if (!request.members().empty()) return LeaveMembers(id, request);
  if (Status status = CheckMemberId(request.member(), "member"); !status.ok()) return member_.board.Fail(id, status);
  Result<groups::PollToken> done = groups::DecodePollToken(request.done());
  if (!done.ok()) return member_.board.Fail(id, done.status());
  // The member leaves in any case, so that its partitions do not wait for its session timeout.
  const Status denied = RemoveDeniedOffsets(member_, member_.board.PrincipalOf(id), &*done);
  WithGroups(id, request.group(), [this, id, request, done = *done, denied](Coordinator& coordinator) {
    if (Group* group = coordinator.groups().Find(request.group())) {
      group->Leave(request.member(), done, coordinator.now());
      OnGroupChanged(*coordinators_.GroupFor(request.group()), request.group());
    }
    if (denied.ok()) return AnswerWhenWritten(coordinator, id, v1::LeaveGroupResponse());
    coordinator.WhenWritten([this, id, denied](const Status& written) { member_.board.Fail(id, written.ok() ? denied : written); });
  });
}

// --- Resetting and deleting

void GroupCalls::Reset(uint64_t id, const v1::ResetOffsetsRequest& request) {
  const bool absolute_offset = request.position().position_case() == v1::StartPosition::kOffset;
  if (request.position().position_case() == v1::StartPosition::POSITION_NOT_SET) {
    return member_.board.Fail(id,
                              Status(Reason::kInvalidArgument, "position is missing; give the position to reset the committed offsets to")
                                  .With("field", "position"));
  }
  if (absolute_offset && request.partitions().empty()) return member_.board.Fail(id, CheckGroupStart(request.position(), "position"));
  const Result<partition::StartPosition> start = StartOf(request.position());
  if (!start.ok()) return member_.board.Fail(id, start.status());
  std::optional<Uuid> topic;
  std::set<uint32_t> numbers;
  if (request.has_topic()) {
    const Result<const metadata::Topic*> found = FindTopic(request.topic(), member_.image());
    if (!found.ok()) return member_.board.Fail(id, found.status());
    topic = (*found)->id;
    for (uint32_t i = 0; request.partitions().empty() && i < (*found)->partitions.size(); ++i) numbers.insert(i);
  }
  for (const int32_t number : request.partitions()) {
    const Result<metadata::PartitionKey> key = FindPartition(request.topic(), number, member_.image());
    if (!key.ok()) return member_.board.Fail(id, key.status());
    numbers.insert(key->partition);
  }
  WithGroups(id, request.group(), [this, id, request, topic, numbers, start = *start](Coordinator& coordinator) {
    Group* group = Current(coordinator, request.group());
    if (group == nullptr) return member_.board.Fail(id, NoSuchGroup(request.group()));
    if (!request.force() && !request.validate_only() && !group->members().empty()) return member_.board.Fail(id, ForceRequired(*group));
    std::vector<OffsetLookup> offsets;
    if (topic) {
      for (const uint32_t number : numbers) offsets.push_back({.partition = {*topic, number}, .start = start});
    } else {
      for (const PartitionId& partition : PartitionsWithOffsets(*group)) {
        const metadata::Topic* in_use = member_.image().FindTopic(partition.topic);
        const bool seen = in_use != nullptr && security::Sees(member_.image(), member_.board.PrincipalOf(id), *in_use);
        if (seen && !in_use->shelved) offsets.push_back({.partition = partition, .start = start});
      }
    }
    LookUp(id, offsets, false, [this, id, request, &coordinator](const std::map<PartitionId, ReadAnswer>& found) {
      Group* now_there = coordinator.ready() ? coordinator.groups().Find(request.group()) : nullptr;
      if (now_there == nullptr) return member_.board.Fail(id, Status(Reason::kNoLeader, "the coordinator moved; retry shortly"));
      std::map<PartitionId, groups::OffsetCommit> commits;
      for (const auto& [partition, state] : found) {
        if (!state.status.ok()) return member_.board.Fail(id, state.status);
        commits[partition].next = state.result.start_offset;
      }
      if (const Status status = now_there->CheckCommitLimits(commits); !status.ok()) return member_.board.Fail(id, status);
      v1::ResetOffsetsResponse response;
      for (const auto& [partition, state] : found) {
        v1::OffsetChange& change = *response.add_changes();
        *change.mutable_topic() = RefOf(*member_.image().FindTopic(partition.topic));
        change.set_partition(static_cast<int32_t>(partition.partition));
        const auto at = now_there->partitions().find(partition);
        if (at != now_there->partitions().end() && at->second.next) change.set_old_offset(static_cast<int64_t>(at->second.next->value()));
        change.set_new_offset(static_cast<int64_t>(state.result.start_offset.value()));
        if (!request.validate_only()) now_there->ResetTo(partition, state.result.start_offset, coordinator.now());
      }
      if (!request.validate_only() && !found.empty())
        now_there->RemoveAllKafkaMembers("the committed offsets were reset", coordinator.now());
      polls_.EndAllOf(request.group());
      OnGroupChanged(*coordinators_.GroupFor(request.group()), request.group());
      AnswerWhenWritten(coordinator, id, response);
    });
  });
}

void GroupCalls::Delete(uint64_t id, const v1::DeleteGroupRequest& request) {
  WithGroups(id, request.group(), [this, id, request](Coordinator& coordinator) {
    Group* group = Current(coordinator, request.group());
    if (group == nullptr) return member_.board.Fail(id, NoSuchGroup(request.group()));
    if (!request.force() && !group->members().empty()) return member_.board.Fail(id, ForceRequired(*group));
    coordinator.groups().Delete(request.group());
    polls_.EndAllOf(request.group());
    OnGroupChanged(*coordinators_.GroupFor(request.group()), request.group());
    AnswerWhenWritten(coordinator, id, v1::DeleteGroupResponse());
  });
}

// --- Lookups, descriptions and lists

void GroupCalls::LookUp(uint64_t id, const std::vector<OffsetLookup>& offsets, bool fetch,
                        std::function<void(std::map<PartitionId, ReadAnswer>)> then) {
  const Caller* caller = member_.board.CallerOf(id);
  if (caller == nullptr) return;
  if (offsets.empty()) return then({});
  Lookups& lookups = lookups_[id];
  lookups.open = offsets.size();
  lookups.then = std::move(then);
  for (const OffsetLookup& lookup : offsets) {
    const uint64_t token = next_token_++;
    lookup_targets_[token] = {id, lookup.partition};
    const ReadCall call{.partition = {.topic = lookup.partition.topic, .partition = lookup.partition.partition},
                        .start = lookup.start,
                        .min_bytes = 1,
                        .max_bytes = 1,
                        .max_wait = Duration::zero(),
                        .deadline = member_.time.In(kLookupTimeout)};
    if (fetch) {
      member_.reads.Fetch(call, Caller{}, token, *this);  // the node needs only the timestamp; the client gets no record
    } else {
      member_.reads.Locate(call, *caller, token, *this);
    }
  }
}

void GroupCalls::OnRead(uint64_t token, ReadAnswer answer) {
  const auto at = lookup_targets_.find(token);
  if (at == lookup_targets_.end()) return;
  const auto [id, partition] = at->second;
  lookup_targets_.erase(at);
  Lookups& lookups = lookups_.at(id);
  lookups.answers.emplace(partition, std::move(answer));
  if (--lookups.open != 0) return;
  Lookups complete = std::move(lookups);
  lookups_.erase(id);
  complete.then(std::move(complete.answers));
}

void GroupCalls::LookUpWaiting(uint64_t id, const std::vector<OffsetLookup>& offsets,
                               std::function<void(std::map<PartitionId, ReadAnswer>)> then) {
  LookUp(id, offsets, true, [this, id, then = std::move(then)](std::map<PartitionId, ReadAnswer> found) {
    std::vector<OffsetLookup> trimmed;
    for (const auto& [partition, answer] : found) {
      if (answer.status.reason() == Reason::kOffsetOutOfRange) trimmed.push_back({.partition = partition, .start = partition::Earliest{}});
    }
    LookUp(id, trimmed, true, [found = std::move(found), then](std::map<PartitionId, ReadAnswer> oldest) mutable {
      oldest.merge(found);
      then(std::move(oldest));
    });
  });
}

void GroupCalls::Get(uint64_t id, const v1::GetGroupRequest& request) {
  WithGroups(id, request.group(), [this, id, request](Coordinator& coordinator) {
    WhenLeaderConfirmed(id, coordinator, [this, id, request, &coordinator] { Describe(id, request, coordinator); });
  });
}

void GroupCalls::Describe(uint64_t id, const v1::GetGroupRequest& request, Coordinator& coordinator) {
  const Group* group = Current(coordinator, request.group());
  if (group == nullptr || !group->IsVisible()) {
    return coordinator.WhenWritten(
        [this, id, name = request.group()](const Status& written) { member_.board.Fail(id, written.ok() ? NoSuchGroup(name) : written); });
  }
  const groups::Now now = coordinator.now();
  const GroupAudience audience{
      .image = member_.image(), .principal = member_.board.PrincipalOf(id), .with_member_data = request.with_member_data()};
  v1::GetGroupResponse response = DescribeConsumerGroup(*group, audience, now);
  response.set_coordinator_node_id(static_cast<int32_t>(member_.self.value()));
  if (!request.with_lag()) return AnswerWhenWritten(coordinator, id, response);
  std::vector<OffsetLookup> offsets;
  for (v1::GroupPartition& row : *response.mutable_partitions()) {
    if (const Status led = CheckHasLeader(member_, PartitionIdOf(row)); !led.ok()) {
      *row.mutable_lag_error() = ToError(led);
      continue;
    }
    OffsetLookup& lookup = offsets.emplace_back(OffsetLookup{.partition = PartitionIdOf(row), .start = partition::Earliest{}});
    if (row.has_offset()) lookup.start = Offset{static_cast<uint64_t>(row.offset())};
  }
  // The group may have changed since leadership was confirmed. A reported offset must survive the loss of this leader.
  coordinator.WhenWritten([this, id, offsets, response, now](const Status& written) {
    if (!written.ok()) return member_.board.Fail(id, written);
    LookUpWaiting(id, offsets, std::bind_front(&GroupCalls::AnswerWithLag, this, id, response, now.wall_ms));
  });
}

void GroupCalls::AnswerWithLag(uint64_t id, const v1::GetGroupResponse& description, int64_t wall_ms,
                               const std::map<PartitionId, ReadAnswer>& found) {
  const Caller* caller = member_.board.CallerOf(id);
  if (caller == nullptr) return;
  const auto response = std::make_shared<v1::GetGroupResponse>(description);
  std::vector<v1::OpenTransaction*> open;
  for (v1::GroupPartition& row : *response->mutable_partitions()) {
    if (const auto at = found.find(PartitionIdOf(row)); at != found.end()) FillLag(at->second, wall_ms, &row);
    if (row.has_oldest_open_transaction()) open.push_back(row.mutable_oldest_open_transaction());
  }
  AddTransactionOwners(member_, Caller(*caller), open, [this, id, response] { member_.board.Answer(id, *response); });
}

void GroupCalls::ListOwn(uint64_t id, const internal::v1::ListOwnGroupsRequest& request) {
  const Result<GroupId> group = coordinators_.GroupFor(request.partition());
  if (!group.ok()) return member_.board.Fail(id, group.status());
  Coordinator& coordinator = coordinators_.CoordinatorOf(*group);
  coordinator.WhenReady([this, id, request, &coordinator](const Status& status) {
    if (!status.ok()) return member_.board.Fail(id, status);
    WhenLeaderConfirmed(id, coordinator, [this, id, request, &coordinator] { ListReady(id, request, coordinator); });
  });
}

void GroupCalls::ListReady(uint64_t id, const internal::v1::ListOwnGroupsRequest& request, Coordinator& coordinator) {
  v1::ListGroupsResponse response;
  const auto& groups = coordinator.groups().groups();
  const std::string& prefix = request.name_prefix();
  for (auto at = groups.lower_bound(std::max(prefix, request.after())); at != groups.end(); ++at) {
    const auto& [name, entry] = *at;
    if (name.compare(0, prefix.size(), prefix) != 0 || static_cast<uint32_t>(response.groups_size()) == request.count()) break;
    if (name == request.after() || !entry->IsVisible()) continue;
    if (!security::Sees(member_.image(), member_.board.PrincipalOf(id), security::Kind::kGroup, name)) continue;
    v1::GroupSummary* summary = response.add_groups();
    *summary = SummarizeConsumerGroup(*entry);
    if (request.with_lag()) lag_watch_.AddToSummary(*entry, member_.board.PrincipalOf(id), summary);
  }
  AnswerWhenWritten(coordinator, id, response);
}

void GroupCalls::List(uint64_t id, const v1::ListGroupsRequest& request) {
  const Result<Page> page = PageOf(request.page_size(), request.page_token());
  if (!page.ok()) return member_.board.Fail(id, page.status());
  if (Status status = router_.Supported(); !status.ok()) return member_.board.Fail(id, status);
  const metadata::Topic* coordinators = coordinators_.topic();
  if (coordinators == nullptr) return member_.board.Answer(id, v1::ListGroupsResponse());
  Listing& listing = listings_[id];
  listing.open = coordinators->partitions.size();
  for (uint32_t i = 0; i < coordinators->partitions.size(); ++i) {
    internal::v1::ListOwnGroupsRequest own;
    own.set_partition(i);
    own.set_name_prefix(request.name_prefix());
    own.set_after(page->after);
    own.set_with_lag(request.with_lag());
    own.set_count(static_cast<uint32_t>(page->size) + 1);
    router_.Send(id, own, [this, id, size = page->size](const Result<std::string>& answer) {
      Listing& all = listings_.at(id);
      v1::ListGroupsResponse part;
      if (!answer.ok()) {
        all.failed = answer.status();
      } else if (part.ParseFromString(*answer)) {
        for (const v1::GroupSummary& summary : part.groups()) all.groups[summary.group()] = summary;
      }
      if (--all.open != 0) return;
      const Listing complete = std::move(all);
      listings_.erase(id);
      if (!complete.failed.ok()) return member_.board.Fail(id, complete.failed);
      v1::ListGroupsResponse response;
      for (const auto& [name, summary] : complete.groups) {
        if (static_cast<size_t>(response.groups_size()) == size) {
          response.set_next_page_token(TokenAfter(response.groups().rbegin()->group()));
          break;
        }
        *response.add_groups() = summary;
      }
      member_.board.Answer(id, response);
    });
  }
}

}  // namespace flotilla::broker
