#include "tests/sim/broker/tier_auditor.h"

#include <algorithm>
#include <functional>
#include <vector>

#include "flotilla/v1/admin.pb.h"
#include "server/metadata/compacted_topics.h"
#include "server/metadata/tiered_topics.h"
#include "storage/tier/stored_log.h"
#include "tests/sim/broker/batches.h"
#include "tests/sim/draws.h"

namespace flotilla::sim::broker {
namespace {

constexpr Time kTierLookEvery = 250 * kMillisecond;
constexpr Time kUploadPauseMax = 5 * kSecond;

std::vector<const metadata::Topic*> TopicsOfUsers(const metadata::Image& image) {
  std::vector<const metadata::Topic*> topics;
  image.topics.ForEach([&topics](const Uuid&, const metadata::Shared<metadata::Topic>& topic) {
    if (topic->topic_namespace != metadata::kSystemNamespace && !metadata::IsCompacted(*topic)) topics.push_back(topic.get());
  });
  return topics;
}

bool EvictsEverything(const metadata::Topic& topic) {
  return metadata::IsTiered(topic) && topic.configs.at("tiering") == "on" && topic.configs.at("local_retention_bytes") == "0";
}

// A copy may end in gaps, which are uploaded only with a later batch.
bool HasOnlyGaps(const storage::LogStore& log, GroupId group, Offset from, Offset end) {
  while (from < end) {
    const Result<storage::EntryHeader> header = log.FindOffset(group, from);
    if (!header.ok() || header->has_records()) return false;
    from = header->end_offset();
  }
  return true;
}

}  // namespace

TierAuditor::TierAuditor(World& world) : Client(world) {
  world.bucket().on_put = std::bind_front(&TierAuditor::OnPut, this);
  world.bucket().on_delete = std::bind_front(&TierAuditor::OnDelete, this);
}

void TierAuditor::Start() { Look(); }

void TierAuditor::Stop() {
  Client::Stop();
  world_.bucket().Heal();
}

std::string TierAuditor::FolderOf(const metadata::Topic& topic, uint32_t partition) const {
  return tier::PartitionFolder(world_.moves().newest()->cluster->id.ToString(), topic.id.ToString(), partition);
}

void TierAuditor::Look() {
  world_.events().After(About(kTierLookEvery), [this] { Look(); });
  const Time outage = world_.swarm().bucket.outage;
  if (!stopped_ && outage != 0 && random_.OneIn(static_cast<uint64_t>(outage / kTierLookEvery))) {
    world_.bucket().FailUntil(world_.now() + About(2 * kSecond));
  }
  if (!world_.cluster_made) return;
  ObserveReplicas();
  std::string missing = stopped_ ? Unpurged() : "the faults are not over";
  for (const metadata::Topic* topic : TopicsOfUsers(*world_.moves().newest())) {
    const bool reconfigures =
        stopped_ ? metadata::IsTiered(*topic) && !EvictsEverything(*topic) : random_.OneIn(metadata::IsTiered(*topic) ? 30 : 3);
    if (reconfigures && !topic->shelved) Configure(*topic);
    for (uint32_t i = 0; i < topic->partitions.size() && metadata::IsTiered(*topic); ++i) {
      const auto log = logs_.find(FolderOf(*topic, i));
      if (log != logs_.end()) {
        CheckReachable(log->second, log->first, {topic->id.ToString(), i});
        CheckRestore(log->second, log->first);
        CheckDamagedStayLocal(log->second, log->first);
        DamageLocalObject(log->second, log->first);
      }
      if (missing.empty() && !topic->shelved) missing = Unsettled(*topic, i);
    }
  }
  // Once is enough: other clients may write for longer.
  if (!missing_.empty()) missing_ = missing;
}

void TierAuditor::Configure(const metadata::Topic& topic) {
  v1::UpdateConfigRequest request;
  request.mutable_resource()->mutable_topic()->set_topic_id(topic.id.ToString());
  auto& settings = *request.mutable_set_values();
  settings["tiering"] = !stopped_ && metadata::IsTiered(topic) && random_.OneIn(4) ? "paused" : "on";
  settings["local_retention_bytes"] = stopped_ ? "0" : OneOf<const char*>(random_, {"0", "0", "2000", "-1"});
  settings["local_retention_ms"] = OneOf<const char*>(random_, {"0", "2000", "-1"});
  settings["upload_interval_ms"] = OneOf<const char*>(random_, {"1000", "3000"});
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.AdminService/UpdateConfig", request.SerializeAsString(), kSecond,
                            [](const CallOutcome&) {});
}

