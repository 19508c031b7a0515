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
#include "server/errors/refusal.h"
#include "server/feature_levels.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

using groups::Group;
using groups::PartitionId;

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

v1::ListGroupsResponse MergeGroupPages(size_t page_size, const std::vector<v1::ListGroupsResponse>& pages) {
  std::map<std::string_view, const v1::GroupSummary*> by_name;
  for (const v1::ListGroupsResponse& page : pages) {
    for (const v1::GroupSummary& summary : page.groups()) by_name[summary.group()] = &summary;
  }
  v1::ListGroupsResponse response;
  for (const auto& [name, summary] : by_name) {
    if (static_cast<size_t>(response.groups_size()) == page_size) {
      response.set_next_page_token(TokenAfter(response.groups().rbegin()->group()));
      break;
    }
    *response.add_groups() = *summary;
  }
  return response;
}

}  // namespace

template <typename Handle>
void GroupCalls::Register(std::string_view name, void (GroupCalls::*serve)(const Handle&), CoordinatorRouter::Route<Handle> route) {
  using Request = Handle::Request;
  route.group = [this](const Request& request) { return coordinators_.GroupFor(request.group()); };
  route.serve = std::bind_front(serve, this);
  route.level = [own = route.level](const Request& request) { return std::max(own ? own(request) : 0U, LevelOfNames(request)); };
  router_.Register(name, std::move(route));
}

GroupCalls::GroupCalls(const MemberContext& member, CoordinatorRegistry& coordinators, raft::Executor& workers)
    : member_(member),
      router_(kGroupService, member.board, member.metadata, member.time),
      coordinators_(coordinators),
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
  router_.RegisterLocal<ListGroupsCall>("ListGroups", std::bind_front(&GroupCalls::List, this));
  router_.RegisterInternal<ListOwnCall>("ListOwnGroups",
                                        {.group = [this](const auto& request) { return coordinators_.GroupFor(request.partition()); },
                                         .serve = std::bind_front(&GroupCalls::ListOwn, this)});
  coordinators_.AddDropListener(std::bind_front(&GroupCalls::OnDropped, this));
  coordinators_.set_change_listener(std::bind_front(&GroupCalls::OnGroupChanged, this));
}

GroupCalls::~GroupCalls() = default;

void GroupCalls::Tick() {
  maintenance_.Tick();
  polls_.Tick();
  joins_.Tick();
  classic_waits_.Tick();
  lag_watch_.Tick();
  participant_.Tick();
  router_.Tick();
}

void GroupCalls::WithGroups(PendingCall call, const std::string& group, std::function<void(Coordinator&)> then) {
  if (Status status = CheckGroupName(group); !status.ok()) return call.Fail(status);
  coordinators_.WhenReady(call, coordinators_.GroupFor(group), std::move(then));
}

// --- Membership

void GroupCalls::Heartbeat(const HeartbeatCall& call) {
  if (call.request().has_generation()) return HeartbeatClassic(call);
  if (Status status = CheckMemberId(call.request().member(), "member"); !status.ok()) return call.Fail(status);
  WithGroups(call, &GroupCalls::ServeHeartbeat);
}

void GroupCalls::ServeHeartbeat(const HeartbeatCall& call, Coordinator& coordinator) {
  const v1::HeartbeatRequest& request = call.request();
  Group* group = Current(coordinator, request.group());
  if (group == nullptr) return call.Fail(NoSuchGroup(request.group()));
  Status status = AuthorizeHeartbeat(member_, call.principal(), *group, request.member());
  if (status.ok()) status = group->Heartbeat(request.member(), coordinator.now());
  if (!status.ok()) return call.Fail(status);
  coordinator.WhenWritten(call.Responder(v1::HeartbeatResponse()));
}

