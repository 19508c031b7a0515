// Passes every call on to another store. A subclass overrides the calls that it watches or changes.
#pragma once

#include "storage/log/log_store.h"

namespace flotilla::storage {

class ForwardingStore : public LogStore {
 public:
  // `store` outlives this.
  explicit ForwardingStore(LogStore& store) : store_(store) {}

  Status Submit(WriteTask task, WriteSink& sink) override { return store_.Submit(std::move(task), sink); }
  std::vector<GroupId> Groups() const override { return store_.Groups(); }
  Result<GroupState> Load(GroupId group) const override { return store_.Load(group); }
  Result<GroupIdentity> Identity(GroupId group) const override { return store_.Identity(group); }
  Result<LogBounds> Bounds(GroupId group) const override { return store_.Bounds(group); }
  Result<uint64_t> ApproximateBytes(GroupId group) const override { return store_.ApproximateBytes(group); }
  Result<std::vector<Entry>> Read(GroupId group, LogIndex first, LogIndex last, ReadLimits limits) const override {
    return store_.Read(group, first, last, limits);
  }
  std::optional<std::vector<Entry>> ReadCached(GroupId group, LogIndex first, LogIndex last, ReadLimits limits) const override {
    return store_.ReadCached(group, first, last, limits);
  }
  Result<EntryHeader> FindOffset(GroupId group, Offset offset) const override { return store_.FindOffset(group, offset); }
  Result<std::optional<EntryHeader>> FindTimestamp(GroupId group, int64_t timestamp_ms) const override {
    return store_.FindTimestamp(group, timestamp_ms);
  }
  Result<std::optional<Bytes>> GetState(GroupId group, std::string_view key) const override { return store_.GetState(group, key); }
  Result<std::vector<StateRow>> ScanState(GroupId group, std::string_view prefix, std::string_view after, size_t bytes_max) const override {
    return store_.ScanState(group, prefix, after, bytes_max);
  }
  Result<Bytes> ReadSnapshotChunk(GroupId group, uint64_t id, uint32_t number) const override {
    return store_.ReadSnapshotChunk(group, id, number);
  }
  StoreCounters Counters() const override { return store_.Counters(); }
  SyncCounters Syncs() const override { return store_.Syncs(); }
  Status health() const override { return store_.health(); }

 private:
  LogStore& store_;
};

}  // namespace flotilla::storage