// --- Replicas

void TierAuditor::ObserveReplicas() {
  for (const metadata::Topic* topic : TopicsOfUsers(*world_.moves().newest())) {
    for (const auto& placement : topic->partitions) {
      const std::string folder = FolderOf(*topic, placement->number);
      for (const auto& machine : world_.machines()) {
        const partition::Partition* replica = machine->serving() ? machine->broker().PartitionOf(placement->group) : nullptr;
        if (replica != nullptr && !replica->replaying()) Observe(logs_[folder], folder, *replica);
      }
    }
  }
}

void TierAuditor::Observe(Log& log, const std::string& folder, const partition::Partition& replica) {
  const State state{.manifest = replica.manifest(), .log_start = replica.log_start()};
  if (!log.states.empty() && state.manifest.local_start().offset > log.newest().manifest.local_start().offset) progress_at_ = world_.now();
  const auto known = log.states.emplace(replica.status().applied, state).first;
  log.stable_end = std::max(log.stable_end, replica.last_stable_offset());
  if (known->second != state) {
    world_.verdict().Violated("replicas at one index have one manifest and log start", folder, " at index ", known->first,
                              " has log starts ", state.log_start, " and ", known->second.log_start, ", uploaded ends ",
                              state.manifest.uploaded_end().offset, " and ", known->second.manifest.uploaded_end().offset);
  }
}

// --- The bucket

void TierAuditor::OnPut(const std::string& name, const Bytes& content) {
  const std::string folder = name.substr(0, name.rfind('/') + 1);
  const std::optional<tier::ObjectId> id = tier::ParseFileName(name.substr(folder.size()));
  if (!id) return;
  world_.tally().Add("object uploaded");
  if (written_.emplace(name, content).first->second.view() != content.view()) world_.verdict().Violated("a name has one content", name);
  ObserveReplicas();
  MemoryBucket alone;
  CHECK(alone.Put(name, content).ok());
  const tier::PartitionObjects objects(alone, folder);
  const Result<tier::Footer> footer = objects.ReadFooter(*id, content.size());
  Result<std::vector<storage::Entry>> entries = footer.ok() ? objects.ReadBlocks(*id, footer->blocks) : footer.status();
  if (!entries.ok()) return world_.verdict().Violated("an upload is readable", entries.status());
  if (!footer->groups.empty()) world_.tally().Add("manifest folded");
  if (id->term != entries->back().header.term) world_.verdict().Violated("an object has the term of its last batch", name);
  const auto log = logs_.find(folder);
  if (log == logs_.end()) return;
  if (id->end > log->second.stable_end && world_.moves().newest()->topics.Contains(*Uuid::FromText(name.substr(name.find('/') + 1, 36)))) {
    world_.verdict().Violated("only stable records are uploaded", name, " ends after ", log->second.stable_end);
  }
  for (const storage::Entry& entry : *entries) {
    const Offset offset = entry.header.base_offset;
    const auto covers = [offset](const tier::OffsetRange& range) { return range.first <= offset && offset < range.end; };
    const std::pair batch(entry.header.checksum, std::ranges::any_of(footer->aborted, covers));
    if (batch.second) world_.tally().Add("aborted batch uploaded");
    if (!log->second.uploaded.contains(offset)) progress_at_ = world_.now();
    if (log->second.uploaded.emplace(offset, batch).first->second != batch) {
      world_.verdict().Violated("every upload of an offset has the same batch", name, " differs at ", offset);
    }
  }
}

