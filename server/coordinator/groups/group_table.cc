#include "server/coordinator/groups/group_table.h"

#include <algorithm>

namespace flotilla::groups {
namespace {

// The log may have this many extra records before snapshots are renewed. They load quickly.
constexpr uint64_t kLogSlack = 10'000;
// The most snapshots that one write renews.
constexpr size_t kSnapshotsPerWrite = 50;

}  // namespace

Group* GroupTable::Find(std::string_view name) {
  const auto found = groups_.find(name);
  if (found == groups_.end()) return nullptr;
  touched_.insert(found->first);
  return found->second.get();
}

Group& GroupTable::Make(const std::string& name) {
  std::unique_ptr<Group>& group = groups_[name];
  if (group == nullptr) {
    group = std::make_unique<Group>(name, random_.Fork());
    DropSnapshot(name);
  }
  touched_.insert(name);
  return *group;
}

void GroupTable::Delete(const std::string& name) {
  if (groups_.erase(name) == 0) return;
  DropSnapshot(name);
  deleted_.insert(name);
}

void GroupTable::NoteSnapshot(const std::string& name, Offset at) {
  DropSnapshot(name);
  snapshot_offsets_[name] = at;
  snapshots_by_offset_.emplace(at, name);
}

void GroupTable::DropSnapshot(const std::string& name) {
  const auto found = snapshot_offsets_.find(name);
  if (found == snapshot_offsets_.end()) return;
  snapshots_by_offset_.erase({found->second, name});
  snapshot_offsets_.erase(found);
}

Status GroupTable::Apply(const internal::v1::GroupChange& change, Offset at) {
  const std::string& name = change.group();
  if (change.deleted()) {
    groups_.erase(name);
    DropSnapshot(name);
    return {};
  }
  if (change.starts_over()) {
    groups_.erase(name);
    Make(name);
    NoteSnapshot(name, at);
  }
  Group* group = Find(name);
  return group == nullptr ? Status() : group->Apply(change);
}

void GroupTable::BeginSessions(Now now) {
  for (auto& [name, group] : groups_) group->BeginSessions(now);
  // Replay touched every group, and changed() would check all the idle ones until the next write.
  std::erase_if(touched_, [this](const std::string& name) { return !groups_.contains(name) || !groups_.at(name)->changed(); });
}

std::vector<std::string> GroupTable::Expire(Now now) {
  std::vector<std::string> active;
  for (auto& [name, group] : groups_) {
    if (group->members().empty()) continue;
    group->Expire(now);
    touched_.insert(name);
    active.push_back(name);
  }
  return active;
}

void GroupTable::Sweep(int64_t wall_ms) {
  std::vector<std::string> forgotten;
  for (const auto& [name, group] : groups_) {
    if (group->IsExpired(wall_ms)) forgotten.push_back(name);
  }
  for (const std::string& name : forgotten) Delete(name);
}

bool GroupTable::changed() const {
  return !deleted_.empty() || std::any_of(touched_.begin(), touched_.end(), [this](const std::string& name) {
    const auto found = groups_.find(name);
    return found != groups_.end() && found->second->changed();
  });
}

std::vector<internal::v1::GroupChange> GroupTable::TakeChanges(const WriteBudget& budget) {
  std::vector<internal::v1::GroupChange> changes;
  size_t bytes = 0;
  const auto add = [&](internal::v1::GroupChange change) {
    bytes += change.ByteSizeLong();
    changes.push_back(std::move(change));
  };
  for (auto at = deleted_.begin(); at != deleted_.end(); at = deleted_.erase(at)) {
    if (groups_.contains(*at)) continue;  // created again; its snapshot follows below
    internal::v1::GroupChange change;
    change.set_group(*at);
    change.set_deleted(true);
    add(std::move(change));
  }
  const auto write = [&](const std::string& name, Group& group, bool whole) {
    if (whole) NoteSnapshot(name, budget.first + changes.size());
    add(group.TakeChange(whole));
  };
  for (auto at = touched_.begin(); at != touched_.end(); at = touched_.erase(at)) {
    if (bytes >= budget.bytes_max) return changes;
    const auto group = groups_.find(*at);
    if (group != groups_.end() && group->second->changed()) write(*at, *group->second, !snapshot_offsets_.contains(*at));
  }
  for (size_t i = 0; i < kSnapshotsPerWrite && !snapshots_by_offset_.empty() && bytes < budget.bytes_max; ++i) {
    const auto [at, name] = *snapshots_by_offset_.begin();
    if (at >= budget.first || (at >= budget.rewrite_before && budget.first - at < 2 * groups_.size() + kLogSlack)) break;
    write(name, *groups_.at(name), true);
  }
  return changes;
}

}  // namespace flotilla::groups
