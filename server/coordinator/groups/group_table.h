// The consumer groups of one coordinator, as a kind of state.
//
// A record is a GroupChange, with the group's name as its key. It holds rows that replace earlier rows. A snapshot is a record with all
// rows of a group. The log is needed from the oldest group's latest snapshot on.
#pragma once

#include <cstdint>
#include <map>
#include <memory>
#include <optional>
#include <set>
#include <string>
#include <string_view>
#include <vector>

#include "server/coordinator/groups/group.h"
#include "server/coordinator/runtime/kind.h"

namespace flotilla::groups {

class GroupTable final : public coordinator::Kind {
 public:
  // `slack_bytes`: how much the log may hold beyond twice the snapshots.
  GroupTable(Random random, size_t slack_bytes);

  // Null: no such group. Change the group before the next TakeRecords, which checks only the groups that were looked up.
  Group* Find(std::string_view name);
  Group& Make(const std::string& name);
  void Delete(const std::string& name);
  // By name.
  const std::map<std::string, std::unique_ptr<Group>, std::less<>>& groups() const { return groups_; }

  // Whether something is to be written.
  bool changed() const;

  std::string_view tag() const override { return coordinator::kKeyedTag; }
  // Records before the group's first snapshot are skipped, because the snapshot contains them.
  Status Replay(const v1::Record& record, coordinator::Position at) override;
  // One record for each changed group.
  void TakeRecords(coordinator::RecordWriter& out) override;
  void RewriteOverdue(coordinator::RecordWriter& out) override;
  std::optional<Offset> OldestNeeded() const override { return snapshots_.oldest(); }
  void Reset() override { *this = GroupTable(random_.Fork(), slack_bytes_); }

  // --- time
  // Call after the log is replayed.
  void BeginSessions(Now now);
  // Removes the members whose session timeout has passed. Returns the groups that had members.
  std::vector<std::string> Expire(Now now);
  // Deletes the groups whose offset retention has expired.
  void Sweep(int64_t wall_ms);

 private:
  void WriteSnapshot(const std::string& name, coordinator::RecordWriter& out);

  Random random_;
  size_t slack_bytes_;
  std::map<std::string, std::unique_ptr<Group>, std::less<>> groups_;
  std::set<std::string> touched_;                 // may have changed
  std::set<std::string> deleted_;                 // not yet in the log
  coordinator::LiveRows<std::string> snapshots_;  // each group's latest, by name
};

}  // namespace flotilla::groups
