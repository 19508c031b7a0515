#include "storage/rocks/janitor.h"

#include <rocksdb/convenience.h>

#include <algorithm>
#include <string>
#include <utility>

#include "storage/rocks/rows.h"

namespace flotilla::storage {
namespace {

constexpr std::chrono::seconds kLookAtKeptFilesEvery{1};
// How long a sweep waits for more trims on a disk that is nearly full.
constexpr std::chrono::seconds kSweepAfterWhenScarce{1};
// Removed entries may take this part of what lives in their log, and the WAL this part of all files; or so many bytes.
constexpr uint64_t kWasteShare = 8;
constexpr uint64_t kWasteBytesMin = 256 * limits::kKiB;
constexpr uint64_t kWalBytesMin = 4 * limits::kMiB;
// Nor may removed entries take more than this part of what is free: a long log on a full disk is cleaned in small cuts.
constexpr uint64_t kWasteShareOfFree = 64;

uint64_t FileBytesIn(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end) {
  const rocksdb::Range range(ToSlice(begin), ToSlice(end));
  uint64_t bytes = 0;
  return db.GetApproximateSizes(rocksdb::SizeApproximationOptions(), family, &range, 1, &bytes).ok() ? bytes : 0;
}

// With the payloads that its rows point to.
uint64_t StoredBytesIn(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end) {
  return FileBytesIn(db, family, begin, end) + PointedBytes(db, family, begin, end);
}

// What a compaction of a removed range writes, about: all that lives in the files that it touches.
uint64_t RewrittenBytes(rocksdb::DB& db, rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end) {
  rocksdb::ColumnFamilyMetaData files;
  db.GetColumnFamilyMetaData(family, &files);
  std::string first = begin;
  std::string last = end;
  uint64_t bytes = 0;
  for (const rocksdb::LevelMetaData& level : files.levels) {
    for (const rocksdb::SstFileMetaData& file : level.files) {
      // Files of level 0 take along whatever they overlap there and in level 1.
      const bool widened = level.level <= 1;
      if (file.largestkey < (widened ? first : begin) || file.smallestkey > (widened ? last : end)) continue;
      bytes += file.size;
      if (level.level != 0) continue;
      first = std::min(first, file.smallestkey);
      last = std::max(last, file.largestkey);
    }
  }
  return bytes - std::min(bytes, FileBytesIn(db, family, begin, end));
}

}  // namespace

Janitor::Janitor(Engine& engine, const RocksStoreOptions& options, const StoreHooks& hooks, std::function<void(const ReclaimJob&)> done)
    : engine_(engine),
      pinned_bytes_max_(options.wal_bytes_max / 2),
      reserve_bytes_(options.disk_reserve_bytes),
      done_(std::move(done)),
      sweep_after_(options.sweep_after),
      kept_space_(engine, hooks.amid_reclaim),
      brake_(engine, options.disk_reserve_bytes),
      thread_([this] { Run(); }) {}

void Janitor::Schedule(const ReclaimJob& job) {
  if (job.kind == ReclaimJob::Kind::kTrim) engine_.trimmed().Set(job.group, job.upto);
  MutexLock lock(mutex_);
  std::erase_if(jobs_, [&](const ReclaimJob& old) { return old.group == job.group && old.kind == job.kind; });
  jobs_.push_back(job);
  changed_.NotifyAll();
}

void Janitor::Forget(GroupId group) {
  engine_.trimmed().Forget(group);
  MutexLock lock(mutex_);
  std::erase_if(jobs_, [group](const ReclaimJob& job) { return job.group == group; });
  while (running_ == group) changed_.Wait(mutex_);
}

void Janitor::CheckPins(uint64_t position, bool scarce) {
  MutexLock lock(mutex_);
  position_ = position;
  scarce_ = scarce;
  changed_.NotifyAll();
}

void Janitor::Sweep(const ReclaimJob& job, bool scarce) {
  MutexLock lock(mutex_);
  unswept_[{job.group, job.family}] = job;
  scarce_ = scarce;
  sweep_at_ = std::min(sweep_at_, Time::now() + (scarce ? kSweepAfterWhenScarce : sweep_after_));
  changed_.NotifyAll();
}

bool Janitor::SweepDue() const { return !sweeping_.empty() || sweep_at_ <= Time::now(); }

void Janitor::Stop() {
  {
    MutexLock lock(mutex_);
    stopping_ = true;
    jobs_.clear();
    changed_.NotifyAll();
  }
  if (thread_.joinable()) thread_.join();
}

void Janitor::Run() {
  while (true) {
    if (kept_space_.Due()) kept_space_.Round();
    brake_.Look();
    std::optional<ReclaimJob> job;
    std::optional<ReclaimJob> swept;
    std::optional<uint64_t> position;
    bool sweep_begins = false;
    bool scarce = false;
    {
      MutexLock lock(mutex_);
      while (!stopping_ && jobs_.empty() && !position_ && !SweepDue() && !kept_space_.Due()) {
        changed_.WaitFor(mutex_, std::min<Time::duration>(sweep_at_ - Time::now(), kLookAtKeptFilesEvery));
      }
      if (stopping_) return;
      scarce = scarce_;
      position = std::exchange(position_, std::nullopt);
      if (!jobs_.empty()) {
        job = jobs_.front();
        jobs_.pop_front();
        running_ = job->group;
      } else if (!sweeping_.empty()) {
        swept = sweeping_.front();
        sweeping_.pop_front();
      } else if (SweepDue()) {
        for (const auto& [group, removed] : std::exchange(unswept_, {})) sweeping_.push_back(removed);
        sweep_at_ = Time::time_point::max();
        sweep_begins = true;
      }
    }
    if (sweep_begins || (position && scarce)) ReleaseWal(scarce);
    if (position) FlushPinned(*position);
    if (swept) SweepUp(*swept);
    if (!job) continue;
    Reclaim(*job);
    MutexLock lock(mutex_);
    running_.reset();
    changed_.NotifyAll();
  }
}

void Janitor::Reclaim(const ReclaimJob& job) {
  const std::string begin = GroupPrefix(job.group);
  if (job.kind == ReclaimJob::Kind::kTrim) {
    DeleteFiles(engine_.log(job.family), begin, LogKey(job.group, job.upto + 1));
    return Sweep(job, IsScarce(engine_.FreeBytes(), reserve_bytes_));
  }
  bool deleted = true;
  for (auto* family : {engine_.log(job.family), engine_.family(kStateFamily), engine_.family(kSnapshotsFamily)}) {
    deleted = DeleteFiles(family, begin, GroupEnd(job.group)) && deleted;
  }
  if (deleted) done_(job);
}

bool Janitor::DeleteFiles(rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end) {
  const rocksdb::Slice begin_slice = ToSlice(begin);
  const rocksdb::Slice end_slice = ToSlice(end);
  const rocksdb::RangePtr range(&begin_slice, &end_slice);
  const rocksdb::Status status = rocksdb::DeleteFilesInRanges(&engine_.db(), family, &range, 1, /*include_end=*/false);
  LOG_IF(WARNING, !status.ok()) << "files of removed entries stay family=" << family->GetName() << " error=" << status.ToString();
  return status.ok();
}

void Janitor::SweepUp(const ReclaimJob& job) {
  const std::string begin = GroupPrefix(job.group);
  const std::string end = GroupEnd(job.group);
  rocksdb::ColumnFamilyHandle* const log = engine_.log(job.family);
  if (job.kind == ReclaimJob::Kind::kDestroy) {
    for (auto* family : {log, engine_.family(kStateFamily)}) {
      if (StoredBytesIn(engine_.db(), family, begin, end) > kWasteBytesMin) Compact(family, begin, end);
    }
    return;
  }
  const std::string start = LogKey(job.group, job.upto + 1);
  const uint64_t living = StoredBytesIn(engine_.db(), log, start, end);
  const uint64_t tolerated = std::min(living / kWasteShare, engine_.FreeBytes() / kWasteShareOfFree);
  if (StoredBytesIn(engine_.db(), log, begin, start) > std::max(kWasteBytesMin, tolerated)) Compact(log, begin, start);
}

// Files in level 0 are not deleted by range; a compaction of the range drops them, at the price of the files
// at its edges.
void Janitor::Compact(rocksdb::ColumnFamilyHandle* family, const std::string& begin, const std::string& end) {
  rocksdb::DB& db = engine_.db();
  // The range deletion of a destroyed group has to be in a file, or what it removes is written again. And the WAL holds trimmed entries.
  if (!db.Flush(rocksdb::FlushOptions(), family).ok()) return;
  // A compaction that runs out of room ends the process.
  if (RewrittenBytes(db, family, begin, end) > engine_.FreeBytes() / 2) return;
  const rocksdb::Slice begin_slice = ToSlice(begin);
  const rocksdb::Slice end_slice = ToSlice(end);
  rocksdb::CompactRangeOptions options;
  options.exclusive_manual_compaction = false;
  // A file that holds entries together with their removal is otherwise only moved.
  options.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForceOptimized;
  const rocksdb::Status status = db.CompactRange(options, family, &begin_slice, &end_slice);
  LOG_IF(WARNING, !status.ok()) << "compacting removed entries family=" << family->GetName() << " error=" << status.ToString();
}

// A file of the WAL goes when no family has anything of it in memory alone.
void Janitor::ReleaseWal(bool scarce) {
  uint64_t file_bytes = kept_space_.pointed_bytes();
  for (Family family = 0; family < engine_.pins().size(); ++family) file_bytes += engine_.TableBytes(family);
  if (engine_.WalBytesOnDisk() <= std::max(kWalBytesMin, scarce ? 0 : file_bytes / kWasteShare)) return;
  for (Family family = 0; family < engine_.pins().size(); ++family) Flush(family);
}

void Janitor::FlushPinned(uint64_t position) {
  for (Family family = 0; family < engine_.pins().size(); ++family) {
    if (engine_.pins().PinnedBytes(family, position) > pinned_bytes_max_) Flush(family);
  }
}

void Janitor::Flush(Family family) {
  rocksdb::FlushOptions options;
  options.wait = true;
  options.allow_write_stall = false;
  const rocksdb::Status status = engine_.db().Flush(options, engine_.family(family));
  LOG_IF(WARNING, !status.ok()) << "flushing failed family=" << engine_.family(family)->GetName() << " error=" << status.ToString();
}

}  // namespace flotilla::storage
