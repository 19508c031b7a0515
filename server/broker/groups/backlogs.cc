#include "server/broker/groups/backlogs.h"

#include <algorithm>
#include <optional>

#include "server/broker/limits.h"

namespace flotilla::broker {
namespace {

// A leader counts a batch with its header, which is smaller than this.
constexpr size_t kBatchHeaderBytes = 128;

// Polls read up to the last stable offset.
Offset PollableEnd(const FetchedPartition& fetched) { return fetched.last_stable_offset.value_or(fetched.high_watermark); }

size_t RecordsIn(const FetchedPartition& fetched) {
  size_t records = 0;
  for (const partition::FetchedBatch& batch : fetched.batches) {
    const Offset first = std::max(batch.base_offset, fetched.start_offset);
    const Offset end = batch.base_offset + batch.record_count;
    if (first < end) records += end - first;
  }
  return records;
}

}  // namespace

size_t Backlogs::Known::BytesFor(Offset next, size_t records) const {
  if (record_bytes == 0) return 0;
  if (batch_first <= next && next + records <= batch_end) return 1;
  // Batches are fetched whole, and the records may start and end inside one. The extra quarter allows for larger records.
  const size_t bytes = (records * record_bytes + 2 * batch_bytes) * 5 / 4;
  return bytes < limits::kFetchBytesDefault ? bytes : 0;
}

std::vector<PollRead> Backlogs::Narrow(const std::vector<PollRead>& reads, size_t records) const {
  std::vector<PollRead> few;
  for (const PollRead& read : reads) {
    few.push_back(read);
    const auto found = known_.find(read.partition);
    if (found == known_.end()) continue;
    const Known& known = found->second;
    few.back().bytes_max = known.BytesFor(read.next, records);
    const size_t waiting = read.next < known.end ? known.end - read.next : 0;
    if (waiting >= records) return few;
    records -= waiting;
  }
  return {};
}

void Backlogs::Learn(const FetchAnswer& answer, size_t records) {
  for (const FetchedPartition& fetched : answer.partitions) {
    const std::optional<Uuid> topic = Uuid::FromText(fetched.topic.topic_id());
    if (!topic) continue;
    Known& known = known_[{.topic = *topic, .partition = static_cast<uint32_t>(fetched.partition)}];
    known.end = fetched.status.ok() ? PollableEnd(fetched) : Offset{};
    if (fetched.batches.empty()) continue;
    size_t bytes = 0;
    size_t count = 0;
    known.batch_bytes = 0;
    for (const partition::FetchedBatch& batch : fetched.batches) {
      const size_t batch_bytes = batch.records.size() + kBatchHeaderBytes;
      bytes += batch_bytes;
      count += batch.record_count;
      known.batch_bytes = std::max(known.batch_bytes, batch_bytes);
      if (batch.base_offset > fetched.start_offset + records) continue;
      known.batch_first = batch.base_offset;
      known.batch_end = batch.base_offset + batch.record_count;
    }
    known.record_bytes = count == 0 ? 0 : bytes / count + 1;
    records -= std::min(records, RecordsIn(fetched));
  }
}

void Backlogs::Forget(const std::vector<PollRead>& reads) {
  for (const PollRead& read : reads) known_.erase(read.partition);
}

bool Suffices(const std::vector<PollRead>& reads, const FetchAnswer& answer, size_t records) {
  size_t there = 0;
  for (size_t i = 0; i < answer.partitions.size(); ++i) {
    const FetchedPartition& fetched = answer.partitions[i];
    if (!fetched.status.ok()) continue;
    there += RecordsIn(fetched);
    if (there >= records) return true;
    // The partition has more records. Either the estimate was too small, or no fetch returns more.
    if (fetched.next_offset < PollableEnd(fetched)) return reads[i].bytes_max == 0 && there != 0;
  }
  return false;
}

}  // namespace flotilla::broker
