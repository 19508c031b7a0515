#include "server/partition/compaction/gather.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/partition/keys/key_reads.h"

namespace flotilla::partition {
namespace {

constexpr size_t kGatherReadBytes = 128 * limits::kKiB;

// Takes entries one by one until enough is gathered.
class Gatherer {
 public:
  // Without `offset_map`, no record counts as replaced.
  Gatherer(const GatherCall& call, const OffsetMap* offset_map, const storage::LogReader& log)
      : call_(call), offset_map_(offset_map), log_(log), out_{.from = call.from.next, .to = call.from} {}

  Result<Gathered> Run() && {
    if (at().open != nullptr) FLOTILLA_RETURN_IF_ERROR(TakeOpen());
    while (!Done()) {
      // What was trimmed before compaction was enabled is not in the log.
      if (!call_.source && at().next < call_.log_start) {
        out_.trimmed = true;
        at() = {.next = std::min(call_.log_start, call_.end)};
        continue;
      }
      FLOTILLA_RETURN_IF_ERROR(FindPosition());
      FLOTILLA_RETURN_IF_ERROR(ReadOn());
    }
    if (at().next == call_.end) FLOTILLA_RETURN_IF_ERROR(StopAtEnd());
    return std::move(out_);
  }

 private:
  enum class Fate : uint8_t { kMayBeNewest, kReplaced, kDropped };

  GatherCursor& at() { return out_.to; }
  bool Full() const { return taken_bytes_ >= limits::kCompactionStepBytes || out_.scanned >= call_.records_max; }
  bool Done() const { return Full() || read_bytes_ >= limits::kCompactionReadBytes || out_.to.next >= call_.end; }

  Status StopAtEnd() {
    // After a segment, the next record may be anywhere in the log.
    if (call_.source || call_.locate_end) at() = {.next = call_.end};
    return call_.locate_end && !call_.source ? FindPosition() : Status();
  }

  Status FindPosition() {
    if (at().position == LogIndex{} && call_.source) at().position = call_.source->position;
    if (at().position == LogIndex{}) {
      FLOTILLA_ASSIGN_OR_RETURN(const storage::EntryHeader header, log_.FindOffset(call_.group, at().next));
      at().position = header.index;
    }
    if (at().position < call_.last) return {};
    return Status(Reason::kDataLoss, "the record at offset " + std::to_string(at().next.value()) + " of group " +
                                         std::to_string(call_.group.value()) + " is not in the log before index " +
                                         std::to_string(call_.last.value()));
  }

  Status ReadOn() {
    const Result<std::vector<storage::Entry>> entries = log_.Read(call_.group, at().position, call_.last, {.bytes = kGatherReadBytes});
    if (!entries.ok()) return entries.status();
    for (const storage::Entry& entry : *entries) {
      if (Done() || entry.index() != at().position) break;
      FLOTILLA_RETURN_IF_ERROR(Take(entry));
    }
    return {};
  }

  // An unreadable entry is included, so that opening it reports the error.
  bool HoldsNext(const storage::Entry& entry) const {
    if (!call_.source) return entry.header.record_count != 0 && entry.header.end_offset() > out_.to.next;
    if (!IsCompactedEntry(entry.header)) return false;
    const Result<CompactedHeader> header = DecodeCompactedHeader(entry.payload.view());
    return !header.ok() || (header->pass == call_.source->begin && header->to > out_.to.next);
  }

  Status Take(const storage::Entry& entry) {
    if (!HoldsNext(entry)) {
      read_bytes_ += entry.bytes();
      ++at().position;
      return {};
    }
    if (entry.header.kind == storage::EntryKind::kGap) {
      read_bytes_ += entry.bytes();
      at() = {.next = entry.header.end_offset(), .position = at().position + 1};
      return {};
    }
    FLOTILLA_ASSIGN_OR_RETURN(CompactedBatch batch, OpenEntry(entry));
    for (const CompactedRun& run : batch.runs) read_bytes_ += run.records.size();
    at().open = std::make_shared<const CompactedBatch>(std::move(batch));
    return TakeOpen();
  }

