#include "server/coordinator/groups/group_table.h"

#include <algorithm>
#include <utility>

namespace flotilla::groups {
namespace {

// The log may have this many extra records before snapshots are renewed. They load quickly.
constexpr uint64_t kLogSlack = 10'000;

}  // namespace

GroupTable::GroupTable(Random random, size_t slack_bytes)
    : random_(random), slack_bytes_(slack_bytes), snapshots_({.bytes = slack_bytes, .records = kLogSlack}) {}

Group* GroupTable::Find(std::string_view name) {
  const auto found = groups_.find(name);
  if (found == groups_.end()) return nullptr;
  touched_.insert(found->first);
  return found->second.get();
}

Group& GroupTable::Make(const std::string& name) {
  std::unique_ptr<Group>& group = groups_[name];
  if (group == nullptr) group = std::make_unique<Group>(name, random_.Fork());
  touched_.insert(name);
  return *group;
}

void GroupTable::Delete(const std::string& name) {
  if (groups_.erase(name) == 0) return;
  snapshots_.Remove(name);
  deleted_.insert(name);
}

Status GroupTable::Replay(const v1::Record& record, coordinator::Position at) {
  internal::v1::GroupChange change;
  if (!change.ParseFromString(record.value())) {
    return Status(Reason::kDataLoss, "the change of a group at offset " + std::to_string(at.offset.value()) + " does not decode");
  }
  const std::string& name = change.group();
  if (change.deleted()) {
    groups_.erase(name);
    snapshots_.Remove(name);
    return {};
  }
  if (change.starts_over()) {
    groups_.erase(name);
    Make(name);
    snapshots_.Put(name, name, record.value().size(), at);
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
    if (group->IsIdle()) continue;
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

void GroupTable::TakeRecords(coordinator::RecordWriter& out) {
  // A group that was created again needs the tombstone too, because it may have no rows to write yet.
  for (const std::string& name : std::exchange(deleted_, {})) {
    internal::v1::GroupChange tombstone;
    tombstone.set_group(name);
    tombstone.set_deleted(true);
    out.Add(name, tombstone.SerializeAsString());
  }
  for (const std::string& name : std::exchange(touched_, {})) {
    const auto group = groups_.find(name);
    if (group == groups_.end() || !group->second->changed()) continue;
    if (snapshots_.Contains(name)) {
      out.Add(name, group->second->TakeChange(false).SerializeAsString());
    } else {
      WriteSnapshot(name, out);
    }
  }
}

void GroupTable::RewriteOverdue(coordinator::RecordWriter& out) {
  // A group may have grown since its last snapshot, so the bytes are counted again.
  const uint64_t bytes_end = out.end().bytes + coordinator::kRewriteBytes;
  for (const std::string& name : snapshots_.Overdue(out.end())) {
    if (out.end().bytes < bytes_end) WriteSnapshot(name, out);
  }
}

void GroupTable::WriteSnapshot(const std::string& name, coordinator::RecordWriter& out) {
  std::string snapshot = groups_.at(name)->TakeChange(true).SerializeAsString();
  snapshots_.Put(name, name, snapshot.size(), out.end());
  out.Add(name, std::move(snapshot));
}

}  // namespace flotilla::groups
