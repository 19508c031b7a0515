#include "tests/sim/broker/classic_members.h"

#include <algorithm>

#include "flotilla/v1/admin.pb.h"
#include "tests/sim/broker/world.h"

namespace flotilla::sim::broker {
namespace {

constexpr char kClassicGroup[] = "classic group";  // the space needs feature level 6
constexpr char kClassicTopic[] = "classic";
constexpr int32_t kClassicPartitions = 6;
constexpr Time kClassicCallTimeout = 3 * kSecond;
// The metadata of a commit whose generation had ended when it was sent.
constexpr char kStaleCommit[] = "stale";
constexpr char kOldGenerationRule[] = "an old generation commits nothing";

v1::ErrorReason ReasonOfOutcome(const CallOutcome& outcome) {
  return outcome.error ? outcome.error->reason() : v1::ERROR_REASON_UNSPECIFIED;
}

}  // namespace

template <typename Response>
void ClassicConsumer::Call(const std::string& method, const google::protobuf::Message& request,
                           std::function<void(const CallOutcome&, const Response&)> then) {
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.GroupService/" + method, request.SerializeAsString(), kClassicCallTimeout,
                            [this, method, member = member_, done = std::move(then)](const CallOutcome& outcome) {
                              Response response;
                              response.ParseFromString(outcome.response);
                              world_.Tell(place_, method, " as ", member, ": ", outcome.ToString());
                              done(outcome, response);
                            });
}

void ClassicConsumer::Soon(std::function<void()> work) { world_.events().After(About(150 * kMillisecond), std::move(work)); }

template <typename Request>
Request ClassicConsumer::Identified() const {
  Request request;
  request.set_group(kClassicGroup);
  request.set_member(member_);
  request.set_instance(instance_);
  return request;
}

void ClassicConsumer::Start() {
  if (number() % 3 == 0) instance_ = "instance-" + std::to_string(number());
  facts_.running[number()] = {};
  CreateTopic();
  Restart();
}

std::string ClassicConsumer::Waiting() const {
  if (!facts_.running.contains(number())) return "";
  return facts_.converged ? "a classic member has not left" : "the members of the classic group have not converged";
}

void ClassicConsumer::CreateTopic() {
  if (stopped_) return;
  v1::CreateTopicRequest request;
  request.mutable_topic()->set_name(kClassicTopic);
  request.set_partition_count(kClassicPartitions);
  request.set_replication_factor(3);
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.AdminService/CreateTopic", request.SerializeAsString(), kClassicCallTimeout,
                            [this](const CallOutcome& outcome) {
                              if (outcome.ok() || ReasonOfOutcome(outcome) == v1::ERROR_REASON_TOPIC_EXISTS) return;
                              Soon(std::bind_front(&ClassicConsumer::CreateTopic, this));
                            });
}

// --- Membership

void ClassicConsumer::Restart() {
  member_ = "member-" + std::to_string(number()) + "-" + std::to_string(++incarnation_);
  admitted_ = false;
  partitions_.clear();
  Soon([this] { Join(); });
}

void ClassicConsumer::Join() {
  facts_.running[number()] = {};
  auto request = Identified<v1::JoinClassicRequest>();
  request.set_new_member(!admitted_);
  request.set_reserve_only(!admitted_ && instance_.empty() && incarnation_ % 2 == 0);
  request.set_protocol_type("consumer");
  request.add_protocols()->set_name("random");
  request.set_session_ms(5000);
  request.set_rebalance_timeout_ms(4000);
  request.set_initial_delay_ms(500);
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(2000)));
  Call<v1::JoinClassicResponse>("JoinClassic", request, [this, reserves = request.reserve_only()](const auto& outcome, const auto& joined) {
    const auto again = std::bind_front(&ClassicConsumer::Join, this);
    if (!outcome.ok()) return OnError(outcome, again);
    if (joined.pending()) return Soon(again);
    admitted_ = true;
    reserves ? Soon(again) : OnJoined(joined);
  });
}

void ClassicConsumer::OnJoined(const v1::JoinClassicResponse& joined) {
  if (joined.generation() < generation_) {
    world_.verdict().Violated("generations only grow", member_, " joined ", joined.generation(), " after ", generation_);
  }
  facts_.newest_generation = std::max(facts_.newest_generation, joined.generation());
  if (random_.OneIn(2)) Commit();  // with the generation before
  generation_ = joined.generation();
  partitions_.clear();
  if (!stopped_ && random_.OneIn(20)) {
    world_.tally().Add("classic member died before its sync");
    return Restart();
  }
  Sync(joined);
}

// An assignment has one byte for each partition. Each attempt of the leader computes another one, and only one of them may count.
void ClassicConsumer::Sync(const v1::JoinClassicResponse& joined) {
  auto request = Identified<v1::SyncClassicRequest>();
  request.set_generation(generation_);
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(2000)));
  for (const v1::ClassicMember& member : joined.members()) request.add_assignments()->set_member(member.member());
  for (int32_t partition = 0; partition < kClassicPartitions && !joined.members().empty(); ++partition) {
    const auto owner = static_cast<int>(random_.Below(static_cast<uint64_t>(joined.members_size())));
    request.mutable_assignments(owner)->mutable_assignment()->push_back(static_cast<char>(partition));
  }
  Call<v1::SyncClassicResponse>("SyncClassic", request, [this, joined](const auto& outcome, const auto& synced) {
    const auto again = std::bind_front(&ClassicConsumer::Sync, this, joined);
    if (!outcome.ok()) return OnError(outcome, again);
    synced.pending() ? Soon(again) : OnAssigned(synced.assignment());
  });
}