void GroupCalls::Leave(const LeaveGroupCall& call) {
  if (!call.request().members().empty()) return LeaveMembers(call);
  if (Status status = CheckMemberId(call.request().member(), "member"); !status.ok()) return call.Fail(status);
  Result<groups::PollToken> done = groups::DecodePollToken(call.request().done());
  if (!done.ok()) return call.Fail(done.status());
  // The member leaves in any case, so that its partitions do not wait for its session timeout.
  const Status denied = RemoveDeniedOffsets(member_, call.principal(), &*done);
  WithGroups(call, call.request().group(), [this, call, done = *done, denied](Coordinator& coordinator) {
    if (Group* group = coordinator.groups().Find(call.request().group())) {
      group->Leave(call.request().member(), done, coordinator.now());
      OnGroupChanged(coordinator.group(), call.request().group());
    }
    coordinator.WhenWritten(denied.ok() ? call.Responder(v1::LeaveGroupResponse()) : call.Responder(denied));
  });
}

// --- Resetting and deleting

void GroupCalls::Reset(const ResetOffsetsCall& call) {
  const v1::ResetOffsetsRequest& request = call.request();
  const bool absolute_offset = request.position().position_case() == v1::StartPosition::kOffset;
  if (request.position().position_case() == v1::StartPosition::POSITION_NOT_SET) {
    return call.Fail(InvalidField("position", "is missing; give the position to reset the committed offsets to"));
  }
  if (absolute_offset && request.partitions().empty()) return call.Fail(CheckGroupStart(request.position(), "position"));
  const Result<partition::StartPosition> start = StartOf(request.position());
  if (!start.ok()) return call.Fail(start.status());
  Uuid topic;
  std::set<uint32_t> numbers;
  if (request.has_topic()) {
    const Result<const metadata::Topic*> found = FindTopic(request.topic(), member_.image());
    if (!found.ok()) return call.Fail(found.status());
    topic = (*found)->id;
    for (uint32_t i = 0; request.partitions().empty() && i < (*found)->partitions.size(); ++i) numbers.insert(i);
  }
  for (const int32_t number : request.partitions()) {
    const Result<metadata::PartitionKey> key = FindPartition(request.topic(), number, member_.image());
    if (!key.ok()) return call.Fail(key.status());
    numbers.insert(key->partition);
  }
  std::vector<OffsetLookup> offsets;
  offsets.reserve(numbers.size());
  for (const uint32_t number : numbers) offsets.push_back({.partition = {topic, number}, .start = *start});
  WithGroups(call, request.group(), std::bind_front(&GroupCalls::LookUpReset, this, call, std::move(offsets), *start));
}

// Without a topic in the request, the reset covers each partition that has an offset and that the caller may describe.
void GroupCalls::LookUpReset(const ResetOffsetsCall& call, std::vector<OffsetLookup> offsets, const partition::StartPosition& start,
                             Coordinator& coordinator) {
  const v1::ResetOffsetsRequest& request = call.request();
  Group* group = Current(coordinator, request.group());
  if (group == nullptr) return call.Fail(NoSuchGroup(request.group()));
  if (!request.force() && !request.validate_only() && !group->members().empty()) return call.Fail(ForceRequired(*group));
  for (const PartitionId& partition : request.has_topic() ? std::set<PartitionId>() : PartitionsWithOffsets(*group)) {
    const metadata::Topic* topic = TopicInUse(member_.image(), partition.topic);
    if (topic != nullptr && security::Sees(member_.image(), call.principal(), *topic))
      offsets.push_back({.partition = partition, .start = start});
  }
  LookUp(call, offsets, false, std::bind_front(&GroupCalls::ResetTo, this, call, std::ref(coordinator)));
}

void GroupCalls::ResetTo(const ResetOffsetsCall& call, Coordinator& coordinator, const std::map<PartitionId, ReadAnswer>& found) {
  const v1::ResetOffsetsRequest& request = call.request();
  Group* now_there = coordinator.ready() ? coordinator.groups().Find(request.group()) : nullptr;
  if (now_there == nullptr) return call.Fail(Status(Reason::kNoLeader, "the coordinator moved; retry shortly"));
  std::map<PartitionId, groups::OffsetCommit> commits;
  for (const auto& [partition, state] : found) {
    if (!state.status.ok()) return call.Fail(state.status);
    commits[partition].next = state.result.start_offset;
  }
  if (const Status status = now_there->CheckCommitLimits(commits); !status.ok()) return call.Fail(status);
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
  if (!request.validate_only() && !found.empty()) now_there->RemoveAllKafkaMembers("the committed offsets were reset", coordinator.now());
  polls_.EndAllOf(coordinator.group(), request.group());
  OnGroupChanged(coordinator.group(), request.group());
  coordinator.WhenWritten(call.Responder(response));
}

