// A disk that loses what was not synced, at every place where it can. What was reported durable is there, and nothing else but
// the batch that was under way may be missing. (Storage §2: a torn, never synced tail is cut.)
#include <optional>

#include "storage/base/random.h"
#include "tests/storage/faults/disk_test.h"
#include "tests/support/group_workload.h"

namespace flotilla::storage {
namespace {

class PowerCutTest : public DiskTest {
 protected:
  // Three entries on the disk, and one of `bytes` that was written and not synced.
  void MakeWithUnsynced(size_t bytes) {
    Make();
    for (const char* payload : {"a", "b", "c"}) ASSERT_THAT(Append(payload), IsOk());
    files_->HoldSyncs();
    const uint64_t before = files_->UnsyncedBytes(FileKind::kWal);
    EntryMaker make = make_;
    ASSERT_THAT(store_->Submit({.group = kGroup, .entries = {make.Data(std::string(bytes, 'u'))}}, sink_), IsOk());
    (void)WaitUntil([&] { return files_->UnsyncedBytes(FileKind::kWal) >= before + bytes; });
    unsynced_ = files_->UnsyncedBytes(FileKind::kWal);
    ASSERT_GE(unsynced_, bytes);
  }

  // The three, and perhaps the unsynced one, whole. Whether it was lost.
  bool ExpectThreeAndAllOrNothing(size_t bytes) {
    std::vector<std::string> payloads;
    EXPECT_THAT(ReadAll(&payloads), IsOk());
    const bool lost = payloads.size() < 4;
    if (!lost) {
      EXPECT_TRUE(payloads.back() == std::string(bytes, 'u'));
      payloads.pop_back();
    }
    EXPECT_THAT(payloads, testing::ElementsAre("a", "b", "c"));
    return lost;
  }