void ClassicConsumer::OnAssigned(const std::string& assignment) {
  world_.tally().Add("classic member got its assignment");
  const std::string& process = instance_.empty() ? member_ : instance_;
  for (const char byte : assignment) {
    const int32_t partition = static_cast<unsigned char>(byte);
    partitions_.insert(partition);
    const std::string& owner = facts_.owners.try_emplace({generation_, partition}, process).first->second;
    if (owner == process) continue;
    world_.verdict().Violated("a partition has one owner in a generation", owner, " and ", process, " own partition ", partition,
                              " in generation ", generation_);
  }
  Heartbeat();
}

void ClassicConsumer::Heartbeat() {
  if (facts_.converged || (!stopped_ && random_.OneIn(80))) return Leave();
  if (!stopped_ && random_.OneIn(80)) {
    world_.tally().Add("classic member died");
    return Restart();
  }
  if (!stopped_) random_.OneIn(4) ? CheckCommittedOffsets() : Commit();
  auto request = Identified<v1::HeartbeatRequest>();
  request.set_generation(generation_);
  Call<v1::HeartbeatResponse>("Heartbeat", request, [this, healed = stopped_](const auto& outcome, const auto&) {
    const auto again = std::bind_front(&ClassicConsumer::Heartbeat, this);
    if (!outcome.ok()) return OnError(outcome, again);
    if (healed) NoteStable();
    Soon(again);
  });
}

// The group has converged when its running members are in one generation and own all partitions.
void ClassicConsumer::NoteStable() {
  facts_.running[number()] = {.generation = generation_, .partitions = partitions_};
  size_t owned = 0;
  for (const auto& [client, ownership] : facts_.running) {
    if (ownership.generation != generation_) return;
    owned += ownership.partitions.size();
  }
  if (owned != kClassicPartitions || std::exchange(facts_.converged, true)) return;
  world_.tally().Add("classic group converged");
  CheckCommittedOffsets();
}

void ClassicConsumer::Leave() {
  v1::LeaveGroupRequest request;
  request.set_group(kClassicGroup);
  request.add_members()->set_member(member_);
  Call<v1::LeaveGroupResponse>("LeaveGroup", request, [this](const auto&, const auto&) {
    if (!facts_.converged) return Restart();
    facts_.running.erase(number());
  });
}

void ClassicConsumer::OnError(const CallOutcome& outcome, std::function<void()> retry) {
  switch (ReasonOfOutcome(outcome)) {
    case v1::ERROR_REASON_REBALANCE_IN_PROGRESS:
    case v1::ERROR_REASON_ILLEGAL_GENERATION: return Soon([this] { Join(); });
    case v1::ERROR_REASON_UNKNOWN_MEMBER:
    case v1::ERROR_REASON_MEMBER_REPLACED: return Restart();
    case v1::ERROR_REASON_COORDINATORS_MISSING:
    case v1::ERROR_REASON_UNSUPPORTED:  // the cluster may stay at an older feature level
      if (!stopped_) return Soon(std::move(retry));
      facts_.running.erase(number());
      return;
    default:
      if (outcome.error && outcome.error->retry() == v1::RETRY_NEVER) {
        world_.verdict().Violated("no error stops a classic member", member_, ": ", outcome.ToString());
      }
      return Soon(std::move(retry));
  }
}

// --- Committed offsets

// The committed offset is the number of the generation.
void ClassicConsumer::Commit() {
  if (partitions_.empty()) return;
  const bool stale = generation_ < facts_.newest_generation;
  auto request = Identified<v1::CommitOffsetsRequest>();
  request.set_generation(generation_);
  for (const int32_t partition : partitions_) {
    v1::GroupOffset& offset = *request.add_offsets();
    offset.mutable_topic()->set_name(kClassicTopic);
    offset.set_partition(partition);
    offset.set_offset(generation_);
    offset.set_metadata(stale ? kStaleCommit : "current");
  }
  Call<v1::CommitOffsetsResponse>("CommitOffsets", request, [this, request, stale](const auto& outcome, const auto&) {
    if (ReasonOfOutcome(outcome) == v1::ERROR_REASON_ILLEGAL_GENERATION) world_.tally().Add("classic commit fenced");
    if (!outcome.ok()) return;
    if (stale) world_.verdict().Violated(kOldGenerationRule, request.member(), " committed in generation ", request.generation());
    world_.tally().Add("classic commit acknowledged");
    for (const v1::GroupOffset& offset : request.offsets()) {
      int64_t& newest = facts_.committed_in[offset.partition()];
      newest = std::max(newest, offset.offset());
    }
  });
}

void ClassicConsumer::CheckCommittedOffsets() {
  v1::GetOffsetsRequest request;
  request.set_group(kClassicGroup);
  Call<v1::GetOffsetsResponse>("GetOffsets", request, [this, known = facts_.committed_in](const auto& outcome, const auto& response) {
    if (!outcome.ok()) return;
    std::map<int32_t, int64_t> stored;
    for (const v1::GroupOffset& offset : response.offsets()) {
      stored[offset.partition()] = offset.offset();
      if (offset.metadata() == kStaleCommit) world_.verdict().Violated(kOldGenerationRule, "partition ", offset.partition(), " has one");
    }
    for (const auto& [partition, generation] : known) {
      if (stored[partition] >= generation) continue;
      world_.verdict().Violated("an acknowledged commit is kept", "partition ", partition, " is at generation ", stored[partition],
                                " after a commit in ", generation);
    }
  });
}

}  // namespace flotilla::sim::broker
