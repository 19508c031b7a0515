// Prefetching for scans whose keys are scattered over the log.
//
// A scan returns keys in byte order, the log has them in the order of writing, and an entry can only be read whole. So a page may read an
// entry for each of its keys. The prefetch buffer knows the offsets of the keys of the next pages. Whenever a page reads an entry, the
// buffer copies those records out of it. An entry is then read once per buffer full of keys, and prefetching itself never reads one.
//
// The buffer is only a cache of records by offset, and a committed record never changes. Each page still looks up its keys in the index.
//
//   scan.prefetch = pool.Acquire(group, scan, now);
//   partition.Scan(scan, token, sink);
//   ... in the sink: pool.Release(answer.prefetch.get(), answer.upto, now);
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/keys/key_reads.h"
#include "server/partition/record_finder.h"

namespace flotilla::partition {

// The buffer of one scan in one partition: a queue of chunks, each for a range of keys. A reader thread owns it while a page is read, and
// the executor between pages.
class ScanPrefetch {
 public:
  // The index rows that the next chunk should cover.
  struct Range {
    std::optional<std::string> after;
    size_t rows = 0;
    size_t key_bytes = 0;  // the range ends early if its keys are larger than this
  };
  // What the index has in a range.
  struct Keys {
    std::vector<Offset> offsets;      // of those that have a record
    std::optional<std::string> last;  // absent: no rows follow
  };

  // --- between pages
  // Drops the farthest chunks if the buffer is larger than this.
  void SetBytesMax(size_t bytes_max);
  // Empties the buffer if the term has changed: an unsafe recovery may have reused offsets.
  void SetTerm(Term term);
  size_t bytes() const;
  // Whether the scan has read so much more than it returned that it prefetches.
  bool active() const { return active_; }
  // Of the entries that all pages have read.
  uint64_t read_bytes() const { return read_bytes_; }

  // --- a page, in this order
  // Releases the chunks that the scan has passed.
  void BeginPage(const KeyScan& page);
  // Returns nullopt when the buffer has grown enough for this page. Otherwise call AddChunk.
  std::optional<Range> NextRange() const;
  void AddChunk(const Range& range, Keys keys);
  // The returned record shares the chunk's memory.
  std::optional<KeyedRecord> Find(std::string_view key, Offset offset) const;
  // Copies the records that the chunks are waiting for out of an entry that the page has read.
  void Fill(RecordFinder& entry);
  void EndPage(size_t records, size_t record_bytes);

 private:
  struct Slot {
    Offset offset;
    uint32_t position = 0;  // in the chunk's data: the append timestamp, then the record
    uint32_t size = 0;      // of the record; 0: not read yet
  };
  struct Chunk {
    std::optional<std::string> last;  // as in Keys
    size_t rows = 0;
    std::vector<Slot> slots;  // by offset
    std::shared_ptr<char[]> data;
    size_t capacity = 0;
    size_t used = 0;

    // Skips a record that does not fit: its page reads the entry again.
    void Store(const RecordFinder::Found& found, Slot* slot);
  };

  // The space that a chunk reserves per record, estimated from the pages so far.
  size_t DataBytesPerRecord() const;

  std::deque<Chunk> chunks_;
  size_t bytes_max_ = 0;
  Term term_;
  bool active_ = false;
  // Of the current page.
  std::optional<std::string> after_;
  size_t rows_to_add_ = 0;
  // Of all pages.
  uint64_t records_ = 0;
  uint64_t record_bytes_ = 0;
  uint64_t read_bytes_ = 0;
};

// The buffers of a node, which share one memory budget. Page tokens carry no state, so a scan is recognized by where its page begins; a
// wrong match only costs time. Runs on the executor.
class ScanPrefetchPool {
 public:
  static constexpr size_t kBytesMax = 64 * limits::kMiB;
  static constexpr size_t kBuffersMax = 1024;
  static constexpr raft::Tick kIdleTicksMax = 100;  // 5 s

  explicit ScanPrefetchPool(size_t bytes_max = kBytesMax) : bytes_max_(bytes_max) {}

  // Returns the buffer of the scan that `page` continues, or a new one. Null: all buffers are in use.
  std::shared_ptr<ScanPrefetch> Acquire(GroupId group, const KeyScan& page, raft::Tick now);
  // The page was read up to that key; absent: the scan has ended. The buffer of a page that failed is not released, and expires.
  void Release(const ScanPrefetch* buffer, const std::optional<std::string>& upto, raft::Tick now);
  // Frees the buffers of abandoned scans.
  void Expire(raft::Tick now);
  // The replica is closing.
  void Forget(GroupId group);

  // What the buffers hold, or may grow to during their current pages.
  size_t bytes() const;

 private:
  struct Lease {
    std::shared_ptr<ScanPrefetch> buffer;
    GroupId group;
    // Truncated keys. A page that is merged from several partitions may end anywhere in [after, upto].
    std::string prefix = {};
    std::string after = {};
    std::string upto = {};
    bool in_use = false;
    bool active = false;
    size_t bytes = 0;
    raft::Tick used_at = 0;
  };

  // Null: all buffers are in use.
  Lease* NewLease(GroupId group);
  // Gives the lease an equal share of the budget, as far as the pages in flight allow.
  void Grant(Lease* lease);

  const size_t bytes_max_;
  std::vector<Lease> leases_;
};

}  // namespace flotilla::partition
