#include "server/broker/data/read_end.h"

#include <vector>

namespace flotilla::broker {
namespace {

// The first offset at or after `from` for which `batches` have no record.
Offset FirstMissingOffset(Offset from, const std::vector<partition::FetchedBatch>& batches) {
  for (const partition::FetchedBatch& batch : batches) {
    if (batch.base_offset > from) break;
    from = batch.base_offset + batch.record_count;
  }
  return from;
}

}  // namespace

bool ReadEnd::IsOvertaken(Offset from, const partition::FetchResult& result, Gaps gaps) const {
  const Offset gap = FirstMissingOffset(from, result.batches);
  if (gap >= result.next_offset || gap >= offset_) return false;
  // Retention removes replaced records as well, without advancing the compaction revision. That matters in a compacted topic only.
  if (gap < result.log_start_offset) return result.read_since_ms != 0;
  // Aborted records must not move the end: with constant aborts the reader would never reach it.
  if (result.compaction_revision == LogIndex{}) return gaps == Gaps::kCompaction;
  return result.compaction_revision != revision_;
}

void ReadEnd::Bound(Offset from, partition::FetchResult* result, Gaps gaps) {
  // A follower's result may be older than the end.
  if (IsOvertaken(from, *result, gaps) && result->high_watermark >= offset_) *this = ReadEnd(*result);
  std::vector<partition::FetchedBatch>& batches = result->batches;
  const size_t dropped = std::erase_if(batches, [this](const partition::FetchedBatch& batch) { return batch.base_offset >= offset_; });
  if (dropped != 0) result->next_offset = batches.empty() ? offset_ : batches.back().base_offset + batches.back().record_count;
}

}  // namespace flotilla::broker