void GroupCalls::ServeDelete(const DeleteGroupCall& call, Coordinator& coordinator) {
  const std::string& name = call.request().group();
  Group* group = Current(coordinator, name);
  if (group == nullptr) return call.Fail(NoSuchGroup(name));
  if (!call.request().force() && !group->members().empty()) return call.Fail(ForceRequired(*group));
  coordinator.groups().Delete(name);
  polls_.EndAllOf(coordinator.group(), name);
  OnGroupChanged(coordinator.group(), name);
  coordinator.WhenWritten(call.Responder(v1::DeleteGroupResponse()));
}

// --- Lookups, descriptions and lists

void GroupCalls::LookUp(PendingCall call, const std::vector<OffsetLookup>& offsets, bool fetch,
                        std::function<void(std::map<PartitionId, ReadAnswer>)> then) {
  const Caller* caller = call.caller();
  if (caller == nullptr) return;
  if (offsets.empty()) return then({});
  Lookups& lookups = lookups_[call];
  lookups.open = offsets.size();
  lookups.then = std::move(then);
  for (const OffsetLookup& lookup : offsets) {
    const uint64_t token = next_token_++;
    lookup_targets_[token] = {call, lookup.partition};
    const ReadCall read{.partition = {.topic = lookup.partition.topic, .partition = lookup.partition.partition},
                        .start = lookup.start,
                        .min_bytes = 1,
                        .max_bytes = 1,
                        .max_wait = Duration::zero(),
                        .deadline = member_.time.In(kLookupTimeout)};
    if (fetch) {
      member_.reads.Fetch(read, Caller{}, token, *this);  // the node needs only the timestamp; the client gets no record
    } else {
      member_.reads.Locate(read, *caller, token, *this);
    }
  }
}

void GroupCalls::OnRead(uint64_t token, ReadAnswer answer) {
  const auto at = lookup_targets_.find(token);
  if (at == lookup_targets_.end()) return;
  const auto [call, partition] = at->second;
  lookup_targets_.erase(at);
  Lookups& lookups = lookups_.at(call);
  lookups.answers.emplace(partition, std::move(answer));
  if (--lookups.open != 0) return;
  Lookups complete = std::move(lookups);
  lookups_.erase(call);
  complete.then(std::move(complete.answers));
}

void GroupCalls::LookUpWaiting(PendingCall call, const std::vector<OffsetLookup>& offsets,
                               std::function<void(std::map<PartitionId, ReadAnswer>)> then) {
  LookUp(call, offsets, true, [this, call, then = std::move(then)](std::map<PartitionId, ReadAnswer> found) {
    std::vector<OffsetLookup> trimmed;
    for (const auto& [partition, answer] : found) {
      if (answer.status.reason() == Reason::kOffsetOutOfRange) trimmed.push_back({.partition = partition, .start = partition::Earliest{}});
    }
    LookUp(call, trimmed, true, [found = std::move(found), then](std::map<PartitionId, ReadAnswer> oldest) mutable {
      oldest.merge(found);
      then(std::move(oldest));
    });
  });
}

void GroupCalls::Get(const GetGroupCall& call) {
  WithGroups(call, call.request().group(),
             std::bind_front(&GroupCalls::WhenLeaderConfirmed<GetGroupCall>, this, call, &GroupCalls::Describe));
}