void TierAuditor::OnDelete(const std::string& name) {
  const std::string folder = name.substr(0, name.rfind('/') + 1);
  const std::optional<tier::ObjectId> id = tier::ParseFileName(name.substr(folder.size()));
  if (!id) return;
  const bool purged = !world_.moves().newest()->topics.Contains(*Uuid::FromText(name.substr(name.find('/') + 1, 36)));
  world_.tally().Add(purged ? "object of a purged topic deleted" : "expired object deleted");
  if (!purged && id->end > logs_.at(folder).newest().log_start) {
    world_.verdict().Violated("no live object is deleted", name, " with the log start at ", logs_.at(folder).newest().log_start);
  }
}

void TierAuditor::DamageLocalObject(Log& log, const std::string& folder) {
  const Time damage = world_.swarm().bucket.damage;
  const State& state = log.newest();
  const Offset first = std::max(state.log_start, state.manifest.local_start().offset);
  const Offset end = state.manifest.uploaded_end().offset;
  if (stopped_ || damage == 0 || first >= end || !random_.OneIn(static_cast<uint64_t>(damage / kTierLookEvery))) return;
  const Offset offset = first + random_.Below(end - first);
  const auto path = tier::PartitionObjects(world_.bucket().contents(), folder).PathTo(state.manifest.references(), offset);
  if (!path.ok()) return;
  const tier::Reference& object = *tier::FirstEndingAfter(path->back(), offset);
  // Such a footer also leads to evicted objects, whose readers would get an error.
  const bool lists_group = path->size() > 1 && object == path->back().back();
  if (!world_.bucket().Damage(folder + tier::FileName(object.object), object.footer_position + (lists_group ? 0 : object.footer_bytes)))
    return;
  world_.tally().Add("object damaged before its eviction");
  log.damaged.push_back(object.object);
}

// Every replica deletes the records before the local start. The manifest must then lead to a whole object that has them.
void TierAuditor::CheckDamagedStayLocal(Log& log, const std::string& folder) {
  const State& state = log.newest();
  const tier::PartitionObjects objects(world_.bucket().contents(), folder);
  std::erase_if(log.damaged, [&](const tier::ObjectId& damaged) {
    if (damaged.end <= state.log_start) return true;
    if (damaged.end > state.manifest.local_start().offset) return false;
    const auto path = objects.PathTo(state.manifest.references(), damaged.end - 1);
    if (!path.ok() || tier::FirstEndingAfter(path->back(), damaged.end - 1)->object == damaged) {
      world_.verdict().Violated("no acknowledged record loses its last whole copy", folder, tier::FileName(damaged),
                                " is damaged and evicted");
    }
    world_.tally().Add("damaged object replaced");
    return true;
  });
}

// The manifest leads to every uploaded offset from the log start, and to the records that clients know there.
void TierAuditor::CheckReachable(Log& log, const std::string& folder, const PartitionName& name) {
  const State& state = log.newest();
  const tier::PartitionObjects objects(world_.bucket().contents(), folder);
  if (state.manifest.uploaded_end().offset < log.checked_end) world_.tally().Add("manifest rewound");
  if (state.manifest.local_start().offset > state.log_start) world_.tally().Add("records are only in the bucket");
  Offset next = std::max(state.log_start, std::min(log.checked_end, state.manifest.uploaded_end().offset));
  const std::map<int64_t, uint64_t>& known = world_.ledger().Known(name);
  const auto check = [&](const tier::Reference& object) -> Result<bool> {
    if (object.extent.first > next) return Status(Reason::kDataLoss, "no object has offset " + std::to_string(next.value()));
    FLOTILLA_ASSIGN_OR_RETURN(const tier::Footer footer, objects.ReadFooter(object));
    FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, objects.ReadBlocks(object.object, footer.blocks));
    for (const storage::Entry& entry : entries) {
      const auto record = known.find(static_cast<int64_t>(entry.header.base_offset.value()));
      if (record != known.end() && RecordAt(entry, record->first) != record->second) {
        return Status(Reason::kDataLoss, "another record is at offset " + std::to_string(record->first));
      }
    }
    next = object.extent.end;
    return true;
  };
  const Result<bool> walked =
      objects.Walk(state.manifest.references(), [&next](const tier::Extent& extent) { return extent.end > next; }, check);
  if (!walked.ok() || next < state.manifest.uploaded_end().offset) {
    world_.verdict().Violated("the manifest leads to every uploaded record", folder, " at ", next, ": ", walked.status());
  }
  log.checked_end = state.manifest.uploaded_end().offset;
}

