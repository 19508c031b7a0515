// Reads evicted records through a cache in memory, which all partitions of a node share. Executor only; it never waits.
//
//   if (auto entries = reads.Read({.group = group, .objects = objects, .manifest = manifest, .offset = offset}, wake)) return *entries;
//   ... wake() is called when a download has ended: ask again ...
//
// Readers share downloads, and a download outlives the fetch that began it. A sequential reader's downloads grow, and run ahead of it.
// A fetch may discard what it has read. So records stay in the cache until a reader asks for later ones, and other downloads wait.
#pragma once

#include <cstdint>
#include <deque>
#include <functional>
#include <list>
#include <map>
#include <memory>
#include <optional>
#include <vector>

#include "server/tier/options.h"
#include "storage/tier/manifest.h"
#include "storage/tier/partition_objects.h"

namespace flotilla::tier {

struct ColdRead {
  GroupId group;
  const PartitionObjects& objects;
  const Manifest& manifest;
  Offset offset;  // from the log start offset, and below the local start
  size_t bytes_max = 0;
  bool hides_aborted = false;
};

class ColdReads {
 public:
  using Entries = std::vector<storage::Entry>;
  using Wake = std::function<void()>;

  // References outlive this.
  ColdReads(size_t cache_bytes, raft::Executor& downloaders, raft::Executor& executor, const Clock& clock)
      : bytes_max_(cache_bytes), downloaders_(downloaders), executor_(executor), clock_(clock) {}

  // The entries from the one that holds the offset on, at least one; or an error of PartitionObjects. Nothing: a download is under way,
  // or queued, and `wake` is called when to ask again, unless it is empty.
  std::optional<Result<Entries>> Read(const ColdRead& read, const Wake& wake);
  // Drops what nobody has used for a while, and evicts idle chunks for queued downloads.
  void Tick();

  // Including the downloads in flight. Only footers, or a single block, can exceed the limit.
  size_t bytes() const { return bytes_; }
  // The error of the last download, if the store was unavailable, and when it ended.
  const Status& failure() const { return failure_; }
  MonotonicTime failed_at() const { return failed_at_; }

 private:
  // Chunks of one group sort by their end offsets. The object is part of the key, because an unsafe recovery reuses offsets.
  struct Key {
    GroupId group;
    bool is_footer = false;
    Offset end;
    uint64_t object = 0;
    auto operator<=>(const Key&) const = default;
  };
  struct Content {
    std::shared_ptr<const Footer> footer = {};
    Entries entries = {};
  };
  // A footer, or a chunk of consecutive blocks.
  struct Slot {
    size_t bytes = 0;
    size_t wanted_bytes = 0;  // the end of its object may have made it smaller
    Offset first = {};
    bool sequential = false;                         // it follows a chunk that was in the cache
    std::function<Result<Content>()> download = {};  // until it starts
    std::vector<Wake> waiters = {};
    std::optional<Result<Content>> content = {};  // once it has ended
    MonotonicTime used_at = {};
    // The offset of the last read, and when it changed.
    std::optional<Offset> read_offset = {};
    MonotonicTime advanced_at = {};
    // With `content`: its place in one of the three lists.
    std::list<Key>* list = nullptr;
    std::list<Key>::iterator use = {};
  };
  using Slots = std::map<Key, Slot>;
  // Where an offset is in the store. Without `footer`, `slot` is a footer on the way that is pending or has failed.
  struct Location {
    Slots::iterator slot;
    std::shared_ptr<const Footer> footer;
    Offset object_end;  // 0: not known yet
  };

  Location Locate(const ColdRead& read, Offset offset);
  Slots::iterator FindChunk(GroupId group, const Footer& footer, Offset offset);
  Slots::iterator ChunkEndingAt(GroupId group, Offset end);
  size_t ChunkBytesMax() const;
  bool MayPrefetch(size_t bytes) const;
  Slots::iterator AddChunk(const ColdRead& read, const Footer& footer, Offset offset, size_t bytes_max);
  void ReadAhead(const ColdRead& read, Slots::iterator chunk);
  Slots::iterator Add(const Key& key, Slot slot);
  void StartDownloads();
  void Start(const Key& key);
  void OnDownloaded(const Key& key, Result<Content> content);
  void Touch(Slot& slot, std::list<Key>& list);
  // Evicts no needed chunk. False: the download does not fit yet.
  bool FreeSpaceFor(const Slot& download);
  // Evicts one needed chunk. False: all are in use.
  bool EvictFor(const Slot& download);
  void UnblockDownloads();
  void Drop(Slots::iterator slot);

  const size_t bytes_max_;
  raft::Executor& downloaders_;
  raft::Executor& executor_;
  const Clock& clock_;
  Slots slots_;
  std::deque<Key> queued_;
  size_t running_ = 0;
  // The slots with content, least recently used first.
  std::list<Key> needed_;   // a reader is in it, or before it
  std::list<Key> spent_;    // a reader has asked for the offset after it
  std::list<Key> footers_;  // that were used
  std::deque<Key> failed_;  // oldest first
  size_t bytes_ = 0;
  size_t queued_bytes_ = 0;
  size_t spent_bytes_ = 0;
  size_t footer_bytes_ = 0;
  Status failure_;
  MonotonicTime failed_at_;
};

}  // namespace flotilla::tier
