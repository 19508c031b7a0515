// The groups of one coordinator, and its log: a sequence of GroupChanges, each one record.
//
//   table.Apply(change, offset);                              // for each record of the log, from its start
//   table.BeginSessions(now);
//   ... calls change groups ...
//   std::vector<GroupChange> changes = table.TakeChanges({.first = end, .bytes_max = 512 KiB});    // to append at `end`
//   log.Trim(table.needed_from());                            // once these are committed
//
// What changed is written as rows that replace those of before. So that the log can be cut, the groups that were written whole longest ago
// are written whole again, a few with each write: the log stays about as long as twice the groups.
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

  // Null: none. To be changed in this turn: TakeChanges looks at those that were asked for.
  Group* Find(std::string_view name);
  Group& Make(const std::string& name);
  void Delete(const std::string& name);
  // By name, from `after` (exclusive) on.
  const std::map<std::string, std::unique_ptr<Group>, std::less<>>& groups() const { return groups_; }

  // --- the log
  // Replays a record. What is of a group before it was written whole is left out: it comes again.
  Status Apply(const internal::v1::GroupChange& change, Offset at);
  void BeginSessions(Now now);

  // --- time
  // Ends sessions that have run out. The groups in which somebody is.
  std::vector<std::string> Expire(Now now);
  // Deletes groups that are to be forgotten.
  void Sweep(int64_t wall_ms);

  struct WriteBudget {
    Offset first;          // of the first record
    size_t bytes_max = 0;  // of all records, unless the first one alone is larger
    // Groups that were last written whole before this are written whole again, however few records the log has.
    Offset rewrite_before = {};
  };
  // What has changed, as one record each; and, where the log is long, groups that are written whole for its sake.
  std::vector<internal::v1::GroupChange> TakeChanges(const WriteBudget& budget);
  // Whether something is to be written.
  bool changed() const;
  // Records before this are not needed, once all that was taken is committed.
  Offset needed_from(Offset end) const { return snapshots_by_offset_.empty() ? end : snapshots_by_offset_.begin()->first; }

 private:
  void NoteSnapshot(const std::string& name, Offset at);
  void DropSnapshot(const std::string& name);

  Random random_;
  std::map<std::string, std::unique_ptr<Group>, std::less<>> groups_;
  std::set<std::string> touched_;  // may have changed
  std::set<std::string> deleted_;  // not yet in the log
  // Where each group was last written whole.
  std::set<std::pair<Offset, std::string>> snapshots_by_offset_;
  std::map<std::string, Offset> snapshot_offsets_;
};

}  // namespace flotilla::groups