// OnPut has shown that every object has committed records. So a restore is a prefix of the log if it has no hole, and starts in time.
void TierAuditor::CheckRestore(const Log& log, const std::string& folder) {
  std::vector<tier::StoredObject> objects;
  Offset start;
  const auto listed = world_.bucket().contents().List(folder, objects::kAllObjects);
  for (const objects::ObjectInfo& info : *listed) {
    const std::string file = info.name.substr(folder.size());
    if (const auto id = tier::ParseFileName(file)) objects.push_back({.id = *id, .size_bytes = info.size_bytes});
    start = std::max(start, tier::ParseStartFileName(file).value_or(Offset{}));
  }
  if (objects.empty()) return;
  const tier::StoredObject& newest = *std::ranges::max_element(objects, {}, &tier::StoredObject::rank);
  start = std::max(start, tier::PartitionObjects(world_.bucket().contents(), folder).ReadFooter(newest.id, newest.size_bytes)->log_start);
  const tier::StoredLog restored = tier::AssembleLog(objects, start);
  const State& state = log.newest();
  const Offset evicted_end = state.manifest.local_start().offset;
  if (!restored.lost.empty() || restored.start > state.log_start || (evicted_end > state.log_start && restored.end < evicted_end)) {
    std::string files;
    for (const objects::ObjectInfo& info : *listed) files += "\n  " + info.name.substr(folder.size());
    world_.verdict().Violated("a restore is a prefix of the log", folder, " gives [", restored.start, ", ", restored.end, ") with ",
                              restored.lost.size(), " holes; the log starts at ", state.log_start, " and is evicted up to ", evicted_end,
                              files);
  }
}

// --- After the faults

// A partition uploads and evicts ten objects a second, and may have thousands of tiny ones.
bool TierAuditor::CatchingUp() const { return world_.now() - progress_at_ < kUploadPauseMax; }

std::string TierAuditor::Unsettled(const metadata::Topic& topic, uint32_t partition) {
  const std::string name = topic.name + "/" + std::to_string(partition);
  const std::string folder = FolderOf(topic, partition);
  if (!EvictsEverything(topic) || !logs_.contains(folder)) return name + " is not configured";
  const State& state = logs_.at(folder).newest();
  for (const auto& machine : world_.machines()) {
    const GroupId group = topic.partitions[partition]->group;
    const raft::RaftCore* core = machine->serving() ? machine->broker().Replica(group) : nullptr;
    const partition::Partition* leader = core != nullptr && core->leads_surely() ? machine->broker().PartitionOf(group) : nullptr;
    if (leader == nullptr) continue;
    const Offset uploaded_end = state.manifest.uploaded_end().offset;
    const Offset first = std::max(uploaded_end, leader->log_start());
    if (!HasOnlyGaps(machine->store(), group, first, leader->high_watermark())) return name + " is not uploaded";
    if (leader->stored_start() < uploaded_end) return name + " is not evicted: " + leader->tiering().problem().ToString();
    return "";
  }
  return name + " has no leader";
}

std::string TierAuditor::Unpurged() {
  const metadata::Image& image = *world_.moves().newest();
  if (!image.store_cleanups.empty()) return "a purged topic still has its tombstone";
  const auto listed = world_.bucket().contents().List("", objects::kAllObjects);
  for (const objects::ObjectInfo& info : *listed) {
    const std::optional<Uuid> topic = Uuid::FromText(info.name.substr(info.name.find('/') + 1, 36));
    if (topic && !image.topics.Contains(*topic)) return "a purged topic has left " + info.name;
  }
  return "";
}

}  // namespace flotilla::sim::broker
