#include "client/copy/record_digests.h"

#include <algorithm>
#include <map>
#include <string>
#include <utility>

#include "client/copy/holes.h"
#include "client/cpp/wire_walk.h"
#include "storage/base/crc32c.h"

namespace flotilla::copy {
namespace {

// A digest ends with the chunk that passes this.
constexpr size_t kDigestRecordsMax = 100'000;
constexpr size_t kDigestPollBytes = size_t{1} << 20;
constexpr Duration kDigestPollTimeout = std::chrono::milliseconds(20);

Error AddToDigest(const Chunk& chunk, int64_t end_offset, RangeDigest* digest) {
  digest->end_offset = std::min(chunk.end_offset, end_offset);
  for (const Batch& batch : chunk.batches) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(const Bytes records, OpenBatch(batch));
    client::WireWalk walk(records.view());
    for (int64_t offset = batch.base_offset; offset < digest->end_offset && walk.Next(); ++offset) {
      digest->records.push_back(
          {.offset = offset, .append_timestamp_ms = batch.append_timestamp_ms, .crc32c = crc32c::Value(walk.bytes())});
    }
  }
  return {};
}

// Returns whether the digest is complete.
Result<bool> OnDigestEvent(const ReadEvent& event, const OffsetRange& range, RangeDigest* digest) {
  if (Error error = event.chunk ? AddToDigest(*event.chunk, range.end_offset, digest) : Error(); !error.ok()) return error;
  if (!event.error.ok() && !event.retrying) return event.error;
  if (!event.hole) return digest->end_offset == range.end_offset || digest->records.size() >= kDigestRecordsMax;
  if (!IsSkippable(*event.hole)) {
    return Error(client::ErrorCode::kAborted, "OFFSET_OUT_OF_RANGE", client::Retry::kNever, "its log was truncated during the read");
  }
  if (digest->end_offset > digest->first_offset) return true;  // the next range starts with the hole
  const int64_t log_start = std::min(event.hole->end_offset(), range.end_offset);
  *digest = {.first_offset = log_start, .end_offset = log_start};
  return true;
}

}  // namespace

Result<std::vector<RangeDigest>> ReadDigests(Reader& reader, const std::vector<OffsetRange>& ranges, const Clock& clock, Duration timeout,
                                             const std::function<Error()>& keep_going) {
  std::vector<RangeDigest> digests;
  std::map<CursorId, size_t> open;
  for (const OffsetRange& range : ranges) {
    const CursorId cursor = NewCursorId();
    open[cursor] = digests.size();
    digests.push_back({.first_offset = range.first_offset, .end_offset = range.first_offset});
    reader.Open(cursor, range.from, range.first_offset);
  }
  Error failure;
  Error transient(client::ErrorCode::kDeadlineExceeded, client::reasons::kTimedOut, client::Retry::kSafe, "no record arrived in time");
  for (MonotonicTime progress_at = clock.Now(); !open.empty() && failure.ok();) {
    failure = clock.Now() - progress_at > timeout ? transient : keep_going();
    for (const ReadEvent& event : reader.Poll(kDigestPollBytes, kDigestPollTimeout)) {
      const auto found = open.find(event.cursor);
      if (found == open.end()) continue;
      const OffsetRange& range = ranges[found->second];
      if (event.chunk) progress_at = clock.Now();
      if (event.retrying) transient = event.error;
      const Result<bool> complete = OnDigestEvent(event, range, &digests[found->second]);
      if (!complete.ok()) failure = complete.error().Prefixed("partition " + std::to_string(range.from.partition));
      if (complete.ok() && *complete) reader.Close(open.extract(found).key());
    }
  }
  for (const auto& [cursor, index] : open) reader.Close(cursor);
  if (!failure.ok()) return failure;
  return digests;
}

DigestComparison CompareDigests(const RangeDigest& source, const RangeDigest& copy, DigestRules rules) {
  using Difference = DigestComparison::Difference;
  const int64_t first_offset = std::max(source.first_offset, copy.first_offset);
  DigestComparison result{.end_offset = std::max(first_offset, std::min(source.end_offset, copy.end_offset))};
  auto original = std::ranges::lower_bound(source.records, first_offset, {}, &RecordMark::offset);
  auto copied = std::ranges::lower_bound(copy.records, first_offset, {}, &RecordMark::offset);
  while (result.difference == Difference::kNone) {
    const int64_t in_source = original == source.records.end() ? result.end_offset : original->offset;
    const int64_t in_copy = copied == copy.records.end() ? result.end_offset : copied->offset;
    result.offset = std::min(in_source, in_copy);
    if (result.offset >= result.end_offset) break;
    if (in_source == in_copy) {
      const bool same_time = !rules.append_times || original->append_timestamp_ms == copied->append_timestamp_ms;
      if (original->crc32c != copied->crc32c || !same_time) result.difference = Difference::kContent;
      ++result.compared_records;
    } else if (!rules.compacted) {
      result.difference = in_source < in_copy ? Difference::kOnlyInSource : Difference::kOnlyInCopy;
    }
    if (in_source == result.offset) ++original;
    if (in_copy == result.offset) ++copied;
  }
  return result;
}

}  // namespace flotilla::copy
