#include "storage/rocks/deleted_rows.h"

#include "storage/rocks/rows.h"

namespace flotilla::storage {

const DeletedRanges::Range* DeletedRanges::Find(std::string_view key) const {
  const std::optional<GroupId> group = GroupOfKey(key);
  const auto range = group ? by_group.find(*group) : by_group.end();
  return range != by_group.end() && key < range->second.end ? &range->second : nullptr;
}

void DeletedRows::Trim(Family family, GroupId group, LogIndex upto) {
  const MutexLock lock(mutex_);
  DeletedRanges& ranges = families_[family];
  ranges.by_group[group] = {.end = LogKey(group, upto + 1), .destroyed = false, .version = ++ranges.version};
}

void DeletedRows::Destroy(Family family, GroupId group) {
  const MutexLock lock(mutex_);
  DeletedRanges& ranges = families_[family];
  ranges.by_group[group] = {.end = GroupEnd(group), .destroyed = true, .version = ++ranges.version};
}

void DeletedRows::ForgetTrim(GroupId group) {
  const MutexLock lock(mutex_);
  for (auto& [family, ranges] : families_) {
    const auto range = ranges.by_group.find(group);
    if (range != ranges.by_group.end() && !range->second.destroyed) ranges.by_group.erase(range);
  }
}

void DeletedRows::ForgetGroup(Family family, GroupId group) {
  const MutexLock lock(mutex_);
  families_[family].by_group.erase(group);
}

void DeletedRows::ForgetSwept(Family family, uint64_t version) {
  const MutexLock lock(mutex_);
  std::erase_if(families_[family].by_group, [version](const auto& row) { return row.second.destroyed && row.second.version <= version; });
}

DeletedRanges DeletedRows::Copy(Family family) const {
  const MutexLock lock(mutex_);
  const auto ranges = families_.find(family);
  return ranges == families_.end() ? DeletedRanges() : ranges->second;
}

}  // namespace flotilla::storage
