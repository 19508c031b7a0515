#include "storage/rocks/sweeper.h"

#include <glog/logging.h>

#include <algorithm>
#include <utility>
#include <vector>

#include "storage/rocks/rows.h"
#include "storage/rocks/table_pointers.h"

namespace flotilla::storage {
namespace {

// A group is swept when its deleted rows exceed an eighth of its live rows. All groups of a family are swept when their deleted rows
// together exceed a 64th of the free space. Neither happens for less than the minimum.
constexpr uint64_t kDeletedShareOfLive = 8;
constexpr uint64_t kDeletedShareOfFree = 64;
constexpr uint64_t kDeletedBytesMin = 256 * limits::kKiB;
// A table is compacted when a 32nd of it is deleted, or a 256th of the free space. This bounds the write amplification.
constexpr uint64_t kDeletedShareOfTable = 32;
constexpr uint64_t kDeletedInTableShareOfFree = 256;
// Tables that did not fit are read again only if more was deleted, and only after this multiple of the time that reading them took.
constexpr int kMeasureRestFactor = 100;
constexpr std::chrono::seconds kMeasureRestMax{10};

// The approximate size of a key range, including the payloads that its rows point to.
uint64_t StoredBytesIn(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end) {
  if (begin >= end) return 0;
  const rocksdb::Range range(ToSlice(begin), ToSlice(end));
  uint64_t bytes = 0;
  if (!db.GetApproximateSizes(rocksdb::SizeApproximationOptions(), family, &range, 1, &bytes).ok()) bytes = 0;
  return bytes + PointedBytes(db, family, begin, end);
}

std::string Mebibytes(uint64_t bytes) { return std::to_string((bytes + limits::kMiB - 1) / limits::kMiB) + " MiB"; }

}  // namespace

void Sweeper::Begin(const std::set<Family>& families) {
  CHECK(!active());
  families_.assign(families.begin(), families.end());
  too_large_before_ = std::exchange(too_large_, {});
  outcome_ = {};
}

void Sweeper::Step() {
  const Family family = families_.front();
  if (!planned_version_) return Plan(family);
  if (!runs_.empty()) {
    Sweep(family, runs_.front());
    runs_.pop_front();
    return;
  }
  if (!outcome_.retry.contains(family)) engine_.deleted().ForgetSwept(family, *planned_version_);
  planned_version_.reset();
  families_.pop_front();
}

void Sweeper::Plan(Family family) {
  DeletedRanges deleted = engine_.deleted().Copy(family);
  planned_version_ = deleted.version;
  // A flush that started before the deletion may still write the rows.
  if (engine_.Flushing(family)) outcome_.retry.insert(family);
  const DeletedRanges worth_it = RangesWorthSweeping(family, std::move(deleted));
  if (worth_it.by_group.empty()) return;
  for (TableRun& run : RunsOf(engine_.Tables(family))) {
    if (Overlaps(run, worth_it)) runs_.push_back(std::move(run));
  }
}

DeletedRanges Sweeper::RangesWorthSweeping(Family family, DeletedRanges deleted) {
  DeletedRanges selected;
  uint64_t selected_bytes = 0;
  uint64_t all_bytes = 0;
  for (const auto& [group, range] : deleted.by_group) {
    const uint64_t bytes = StoredBytesIn(engine_.db(), engine_.family(family), GroupPrefix(group), range.end);
    all_bytes += bytes;
    if (bytes == 0 || bytes <= StoredBytesIn(engine_.db(), engine_.family(family), range.end, GroupEnd(group)) / kDeletedShareOfLive)
      continue;
    selected.by_group.emplace(group, range);
    selected_bytes += bytes;
  }
  if (all_bytes > std::max(kDeletedBytesMin, engine_.FreeBytes() / kDeletedShareOfFree)) return deleted;
  if (selected_bytes <= kDeletedBytesMin) selected.by_group.clear();
  return selected;
}

void Sweeper::Sweep(Family family, const TableRun& run) {
  const Result<Measurement> measured = Measure(family, run);
  if (!measured.ok()) {
    if (engine_.HasTables(run.tables)) return Stuck(family, 0, std::string(measured.status().message()));
    outcome_.retry.insert(family);  // RocksDB has compacted them meanwhile
    return;
  }
  const TableUsage& usage = measured->usage;
  const uint64_t free_bytes = engine_.FreeBytes();
  const uint64_t tolerated =
      std::min(run.file_bytes() / kDeletedShareOfTable, std::max(kDeletedBytesMin, free_bytes / kDeletedInTableShareOfFree));
  if (usage.deleted_bytes + usage.deleted_payload_bytes <= tolerated) return;
  if (usage.live_bytes <= CompactionBudget(free_bytes)) return Compact(family, run, usage);
  too_large_[run.tables.front().file_number] = *measured;
  outcome_.retry.insert(family);
  if (usage.deleted_bytes <= tolerated) return;  // payloads are freed without the compaction
  Stuck(family, usage.deleted_bytes,
        "they share a table with " + Mebibytes(usage.live_bytes) + " of live data, and compacting it needs twice as much free space");
}

Result<Sweeper::Measurement> Sweeper::Measure(Family family, const TableRun& run) {
  const DeletedRanges deleted = engine_.deleted().Copy(family);
  if (const auto known = too_large_before_.find(run.tables.front().file_number); known != too_large_before_.end()) {
    const Measurement& before = known->second;
    const bool recent = before.version == deleted.version || Time::now() < before.valid_until;
    if (recent && before.usage.live_bytes > CompactionBudget(engine_.FreeBytes())) return before;
  }
  const Time::time_point began = Time::now();
  FLOTILLA_ASSIGN_OR_RETURN(const TableUsage usage, MeasureUsage(engine_, family, run, deleted));
  const Time::duration rest = std::min<Time::duration>(kMeasureRestFactor * (Time::now() - began), kMeasureRestMax);
  return Measurement{.usage = usage, .version = deleted.version, .valid_until = Time::now() + rest};
}

void Sweeper::Compact(Family family, const TableRun& run, const TableUsage& usage) {
  if (usage.live_bytes != 0) {
    const Status verified = VerifyChecksums(engine_, run);
    if (!verified.ok() && engine_.HasTables(run.tables)) return Stuck(family, usage.deleted_bytes, std::string(verified.message()));
  }
  const rocksdb::Status status = CompactInLevel(engine_, family, run);
  VLOG(1) << "sweep family=" << engine_.family(family)->GetName() << " level=" << run.level << " tables=" << run.tables.size()
          << " live_bytes=" << usage.live_bytes << " deleted_bytes=" << usage.deleted_bytes << " status=" << status.ToString();
  if (status.ok()) {
    outcome_.freed_bytes += usage.deleted_bytes;
  } else if (status.IsAborted() || status.IsInvalidArgument()) {
    outcome_.retry.insert(family);  // RocksDB is compacting the tables, or has compacted or moved them
  } else {
    Stuck(family, usage.deleted_bytes, "a compaction failed: " + status.ToString());
  }
}

void Sweeper::Stuck(Family family, uint64_t bytes, std::string error) {
  outcome_.retry.insert(family);
  outcome_.stuck_bytes += bytes;
  outcome_.error = std::move(error);
}

}  // namespace flotilla::storage
