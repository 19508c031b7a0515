// A disk that is full: deleted data is freed in steps that fit, what cannot be freed is reported, and the store opens again.
#include <linux/magic.h>
#include <rocksdb/env.h>

#include <fstream>
#include <sstream>

#include "tests/storage/faults/disk_test.h"
#include "tests/storage/faults/small_disk.h"
#include "tests/support/group_workload.h"

namespace flotilla::storage {
namespace {

using limits::kKiB;
using limits::kMiB;
using testing::HasSubstr;

constexpr size_t kInline = 17'000;  // stays in its table
constexpr size_t kLarge = 50'000;   // stays in a kept file

// Keeps RocksDB's threads for compactions busy while it exists, so that none of its own compactions runs.
class BlockedCompactions {
 public:
  BlockedCompactions() {
    blocked = true;
    rocksdb::Env* const env = rocksdb::Env::Default();
    const int threads = env->GetBackgroundThreads(rocksdb::Env::LOW);
    for (int i = 0; i < threads; ++i) env->Schedule([](void*) { blocked.wait(true); }, nullptr, rocksdb::Env::LOW);
  }
  ~BlockedCompactions() {
    blocked = false;
    blocked.notify_all();
  }

 private:
  static inline std::atomic<bool> blocked{false};
};

// All groups share one column family.
class DiskSpaceTest : public DiskTest {
 protected:
  DiskSpaceTest() {
    files_ = std::make_shared<FaultFileSystem>(disk_);
    options_.log_families = 1;
    options_.memtable_bytes = 2 * kMiB;
    options_.write_buffer_bytes = 32 * kMiB;
    options_.wal_bytes_max = limits::kGiB;
    options_.write_once_bytes = 32 * kKiB;
    options_.sweep_after = std::chrono::milliseconds(10);
    options_.tail_bytes = 0;
    options_.disk_reserve_bytes = 256 * kKiB;
    options_.ballast_base_bytes = 512 * kKiB;
  }
  ~DiskSpaceTest() override { Close(); }

  void Start(uint64_t groups = 0) {
    ASSERT_THAT(Open({.free_space = disk_.get()}), IsOk());
    for (uint64_t group = 1; group <= groups; ++group) Create(group);
  }
  // Afterwards everything is in tables, and the WAL is deleted.
  void Restart() {
    Close();
    Start();
    Close();
    Start();
  }
  void Create(uint64_t group) {
    ASSERT_THAT(Write({.group = GroupId{group}, .create = GroupIdentity{}}), IsOk());
    makers_.insert_or_assign(group, EntryMaker(GroupId{group}));
  }
  Status AppendTo(uint64_t group, size_t bytes) {
    EntryMaker next = makers_.at(group);
    Status status = Write({.group = GroupId{group}, .entries = {next.Data(std::string(bytes, 'x'))}});
    if (status.ok()) makers_.at(group) = next;
    return status;
  }
  // Each group in turn, so that every flush holds rows of all of them.
  void AppendRounds(int rounds, size_t bytes) {
    for (int round = 0; round < rounds; ++round) {
      for (const auto& [group, maker] : makers_) ASSERT_THAT(AppendTo(group, bytes), IsOk());
    }
  }
  void Destroy(uint64_t group) {
    ASSERT_THAT(Write({.group = GroupId{group}, .destroy = true}), IsOk());
    makers_.erase(group);
  }
  void TrimAll(uint64_t group) {
    ASSERT_THAT(Write({.group = GroupId{group}, .snapshot = SnapshotMeta{.anchor = makers_.at(group).at()}}), IsOk());
  }

  uint64_t DatabaseBytes() const { return AllocatedBytesIn(database()); }
  void ExpectDatabaseToShrinkTo(uint64_t bytes) {
    EXPECT_TRUE(WaitUntil([&] { return DatabaseBytes() <= bytes; }))
        << DatabaseBytes() << " bytes: " << store_->space_problems().reclaim_error;
    EXPECT_THAT(store_->health(), IsOk());
  }
  // Reads every entry, which checks its checksum.
  void ExpectLogsWholeAfterAPowerCut() {
    PowerCut();
    ASSERT_NO_FATAL_FAILURE(Start());
    for (const auto& [group, maker] : makers_) {
      const LogBounds bounds = *store_->Bounds(GroupId{group});
      ASSERT_EQ(bounds.last_index(), maker.at().last.index);
      for (LogIndex at = bounds.first_index(); at <= bounds.last_index(); ++at) {
        ASSERT_THAT(store_->Read(GroupId{group}, at, at + 1, {}).status(), IsOk());
      }
    }
  }
  std::string NewestOptionsFile() const {
    std::string newest;
    for (const std::string& path : FilesOfKind(database(), FileKind::kAny)) {
      if (path.contains("/OPTIONS-") && !path.ends_with(".dbtmp")) newest = path;
    }
    return FileContent(newest).value_or("");
  }
  bool CompactionsAreHeld() const { return NewestOptionsFile().contains("disable_auto_compactions=true"); }

