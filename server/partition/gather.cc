#include "server/partition/gather.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/partition/key_reads.h"

namespace flotilla::partition {
namespace {

constexpr size_t kGatherReadBytes = 128 * limits::kKiB;

// Takes entries one by one until enough is gathered.
class Gatherer {
 public:
  Gatherer(const GatherCall& call, const KeyCensus& census, const storage::LogReader& log)
      : call_(call), census_(census), log_(log), out_{.from = call.from.next, .to = call.from} {}

  Result<Gathered> Run() && {
    if (at().open != nullptr) FLOTILLA_RETURN_IF_ERROR(TakeOpen());
    while (!Done()) {
      // What was trimmed before keys were kept is not in the log.
      if (!call_.source && at().next < call_.log_start) {
        out_.trimmed = true;
        at() = {.next = std::min(call_.log_start, call_.end)};
        continue;
      }
      FLOTILLA_RETURN_IF_ERROR(FindPlace());
      FLOTILLA_RETURN_IF_ERROR(ReadOn());
    }
    if (at().next == call_.end) at() = {.next = call_.end};  // what follows may stand anywhere
    return std::move(out_);
  }

 private:
  GatherCursor& at() { return out_.to; }
  bool Full() const { return taken_bytes_ >= limits::kCleanStepBytes || out_.looked >= call_.records_max; }
  bool Done() const { return Full() || read_bytes_ >= limits::kCleanReadBytes || out_.to.next >= call_.end; }

  Status FindPlace() {
    if (at().place == LogIndex{} && call_.source) at().place = call_.source->place;
    if (at().place == LogIndex{}) {
      const Result<storage::EntryHeader> header = log_.FindOffset(call_.group, at().next);
      if (!header.ok()) return header.status();
      at().place = header->index;
    }
    if (at().place < call_.last) return {};
    return Status(Reason::kDataLoss, "the record at offset " + std::to_string(at().next.value()) + " of group " +
                                         std::to_string(call_.group.value()) + " is not in the log before index " +
                                         std::to_string(call_.last.value()));
  }

  Status ReadOn() {
    const Result<std::vector<storage::Entry>> entries = log_.Read(call_.group, at().place, call_.last, {.bytes = kGatherReadBytes});
    if (!entries.ok()) return entries.status();
    for (const storage::Entry& entry : *entries) {
      if (Done() || entry.index() != at().place) break;
      FLOTILLA_RETURN_IF_ERROR(Take(entry));
    }
    return {};
  }

  // One that cannot be read counts, so that opening it tells why.
  bool HoldsNext(const storage::Entry& entry) const {
    if (!call_.source) return entry.header.record_count != 0 && entry.header.end_offset() > out_.to.next;
    if (!IsKept(entry.header)) return false;
    const Result<KeptHeader> header = DecodeKeptHeader(entry.payload.view());
    return !header.ok() || (header->pass == call_.source->begin && header->to > out_.to.next);
  }

  Status Take(const storage::Entry& entry) {
    if (!HoldsNext(entry)) {
      read_bytes_ += entry.bytes();
      ++at().place;
      return {};
    }
    Result<KeptBatch> batch = OpenEntry(entry);
    if (!batch.ok()) return batch.status();
    for (const KeptRun& run : batch->runs) read_bytes_ += run.records.size();
    at().open = std::make_shared<const KeptBatch>(*std::move(batch));
    return TakeOpen();
  }

  Status TakeOpen() {
    const KeptBatch& batch = *out_.memory.emplace_back(at().open);
    const int64_t ended_ms = call_.source ? call_.source->ended_ms : 0;
    for (const KeptRun& run : batch.runs) {
      if (run.end_offset() <= at().next) continue;
      FLOTILLA_RETURN_IF_ERROR(TakeRun(run, run.deleted_since_ms == kDeletedNow && ended_ms != 0 ? ended_ms : run.deleted_since_ms));
      if (Full() && at().next < run.end_offset()) return {};
    }
    at() = {.next = batch.header.to, .place = at().place + 1};
    return {};
  }

  Status TakeRun(const KeptRun& run, int64_t deleted_since_ms) {
    Offset offset = std::max(run.base_offset, at().next);
    const std::string_view set = run.records.view();
    for (RecordWalk walk(set.substr(FindRecord(set, static_cast<uint32_t>(offset - run.base_offset)))); !Full() && walk.Next(); ++offset) {
      const RecordView& record = walk.record();
      const Result<bool> newest = MayBeNewest(record, offset);
      if (!newest.ok()) return newest.status();
      if (*newest) {
        out_.records.push_back({.record = record,
                                .origin = run.origin(),
                                .index = at().place,
                                .offset = offset,
                                .deleted_since_ms = record.deletes() ? deleted_since_ms : 0});
        taken_bytes_ += record.framed.size();
      }
      at().next = offset + 1;
      ++out_.looked;
    }
    return {};
  }

  Result<bool> MayBeNewest(const RecordView& record, Offset offset) {
    if (offset < call_.log_start) {
      out_.trimmed = true;
      return false;
    }
    if (!record.indexable()) return true;
    const KeyCensus::Verdict verdict = census_.Judge(*record.key, offset);
    if (verdict != KeyCensus::Verdict::kUnknown) return verdict == KeyCensus::Verdict::kStays;
    if (call_.rows_void) return true;
    const Result<std::optional<KeyPlace>> stored = StoredPlace(log_, call_.group, *record.key);
    if (!stored.ok()) return stored.status();
    return !stored->has_value() || (*stored)->offset <= offset;
  }

  const GatherCall& call_;
  const KeyCensus& census_;
  const storage::LogReader& log_;
  Gathered out_;
  size_t read_bytes_ = 0;
  size_t taken_bytes_ = 0;
};

}  // namespace

Result<Gathered> Gather(const GatherCall& call, KeyCensus& census, const storage::LogReader& log) {
  if (!census.complete()) FLOTILLA_RETURN_IF_ERROR(census.ReadRows(log, call.group));
  if (!census.complete()) return Gathered{.from = call.from.next, .to = call.from};
  return Gatherer(call, census, log).Run();
}

}  // namespace flotilla::partition