  Status TakeOpen() {
    const CompactedBatch& batch = *out_.memory.emplace_back(at().open);
    const int64_t ended_ms = call_.source ? call_.source->ended_ms : 0;
    for (const CompactedRun& run : batch.runs) {
      if (run.end_offset() <= at().next || call_.aborted.Contains(run.header.transaction, run.base_offset)) continue;
      FLOTILLA_RETURN_IF_ERROR(TakeRun(run, run.deleted_since_ms == kDeletedNow && ended_ms != 0 ? ended_ms : run.deleted_since_ms));
      if (Full() && at().next < run.end_offset()) return {};
    }
    at() = {.next = batch.header.to, .position = at().position + 1};
    return {};
  }

  Status TakeRun(const CompactedRun& run, int64_t deleted_since_ms) {
    Offset offset = std::max(run.base_offset, at().next);
    const std::string_view set = run.records.view();
    for (RecordWalk walk(set.substr(FindRecord(set, static_cast<uint32_t>(offset - run.base_offset)))); !Full() && walk.Next(); ++offset) {
      const RecordView& record = walk.record();
      FLOTILLA_ASSIGN_OR_RETURN(const Fate fate, FateOf(record, offset));
      if (fate != Fate::kDropped) {
        out_.records.push_back({.record = record,
                                .origin = run.origin(),
                                .index = at().position,
                                .offset = offset,
                                .deleted_since_ms = record.deletes() ? deleted_since_ms : 0,
                                .replaced = fate == Fate::kReplaced});
        taken_bytes_ += record.framed.size();
      }
      at().next = offset + 1;
      ++out_.scanned;
    }
    return {};
  }

  Result<Fate> FateOf(const RecordView& record, Offset offset) {
    if (offset < call_.log_start) {
      out_.trimmed = true;
      return Fate::kDropped;
    }
    if (!record.indexable() || offset_map_ == nullptr) return Fate::kMayBeNewest;
    const OffsetMap::Verdict verdict = offset_map_->Judge(*record.key, offset);
    if (verdict == OffsetMap::Verdict::kReplaced) return Fate::kDropped;
    if (verdict == OffsetMap::Verdict::kStays || call_.rows_void) return Fate::kMayBeNewest;
    FLOTILLA_ASSIGN_OR_RETURN(const std::optional<KeyPosition> stored, StoredPosition(log_, call_.group, *record.key));
    if (!stored.has_value() || stored->offset <= offset) return Fate::kMayBeNewest;
    return offset_map_->Counts(stored->offset) ? Fate::kDropped : Fate::kReplaced;
  }

  const GatherCall& call_;
  const OffsetMap* offset_map_;
  const storage::LogReader& log_;
  Gathered out_;
  size_t read_bytes_ = 0;
  size_t taken_bytes_ = 0;
};

}  // namespace

void ChooseSource(const CompactedSegments& compacted, const TransactionIndex& transactions, GatherCall* call) {
  const Offset next = call->from.next;
  if (const Segment* source = compacted.Find(next)) {
    call->source = {.begin = source->begin, .position = compacted.PositionOf(next), .ended_ms = source->ended_ms};
    call->end = source->end;
  } else {
    call->aborted = transactions.AbortedIn(next, call->end);
  }
}

Result<Gathered> Gather(const GatherCall& call, OffsetMap& offset_map, const storage::LogReader& log) {
  if (!offset_map.complete()) FLOTILLA_RETURN_IF_ERROR(offset_map.ReadRows(log, call.group));
  if (!offset_map.complete()) return Gathered{.from = call.from.next, .to = call.from};
  return Gatherer(call, &offset_map, log).Run();
}

Result<Gathered> GatherCommitted(const GatherCall& call, const storage::LogReader& log) { return Gatherer(call, nullptr, log).Run(); }

}  // namespace flotilla::partition
