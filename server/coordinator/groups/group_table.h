// The groups of one coordinator, and its log: a sequence of GroupChanges, each one record.
//
//   table.Apply(change, offset);                              // for each record of the log, from its start
//   table.BeginSessions(now);
//   ... calls change groups ...
//   std::vector<GroupChange> changes = table.TakeChanges({.first = end, .bytes_max = 512 KiB});    // to append at `end`
//   log.Trim(table.needed_from());                            // once these are committed
//
// A change is written as rows that replace earlier rows. A snapshot is a record with all rows of a group. Each write renews a few of the
// oldest snapshots, so that the log can be trimmed. The log stays at about two records a group, plus some slack.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "server/coordinator/groups/group.h"

namespace flotilla::groups {

class GroupTable {
 public:
  explicit GroupTable(Random random) : random_(random) {}

  // Null: no such group. Change the group before the next TakeChanges, which checks only the groups that were looked up.
  Group* Find(std::string_view name);
  Group& Make(const std::string& name);
  void Delete(const std::string& name);
  // By name.
  const std::map<std::string, std::unique_ptr<Group>, std::less<>>& groups() const { return groups_; }

  // --- the log
  // Replays a record. Records before the group's first snapshot are skipped, because the snapshot contains them.
  Status Apply(const internal::v1::GroupChange& change, Offset at);
  void BeginSessions(Now now);

  // --- time
  // Removes the members whose session timeout has passed. Returns the groups that had members.
  std::vector<std::string> Expire(Now now);
  // Deletes the groups whose offset retention has expired.
  void Sweep(int64_t wall_ms);

  struct WriteBudget {
    Offset first;          // of the first record
    size_t bytes_max = 0;  // of all records, unless the first one alone is larger
    // A snapshot before this offset is renewed, however short the log is.
    Offset rewrite_before = {};
  };
  // Returns one record for each changed group. If the log is long, adds snapshots that allow trimming it.
  std::vector<internal::v1::GroupChange> TakeChanges(const WriteBudget& budget);
  // Whether something is to be written.
  bool changed() const;
  // Records before this offset can be trimmed once all taken changes are committed.
  Offset needed_from(Offset end) const { return snapshots_by_offset_.empty() ? end : snapshots_by_offset_.begin()->first; }

 private:
  void NoteSnapshot(const std::string& name, Offset at);
  void DropSnapshot(const std::string& name);

  Random random_;
  std::map<std::string, std::unique_ptr<Group>, std::less<>> groups_;
  std::set<std::string> touched_;  // may have changed
  std::set<std::string> deleted_;  // not yet in the log
  // The offset of each group's latest snapshot.
  std::set<std::pair<Offset, std::string>> snapshots_by_offset_;
  std::map<std::string, Offset> snapshot_offsets_;
};

}  // namespace flotilla::groups
