// Where a subscription with `until_end` stops reading a partition: at the high watermark that it found at its start.
//
// Compaction may remove a record before that end in favour of a newer one behind it. A reader that stopped at the first end would then miss
// a key that existed all along. So when the reader passes a gap that may be younger than its end, the end moves to the present high
// watermark, which is behind every record that has replaced another.
#pragma once

#include "server/partition/fetch.h"
#include "storage/base/ids.h"

namespace flotilla::broker {

class ReadEnd {
 public:
  ReadEnd() = default;
  // At the high watermark of this answer.
  explicit ReadEnd(const partition::FetchResult& result) : offset_(result.high_watermark), revision_(result.compaction_revision) {}

  Offset offset() const { return offset_; }
  // Takes the answer to a read at `from`: moves the end if compaction has overtaken the reader, and drops the batches behind the end.
  void Bound(Offset from, partition::FetchResult* result);

 private:
  bool IsOvertaken(Offset from, const partition::FetchResult& result) const;

  Offset offset_;
  LogIndex revision_;  // what compaction had removed by then was replaced by records before `offset_`
};

}  // namespace flotilla::broker