void GroupCalls::Describe(const GetGroupCall& call, Coordinator& coordinator) {
  const Group* group = Current(coordinator, call.request().group());
  if (group == nullptr || !group->IsVisible()) return coordinator.WhenWritten(call.Responder(NoSuchGroup(call.request().group())));
  const groups::Now now = coordinator.now();
  const GroupAudience audience{
      .image = member_.image(), .principal = call.principal(), .with_member_data = call.request().with_member_data()};
  v1::GetGroupResponse response = DescribeConsumerGroup(*group, audience, now);
  response.set_coordinator_node_id(static_cast<int32_t>(member_.self.value()));
  if (!call.request().with_lag()) return coordinator.WhenWritten(call.Responder(response));
  std::vector<OffsetLookup> offsets;
  for (v1::GroupPartition& row : *response.mutable_partitions()) {
    if (const Status led = CheckHasLeader(member_.image(), member_.leaders, PartitionIdOf(row)); !led.ok()) {
      *row.mutable_lag_error() = ToError(led);
      continue;
    }
    OffsetLookup& lookup = offsets.emplace_back(OffsetLookup{.partition = PartitionIdOf(row), .start = partition::Earliest{}});
    if (row.has_offset()) lookup.start = Offset{static_cast<uint64_t>(row.offset())};
  }
  // The group may have changed since leadership was confirmed. A reported offset must survive the loss of this leader.
  coordinator.WhenWritten([this, call, offsets, response, now](const Status& written) {
    if (!written.ok()) return call.Fail(written);
    LookUpWaiting(call, offsets, std::bind_front(&GroupCalls::AnswerWithLag, this, call, response, now.wall_ms));
  });
}

void GroupCalls::AnswerWithLag(const GetGroupCall& call, const v1::GetGroupResponse& description, int64_t wall_ms,
                               const std::map<PartitionId, ReadAnswer>& found) {
  const Caller* caller = call.caller();
  if (caller == nullptr) return;
  const auto response = std::make_shared<v1::GetGroupResponse>(description);
  std::vector<v1::OpenTransaction*> open;
  for (v1::GroupPartition& row : *response->mutable_partitions()) {
    if (const auto at = found.find(PartitionIdOf(row)); at != found.end()) FillLag(at->second, wall_ms, &row);
    if (row.has_oldest_open_transaction()) open.push_back(row.mutable_oldest_open_transaction());
  }
  AddTransactionOwners(member_, Caller(*caller), open, [call, response] { call.Respond(*response); });
}

void GroupCalls::ListOwn(const ListOwnCall& call) {
  coordinators_.WhenReady(call, coordinators_.GroupFor(call.request().partition()),
                          std::bind_front(&GroupCalls::WhenLeaderConfirmed<ListOwnCall>, this, call, &GroupCalls::ListReady));
}

void GroupCalls::ListReady(const ListOwnCall& call, Coordinator& coordinator) {
  const internal::v1::ListOwnGroupsRequest& request = call.request();
  v1::ListGroupsResponse response;
  const auto& groups = coordinator.groups().groups();
  const std::string& prefix = request.name_prefix();
  for (auto at = groups.lower_bound(std::max(prefix, request.after())); at != groups.end(); ++at) {
    const auto& [name, entry] = *at;
    if (name.compare(0, prefix.size(), prefix) != 0 || static_cast<uint32_t>(response.groups_size()) == request.count()) break;
    if (name == request.after() || !entry->IsVisible()) continue;
    if (!security::Sees(member_.image(), call.principal(), security::Kind::kGroup, name)) continue;
    v1::GroupSummary* summary = response.add_groups();
    *summary = SummarizeConsumerGroup(*entry);
    if (request.with_lag()) lag_watch_.AddToSummary(*entry, call.principal(), summary);
  }
  coordinator.WhenWritten(call.Responder(response));
}

void GroupCalls::List(const ListGroupsCall& call) {
  const v1::ListGroupsRequest& request = call.request();
  const Result<Page> page = PageOf(request.page_size(), request.page_token());
  if (!page.ok()) return call.Fail(page.status());
  if (Status status = router_.Supported(); !status.ok()) return call.Fail(status);
  const metadata::Topic* coordinators = coordinators_.topic();
  if (coordinators == nullptr) return call.Respond(v1::ListGroupsResponse());
  internal::v1::ListOwnGroupsRequest own;
  own.set_name_prefix(request.name_prefix());
  own.set_after(page->after);
  own.set_with_lag(request.with_lag());
  own.set_count(static_cast<uint32_t>(page->size) + 1);
  router_.ListAll(call, own, static_cast<uint32_t>(coordinators->partitions.size()), std::bind_front(MergeGroupPages, page->size));
}

}  // namespace flotilla::broker
