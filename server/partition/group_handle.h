// A partition's Raft group: the part of RaftHost that the partition needs.
#pragma once

#include <cstdint>
#include <optional>
#include <span>
#include <vector>

#include "raft/node/raft_host.h"
#include "storage/base/ids.h"
#include "storage/base/status.h"
#include "storage/log/entry.h"

namespace flotilla::partition {

// On the host's executor only.
class GroupHandle {
 public:
  // `host` outlives this. While the group is not open every call says so, or answers as an empty log would.
  GroupHandle(raft::RaftHost& host, GroupId group) : host_(host), group_(group) {}

  GroupId group() const { return group_; }
  // As RaftHost's of the same names; but a replica that has stopped says what Stopped says.
  Result<LogIndex> Propose(const raft::Proposal& proposal, uint64_t token, raft::ProposalSink& sink) {
    return Propose(std::span(&proposal, 1), token, sink);
  }
  Result<LogIndex> Propose(std::span<const raft::Proposal> proposals, uint64_t token, raft::ProposalSink& sink) {
    Result<LogIndex> index = host_.Propose(group_, proposals, token, sink);
    if (!index.ok() && IsFault(index.status())) return Stopped(index.status());
    return index;
  }
  Status ReadIndex(uint64_t token, raft::ReadSink& sink) {
    const Status asked = host_.ReadIndex(group_, token, sink);
    return IsFault(asked) ? Stopped(asked) : asked;
  }
  Status TakeSnapshot() { return host_.TakeSnapshot(group_); }
  bool CollectRows() { return host_.CollectRows(group_); }
  void Fail(const Status& reason) { host_.FailGroup(group_, reason); }

  // Reasons of this replica alone.
  static bool IsFault(const Status& status) {
    return status.reason() == Reason::kStorageFailed || status.reason() == Reason::kDataLoss || status.reason() == Reason::kReplicaFaulted;
  }
  // Whether there is no other replica that could take its place. A newcomer knows of nobody, itself included, until the log that it
  // is given names the members.
  bool alone() const {
    const raft::RaftCore* core = host_.Find(group_);
    return core == nullptr || core->configuration().voters == std::vector<ReplicaId>{core->self()};
  }
  bool is_voter() const {
    const raft::RaftCore* core = host_.Find(group_);
    return core != nullptr && core->configuration().IsVoter(core->self());
  }
  // What callers hear of a replica that has stopped: NO_LEADER, for another one takes its place; when there is no other, why.
  Status Stopped(const Status& why) const;

  // Of the Raft core, which hears of a new one before the partition's machine does.
  Term term() const {
    const raft::RaftCore* core = host_.Find(group_);
    return core == nullptr ? Term{} : core->term();
  }
  // The end of the log as it is in memory: where the next proposal goes.
  storage::LogAnchor end() const {
    const raft::RaftCore* core = host_.Find(group_);
    return core == nullptr ? storage::LogAnchor{} : core->log().end();
  }
  // Before its first entry: everything up to there was cut.
  LogIndex start() const {
    const raft::RaftCore* core = host_.Find(group_);
    return core == nullptr ? LogIndex{} : core->log().start().last.index;
  }
  // The offset of its first entry.
  Offset start_offset() const {
    const raft::RaftCore* core = host_.Find(group_);
    return core == nullptr ? Offset{} : core->log().start().end_offset;
  }
  // Up to here the log is on this node's disk.
  LogIndex stable() const {
    const raft::RaftCore* core = host_.Find(group_);
    return core == nullptr ? LogIndex{} : core->log().stable();
  }
  // A moment in the group's life, and whether this replica surely led up to some later one: then what it has applied by now is all that was
  // acknowledged before that moment. Costs nothing; false where ReadIndex has to find out.
  struct Moment {
    uint64_t beat = 0;
    LogIndex end;
  };
  Moment moment() const { return {.beat = host_.Beat(), .end = end().last.index}; }
  // `applied`: what was proposed later is committed, so a majority has answered since.
  bool LedSince(const Moment& moment, LogIndex applied) const { return applied > moment.end || host_.LedSince(group_, moment.beat); }
  // Entries in [first, last) if all of them are in memory, as many as fit, at least one.
  std::optional<std::vector<storage::Entry>> TailEntries(LogIndex first, LogIndex last, size_t bytes_max) const {
    const raft::RaftCore* core = host_.Find(group_);
    if (core == nullptr) return std::nullopt;
    return core->log().TailEntries(first, last, bytes_max, flotilla::limits::kAppendEntriesMax);
  }

 private:
  raft::RaftHost& host_;
  const GroupId group_;
};

}  // namespace flotilla::partition
