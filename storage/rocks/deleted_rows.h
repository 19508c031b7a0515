// Which rows are deleted although tables may still hold them: the trimmed entries of a log, and everything of a destroyed group.
// Flushes and compactions drop these rows (log_filter.h), and their payloads in kept files are freed (kept_space.h).
#pragma once

#include <array>
#include <cstdint>
#include <map>
#include <string>
#include <string_view>

#include "storage/base/ids.h"
#include "storage/base/mutex.h"

namespace flotilla::storage {

// A column family's index in the pool of all families. 0 is RocksDB's default family, which stays empty.
using Family = size_t;
inline constexpr Family kMetaFamily = 1;
inline constexpr Family kStateFamily = 2;
inline constexpr Family kSnapshotsFamily = 3;
inline constexpr Family kFirstLogFamily = 4;
// The families whose keys start with the prefix of a group that has its log in family number `log`.
inline std::array<Family, 3> FamiliesOfGroup(uint32_t log) { return {kFirstLogFamily + log, kStateFamily, kSnapshotsFamily}; }

// The deleted key ranges of one family. A group has at most one, and it starts at the group's prefix.
struct DeletedRanges {
  struct Range {
    std::string end;  // exclusive
    bool destroyed = false;
    uint64_t version = 0;  // when it was set
  };
  std::map<GroupId, Range> by_group;
  uint64_t version = 0;  // grows with each range that is set

  // Null: `key` is not deleted.
  const Range* Find(std::string_view key) const;
};

// Any thread.
//
// Take a copy only after choosing the tables to apply it to. Then a range never applies to rows that were written after its removal.
class DeletedRows {
 public:
  // --- After the change is synced and published
  void Trim(Family family, GroupId group, LogIndex upto) FLOTILLA_EXCLUDES(mutex_);
  void Destroy(Family family, GroupId group) FLOTILLA_EXCLUDES(mutex_);

  // --- Before a batch is written that uses the keys again
  void ForgetTrim(GroupId group) FLOTILLA_EXCLUDES(mutex_);
  void ForgetGroup(Family family, GroupId group) FLOTILLA_EXCLUDES(mutex_);

  // Drops the ranges of groups that were destroyed up to `version`, once they are swept. Their range tombstones hide what is left.
  void ForgetSwept(Family family, uint64_t version) FLOTILLA_EXCLUDES(mutex_);
  DeletedRanges Copy(Family family) const FLOTILLA_EXCLUDES(mutex_);

 private:
  mutable Mutex mutex_;
  std::map<Family, DeletedRanges> families_ FLOTILLA_GUARDED_BY(mutex_);
};

}  // namespace flotilla::storage
