#include "tests/sim/broker/volume_auditor.h"

#include <algorithm>
#include <iterator>

#include "server/metadata/partition_plan.h"

namespace flotilla::sim::broker {
namespace {

constexpr Time kObserveEvery = 100 * kMillisecond;
// A node stores its commit indexes within this time.
constexpr Time kCommitStoredWithin = kSecond;

// By the machine's own metadata. Nil: that has no such partition.
Uuid TopicOfGroup(Machine& machine, GroupId group) {
  const metadata::Shared<metadata::Image> image = machine.broker().metadata();
  const metadata::PartitionKey* key = image == nullptr ? nullptr : image->groups.Find(group);
  return key == nullptr ? Uuid() : key->topic;
}

}  // namespace

void VolumeAuditor::Start() {
  world_.on_down = [this](Machine& machine) { OnDown(machine); };
  Poll();
}

void VolumeAuditor::Poll() {
  world_.events().After(kObserveEvery, [this] { Poll(); });
  for (const auto& machine : world_.machines()) {
    if (machine->up()) Observe(*machine);
  }
  if (world_.now() % kSecond == 0) Audit();
}

void VolumeAuditor::Observe(Machine& machine) {
  const std::string& cluster = machine.remembered().cluster_id();
  if (cluster.empty() || cluster == foreign_cluster_) return;
  if (cluster_.empty()) cluster_ = cluster;
  if (cluster != cluster_) return world_.verdict().Violated("one cluster is born", "machine ", machine.place(), " is in a second cluster");
  for (const auto& [group, log] : machine.disk().Image()) {
    const raft::RaftCore* core = machine.broker().Replica(group);
    if (core == nullptr || core->self() != log.state.identity.self) continue;
    std::map<Time, LogIndex>& history = commits_[{machine.uuid(), group, core->self()}];
    const LogIndex before = history.empty() ? LogIndex{} : history.rbegin()->second;
    const LogIndex commit = std::min({core->commit(), core->log().stable(), log.state.bounds.last_index()});
    if (commit > before) history[world_.now()] = commit;
    for (LogIndex index = std::max(before + 1, log.state.bounds.first_index()); index <= commit; ++index) {
      const uint32_t checksum = log.At(index).header.checksum;
      if (const Uuid topic = TopicOfGroup(machine, group); !topic.nil()) topics_.try_emplace(checksum, topic);
      diverged_ |= committed_.try_emplace({group, index}, checksum, core->term()).first->second.checksum != checksum;
    }
    // A later leader that lacks a committed entry stops the replicas that have it, and may never commit its own.
    for (LogIndex index = std::max(commit + 1, log.state.bounds.first_index()); index <= log.state.bounds.last_index(); ++index) {
      const auto first = committed_.find({group, index});
      diverged_ |= first != committed_.end() && log.At(index).header.term > first->second.by_term;
    }
  }
}

void VolumeAuditor::OnDown(Machine& machine) {
  Observe(machine);
  if (!machine.stopped_cleanly()) ForgetCommitsAfter(machine.uuid(), world_.now() - kCommitStoredWithin);
}

void VolumeAuditor::ForgetCommitsAfter(const Uuid& node, Time time) {
  for (auto& [replica, history] : commits_) {
    if (std::get<Uuid>(replica) == node) history.erase(history.upper_bound(time), history.end());
  }
}

void VolumeAuditor::Attach(Machine& machine, const Volume& volume, Time as_of) {
  Audit();
  machine.Attach(volume);
  ExemptWhatMayBeConfirmed();
  // A snapshot is what a power cut would have left.
  if (as_of < world_.now()) ForgetCommitsAfter(volume.node.uuid, as_of - kCommitStoredWithin);
  protected_ = OnVolumes(true);
}

void VolumeAuditor::Audit() {
  const Batches stored = OnVolumes(false);
  for (const Batch& batch : protected_) {
    if (stored.contains(batch)) continue;
    return world_.verdict().Violated("the last copy of a record stays", "offset ", batch.offset, " of ", batch.partition, " is on no disk");
  }
  protected_.merge(OnVolumes(true));
}

void VolumeAuditor::AddBatches(const storage::GroupImage& log, LogIndex last, Batches* batches) {
  if (!log.state.identity.label.starts_with("topic-")) return;
  for (const storage::Entry& entry : log.entries) {
    if (entry.index() > last || entry.header.record_count == 0) continue;
    batches->insert({.partition = log.state.identity.label, .offset = entry.header.base_offset, .checksum = entry.header.checksum});
  }
}

LogIndex VolumeAuditor::ProtectedIndex(const Uuid& node, const storage::GroupState& log, Time known_by) const {
  const auto history = commits_.find({node, log.group, log.identity.self});
  if (history == commits_.end()) return log.hard_state.commit;
  const auto later = history->second.upper_bound(known_by);
  return later == history->second.begin() ? log.hard_state.commit : std::max(log.hard_state.commit, std::prev(later)->second);
}

void VolumeAuditor::ExemptWhatMayBeConfirmed() {
  const auto& wires = world_.swarm().wires;
  if (wires.straggler == 0) return;
  for (const auto& machine : world_.machines()) {
    const metadata::Shared<metadata::Image> image = machine->up() ? machine->broker().metadata() : nullptr;
    for (const auto& [group, log] : machine->disk().Image()) {
      if (image != nullptr && group != metadata::kMetadataGroup && metadata::IsGone(*image, group, log.state.identity.self)) {
        may_be_confirmed_[{machine->uuid(), group, log.state.identity.self}] = {log.state.bounds.last_index(),
                                                                                world_.now() + wires.straggler_max};
      }
    }
  }
}

VolumeAuditor::Batches VolumeAuditor::OnVolumes(bool only_protected) const {
  Batches batches;
  const auto add = [&](const Uuid& node, const storage::DiskImage& logs, Time known_by) {
    for (const auto& [group, log] : logs) {
      const auto exempt = may_be_confirmed_.find({node, group, log.state.identity.self});
      if (only_protected && exempt != may_be_confirmed_.end() && world_.now() <= exempt->second.until &&
          log.state.bounds.last_index() == exempt->second.last_index) {
        continue;
      }
      AddBatches(log, only_protected ? ProtectedIndex(node, log.state, known_by) : log.state.bounds.last_index(), &batches);
    }
  };
  for (const auto& machine : world_.machines()) {
    add(machine->uuid(), machine->disk().Image(), world_.now() - (machine->down() ? 0 : kCommitStoredWithin));
    for (const auto& [path, copy] : machine->set_aside().copies()) add(copy.uuid, copy.logs, world_.now());
  }
  return batches;
}

std::string VolumeAuditor::MissingAtLeaders() const {
  Batches served;
  for (const auto& machine : world_.machines()) {
    for (const auto& [group, log] : machine->disk().Image()) {
      const raft::RaftCore* core = machine->up() ? machine->broker().Replica(group) : nullptr;
      if (core == nullptr || !core->leads_surely()) continue;
      Batches led;
      AddBatches(log, core->commit(), &led);
      std::ranges::copy_if(led, std::inserter(served, served.end()), [&, topic = TopicOfGroup(*machine, group)](const Batch& batch) {
        return !topics_.contains(batch.checksum) || topics_.at(batch.checksum) == topic;
      });
    }
  }
  for (const Batch& batch : protected_) {
    if (!served.contains(batch)) return "offset " + std::to_string(batch.offset.value()) + " of " + batch.partition;
  }
  return "";
}

}  // namespace flotilla::sim::broker
