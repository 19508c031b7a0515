#include "server/broker/cluster/set_aside_copies.h"

#include <glog/logging.h>

#include <algorithm>
#include <chrono>
#include <optional>
#include <utility>

#include "server/broker/replicas/committed_entry.h"

namespace flotilla::broker {
namespace {

// Health notices within this time that an operator has deleted a copy.
constexpr Duration kListCopiesEvery = std::chrono::seconds(2);
constexpr size_t kNamedLogsMax = 10;

std::string ListOfLogs(const std::map<GroupId, std::string>& logs) {
  std::string text;
  size_t count = 0;
  for (const auto& [group, name] : logs) {
    if (count == kNamedLogsMax) return text + " and " + std::to_string(logs.size() - count) + " more, which the node's log names";
    text += (count++ == 0 ? "" : ", ") + name;
  }
  return text;
}

}  // namespace

void SetAsideCopies::Tick() {
  if (store_ == nullptr || !member_.image().cluster || list_at_ > member_.time.now()) return;
  list_at_ = raft::kNever;
  readers_.Post([this] { member_.executor.Post([this, paths = store_->List()] { OnListed(paths); }); });
}

void SetAsideCopies::OnListed(const std::vector<std::string>& paths) {
  // Only a start of the node adds copies.
  if (!paths.empty()) list_at_ = member_.time.In(kListCopiesEvery);
  std::erase_if(copies_, [&paths](const auto& copy) { return std::ranges::count(paths, copy.first) == 0; });
  const std::optional<metadata::Cluster>& cluster = member_.image().cluster;
  for (const std::string& path : paths) {
    if (cluster && copies_.try_emplace(path).second) readers_.Post([this, path, own = cluster->id.ToString()] { Read(path, own); });
  }
}

void SetAsideCopies::Read(const std::string& path, const std::string& own_cluster_id) {
  std::vector<Log> logs;
  const Status status = store_->Read(path, [&](const std::string& cluster_id, const storage::LogReader& reader) {
    if (cluster_id.empty() || cluster_id == own_cluster_id) return ReadLogs(reader, &logs);
    return Status(Reason::kDirectoryMismatch, "it belongs to cluster " + cluster_id);
  });
  member_.executor.Post([this, path, status, logs] { OnRead(path, status, logs); });
}

Status SetAsideCopies::ReadLogs(const storage::LogReader& logs, std::vector<Log>* out) {
  for (const GroupId group : logs.Groups()) {
    FLOTILLA_ASSIGN_OR_RETURN(const storage::GroupState state, logs.Load(group));
    FLOTILLA_ASSIGN_OR_RETURN(const auto last, ReadCommittedEntry(logs, group, state.hard_state.commit));
    FLOTILLA_ASSIGN_OR_RETURN(const storage::LogBounds bounds, logs.Bounds(group));
    const std::string name = state.identity.label + " (group " + std::to_string(group.value()) + ")";
    if (last) out->push_back({.name = name, .last = *last, .first = bounds.start.end_offset});
  }
  return {};
}

void SetAsideCopies::OnRead(const std::string& path, const Status& status, const std::vector<Log>& logs) {
  const auto copy = copies_.find(path);
  if (copy == copies_.end()) return;
  copy->second.obstacle = status;
  if (!status.ok()) return;
  for (const Log& log : logs) {
    const GroupId group{log.last.group()};
    copy->second.pending.emplace(group, log.name);
    comparisons_.Compare(log.last, [this, path, group](const Status& contained) { OnCompared(path, group, contained); }, log.first);
  }
  DeleteIfRedundant(path);
}

void SetAsideCopies::OnCompared(const std::string& path, GroupId group, const Status& contained) {
  const auto copy = copies_.find(path);
  if (copy == copies_.end()) return;
  Copy& found = copy->second;
  auto log = found.pending.extract(group);
  if (contained.reason() == Reason::kOffsetOutOfRange) {
    found.expired.insert(std::move(log));
  } else if (!contained.ok()) {
    LOG(WARNING) << "set_aside_data_kept path=" << path << " group=" << group << " reason=\"" << contained << '"';
    (raft::IsDivergence(contained) ? found.unique : found.unproven).insert(std::move(log));
  }
  // Metadata that was rolled back gives group ids again, so the deleted records may be another topic's.
  if (found.unique.contains(metadata::kMetadataGroup)) {
    for (const auto& [id, name] : found.expired) LOG(WARNING) << "set_aside_data_kept path=" << path << " group=" << id;
    found.unique.merge(found.expired);
  }
  DeleteIfRedundant(path);
}

void SetAsideCopies::DeleteIfRedundant(const std::string& path) {
  const Copy& copy = copies_.at(path);
  if (!copy.pending.empty() || !copy.unique.empty() || !copy.unproven.empty()) return;
  CHECK(copy.obstacle.ok()) << "a copy that was not read cannot be compared";
  readers_.Post([this, path] { member_.executor.Post([this, path, status = store_->Delete(path)] { OnDeleted(path, status); }); });
}

void SetAsideCopies::OnDeleted(const std::string& path, const Status& status) {
  if (status.ok()) {
    LOG(INFO) << "set_aside_data_deleted path=" << path << " reason=\"the cluster has all of it\"";
    copies_.erase(path);
  } else if (const auto copy = copies_.find(path); copy != copies_.end()) {
    copy->second.obstacle = status;
  }
}

std::vector<std::string> SetAsideCopies::Warnings() const {
  std::vector<std::string> warnings;
  for (const auto& [path, copy] : copies_) {
    std::string text = "DATA_SET_ASIDE: " + path;
    if (!copy.obstacle.ok()) {
      text += " is kept: " + std::string(copy.obstacle.message());
    } else if (copy.unique.empty() && copy.unproven.empty() && copy.pending.empty()) {
      text += " is being compared with the cluster";
    }
    const char* separator = " ";
    const auto add = [&](const char* finding, const LogNames& logs) {
      if (!logs.empty()) text += std::exchange(separator, "; it ") + (finding + ListOfLogs(logs));
    };
    add("has committed entries that the cluster lacks, in ", copy.unique);
    add("has logs that cannot be compared, because of compaction or a damaged object: ", copy.unproven);
    add("has logs that no leader has confirmed yet, and is their last copy if they stay leaderless: ", copy.pending);
    warnings.push_back(text + ". To save its records, run flotillad export-log " + path + " --group GROUP");
  }
  return warnings;
}

}  // namespace flotilla::broker