  RecordingSink sink_;
  uint64_t unsynced_ = 0;
};
FLOTILLA_DISK_SUITE(PowerCutTest);

TEST_P(PowerCutTest, AnUnsyncedTailIsLost) {
  MakeWithUnsynced(100);
  PowerCut();
  ASSERT_THAT(Open(), IsOk());
  ExpectAllAcknowledged();
  EXPECT_EQ(sink_.done().front().status.reason(), Reason::kStorageFailed) << "it was never acknowledged";
}

TEST_P(PowerCutTest, ATornUnsyncedTailIsCutWhereverItTears) {
  int cut = 0;
  for (uint64_t kept = 1;; kept += 29) {
    options_.directory = scratch_ / std::to_string(kept);
    make_ = EntryMaker(kGroup);
    acknowledged_.clear();
    MakeWithUnsynced(700);
    SCOPED_TRACE(testing::Message() << kept << " of " << unsynced_ << " bytes");
    PowerCut({.unsynced = Unsynced::kTorn, .keep_bytes = kept});
    if (HasFatalFailure() || kept >= unsynced_) break;
    ASSERT_THAT(Open(), IsOk());
    const bool lost = ExpectThreeAndAllOrNothing(700);
    ASSERT_TRUE(lost || GetParam().direct) << "only a direct write goes on behind the batch, with zeros";
    if (!lost) break;
    ++cut;
    ASSERT_THAT(Append("d"), IsOk()) << "and the log goes on";
    PowerCut();
    ASSERT_THAT(Open(), IsOk());
    ExpectAllAcknowledged();
    PowerCut();
  }
  EXPECT_GE(cut, 700 / 29);
}

// Pages reach the disk in any order: the end of the batch may be there, and its beginning not. RocksDB's strict mode would
// refuse this, although nothing that was synced is missing.
TEST_P(PowerCutTest, AHoleInALargeUnsyncedBatchIsCutToo) {
  for (const uint64_t hole : {1, 500, 4096, 40'000, 100'000, 199'000}) {
    SCOPED_TRACE(testing::Message() << "a hole of " << hole << " bytes");
    options_.directory = scratch_ / std::to_string(hole);
    make_ = EntryMaker(kGroup);
    acknowledged_.clear();
    MakeWithUnsynced(200'000);
    PowerCut({.unsynced = Unsynced::kHole, .keep_bytes = hole});
    ASSERT_THAT(Open(), IsOk());
    const bool lost = ExpectThreeAndAllOrNothing(200'000);
    EXPECT_TRUE(lost || (GetParam().direct && hole < 4096)) << "a direct write begins with bytes that were there before";
    if (!lost) continue;
    ASSERT_THAT(Append("d"), IsOk());
    PowerCut();
    ASSERT_THAT(Open(), IsOk());
    ExpectAllAcknowledged();
    PowerCut();
  }
}

// While one batch is being synced another one is made; it is not written before that sync is done. So no more than one batch can be torn.
TEST_P(PowerCutTest, OfTwoBatchesOnTheirWayOneIsWritten) {
  constexpr GroupId kOther{8};
  constexpr size_t kMuch = 600 * limits::kKiB;
  Make();
  ASSERT_THAT(Write({.group = kOther, .create = GroupIdentity{}}), IsOk());
  ASSERT_THAT(Append("a"), IsOk());
  files_->HoldSyncs();
  ASSERT_THAT(store_->Submit({.group = kGroup, .entries = {make_.Data("b")}}, sink_), IsOk());
  ASSERT_TRUE(WaitUntil([&] { return files_->UnsyncedBytes(FileKind::kWal) != 0; }));
  EntryMaker other(kOther);
  ASSERT_THAT(store_->Submit({.group = kOther, .entries = {other.Data(std::string(kMuch, 'x'))}}, sink_), IsOk());
  ASSERT_TRUE(WaitUntil([&] { return store_->Counters().queue_tasks == 0; }));
  std::this_thread::sleep_for(std::chrono::milliseconds(20));  // it has all the time to do wrong
  EXPECT_LT(files_->UnsyncedBytes(FileKind::kWal), kMuch);
  EXPECT_EQ(sink_.count(), 0u);
  PowerCut({.unsynced = Unsynced::kKept});
  ASSERT_THAT(Open(), IsOk());
  ExpectAllAcknowledged();
  EXPECT_EQ(store_->Bounds(kOther)->last_index(), LogIndex{0});
}

TEST_P(PowerCutTest, AnUnsyncedBatchMaySurviveWhole) {
  MakeWithUnsynced(100);
  PowerCut({.unsynced = Unsynced::kKept});
  ASSERT_THAT(Open(), IsOk());
  ExpectAllAcknowledged();
}

// What recovery finds and shows, it must not lose any more: somebody may have acted on it.
TEST_P(PowerCutTest, WhatWasRecoveredSurvivesTheNextPowerCut) {
  MakeWithUnsynced(100);
  PowerCut({.unsynced = Unsynced::kKept});
  ASSERT_THAT(Open(), IsOk());
  std::vector<std::string> shown;
  ASSERT_THAT(ReadAll(&shown), IsOk());
  PowerCut();
  ASSERT_THAT(Open(), IsOk());
  std::vector<std::string> again;
  ASSERT_THAT(ReadAll(&again), IsOk());
  EXPECT_EQ(again, shown);
}

TEST_P(PowerCutTest, ATornTailThatWasCutStaysCut) {
  MakeWithUnsynced(700);
  PowerCut({.unsynced = Unsynced::kTorn, .keep_bytes = 300});
  for (int i = 0; i < 3; ++i) {
    ASSERT_THAT(Open(), IsOk());
    ExpectAllAcknowledged();
    PowerCut();
  }
}

// Memtables of two families that one batch filled are sealed together by the write that follows. RocksDB 7.8 forgets a reference
// when it cannot write to its manifest for the first of them, and trips over it when the database is closed.
TEST_P(PowerCutTest, TheMachineStopsWhileTwoFamiliesAreFull) {
  constexpr GroupId kOther{8};
  Make();
  ASSERT_THAT(Write({.group = kOther, .create = GroupIdentity{}}), IsOk());

  const std::string large(options_.memtable_bytes + 10'000, 'x');
  EntryMaker other(kOther);
  files_->HoldSyncs();
  ASSERT_THAT(store_->Submit({.group = kGroup, .token = 1, .entries = {make_.Data("a")}}, sink_), IsOk());
  ASSERT_THAT(store_->Submit({.group = kGroup, .token = 2, .entries = {make_.Data(large)}}, sink_), IsOk());
  ASSERT_THAT(store_->Submit({.group = kOther, .token = 3, .entries = {other.Data(large)}}, sink_), IsOk());
  files_->ReleaseSyncs();
  ASSERT_TRUE(sink_.WaitFor(3));
  files_->Freeze();
  EXPECT_THAT(Write({.group = kOther, .entries = {other.Data("b")}}), FailsWith(Reason::kStorageFailed));
  PowerCut();

  ASSERT_THAT(Open(), IsOk());
  std::vector<std::string> payloads;
  ASSERT_THAT(ReadAll(&payloads), IsOk());
  EXPECT_THAT(payloads, testing::ElementsAre("a", large));
}

// --- Every place

// Several groups written to at random, and what was reported of them.
class SweepTest : public DiskTest {
 protected:
  static constexpr uint64_t kGroups = 3;

  struct Round {
    bool opened = false;
    uint64_t operations = 0;
  };

  // Opens, writes `tasks` tasks per group with a few outstanding, and stops for lack of power or of tasks. What each group may
  // look like is in `possible_` then.
  Round Run(uint64_t seed, uint64_t tasks) {
    const uint64_t before = files_->operations();
    Round round;
    round.opened = Open().ok();
    if (!round.opened) return round;
    std::vector<GroupWorkload> loads;
    for (uint64_t group = 1; group <= kGroups; ++group) {
      auto found = ReadModel(*store_, GroupId{group});
      EXPECT_THAT(found.status(), IsOk());
      loads.emplace_back(*found, seed);
      possible_[GroupId{group}] = {*found};
    }
    RecordingSink sink;
    size_t submitted = 0;
    for (uint64_t task = 0; task < tasks; ++task) {
      for (GroupWorkload& load : loads) {
        if (!store_->Submit(load.Next(), sink).ok()) continue;
        ++submitted;
        possible_[load.model().group].push_back(load.model());
      }
      if (task % 4 == 3) {
        EXPECT_TRUE(sink.WaitFor(submitted));
      }
    }
    EXPECT_TRUE(sink.WaitFor(submitted));
    ForgetWhatWasPassed(sink.done());
    round.operations = files_->operations() - before;
    return round;
  }
  void ForgetWhatWasPassed(const std::vector<WriteDone>& all) {
    std::map<GroupId, uint64_t> acknowledged;
    for (const WriteDone& done : all) {
      if (done.status.ok()) acknowledged[done.group] = done.token;
    }
    for (auto& [group, models] : possible_) {
      models.erase(models.begin(), models.begin() + static_cast<ptrdiff_t>(acknowledged[group]));
    }
  }
  // Each group is as after its last acknowledged task or a later one.
  void ExpectPossible() {
    for (auto& [group, models] : possible_) {
      auto found = ReadModel(*store_, group);
      ASSERT_THAT(found.status(), IsOk());
      const bool matches = std::find(models.begin(), models.end(), *found) != models.end();
      ASSERT_TRUE(matches) << "found " << *found << "\nacknowledged " << models.front() << "\nsubmitted " << models.back();
    }
  }

  std::map<GroupId, std::vector<GroupModel>> possible_;
};
FLOTILLA_DISK_SUITE(SweepTest);

TEST_P(SweepTest, PowerCutBeforeEachOfTheFirstOperations) {
  constexpr uint64_t kTasks = 12;
  // How many operations an undisturbed run has, the first opening included.
  const Round whole = Run(1, kTasks);
  ASSERT_TRUE(whole.opened);
  ExpectPossible();
  PowerCut();

  Random random(42);
  for (uint64_t stop = 0; stop < whole.operations; ++stop) {
    SCOPED_TRACE(testing::Message() << "power cut at operation " << stop << " of " << whole.operations);
    options_.directory = scratch_ / ("cut" + std::to_string(stop));
    possible_.clear();
    files_->FreezeAfter(stop, random.Below(200));
    Run(1, kTasks);
    const auto unsynced = static_cast<Unsynced>(random.Below(4));
    PowerCut({.unsynced = unsynced, .keep_bytes = random.Below(3000), .lose_directory_entries = random.OneIn(2)});
    ASSERT_THAT(Open(), IsOk());
    ExpectPossible();
    if (HasFatalFailure()) return;
    Close();
    std::filesystem::remove_all(options_.directory);
  }
}

TEST_P(SweepTest, EachOfTheFirstOperationsFails) {
  // With two families to be sealed together, a failure of the manifest would end in RocksDB's own assertion (see IsPretended).
  options_.log_families = 1;
  constexpr uint64_t kTasks = 12;
  const Round whole = Run(2, kTasks);
  PowerCut();
  for (const auto operation : {FaultFileSystem::Operation::kWrite, FaultFileSystem::Operation::kSync}) {
    for (uint64_t nth = 0; nth < whole.operations; nth += 2) {
      SCOPED_TRACE(testing::Message() << (operation == FaultFileSystem::Operation::kWrite ? "write " : "sync ") << nth);
      options_.directory = scratch_ / ("fail" + std::to_string(nth));
      possible_.clear();
      const uint64_t fired = files_->faults_fired();
      files_->Fail(operation, FileKind::kAny, nth);
      Run(2, kTasks);
      const bool none_left = files_->faults_fired() == fired;
      PowerCut();
      ASSERT_THAT(Open(), IsOk());
      ExpectPossible();
      if (HasFatalFailure()) return;
      Close();
      std::filesystem::remove_all(options_.directory);
      if (none_left) break;
    }
  }
}

// One directory through many lives, each ended by a power cut at a random place, some of them while it is being opened.
TEST_P(SweepTest, ManyLives) {
  Random random(4711);
  for (int life = 0; life < 20; ++life) {
    SCOPED_TRACE(testing::Message() << "life " << life);
    files_->FreezeAfter(random.Below(120), random.Below(5000));
    Run(random.Next(), 30);
    PowerCut({.unsynced = static_cast<Unsynced>(random.Below(4)),
              .keep_bytes = random.Below(100'000),
              .lose_directory_entries = random.OneIn(2)});
    if (possible_.empty()) continue;  // never opened yet
    ASSERT_THAT(Open(), IsOk());
    ExpectPossible();
    if (HasFatalFailure()) return;
    PowerCut();
  }
}

}  // namespace
}  // namespace flotilla::storage
