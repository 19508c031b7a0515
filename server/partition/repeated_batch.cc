#include "server/partition/repeated_batch.h"

#include <algorithm>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/partition/batch.h"
#include "server/partition/record_set.h"
#include "storage/base/crc32c.h"

namespace flotilla::partition {
namespace {

// Returns nullopt if the records are corrupt, or larger than any batch that a broker compresses. The limit keeps the executor's pause
// short.
std::optional<Bytes> PlainRecords(const storage::Entry& entry, const BatchHeader& header) {
  if (header.codec == Codec::kNone) return RecordsOf(entry.payload);
  if (header.uncompressed_bytes > kBatchRecordsBytesMax) return std::nullopt;
  std::string plain(header.uncompressed_bytes, '\0');
  if (!DecompressFrame(header.codec, RecordsOf(entry.payload).view(), plain.data(), plain.size()).ok()) return std::nullopt;
  return Bytes(std::move(plain));
}

// Compares the batch with consecutive log entries, starting at the entry that holds its first record.
class Comparison {
 public:
  explicit Comparison(const RepeatedBatch& repeated) : repeated_(repeated), next_(repeated.base_offset) {}

  // Returns whether the records are equal, or nullopt if the next entry is needed to decide.
  std::optional<bool> Add(const storage::Entry& entry) {
    if (entry.header.record_count == 0) return std::nullopt;
    const Result<BatchHeader> header = DecodeBatchHeader(entry.payload.view());
    if (!header.ok() || header->transaction != repeated_.transaction) return false;
    const bool whole = entry.header.base_offset == repeated_.base_offset && entry.header.record_count == repeated_.count;
    if (whole && (repeated_.by_sequence || header->crc32c == repeated_.crc32c)) return true;
    const std::optional<Bytes> set = PlainRecords(entry, *header);
    if (!set) return false;
    const Offset end = std::min(repeated_.base_offset + repeated_.count, entry.header.end_offset());
    AddRecords(entry, set->view(), end);
    if (end < repeated_.base_offset + repeated_.count) return std::nullopt;
    return crc_ == repeated_.plain_crc32c;
  }

 private:
  void AddRecords(const storage::Entry& entry, std::string_view set, Offset end) {
    const size_t from = FindRecord(set, static_cast<uint32_t>(next_ - entry.header.base_offset));
    const size_t to = FindRecord(set, static_cast<uint32_t>(end - entry.header.base_offset));
    crc_ = crc32c::Extend(crc_, set.data() + from, to - from);
    next_ = end;
  }

  const RepeatedBatch repeated_;
  Offset next_;
  uint32_t crc_ = 0;
};

std::optional<storage::Entry> InMemory(const Context& context, LogIndex index) {
  if (index > context.handle.end().last.index) return std::nullopt;
  auto entries = context.handle.TailEntries(index, index + 1, 1);
  if (!entries) entries = context.around.log.ReadCached(context.around.group, index, index + 1, {.bytes = 1, .entries = 1});
  if (!entries || entries->empty()) return std::nullopt;
  return std::move(entries->front());
}

// The entry that holds the record. Memory holds the log's tail, so an entry that is missing is older than all entries in memory.
std::optional<LogIndex> PositionInMemory(const Context& context, Offset offset) {
  LogIndex first = context.handle.start() + 1;
  LogIndex last = context.handle.end().last.index + 1;
  while (first < last) {
    const LogIndex middle = first + (last - first) / 2;
    const std::optional<storage::Entry> entry = InMemory(context, middle);
    if (entry && entry->header.base_offset > offset) {
      last = middle;
    } else if (entry && entry->header.end_offset() > offset) {
      return middle;
    } else {
      first = middle + 1;
    }
  }
  return std::nullopt;
}

}  // namespace

Sameness CompareInMemory(const RepeatedBatch& repeated, const Context& context) {
  const std::optional<LogIndex> position = PositionInMemory(context, repeated.base_offset);
  if (!position) return Sameness::kNotInMemory;
  Comparison comparison(repeated);
  for (LogIndex index = *position;; ++index) {
    const std::optional<storage::Entry> entry = InMemory(context, index);
    if (!entry) return Sameness::kNotInMemory;
    if (const std::optional<bool> same = comparison.Add(*entry)) return *same ? Sameness::kSame : Sameness::kOther;
  }
}

Result<bool> CompareInLog(const RepeatedBatch& repeated, const storage::LogReader& log, GroupId group) {
  FLOTILLA_ASSIGN_OR_RETURN(const storage::EntryHeader position, log.FindOffset(group, repeated.base_offset));
  Comparison comparison(repeated);
  for (LogIndex index = position.index;; ++index) {
    FLOTILLA_ASSIGN_OR_RETURN(const std::vector<storage::Entry> entries, log.Read(group, index, index + 1, {.bytes = 1, .entries = 1}));
    if (const std::optional<bool> same = comparison.Add(entries.front())) return *same;
  }
}

}  // namespace flotilla::partition
