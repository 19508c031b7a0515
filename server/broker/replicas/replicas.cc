#include "server/broker/replicas/replicas.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>
#include <variant>

#include "flotilla/v1/metadata.pb.h"
#include "server/broker/replicas/committed_entry.h"
#include "server/feature_levels.h"
#include "server/metadata/compacted_topics.h"
#include "server/metadata/config_schema.h"
#include "server/metadata/metadata_machine.h"
#include "server/metadata/tiered_topics.h"
#include "server/metadata/topic_modes.h"
#include "server/metadata/transactional_topics.h"

namespace flotilla::broker {
namespace {

// 1 s of 50 ms.
constexpr raft::Tick kRetryTicks = 20;
// 10 s from the node's start.
constexpr raft::Tick kElectionDelayTicksMax = 200;
// 10 s. A leader that needs this replica for its quorum cannot answer before the snapshot is installed.
constexpr raft::Tick kSnapshotHeldTicksMax = 200;
constexpr size_t kStoppedMax = 10;

GroupId GroupOf(const metadata::PartitionAction& action) {
  struct Of {
    GroupId operator()(const metadata::CreateReplica& create) const { return create.group.group; }
    GroupId operator()(const metadata::OpenReplica& open) const { return open.group; }
    GroupId operator()(const metadata::ConfigureReplica& configure) const { return configure.group; }
    GroupId operator()(const metadata::DestroyReplica& destroy) const { return destroy.group; }
  };
  return std::visit(Of{}, action);
}

Status NotConfirmed() {
  return Status(Reason::kNoLeader, "the replica is made when the leader of the metadata has confirmed that it should be here");
}

Status StillAMember() {
  return Status(Reason::kConfigurationPending, "the replica is rebuilt once the other replicas are caught up and have a quorum without it");
}

Status NotCompared() {
  return Status(Reason::kNoLeader, "the replica is deleted once the partition's leader has confirmed that it has the replica's records");
}

// A diverged replica is intact, and the controller must not rebuild it.
bool IsDamage(const Status& fault) { return fault.reason() == Reason::kDataLoss && !raft::IsDivergence(fault); }

bool IsRebuiltOnRequest(const metadata::Partition& partition, ReplicaId replica) {
  return partition.movement && partition.movement->cause == metadata::MoveCause::kRebuild && partition.WantedOn(replica.node).valid() &&
         std::ranges::count(partition.movement->settled, replica) != 0;
}

std::shared_ptr<const partition::TieringConfig> TieringConfigOf(const metadata::Image& image, const metadata::Topic& topic) {
  if (!metadata::IsTiered(topic)) return nullptr;
  const auto number = [&](std::string_view name) { return metadata::IntegerOf(EffectiveSetting(image, topic, name)); };
  partition::TieringConfig config{.paused = EffectiveSetting(image, topic, metadata::kTieringSetting).value == "paused",
                                  .local_retention_ms = number("local_retention_ms"),
                                  .local_retention_bytes = number("local_retention_bytes"),
                                  .upload_interval_ms = number("upload_interval_ms"),
                                  .topic = {.name = topic.shelved ? topic.shelved->name : topic.name,
                                            .partition_count = static_cast<uint32_t>(topic.partitions.size()),
                                            .replication_factor = topic.replication_factor,
                                            .created_at_ms = topic.created_at_ms,
                                            .config_version = topic.config_version}};
  for (const auto& [name, value] : topic.configs) {
    if (!metadata::IsKafkaConfig(name)) config.topic.settings.emplace(name, value);
  }
  // Another cluster's default could delete records that this one keeps.
  for (const char* name : {"retention_ms", "retention_bytes"}) config.topic.settings[name] = std::to_string(number(name));
  config.stores_description = image.feature_level() >= feature::kStoredDescriptions.level;
  v1::CopyInfo info;
  v1::CopyInfo holes;
  if (info.ParseFromString(metadata::ModeStateOf(topic).copy)) holes.mutable_holes()->Swap(info.mutable_holes());
  config.holes = holes.SerializeAsString();
  return std::make_shared<const partition::TieringConfig>(std::move(config));
}

}  // namespace

partition::PartitionConfig PartitionConfigOf(const metadata::Image& image, const metadata::Topic& topic) {
  const auto number = [&](std::string_view name) { return metadata::IntegerOf(EffectiveSetting(image, topic, name)); };
  partition::PartitionConfig config;
  config.record_bytes_max = static_cast<size_t>(number("record_bytes_max"));
  config.batch_bytes_max = static_cast<size_t>(number("batch_bytes_max"));
  config.timestamp_ahead_ms_max = number("timestamp_ahead_ms_max");
  config.timestamp_type = EffectiveSetting(image, topic, "timestamp_type").value == "append" ? partition::TimestampType::kAppendTime
                                                                                             : partition::TimestampType::kCreateTime;
  config.keeps_keys = metadata::IsCompacted(topic);
  config.key_epoch = topic.key_epoch;
  config.keeps_last_record = metadata::HasFreeKeyPlacement(topic);
  config.rows_stay = config.compacts_in_segments = image.feature_level() >= feature::kSegmentedCompaction.level;
  config.returns_found_timestamps = image.feature_level() >= feature::kKafkaTopics.level;
  config.compression = partition::CodecNamed(EffectiveSetting(image, topic, "compression").value);
  config.tombstone_retention_ms = number("tombstone_retention_ms");
  config.transactions = metadata::AcceptsTransactions(topic);
  config.shelved = topic.shelved.has_value();
  config.mode = static_cast<partition::TopicMode>(metadata::ModeStateOf(topic).mode);
  config.mode_epoch = metadata::ModeStateOf(topic).epoch;
  config.tiering = TieringConfigOf(image, topic);
  if (topic.topic_namespace == metadata::kSystemNamespace && topic.name == metadata::kAuditTopic) {
    config.retention_ms = number("retention_ms");
    return config;  // not vital: strangers could fill a disk's reserve with their refusals
  }
  config.vital = topic.topic_namespace != metadata::kDefaultNamespace;
  if (config.vital) return config;  // the cluster trims its own topics
  config.retention_ms = number("retention_ms");
  config.retention_bytes = number("retention_bytes");
  config.timestamp_behind_ms_max = number("timestamp_behind_ms_max");
  config.compaction_lag_ms_min = number("compaction_lag_ms_min");
  config.compaction_lag_ms_max = number("compaction_lag_ms_max");
  return config;
}

Replicas::Replicas(const Surroundings& around, NodeId self, const partition::PartitionOptions& options)
    : around_(around), self_(self), options_(options), timers_(around.host.now()) {}

Replicas::~Replicas() {
  // The host outlives us and must not call machines that are gone.
  for (auto& [group, replica] : replicas_) around_.host.CloseGroup(group);
}

void Replicas::Begin(metadata::Shared<metadata::Image> image) {
  CHECK(!begun());
  image_ = std::move(image);
  std::vector<metadata::StoredReplica> stored;
  for (const GroupId group : around_.store.Groups()) {
    if (group.value() == 0) continue;
    const Result<storage::GroupIdentity> identity = around_.store.Identity(group);
    if (!identity.ok()) {
      LOG(ERROR) << "replica_unreadable group=" << group << " reason=\"" << identity.status() << '"';
      continue;
    }
    stored.push_back({.group = group, .self = identity->self});
  }
  for (const metadata::PartitionAction& action : metadata::PlanStart(*image_, self_, stored)) Look(GroupOf(action));
}

void Replicas::Confirm() {
  CHECK(begun());
  confirmed_ = true;
  next_group_at_confirmation_ = image_->next_group;
  std::vector<GroupId> waiting;
  for (const auto& [group, retry] : retries_) waiting.push_back(group);
  for (const GroupId group : waiting) Look(group);
  // A topic may have come and gone between two images: no difference has told that its replicas, of an earlier process, are to go.
  for (const GroupId group : around_.store.Groups()) {
    if (group.value() != 0 && !replicas_.contains(group)) Look(group);
  }
}

void Replicas::Follow(metadata::Shared<metadata::Image> image) {
  CHECK(begun());
  const metadata::Shared<metadata::Image> before = std::exchange(image_, std::move(image));
  if (before == image_) return;
  for (const metadata::PartitionAction& action : metadata::PlanChange(*before, *image_, self_)) {
    if (const auto* configure = std::get_if<metadata::ConfigureReplica>(&action)) {
      Configure(*configure);
    } else {
      Look(GroupOf(action));
    }
  }
}

void Replicas::Tick() {
  partition::Partition::TickDue(timers_, around_.host.now());
  std::vector<GroupId> due;
  for (const auto& [group, retry] : retries_) {
    if (retry.at <= around_.time.now()) due.push_back(group);
  }
  for (const GroupId group : due) Look(group);
  for (const auto& [group, held] : held_) {
    if (held.release_at > around_.time.now()) continue;
    LOG(WARNING) << "snapshot_not_compared group=" << group << " reason=\"the leader has not answered\"";
    ReleaseSnapshot(group);
  }
}

void Replicas::Receive(raft::PeerMessage message) {
  if (!confirmed_ && around_.host.now() < kElectionDelayTicksMax) {
    std::erase_if(message.messages, [](const raft::Message& one) {
      const auto* vote = std::get_if<raft::VoteRequest>(&one.body);
      return vote != nullptr && vote->pre_vote && one.group != metadata::kMetadataGroup;
    });
  }
  std::erase_if(message.chunks, [this](const raft::SnapshotChunk& chunk) { return Hold(chunk); });
  around_.host.Receive(std::move(message));
}

// In other topics, retention has deleted what is below the leader's log start.
bool Replicas::Hold(const raft::SnapshotChunk& chunk) {
  const raft::RaftCore* core = around_.host.Find(chunk.group);
  if (core == nullptr || core->commit() == LogIndex{0} || !begun() || !KeepsTrimmedRecords(*image_, chunk.group)) return false;
  HeldSnapshot& held = held_[chunk.group];
  if (held.release_at == raft::kNever) {
    if (held.commit == core->commit() || chunk.meta.anchor.last.index <= core->commit()) return false;
    held = {.commit = core->commit(), .release_at = around_.time.now() + kSnapshotHeldTicksMax, .chunks = {}};
    around_.compare(chunk.group, [this, group = chunk.group, self = core->self(), commit = held.commit](const Status& contained) {
      if (!held_.contains(group) || held_.at(group).commit != commit || held_.at(group).release_at == raft::kNever) return;
      StopIfDiverged(group, self, contained);
      ReleaseSnapshot(group);
    });
  }
  held.chunks.push_back(chunk);
  return true;
}

void Replicas::ReleaseSnapshot(GroupId group) {
  HeldSnapshot& held = held_.at(group);
  held.release_at = raft::kNever;
  for (raft::SnapshotChunk& chunk : std::exchange(held.chunks, {})) {
    around_.host.Receive({.from = chunk.from.node, .to = self_, .chunks = {std::move(chunk)}});
  }
}

// --- Views

partition::Partition* Replicas::Find(GroupId group) const {
  const auto found = replicas_.find(group);
  return found == replicas_.end() || !found->second.open ? nullptr : found->second.partition.get();
}

std::vector<std::string> Replicas::Stopped() const {
  std::map<std::string, std::string> stopped;
  const auto tell = [&](const metadata::PartitionKey& key, const Status& fault) {
    const metadata::Topic* topic = image_->FindTopic(key.topic);
    const std::string name = (topic == nullptr ? key.topic.ToString() : topic->name) + "/" + std::to_string(key.partition);
    stopped.emplace(name, fault.ToString());
  };
  for (const auto& [group, replica] : replicas_) {
    if (replica.open && !replica.partition->fault().ok()) tell(replica.key, replica.partition->fault());
  }
  for (const auto& [group, retry] : retries_) {
    const metadata::PartitionKey* key = image_->groups.Find(group);
    if (key != nullptr && retry.problem.reason() == Reason::kDataLoss) tell(*key, retry.problem);
  }
  std::vector<std::string> out;
  for (const auto& [name, fault] : stopped) {
    if (out.size() == kStoppedMax) break;
    out.push_back(name + ": " + fault);
  }
  return out;
}

std::vector<metadata::DamagedReplica> Replicas::Damaged() const {
  std::vector<metadata::DamagedReplica> damaged;
  for (const auto& [group, replica] : replicas_) {
    const raft::RaftCore* core = replica.open ? around_.host.Find(group) : nullptr;
    if (core != nullptr && IsDamage(core->fault())) damaged.push_back({.group = group, .replica = replica.self});
  }
  // One that does not even open.
  for (const auto& [group, retry] : retries_) {
    if (replicas_.contains(group) || !IsDamage(retry.problem)) continue;
    if (const ReplicaId here = Here(group); here.valid()) damaged.push_back({.group = group, .replica = here});
  }
  std::sort(damaged.begin(), damaged.end());
  return damaged;
}

Status Replicas::Rollback() const {
  std::map<GroupId, Status> faults;
  for (const auto& [group, replica] : replicas_) {
    const raft::RaftCore* core = around_.host.Find(group);
    if (core != nullptr && !core->fault().ok() && raft::IsRollback(core->fault())) faults.emplace(group, core->fault());
  }
  return faults.empty() ? Status() : faults.begin()->second;
}

std::string Replicas::Problem(GroupId group) const {
  const auto retry = retries_.find(group);
  if (retry != retries_.end()) return retry->second.problem.ToString();
  const partition::Partition* found = Find(group);
  return found == nullptr || found->status().fault.ok() ? "" : found->status().fault.ToString();
}

ReplicaCounters Replicas::counters() const {
  ReplicaCounters counters;
  for (const auto& [group, replica] : replicas_) {
    ++counters.replicas;
    const raft::RaftCore* core = around_.host.Find(group);
    if (!replica.open || core == nullptr || !core->fault().ok()) {
      ++counters.not_open;
    } else if (core->role() == raft::Role::kLeader) {
      ++counters.leading;
    }
  }
  for (const auto& [group, retry] : retries_) {
    if (!replicas_.contains(group) && WantedHere(group).valid()) ++counters.not_open;
  }
  return counters;
}

// --- What the metadata asks for

ReplicaId Replicas::WantedHere(GroupId group) const {
  const metadata::Partition* partition = image_->FindPartition(group);
  return partition == nullptr ? kNoReplica : partition->ReplicaOn(self_);
}

ReplicaId Replicas::Here(GroupId group) const {
  const auto found = replicas_.find(group);
  if (found != replicas_.end()) return found->second.self;
  const Result<storage::GroupIdentity> stored = around_.store.Identity(group);
  return stored.ok() ? stored->self : kNoReplica;
}

void Replicas::Look(GroupId group) {
  retries_.erase(group);
  const Status status = Reconcile(group);
  if (status.ok()) return;
  LOG_EVERY_N(WARNING, 20) << "replica_waits group=" << group << " reason=\"" << status << '"';
  retries_[group] = {.at = around_.time.now() + kRetryTicks, .problem = status};
}

Status Replicas::Reconcile(GroupId group) {
  if (going_.contains(group)) return {};  // its end leads back here
  const ReplicaId wanted = WantedHere(group);
  const ReplicaId here = Here(group);
  const auto known = replicas_.find(group);
  if (here.valid() && here != wanted) {
    const auto* survival = image_->survivals.Find(group);
    if (survival != nullptr && (*survival)->kept == here && (*survival)->next_life == wanted) {
      if (known != replicas_.end() && !known->second.open) return {};  // its making leads back here
      return GoOnAlone(group, wanted);
    }
    // A life that the image has not heard of was made by a newer image than this one, before a restart.
    if (!metadata::IsGone(*image_, group, here)) return {};
    if (known != replicas_.end() && !known->second.open) return {};  // its making leads back here
    if (wanted.valid() && !WasGivenUp(group) && StillNeeded(group, here)) return StillAMember();
    FLOTILLA_RETURN_IF_ERROR(CheckDispensable(group, here));
    LOG_IF(WARNING, WasGivenUp(group)) << "replica_discarded group=" << group << " reason=\"unsafe recovery\"";
    return Destroy(group);
  }
  if (known == replicas_.end() && !here.valid()) {
    // It may be there, so damaged that it does not say which life it is. Emptied it could be the wanted life without its votes: it
    // stays as long as one is wanted here, as the newest metadata knows.
    const Status stored = around_.store.Identity(group).status();
    if (stored.reason() == Reason::kDataLoss && !wanted.valid() && confirmed_) return Destroy(group);
    if (stored.reason() != Reason::kGroupNotFound) return stored;
  }
  if (!wanted.valid() || known != replicas_.end()) return {};
  const metadata::PartitionKey key = *image_->groups.Find(group);
  const metadata::Partition& partition = *image_->FindPartition(group);
  if (here.valid()) {
    const bool alone = partition.Existing() == std::vector{here};
    return Open({.group = group, .partition = key, .campaign = alone}, here);
  }
  if (!confirmed_) return NotConfirmed();
  return Create(metadata::PlanReplica(*image_, *image_->FindTopic(key.topic), partition, self_));
}

Status Replicas::Create(const metadata::CreateReplica& create) {
  const GroupId group = create.group.group;
  // Otherwise a restored majority could truncate the entry that created the partition, and give this replica to another topic. A
  // crash between the two writes leaves only an empty replica.
  around_.host.StoreCommit(metadata::kMetadataGroup);
  Replica& replica = Make(group, create.group.identity.self, create.partition);
  raft::NewGroup made = create.group;
  made.learned_late = group < next_group_at_confirmation_;
  Status status = around_.host.CreateGroup(made, replica.partition->machine(), *this);
  if (!status.ok()) replicas_.erase(group);
  return status;
}

Status Replicas::Open(const metadata::OpenReplica& open, ReplicaId self) {
  Replica& replica = Make(open.group, self, open.partition);
  if (Status status = around_.host.OpenGroup(open.group, replica.partition->machine()); !status.ok()) {
    replicas_.erase(open.group);
    return status;
  }
  Opened(open.group);
  if (open.campaign) {
    around_.host.Campaign(open.group);
  } else {
    // Raft does not notice that the leader has other entries of the same term.
    around_.compare(open.group, [this, group = open.group, self](const Status& contained) { StopIfDiverged(group, self, contained); });
  }
  return {};
}

void Replicas::Configure(const metadata::ConfigureReplica& configure) {
  const auto found = replicas_.find(configure.group);
  if (found != replicas_.end()) found->second.partition->Configure(ConfigOf(configure.partition));
}

Status Replicas::CheckDispensable(GroupId group, ReplicaId here) {
  const metadata::Partition* partition = image_->FindPartition(group);
  if (partition == nullptr || WasGivenUp(group) || IsRebuiltOnRequest(*partition, here)) return {};
  const raft::RaftCore* core = around_.host.Find(group);
  if (core != nullptr && raft::IsDivergence(core->fault())) return core->fault();
  // A leader that a move has removed is no voter. This one is from before the move, and must not acknowledge records.
  if (core != nullptr && core->role() == raft::Role::kLeader && core->configuration().IsVoter(here)) {
    around_.host.FailGroup(group, Status(Reason::kReplicaFaulted,
                                         "the replica has moved away, and came back with a restored volume; it is "
                                         "kept until the partition's leader has confirmed its records"));
  }
  const auto [found, first_time] = dispensable_.try_emplace(group, NotCompared());
  const LogIndex compared = AppliedIndex(group);
  if (first_time) around_.compare(group, [=, this](const Status& contained) { OnCompared(group, here, compared, contained); });
  return found->second;
}

LogIndex Replicas::AppliedIndex(GroupId group) {
  const partition::Partition* partition = Find(group);
  return partition == nullptr ? LogIndex{} : partition->status().applied;
}

void Replicas::OnCompared(GroupId group, ReplicaId here, LogIndex compared, const Status& contained) {
  const auto found = dispensable_.find(group);
  if (found == dispensable_.end() || Here(group) != here) return;
  // The move has shown that the others are whole, so only a proven divergence keeps the replica.
  found->second = raft::IsDivergence(contained) ? contained : Status();
  // Replicas that have moved away and were restored from snapshots may form a majority, and commit more meanwhile.
  if (found->second.ok() && AppliedIndex(group) > compared) dispensable_.erase(found);
  StopIfDiverged(group, here, contained);
  Look(group);
}

void Replicas::StopIfDiverged(GroupId group, ReplicaId here, const Status& contained) {
  if (raft::IsDivergence(contained) && Here(group) == here) around_.host.FailGroup(group, contained);
}

Status Replicas::Destroy(GroupId group) {
  CHECK(group != metadata::kMetadataGroup);
  CHECK(!Here(group).valid() || metadata::IsGone(*image_, group, Here(group))) << "group " << group << " wants its replica";
  if (HandsOver(group)) return Status(Reason::kTransferring, "the replica leads; it is destroyed when another one does, or a second later");
  const Status status = around_.host.DestroyGroup(group, *this);
  if (!status.ok()) return status;
  going_.insert(group);
  dispensable_.erase(group);
  Drop(group);
  const Leader known = around_.leaders.Of(group);
  if (!image_->groups.Contains(group)) {
    around_.leaders.Forget(group);
  } else if (known.node == self_) {
    around_.leaders.Lost(group, known.epoch);
  }
  return {};
}

bool Replicas::StillNeeded(GroupId group, ReplicaId here) {
  if (!replicas_.contains(group)) {
    // As after a restart. Damaged it may not even open.
    const metadata::PartitionKey key = *image_->groups.Find(group);
    if (!Open({.group = group, .partition = key}, here).ok()) return false;
  }
  const raft::RaftCore* core = around_.host.Find(group);
  const partition::Partition* open = Find(group);
  return core != nullptr && open != nullptr && core->fault().ok() && open->fault().ok() && !core->superseded() &&
         core->configuration().IsVoter(here);
}

Status Replicas::GoOnAlone(GroupId group, ReplicaId next_life) {
  const Status status = around_.host.GoOnAlone(group, next_life, *this);
  if (status.ok()) going_.insert(group);
  Drop(group);
  return status;
}

bool Replicas::WasGivenUp(GroupId group) const {
  const auto* survival = image_->survivals.Find(group);
  if (survival == nullptr) return false;
  // Not by the list of lost replicas, which a second recovery replaces.
  const ReplicaId here = Here(group);
  return here != (*survival)->kept && here.incarnation < (*survival)->next_life.incarnation;
}

// One that is to be built anew may lead: others should take over before it goes. Tried once.
bool Replicas::HandsOver(GroupId group) {
  const auto found = replicas_.find(group);
  if (found == replicas_.end() || !image_->groups.Contains(group) || WasGivenUp(group)) return false;
  const raft::RaftCore* core = around_.host.Find(group);
  if (core == nullptr || core->role() != raft::Role::kLeader || core->configuration().voters.size() < 2) return false;
  if (std::exchange(found->second.handing_over, true)) return false;
  return around_.host.TransferLeadership(group, kNoReplica).ok();
}

Replicas::Replica& Replicas::Make(GroupId group, ReplicaId self, const metadata::PartitionKey& key) {
  const Clock& clock = around_.append_clock != nullptr ? *around_.append_clock : around_.time.clock();
  std::string folder =
      around_.remote == nullptr ? "" : tier::PartitionFolder(image_->cluster->id.ToString(), key.topic.ToString(), key.partition);
  Replica& replica = replicas_[group];
  replica.key = key;
  replica.self = self;
  replica.partition = std::make_unique<partition::Partition>(partition::Surroundings{.group = group,
                                                                                     .host = around_.host,
                                                                                     .log = around_.store,
                                                                                     .executor = around_.executor,
                                                                                     .readers = around_.readers,
                                                                                     .clock = clock,
                                                                                     .leadership = this,
                                                                                     .witness = around_.witness,
                                                                                     .compaction_slots = &cleaning_,
                                                                                     .disks = around_.disks,
                                                                                     .timers = &timers_,
                                                                                     .remote = around_.remote,
                                                                                     .store_folder = std::move(folder)},
                                                             options_, ConfigOf(key));
  return replica;
}

void Replicas::Opened(GroupId group) {
  Replica& replica = replicas_.at(group);
  replica.open = true;
  replica.partition->Tick(around_.host.now());
  for (ReplicaListener* listener : listeners_) listener->OnReplicaOpened(group, *replica.partition);
}

void Replicas::Drop(GroupId group) {
  held_.erase(group);
  const auto found = replicas_.find(group);
  if (found == replicas_.end()) return;
  if (found->second.open) {
    for (ReplicaListener* listener : listeners_) listener->OnReplicaClosing(group);
  }
  found->second.partition->StopTimer();
  dropped_.push_back(std::move(found->second.partition));
  around_.executor.Post([this] { dropped_.clear(); });
  replicas_.erase(found);
}

partition::PartitionConfig Replicas::ConfigOf(const metadata::PartitionKey& key) const {
  const metadata::Topic* topic = image_->FindTopic(key.topic);
  return topic == nullptr ? partition::PartitionConfig{} : PartitionConfigOf(*image_, *topic);
}

// --- What the groups say

// A group was created, or a destroyed one is gone from the disk, or one has its next life.
void Replicas::OnGroup(GroupId group, const Status& status) {
  if (going_.erase(group) != 0) {
    LOG_IF(ERROR, !status.ok()) << "replica_not_changed group=" << group << " reason=\"" << status << '"';
    return Look(group);
  }
  if (status.ok()) {
    Opened(group);
    return Look(group);
  }
  Drop(group);
  LOG(WARNING) << "replica_not_created group=" << group << " reason=\"" << status << '"';
  retries_[group] = {.at = around_.time.now() + kRetryTicks, .problem = status};
}

void Replicas::OnPartitionLeadership(GroupId group, const raft::StateMachine::Leadership& leadership) {
  // A leader that is not sure yet answers nobody.
  const bool known = leadership.leader.valid() && (leadership.role != raft::Role::kLeader || leadership.surely);
  if (known) return around_.leaders.Learn(group, {.node = leadership.leader.node, .epoch = leadership.term});
  // One that is no member, or will not be for long, is not told who leads: that it hears nobody means nothing.
  const Leader last = around_.leaders.Of(group);
  if (!HearsLeader(group) && last.node != self_) return;
  // Only a term that had a leader is reported. The group may never reach a higher one, if this replica crashes or is removed. The other
  // nodes would then ignore its leader for good.
  const raft::RaftCore* core = around_.host.Find(group);
  const Term term = std::min(leadership.term, std::max(last.epoch, core == nullptr ? Term{} : core->log().end().last.term));
  around_.leaders.Learn(group, {.node = {}, .epoch = term});
  around_.leaders.Lost(group, term);
}

bool Replicas::HearsLeader(GroupId group) const {
  const metadata::Partition* partition = image_ == nullptr ? nullptr : image_->FindPartition(group);
  const raft::RaftCore* core = around_.host.Find(group);
  const partition::Partition* open = Find(group);
  if (partition == nullptr || core == nullptr || (open != nullptr && !open->fault().ok())) return false;
  // A newcomer hears its leader long before it has the entry that makes it a member.
  if (core->leader().valid()) return true;
  return partition->WantedOn(self_) == core->self() && core->configuration().Contains(core->self());
}

}  // namespace flotilla::broker
