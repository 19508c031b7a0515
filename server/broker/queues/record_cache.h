// The records that the queues of this node have fetched: an LRU cache, bounded in bytes. Executor only.
#pragma once

#include <compare>
#include <cstddef>
#include <cstdint>
#include <list>
#include <map>
#include <memory>
#include <utility>

#include "server/broker/queues/record_range.h"
#include "server/broker/tick_clock.h"
#include "server/coordinator/queues/queue.h"

namespace flotilla::broker {

// The log that a source reads. After an unsafe recovery the same offsets have other records.
struct SourceLog {
  Uuid topic;
  uint32_t partition = 0;
  uint64_t recovery = 0;
  bool dead_letters = false;  // as in RecordRange

  auto operator<=>(const SourceLog&) const = default;
};

inline SourceLog LogOfSource(const queues::Source& source) {
  return {.topic = source.key.log_topic(),
          .partition = source.key.partition,
          .recovery = source.recovery,
          .dead_letters = source.key.redriven()};
}

class RecordCache {
 public:
  using Range = std::shared_ptr<const RecordRange>;

  // `time` outlives this.
  RecordCache(const TickClock& time, size_t bytes_max) : time_(time), bytes_max_(bytes_max) {}

  // Returns a range that covers the offset, or null.
  Range Find(const SourceLog& log, Offset offset);
  // The range stays at least until the next Insert or Tick, however large it is.
  void Insert(const SourceLog& log, Range range);
  // Evicts the ranges that were not used for some seconds.
  void Tick();

 private:
  using Key = std::pair<SourceLog, Offset>;  // with the end of the range
  struct Entry {
    Key key;
    Range range;
    raft::Tick used_at = 0;
  };
  using Index = std::map<Key, std::list<Entry>::iterator>;

  void Evict(Index::iterator entry);

  const TickClock& time_;
  const size_t bytes_max_;
  size_t bytes_ = 0;
  std::list<Entry> entries_;  // the least recently used first
  // No range of a log contains another, so the order of their ends is also that of their first offsets.
  Index index_;
};

}  // namespace flotilla::broker
