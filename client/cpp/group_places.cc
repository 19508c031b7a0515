#include "client/cpp/group_places.h"

#include <algorithm>
#include <set>
#include <utility>

namespace flotilla::client {

GroupPlaces::Changes GroupPlaces::OnJoined(const v1::JoinGroupResponse& answer) {
  Changes changes;
  std::set<TopicPartition> told;
  const auto lose = [&](const TopicPartition& partition, const Place& place) {
    changes.lost.push_back(Describe(partition));
    if (place.position > place.committed) changes.lost_uncommitted = partition;
  };
  for (const v1::AssignedPartition& assigned : answer.partitions()) {
    const TopicPartition partition{.topic = assigned.topic().name(), .partition = assigned.partition()};
    told.insert(partition);
    const auto [it, added] = places_.try_emplace(partition);
    Place& place = it->second;
    const bool same = !added && place.epoch == assigned.epoch();
    const bool was_read = same && !place.revoked;
    if (!same) {
      if (!added && !place.let_go) lose(partition, place);  // another member may have owned it meanwhile
      place = {.topic_id = assigned.topic().topic_id(),
               .epoch = assigned.epoch(),
               .position = assigned.offset(),
               .settled = assigned.offset(),
               .committed = assigned.offset(),
               .lost_deliveries = assigned.lost_deliveries(),
               .careful = assigned.lost_deliveries() > 0 ? careful_ : 0,
               .paused = place.paused};
    }
    place.fenced = false;
    place.revoked = assigned.revoked();
    // Every response repeats a revocation. Only the application knows when it has finished the records that it got before.
    place.let_go = place.revoked && (place.let_go || !same);
    if (!place.revoked && !was_read) changes.assigned.push_back(Describe(partition));
    if (place.revoked && was_read) changes.revoked.push_back(Describe(partition));
  }
  for (auto it = places_.begin(); it != places_.end();) {
    if (told.contains(it->first)) {
      ++it;
      continue;
    }
    if (!it->second.let_go) lose(it->first, it->second);
    it = places_.erase(it);
  }
  return changes;
}

std::vector<v1::HeldPartition> GroupPlaces::Held() const {
  std::vector<v1::HeldPartition> held;
  for (const auto& [partition, place] : places_) {
    v1::HeldPartition& one = held.emplace_back();
    one.mutable_topic()->set_name(partition.topic);
    one.mutable_topic()->set_topic_id(place.topic_id);
    one.set_partition(partition.partition);
    one.set_epoch(place.epoch);
  }
  return held;
}

GroupPlaces::Place* GroupPlaces::Find(const TopicPartition& partition) {
  const auto it = places_.find(partition);
  return it == places_.end() ? nullptr : &it->second;
}

GroupPlace GroupPlaces::Describe(const TopicPartition& partition) const {
  GroupPlace described{.topic = partition.topic, .partition = partition.partition};
  if (const auto it = places_.find(partition); it != places_.end()) {
    described.offset = it->second.position;
    described.lost_deliveries = it->second.lost_deliveries;
  }
  return described;
}

void GroupPlaces::OnReturned(const TopicPartition& partition, int64_t next_offset) {
  Place* place = Find(partition);
  if (place == nullptr) return;
  place->position = next_offset;
  place->caught_up = false;
  place->lost_deliveries = 0;  // it was about the first record
  if (place->careful > 0) --place->careful;
}

void GroupPlaces::Settle() {
  for (auto& [partition, place] : places_) place.settled = place.position;
}

void GroupPlaces::Seek(Place* place, int64_t offset) {
  place->position = offset;
  place->lost_deliveries = 0;
  place->caught_up = false;
}

std::vector<GroupPlaces::Commit> GroupPlaces::ToCommit() const {
  std::vector<Commit> commits;
  for (const auto& [partition, place] : places_) {
    if (!place.has_to_commit()) continue;
    commits.push_back({.partition = partition, .topic_id = place.topic_id, .epoch = place.epoch, .offset = place.settled});
  }
  return commits;
}

void GroupPlaces::OnCommitted(const std::vector<Commit>& commits) {
  for (const Commit& commit : commits) {
    Place* place = Find(commit.partition);
    if (place != nullptr && place->epoch == commit.epoch) place->committed = commit.offset;
  }
}

bool GroupPlaces::OnFenced(const std::vector<Commit>& commits, const std::string& topic, int32_t partition) {
  bool found = false;
  for (const Commit& commit : commits) {
    const bool meant = topic.empty() || (commit.partition.topic == topic && (partition < 0 || commit.partition.partition == partition));
    Place* place = Find(commit.partition);
    found |= meant;
    if (meant && place != nullptr && place->epoch == commit.epoch) place->fenced = true;
  }
  return found;
}

bool GroupPlaces::Release() {
  return std::erase_if(places_, [](const auto& row) { return row.second.let_go && !row.second.has_to_commit(); }) > 0;
}

bool GroupPlaces::HasToCommit() const {
  return std::any_of(places_.begin(), places_.end(), [](const auto& row) { return row.second.has_to_commit(); });
}

bool GroupPlaces::IsCareful() const {
  return std::any_of(places_.begin(), places_.end(), [](const auto& row) { return row.second.careful > 0; });
}

bool GroupPlaces::IsLettingGo() const {
  return std::any_of(places_.begin(), places_.end(), [](const auto& row) { return row.second.let_go; });
}

}  // namespace flotilla::client