  std::shared_ptr<SmallDisk> disk_ = std::make_shared<SmallDisk>(options_.directory);
  // Only what is reported: no write fails.
  struct ReportedSpace final : FreeSpace {
    uint64_t FreeBytes() override { return bytes; }
    std::atomic<uint64_t> bytes{limits::kGiB};
  } reported_;
  std::map<uint64_t, EntryMaker> makers_;
  std::atomic<bool> janitor_may_run_{false};
};

TEST_P(DiskSpaceTest, DestroyedGroupsThatShareTablesAreFreedWithAlmostNoFreeSpace) {
  Start(9);
  for (int round = 0; round < 100; ++round) {
    for (uint64_t group = 1; group <= 9; ++group) ASSERT_THAT(AppendTo(group, group == 5 ? 100 : kInline), IsOk());
  }
  Restart();
  ASSERT_GT(DatabaseBytes(), 13'000'000U);
  disk_->Leave(512 * kKiB);
  for (const uint64_t group : {1, 2, 3, 4, 6, 7, 8, 9}) Destroy(group);
  ExpectDatabaseToShrinkTo(kMiB);
  ExpectLogsWholeAfterAPowerCut();
}

TEST_P(DiskSpaceTest, TrimmedEntriesBetweenLiveOnesAreFreedOneTableAtATime) {
  Start(8);
  AppendRounds(38, kInline);  // three tables in level 0, with up to 1 MB each that stays
  Restart();
  disk_->Leave(2300 * kKiB);
  for (const uint64_t group : {1, 3, 5, 7}) TrimAll(group);
  ExpectDatabaseToShrinkTo(kInline * 4 * 38 + 512 * kKiB);
  ExpectLogsWholeAfterAPowerCut();
}

TEST_P(DiskSpaceTest, ManySmallDeletionsAddUp) {
  Start(40);
  AppendRounds(6, kInline);
  Restart();
  ASSERT_GT(DatabaseBytes(), 4'000'000U);
  for (uint64_t group = 1; group <= 40; ++group) TrimAll(group);
  // A sweep may run just before the last two trims, and 256 KiB of deleted rows are too few for another one.
  ExpectDatabaseToShrinkTo(512 * kKiB + 256 * kKiB);
}

// The WAL may take an eighth of the data, and is below that when the sweep begins.
TEST_P(DiskSpaceTest, TheWalShrinksWithTheData) {
  options_.memtable_bytes = 24 * kMiB;
  options_.write_buffer_bytes = 128 * kMiB;
  Start(1);
  AppendRounds(1260, kLarge);
  Restart();
  AppendRounds(105, kLarge);
  Destroy(1);
  ExpectDatabaseToShrinkTo(2 * kMiB);
}

TEST_P(DiskSpaceTest, RowsOfGroupsThatWereDestroyedBeforeARestartAreFreed) {
  options_.sweep_after = std::chrono::hours(1);
  Start(2);
  AppendRounds(50, kInline);
  for (int row = 0; row < 50; ++row) {
    ASSERT_THAT(Write({.group = GroupId{1}, .state = {{.key = std::to_string(row), .value = Bytes(std::string(kInline, 's'))}}}), IsOk());
  }
  Restart();
  {
    const BlockedCompactions blocked;  // or RocksDB may drop the rows by itself, before the restart
    const uint64_t syncs = store_->Syncs().syncs;
    Destroy(1);
    ASSERT_TRUE(WaitUntil([&] { return store_->Syncs().syncs == syncs + 2; })) << "the janitor's job is noted as done";
    files_->Freeze();
  }
  PowerCut();
  ASSERT_GT(DatabaseBytes(), 150 * kInline);
  options_.sweep_after = std::chrono::milliseconds(10);
  Restart();
  ExpectDatabaseToShrinkTo(50 * kInline + 256 * kKiB);
  ExpectLogsWholeAfterAPowerCut();
}

TEST_P(DiskSpaceTest, AGroupThatIsCreatedAgainKeepsItsNewRowsAndHasNoOldOnes) {
  options_.sweep_after = std::chrono::hours(1);
  options_.memtable_bytes = 64 * kKiB;
  Start(1);
  const GroupId group{1};
  const auto put = [&](const std::string& key) {
    ASSERT_THAT(Write({.group = group, .state = {{.key = key, .value = Bytes(std::string(kInline, 's'))}}}), IsOk());
  };
  for (int row = 0; row < 30; ++row) put("old" + std::to_string(row));
  AppendRounds(30, kInline);
  Destroy(1);
  Create(1);
  const uint64_t compacted = store_->Counters().compacted_bytes;
  for (int row = 0; row < 90; ++row) put("new" + std::to_string(row % 30));
  AppendRounds(30, kInline);
  ASSERT_TRUE(WaitUntil([&] { return store_->Counters().compacted_bytes > compacted; }));
  ASSERT_NO_FATAL_FAILURE(ExpectLogsWholeAfterAPowerCut());
  EXPECT_EQ(store_->ScanState(group, "new", "", limits::kGiB)->size(), 30U);
  EXPECT_EQ(store_->ScanState(group, "old", "", limits::kGiB)->size(), 0U);
}

TEST_P(DiskSpaceTest, WhatCannotBeFreedIsReportedAndRetried) {
  Start(2);
  AppendRounds(50, kInline);
  Restart();
  disk_->Leave(512 * kKiB);
  Destroy(1);
  ASSERT_TRUE(WaitUntil([&] { return store_->space_problems().unreclaimed_bytes > 45 * kInline; }));
  EXPECT_THAT(store_->space_problems().reclaim_error, HasSubstr("they share a table with 1 MiB of live data"));
  disk_->Leave(4 * kMiB);
  ExpectDatabaseToShrinkTo(50 * kInline + 256 * kKiB);
  EXPECT_TRUE(WaitUntil([&] { return store_->space_problems() == SpaceProblems(); }));
  ExpectLogsWholeAfterAPowerCut();
}

TEST_P(DiskSpaceTest, ADamagedTableIsReportedAndDoesNotStopTheStore) {
  Start(2);
  AppendRounds(50, kInline);
  Restart();
  const std::vector<std::string> tables = FilesOfKind(database(), FileKind::kTable);
  const std::string largest = *std::max_element(tables.begin(), tables.end(), [](auto& a, auto& b) { return FileSize(a) < FileSize(b); });
  FlipBitInFile(largest, 75 * kInline);  // in group 2
  TrimAll(1);
  ASSERT_TRUE(WaitUntil([&] { return !store_->space_problems().reclaim_error.empty(); }));
  EXPECT_THAT(store_->space_problems().reclaim_error, HasSubstr(largest));
  EXPECT_THAT(AppendTo(1, kInline), IsOk());
}

TEST_P(DiskSpaceTest, KeptPayloadsAreFreedAlthoughTheirTablesCannotBeCompacted) {
  options_.memtable_bytes = 8 * kMiB;
  Start(2);
  for (int round = 0; round < 80; ++round) {  // one flush, with 5 MB that stay in the table
    ASSERT_THAT(AppendTo(1, kLarge), IsOk());
    for (int i = 0; i < 3; ++i) ASSERT_THAT(AppendTo(2, 30'000), IsOk());
  }
  ASSERT_TRUE(WaitUntil([&] { return store_->Counters().flushed_bytes > 0; }));
  Restart();
  const std::string kept = database() + "/kept";
  ASSERT_TRUE(WaitUntil([&] { return AllocatedBytesIn(kept) < 80 * kLarge; }));
  ASSERT_GT(AllocatedBytesIn(kept), 50 * kLarge);
  disk_->Leave(512 * kKiB);
  TrimAll(1);
  EXPECT_TRUE(WaitUntil([&] { return AllocatedBytesIn(kept) < kLarge; }));
  EXPECT_FALSE(FilesOfKind(kept, FileKind::kAny).empty()) << "a table still names the file";
  ExpectLogsWholeAfterAPowerCut();
}

TEST_P(DiskSpaceTest, TheBallastLetsTheStoreOpenOnADiskWithoutAFreeByte) {
  options_.memtable_bytes = 16 * kMiB;
  Start(1);
  for (int time = 0; time < 3; ++time) {
    AppendRounds(200, kInline);
    Close();
    disk_->Leave(0);
    ASSERT_NO_FATAL_FAILURE(Start());
    EXPECT_THAT(Write({.group = GroupId{1}, .hard_state = HardState{.term = Term{1}}}), IsOk());
    disk_->Leave(100 * kMiB);
  }
  ExpectLogsWholeAfterAPowerCut();
}

TEST_P(DiskSpaceTest, TheOutputOfAnInterruptedCompactionIsDeletedBeforeRecovery) {
  Start(1);
  ASSERT_THAT(Write({.group = GroupId{1}, .state = {{.key = "row", .value = Bytes(std::string("value"))}}}), IsOk());
  AppendRounds(50, kInline);
  Restart();
  AppendRounds(50, kInline);
  Close();
  std::filesystem::remove(directory() + "/BALLAST");  // as an older version left it
  std::ofstream(database() + "/000999.sst") << std::string(2 * kMiB, 'x');
  disk_->Leave(0);
  ASSERT_NO_FATAL_FAILURE(Start());
  EXPECT_EQ((*store_->GetState(GroupId{1}, "row"))->view(), "value");
  ExpectLogsWholeAfterAPowerCut();
}

TEST_P(DiskSpaceTest, AMissingBallastIsReportedAndComesBack) {
  Start(1);
  Restart();
  Close();
  std::filesystem::remove(directory() + "/BALLAST");
  disk_->Leave(400 * kKiB);
  ASSERT_NO_FATAL_FAILURE(Start());
  EXPECT_TRUE(WaitUntil([&] { return store_->space_problems().ballast_missing; }));
  disk_->Leave(100 * kMiB);
  EXPECT_TRUE(WaitUntil([&] { return !store_->space_problems().ballast_missing; }));
  EXPECT_GE(FileSize(directory() + "/BALLAST"), options_.ballast_base_bytes);
}

TEST_P(DiskSpaceTest, AReserveBelowTheWriteBufferEndsInDiskFullAndARestartWorks) {
  options_.memtable_bytes = 16 * kMiB;
  options_.disk_reserve_bytes = 4 * kMiB;
  Start(1);
  disk_->Leave(24 * kMiB);
  Status status;
  while (status.ok()) status = AppendTo(1, 30'000);
  EXPECT_THAT(status, FailsWith(Reason::kDiskFull));
  ExpectLogsWholeAfterAPowerCut();
}

TEST_P(DiskSpaceTest, CompactionsThatMayNotFitWaitAndResumeWithoutAWrite) {
  Start(2);
  AppendRounds(150, kInline);  // three tables in level 0
  Restart();
  Close();
  disk_->Leave(9 * kMiB);  // far above the reserve
  Start();
  AppendRounds(65, kInline);  // a fourth, at which RocksDB would compact
  ASSERT_TRUE(WaitUntil([&] { return store_->Counters().flushed_bytes > kMiB; }));
  EXPECT_TRUE(WaitUntil([&] { return CompactionsAreHeld(); }));
  EXPECT_EQ(store_->Counters().compacted_bytes, 0U);
  disk_->Leave(100 * kMiB);
  EXPECT_TRUE(WaitUntil([&] { return store_->Counters().compacted_bytes > 5 * kMiB; }));
}

TEST_P(DiskSpaceTest, ACompactionThatRunsOutOfSpaceIsCancelledAndTheStoreContinues) {
  options_.disk_reserve_bytes = 2 * kMiB;
  Start(2);
  AppendRounds(150, kInline);
  Restart();
  Close();
  // The janitor stands still, so the brake learns nothing.
  ASSERT_THAT(Open({.free_space = disk_.get(), .amid_reclaim = [this] { janitor_may_run_.wait(false); }}), IsOk());
  disk_->Leave(9 * kMiB);
  const uint64_t deleted = disk_->tables_deleted();
  {
    // The compaction takes part of the reserve before it is cancelled, and an append at that moment would be rejected.
    const BlockedCompactions blocked;
    AppendRounds(65, kInline);
  }
  EXPECT_TRUE(WaitUntil([&] { return disk_->tables_deleted() > deleted; })) << "the output of the compaction";
  EXPECT_THAT(store_->health(), IsOk());
  EXPECT_LT(disk_->FreeBytes(), 5 * kMiB) << "it cannot have succeeded";
  disk_->Leave(100 * kMiB);
  EXPECT_THAT(AppendTo(1, kInline), IsOk());
  janitor_may_run_ = true;
  janitor_may_run_.notify_all();
  ExpectLogsWholeAfterAPowerCut();
}

// RocksDB compacts it by itself into an empty table, and 7.8 fails an assertion if that write fails.
TEST_P(DiskSpaceTest, ADeletedTableWithARangeTombstoneWaitsForSomeFreeSpace) {
  Start(1);
  ASSERT_THAT(Write({.group = GroupId{1}, .state = {{.kind = StateWrite::Kind::kDeletePrefix, .key = "old"}}}), IsOk());
  for (int row = 0; row < 50; ++row) {
    ASSERT_THAT(Write({.group = GroupId{1}, .state = {{.key = std::to_string(row), .value = Bytes(std::string(kInline, 's'))}}}), IsOk());
  }
  Close();
  ASSERT_THAT(Open({.free_space = &reported_}), IsOk());
  reported_.bytes = 0;
  Destroy(1);
  ASSERT_TRUE(WaitUntil([&] { return store_->space_problems().unreclaimed_bytes > 45 * kInline; }));
  reported_.bytes = 256 * kKiB;
  ExpectDatabaseToShrinkTo(256 * kKiB);
}

// As when they are cancelled again and again, which only the janitor can end.
TEST_P(DiskSpaceTest, SpaceIsFreedWhileLevelZeroWaitsForACompaction) {
  options_.memtable_bytes = 256 * kKiB;
  Start(1);
  const BlockedCompactions blocked;
  AppendRounds(380, kInline);  // more than the 20 tables at which RocksDB slows writes down, and fewer than the 36 at which it stops them
  ASSERT_TRUE(WaitUntil([&] { return FilesOfKind(database(), FileKind::kTable).size() > 20; }));
  TrimAll(1);
  ExpectDatabaseToShrinkTo(kMiB);
}

// Trims, overwrites, replaced logs, and groups that are destroyed and created again, while sweeps run all the time.
TEST_P(DiskSpaceTest, SweepsNeitherLoseNorReviveARow) {
  constexpr uint64_t kGroups = 24;
  options_.memtable_bytes = 512 * kKiB;
  options_.write_once_bytes = 25'000;
  options_.sweep_after = std::chrono::milliseconds(1);
  const uint64_t seed = 1 + static_cast<uint64_t>(GTEST_FLAG_GET(random_seed));  // --gtest_random_seed=N runs other tasks
  Random random(seed);
  std::vector<GroupWorkload> loads;
  std::vector<std::map<std::string, std::string>> large_rows(kGroups);
  for (uint64_t group = 1; group <= kGroups; ++group) loads.emplace_back(GroupModel{.group = GroupId{group}}, seed);
  Start();
  for (int round = 0; round < 4; ++round) {
    for (int step = 0; step < 1000; ++step) {
      const uint64_t at = random.Below(kGroups);
      if (!loads[at].model().exists && !random.OneIn(10)) continue;
      WriteTask task = loads[at].Next();
      if (task.destroy) {
        large_rows[at].clear();
      } else if (random.OneIn(10)) {
        const std::string key = "large/" + std::to_string(random.Below(20));
        const std::string& value = large_rows[at][key] = std::to_string(step) + std::string(30'000, 's');
        task.state.push_back({.key = key, .value = Bytes::Copy(value)});
      }
      ASSERT_THAT(Write(std::move(task)), IsOk());
    }
    PowerCut();
    ASSERT_NO_FATAL_FAILURE(Start());
    for (uint64_t at = 0; at < kGroups; ++at) {
      GroupModel expected = loads[at].model();
      expected.rows.insert(large_rows[at].begin(), large_rows[at].end());
      const Result<GroupModel> found = ReadModel(*store_, expected.group);
      ASSERT_THAT(found.status(), IsOk());
      ASSERT_EQ(*found, expected) << "seed " << seed;
    }
  }
}

TEST_P(DiskSpaceTest, NoFamilyDependsOnTheDefaultsOfRocksDb) {
  Start();
  std::map<std::string, int> lines;
  std::istringstream options(NewestOptionsFile());
  for (std::string line; options >> line;) ++lines[line];
  for (const char* line : {"level_compaction_dynamic_level_bytes=false", "periodic_compaction_seconds=0", "ttl=0", "format_version=5"}) {
    EXPECT_EQ(lines[line], 5) << line;
  }
}

TEST_P(DiskSpaceTest, PayloadsAreWrittenTwiceOnBtrfs) {
  Start(1);
  AppendRounds(60, kLarge);
  Close();
  const std::vector<std::string> kept = FilesOfKind(database() + "/kept", FileKind::kAny);
  ASSERT_THAT(Open({.file_system_type = BTRFS_SUPER_MAGIC}), IsOk());
  AppendRounds(100, kLarge);
  EXPECT_TRUE(WaitUntil([&] { return store_->Counters().flushed_bytes > 70 * kLarge; }));
  EXPECT_THAT(FilesOfKind(database() + "/kept", FileKind::kAny), testing::IsSubsetOf(kept));
  ExpectLogsWholeAfterAPowerCut();
}

INSTANTIATE_TEST_SUITE_P(Over, DiskSpaceTest, testing::Values(DiskWay{"WriteOnce", true, true}), testing::PrintToStringParamName());

}  // namespace
}  // namespace flotilla::storage
