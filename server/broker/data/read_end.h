// Where a subscription with `until_end` stops reading a partition: at the high watermark that it found at its start.
//
// Compaction may remove a record before that end because a newer one follows it. A reader that stopped at the original end would then miss
// a key that always existed. So when the reader passes a gap that may be newer than its end, the end moves to the current high watermark,
// which is after every record that has replaced another.
#pragma once

#include <cstdint>

#include "server/partition/fetch.h"
#include "storage/base/ids.h"

namespace flotilla::broker {

class ReadEnd {
 public:
  // What may cause an offset gap in the topic.
  enum class Gaps : uint8_t {
    kCompaction,
    kCompactionOrAborts,  // such a topic has no leader that is too old to report its compaction revision
  };

  ReadEnd() = default;
  // Sets the end to the high watermark of `result`.
  explicit ReadEnd(const partition::FetchResult& result) : offset_(result.high_watermark), revision_(result.compaction_revision) {}

  Offset offset() const { return offset_; }
  // Processes the result of a read at `from`: moves the end if compaction has overtaken the reader, and drops the batches after the end.
  void Bound(Offset from, partition::FetchResult* result, Gaps gaps = Gaps::kCompaction);

 private:
  bool IsOvertaken(Offset from, const partition::FetchResult& result, Gaps gaps) const;

  Offset offset_;
  LogIndex revision_;  // records compacted away up to this revision were replaced by records before `offset_`
};

}  // namespace flotilla::broker
