// Copies the committed offsets of groups, without ever letting an offset arrive before the records that were written before it.
//
// A snapshot has the groups' offsets, and the high watermarks that were read after them. It is committed once every copy has reached its
// watermarks. Until then it is kept: a snapshot that was replaced in each round would never be reached under load.
#pragma once

#include <cstdint>
#include <functional>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/copy/mirror/decisions.h"

namespace flotilla::copy {

// A topic that is being copied, as one round has seen it.
struct CopyPosition {
  // Changes when the topic at either cluster is replaced, or the copy's mode epoch changes.
  std::string incarnation;
  ByPartition ends;
  ByPartition source_ends;
  ByPartition source_stable_ends = {};  // the last stable offsets
};
// By topic name.
using CopyPositions = std::map<std::string, CopyPosition>;

struct OffsetCommitResult {
  int64_t read_time_ms = 0;
  std::vector<std::string> active_groups = {};  // skipped, because they have members at the sink
  Error error = {};                             // of the first other group that failed
};

class OffsetSync {
 public:
  using Commit = std::function<Error(const std::string& group, const std::vector<CommittedOffset>& offsets)>;
  using ReadHeld = std::function<Result<GroupOffsets>()>;

  bool has_snapshot() const { return snapshot_.has_value(); }
  // `positions` has all copied topics, and was read after `offsets`.
  void TakeSnapshot(GroupOffsets offsets, int64_t read_time_ms, CopyPositions positions);
  // Commits what differs from the offsets that the sink holds, if the copies have reached the snapshot. In a topic that a group reads at
  // the source, it also deletes the offsets that the group has only at the sink. Topics that are not copied any more are left out.
  std::optional<OffsetCommitResult> CommitIfReached(const CopyPositions& positions, const ReadHeld& read_held, const Commit& commit);
  // A topic in which an open transaction keeps a snapshot from before `read_before_ms` from being reached. Empty: there is none.
  std::string FindTopicWithOpenTransaction(const CopyPositions& positions, int64_t read_before_ms) const;

 private:
  struct Snapshot {
    GroupOffsets offsets;
    int64_t read_time_ms;
    CopyPositions positions;
  };

  std::optional<Snapshot> snapshot_;
};

}  // namespace flotilla::copy
