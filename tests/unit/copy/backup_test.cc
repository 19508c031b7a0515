#include <gmock/gmock.h>

#include <filesystem>

#include "client/copy/backup/backup_plan.h"
#include "client/copy/backup/prune.h"
#include "client/copy/backup/restore_choice.h"
#include "client/copy/backup/store_lock.h"
#include "client/copy/backup/verify.h"
#include "tests/unit/copy/backup_fixture.h"

namespace flotilla::copy {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;
using testing::SizeIs;

class BackupTest : public BackupFixture {
 protected:
  void Compacted() {
    orders.config["cleanup"] = "compact";
    orders.read_since_ms = 100;
  }
  static std::vector<int64_t> HoleRanges(const BackupSummary& summary) {
    std::vector<int64_t> offsets;
    for (const TopicHole& each : summary.holes) offsets.insert(offsets.end(), {each.hole.first_offset(), each.hole.end_offset()});
    return offsets;
  }
  PrunePlan Prune(const PruneRule& rule) { return *PruneBackups(*store, clock, PlanPrune(*store, clock, rule)->backups, {}); }
  void Age(const std::string& name, std::chrono::hours age) {
    std::filesystem::last_write_time(directory / name, std::filesystem::file_time_type::clock::now() - age);
  }
};

TEST_F(BackupTest, ALaterBackupAddsOnlyNewRecordsAndIsComplete) {
  orders.Append({"a", "b"});
  cluster.logs["quiet"].Append({"p", "q"});
  const BackupSummary first = Backup();
  orders.Append({"c"});
  cluster.before_read = [](int64_t offset) { EXPECT_GE(offset, 1); };  // the last record of a topic is compared
  const BackupSummary second = Backup();
  EXPECT_EQ(Values(first), (BackupValues{{0, "a"}, {1, "b"}}));
  EXPECT_EQ(Values(second), orders.values);
  EXPECT_EQ(second.record_count, 5);
  EXPECT_EQ(second.size_bytes, first.size_bytes + second.added_bytes);
  EXPECT_THAT(Files(kLockFolder), IsEmpty());
}

TEST_F(BackupTest, BackupsAreOrderedBySequenceWhenTheClockGoesBack) {
  const std::string first = Backup().id;
  clock.shift_ms = -86'400'000;
  const std::string second = Backup().id;
  EXPECT_THAT(Prune({.keep = 1}).backups, ElementsAre(first));
  EXPECT_THAT(Files(kManifestFolder), ElementsAre(ManifestName(second)));
}

TEST_F(BackupTest, RecordsAndTopicsThatPrecedeTheCommittedOffsetsAreIncluded) {
  cluster.groups["billing"] = {{.topic = "orders", .offset = 1}};
  cluster.after_group_offsets = [this] {
    orders.Append({"a"});
    cluster.logs["outputs"].Append({"b"});
  };
  const BackupSummary summary = Backup();
  EXPECT_EQ(summary.record_count, 2);
  EXPECT_EQ(ReadManifest(*store, summary.id)->topics(0).offsets(0).offset(), 1);
}

TEST_F(BackupTest, AQueueIsStoredWithTheDeadLettersThatPrecedeItsState) {
  v1::QueueState& queue = cluster.queues.emplace_back();
  queue.set_queue("mailer");
  queue.add_sources()->set_topic("orders");
  queue.mutable_sources(0)->set_dead_letter_topic("mailer.dead");
  queue.add_topics()->set_topic("orders");
  queue.set_truncated(true);
  Backup();
  EXPECT_THAT(notices, HasSubstr("dead-letter topic mailer.dead is not among"));
  notices.clear();
  cluster.after_queues = [this] { cluster.logs["mailer.dead"].Append({"letter"}); };
  const BackupSummary summary = Backup();
  const Manifest manifest = *ReadManifest(*store, summary.id);
  ASSERT_THAT(manifest.queues(), SizeIs(1));
  v1::QueueState stored;
  ASSERT_TRUE(BlockReader(*store, manifest).Read(manifest.queues(0), &stored).ok());
  EXPECT_EQ(stored.sources(0).dead_letter_topic(), "mailer.dead");
  EXPECT_EQ(summary.record_count, 1);
  EXPECT_THAT(notices, HasSubstr("queue mailer has more unfinished jobs"));
  EXPECT_THAT(VerifyBackups(*store, "", {})->damaged, IsEmpty());
}

TEST_F(BackupTest, ATopicThatIsCreatedAgainDoesNotGetTheStateOfItsPredecessor) {
  cluster.queues.emplace_back().add_sources()->set_topic("orders");
  cluster.after_queues = [this] { orders.id = "another"; };
  EXPECT_THAT(ReadManifest(*store, Backup().id)->queues(), IsEmpty());
}

TEST_F(BackupTest, ThePendingOffsetsOfACommittedTransactionAreAwaitedAndLaterOnesAreNot) {
  orders.Append({"a"});
  int listings = 0;
  options.list_committing = [&]() -> Result<std::vector<int64_t>> {
    if (++listings < 3) return std::vector<int64_t>{7};
    cluster.groups["billing"] = {{.topic = "orders", .offset = 1}};
    return std::vector<int64_t>{8};
  };
  const Result<Manifest> manifest = ReadManifest(*store, Backup().id);
  ASSERT_EQ(manifest->topics(0).offsets_size(), 1);
  EXPECT_EQ(manifest->topics(0).offsets(0).offset(), 1);
}

TEST_F(BackupTest, ACommittedTransactionThatGetsNoMarkersFailsTheBackup) {
  options.limits.wait = std::chrono::milliseconds(1);
  options.list_committing = [] { return Result<std::vector<int64_t>>(std::vector<int64_t>{7}); };
  EXPECT_THAT(std::string(TryBackup().error().message()), HasSubstr("transaction 7 is committed and still lacks markers"));
  EXPECT_THAT(Files(kManifestFolder), IsEmpty());
}

TEST_F(BackupTest, ARecreatedTopicIsBackedUpInFull) {
  orders.Append({"old"});
  Backup();
  orders = {.id = "another"};
  orders.Append({"new", "newer"});
  EXPECT_EQ(Values(Backup()), orders.values);
}

TEST_F(BackupTest, MissedTombstonesAskForAFullBackup) {
  Compacted();
  orders.Append({"k=1", "l=1"});
  Backup();
  orders.Append({"tombstone of k", "m=1"});
  orders.values = {{1, "l=1"}, {3, "m=1"}};
  orders.read_since_ms = 200;
  orders.forgotten_end = 3;
  EXPECT_EQ(Values(Backup()), orders.values);
  EXPECT_THAT(notices, HasSubstr("orders is backed up in full: compaction removed tombstones"));
}

TEST_F(BackupTest, ATopicThatBecameCompactedIsCheckedForMissedTombstones) {
  orders.Append({"k=1"});
  Backup();
  Compacted();
  orders.end = orders.forgotten_end = 2;
  orders.values.clear();
  EXPECT_THAT(Values(Backup()), IsEmpty());
}

TEST_F(BackupTest, AKeyThatCompactionMovesBeyondTheEndIsStillBackedUp) {
  Compacted();
  orders.Append({"k=1", "l=1"});
  cluster.before_read = [this](int64_t) {
    if (orders.values.erase(1) != 0) orders.Append({"l=2"});
  };
  EXPECT_EQ(Values(Backup()), (BackupValues{{0, "k=1"}, {2, "l=2"}}));
}

TEST_F(BackupTest, AnUnsafeRecoveryAsksForAFullBackup) {
  orders.Append({"lost"});
  Backup();
  orders.values[0] = "in its place";
  options.list_recoveries = [] { return Result<RecoveryTimes>(RecoveryTimes{{"id", {{0, 5}}}}); };
  EXPECT_EQ(Values(Backup()), orders.values);
  EXPECT_EQ(Backup().added_bytes, 0U);
}

TEST_F(BackupTest, OffsetsThatWereWrittenAgainAskForAFullBackup) {
  orders.Append({"undone"});
  Backup();
  for (const std::vector<std::string>& history : {std::vector<std::string>{"as long"}, {"and", "longer"}}) {
    orders = {.first_append_time_ms = orders.first_append_time_ms + 1000};
    orders.Append(history);
    EXPECT_EQ(Values(Backup()), orders.values);
    EXPECT_THAT(std::exchange(notices, ""), HasSubstr("no longer has records that were backed up"));
  }
  EXPECT_EQ(Backup().added_bytes, 0U);
}

TEST_F(BackupTest, ATopicThatTheUserMayNoLongerSeeFailsTheBackup) {
  cluster.logs["payments"].Append({"a"});
  Backup();
  cluster.logs.erase("payments");
  cluster.denial = BackupError(client::ErrorCode::kPermissionDenied, "PERMISSION_DENIED", "no grant");
  EXPECT_THAT(TryBackup().error().ToString(), HasSubstr("topic payments is in the previous backup"));
  options.topics = {"orders"};
  EXPECT_THAT(Backup().topics, SizeIs(1));
}

TEST_F(BackupTest, ABackupLacksWhatWasTrimmedOrDeletedAfterATimeButNotWhatExpired) {
  for (const char* name : {"orders", "expired", "deleted", "whole"}) cluster.logs[name].Append({"a", "b"});
  cluster.logs["expired"].config["retention_ms"] = "60000";
  const BackupSummary first = Backup();
  orders.start = cluster.logs["expired"].start = 1;
  cluster.logs.erase("deleted");
  clock.shift_ms = 10'000;
  const Manifest second = *ReadManifest(*store, Backup().id);
  const int64_t between_ms = first.start_time_ms + 1;
  EXPECT_THAT(*DescribeLackAtTime(*store, second, {}, between_ms), testing::EndsWith("topics: deleted (deleted), orders (trimmed)"));
  EXPECT_EQ(*DescribeLackAtTime(*store, second, {"whole", "expired"}, between_ms), "");
  EXPECT_THAT(*DescribeLackAtTime(*store, second, {"whole"}, second.start_time_ms() + 1), HasSubstr("1 s before --until"));
}

TEST_F(BackupTest, RecordsTrimmedDuringTheBackupAreAHole) {
  orders.Append({"a", "b", "c", "d"});
  cluster.before_read = [this](int64_t offset) { orders.start = offset == 0 ? 0 : 3; };
  const BackupSummary summary = Backup();
  EXPECT_EQ(Values(summary), (BackupValues{{0, "a"}, {3, "d"}}));
  EXPECT_THAT(HoleRanges(summary), ElementsAre(1, 3));
}

TEST_F(BackupTest, ACompactedPartitionKeepsNoRecordBeforeAHole) {
  Compacted();
  orders.Append({"k=1", "tombstone of k", "l=1"});
  cluster.before_read = [this](int64_t offset) { orders.start = offset == 0 ? 0 : 2; };
  const BackupSummary summary = Backup();
  EXPECT_EQ(Values(summary), (BackupValues{{2, "l=1"}}));
  EXPECT_THAT(HoleRanges(summary), ElementsAre(0, 2));
}

TEST_F(BackupTest, RecordsTrimmedBetweenBackupsAreAHoleAndTheirPredecessorsArePruned) {
  orders.Append({"a"});
  const BackupSummary first = Backup();
  orders.Append({"b", "c"});
  orders.start = 2;
  const BackupSummary second = Backup();
  EXPECT_THAT(HoleRanges(second), ElementsAre(1, 2));
  EXPECT_EQ(Prune({.keep = 1}).size_bytes, first.size_bytes);
  EXPECT_EQ(Values(second), (BackupValues{{2, "c"}}));
}

TEST_F(BackupTest, ATopicThatIsDeletedMeanwhileIsLeftOutWithAWarning) {
  orders.Append({"a"});
  cluster.logs["scratch"].Append({"b", "c"});
  cluster.before_read = [this](int64_t) { cluster.logs.erase("scratch"); };
  EXPECT_THAT(Backup().topics, SizeIs(1));
  EXPECT_THAT(notices, HasSubstr("scratch was deleted during the backup"));
}

TEST_F(BackupTest, APartitionWithoutProgressFailsTheBackupAndLeavesNoManifest) {
  orders.Append({"a"});
  orders.open_transaction = true;
  options.limits.wait = std::chrono::milliseconds(1);
  EXPECT_THAT(TryBackup().error().ToString(), HasSubstr("orders/0 is at offset 0 of 1"));
  EXPECT_THAT(Files(kManifestFolder), IsEmpty());
}

class LeaderlessBackupTest : public BackupTest {
 protected:
  LeaderlessBackupTest() {
    orders.id = "orders-id";
    options.list_leaderless = [this] { return orders.leaderless ? LeaderlessPartitions{{orders.id, {0}}} : LeaderlessPartitions(); };
    orders.Append({"a", "b"});
  }
};

TEST_F(LeaderlessBackupTest, ThePartitionKeepsWhatThePreviousBackupHadAndTheNextBackupContinuesThere) {
  Backup();
  orders.Append({"c"});
  cluster.logs["quiet"].Append({"p"});
  orders.leaderless = true;
  for (const bool full : {false, true, false}) {
    options.full = full;
    const BackupSummary incomplete = Backup();
    ASSERT_THAT(incomplete.unavailable, SizeIs(1));
    EXPECT_THAT(DescribeUnavailable(incomplete.unavailable[0]), HasSubstr("orders/0 had no leader, so its records from offset 2 on"));
    EXPECT_EQ(Values(incomplete), (BackupValues{{0, "a"}, {1, "b"}}));
    EXPECT_EQ(incomplete.record_count, 3);
  }
  orders.leaderless = false;
  const BackupSummary complete = Backup();
  EXPECT_THAT(complete.unavailable, IsEmpty());
  EXPECT_EQ(Values(complete), orders.values);
  EXPECT_EQ(notices, "");
}

TEST_F(LeaderlessBackupTest, APartitionThatLosesItsLeaderDuringTheBackupKeepsWhatWasCopied) {
  cluster.before_read = [this](int64_t offset) { orders.leaderless = orders.leaderless || offset == 1; };
  options.limits.wait = std::chrono::milliseconds(1);
  const BackupSummary incomplete = Backup();
  EXPECT_THAT(incomplete.unavailable, SizeIs(1));
  EXPECT_EQ(Values(incomplete), (BackupValues{{0, "a"}}));
}

TEST_F(LeaderlessBackupTest, ATransactionThatCannotWriteItsMarkerThereDoesNotFailTheBackup) {
  options.list_committing = [] { return std::vector<int64_t>{7}; };
  options.limits.wait = std::chrono::milliseconds(1);
  EXPECT_EQ(TryBackup().error().reason(), "OPEN_TRANSACTIONS");
  orders.leaderless = true;
  EXPECT_THAT(Backup().unavailable, SizeIs(1));
}

TEST_F(BackupTest, ALeaderlessCoordinatorMakesTheBackupIncomplete) {
  orders.Append({"a"});
  options.list_committing = [] { return Error(client::ErrorCode::kUnavailable, "NO_LEADER", client::Retry::kSafe, "no leader"); };
  EXPECT_EQ(TryBackup().error().reason(), "NO_LEADER");
  options.list_leaderless = [] { return LeaderlessPartitions{{kCoordinatorsTopic, {3}}}; };
  const BackupSummary incomplete = Backup();
  ASSERT_THAT(incomplete.unavailable, SizeIs(1));
  EXPECT_THAT(DescribeUnavailable(incomplete.unavailable[0]), HasSubstr("system/coordinators/3 had no leader"));
  EXPECT_EQ(Values(incomplete), orders.values);
}

TEST_F(LeaderlessBackupTest, PruneKeepsTheLastCompleteBackup) {
  const std::string complete = Backup().id;
  orders.leaderless = true;
  const std::string incomplete = Backup().id;
  EXPECT_THAT(Prune({.keep = 1}).unusable, ElementsAre(HasSubstr("orders/0 had no leader")));
  orders.leaderless = false;
  Backup();
  EXPECT_THAT(Prune({.keep = 2}).unusable, IsEmpty());
  EXPECT_THAT(Prune({.keep = 1}).backups, ElementsAre(complete, incomplete));
}

TEST_F(LeaderlessBackupTest, ARestoreUpToATimePrefersACompleteBackup) {
  const auto chosen = [this] { return *ChooseBackup(*store, {.until_time_ms = 1}, [](const BackupSummary&) { return false; }); };
  orders.leaderless = true;
  const std::string incomplete = Backup().id;
  EXPECT_EQ(chosen(), incomplete);
  orders.leaderless = false;
  const std::string complete = Backup().id;
  EXPECT_EQ(chosen(), complete);
}

TEST_F(BackupTest, AStoreThatCannotBeWrittenFailsTheBackup) {
  orders.Append({"a"});
  ASSERT_TRUE(store->Put("data", Bytes::Static("a file in place of the folder")).ok());
  EXPECT_EQ(TryBackup().error().reason(), "STORE_FAILED");
  EXPECT_THAT(Files(kManifestFolder), IsEmpty());
}

TEST_F(BackupTest, ThePlaceOfAnotherClusterIsRefused) {
  Backup();
  cluster.id = "west";
  EXPECT_EQ(TryBackup().error().reason(), "OTHER_CLUSTER");
}

TEST_F(BackupTest, ABackupDoesNotBuildOnAMissingFile) {
  orders.Append({"a"});
  Backup();
  ASSERT_TRUE(store->Delete(Files(kDataFolder).at(0)).ok());
  EXPECT_EQ(Values(Backup()), orders.values);
  EXPECT_THAT(notices, HasSubstr("is missing"));
}

TEST_F(BackupTest, VerifyNamesTheFileOfEveryFlippedBit) {
  orders.Append({"a", "b"});
  const std::string id = Backup().id;
  for (const std::string& name : {Files(kDataFolder).at(0), ManifestName(id)}) {
    const Bytes intact = *store->Get(name, kBackupFileBytes);
    for (size_t i = 0; i < intact.size(); i += 7) {
      std::string flipped(intact.view());
      flipped[i] = static_cast<char>(flipped[i] ^ 4);
      ASSERT_TRUE(store->Put(name, Bytes(flipped)).ok());
      EXPECT_EQ(VerifyBackups(*store, "", {})->damaged.at(0).name, name) << i;
    }
    ASSERT_TRUE(store->Put(name, intact).ok());
  }
  EXPECT_THAT(VerifyBackups(*store, id, {})->damaged, IsEmpty());
}

TEST_F(BackupTest, TruncatingAtATimeWorksWithinAndBetweenBlocks) {
  options.block_bytes = options.file_bytes = 200;  // two batches
  orders.Append({"a", "b", "c", "d", "e"});
  const std::string id = Backup().id;
  for (int64_t kept = 0; kept <= 5; ++kept) {
    Manifest manifest = *ReadManifest(*store, id);
    ASSERT_EQ(manifest.topics(0).partitions(0).blocks_size(), 3);
    ASSERT_TRUE(TruncateBackupAt(*store, 999 + kept, &manifest).ok());
    EXPECT_EQ(manifest.topics(0).partitions(0).end_offset(), kept);
    EXPECT_EQ(Values(manifest), BackupValues(orders.values.begin(), orders.values.lower_bound(kept)));
  }
}

TEST_F(BackupTest, PruneKeepsTheFilesOfLaterBackupsAndTheNewestBackup) {
  orders.Append({"a"});
  Backup();
  orders.Append({"b"});
  const BackupSummary second = Backup();
  EXPECT_THAT(Prune({.keep_since_ms = 0}).backups, IsEmpty());
  EXPECT_THAT(Prune({.keep_since_ms = clock.WallMillis() + 1000}).backups, SizeIs(1));
  EXPECT_EQ(Values(second), orders.values);
  options.full = true;
  const BackupSummary third = Backup();
  EXPECT_THAT(Prune({.keep = 1}).files, SizeIs(2));
  EXPECT_EQ(Values(third), orders.values);
}

TEST_F(BackupTest, PruneDeletesTheFilesOfAnUnfinishedBackupAfterAWeekAndNoOtherFile) {
  Backup();
  const std::string folder = "data/20260131t120000z-0a1b2c3d/";
  for (const char* name : {"00000000.data", "00000001.data.01020304.tmp", "00000002.data", "notes.tmp"}) {
    ASSERT_TRUE(store->Put(folder + name, Bytes::Static("x")).ok());
    Age(folder + name, std::chrono::hours(8 * 24));
  }
  Age(folder + "00000002.data", std::chrono::hours(6 * 24));
  Prune({.keep = 1});
  EXPECT_THAT(Files(kDataFolder), ElementsAre(folder + "00000002.data", folder + "notes.tmp"));
}

TEST_F(BackupTest, PruneDoesNotCountABackupWithAMissingFileOrWithoutTopics) {
  options.full = true;
  orders.Append({"a"});
  const std::string oldest = Backup().id;
  const BackupSummary usable = Backup();
  const Manifest damaged = *ReadManifest(*store, Backup().id);
  ASSERT_TRUE(store->Delete(DataFileName(damaged.files(0))).ok());
  cluster.logs.clear();
  Backup();
  const PrunePlan plan = *PruneBackups(*store, clock, {oldest, usable.id}, {});
  EXPECT_THAT(plan.backups, ElementsAre(oldest));
  EXPECT_THAT(plan.unusable, ElementsAre(HasSubstr("is missing"), HasSubstr("has no topic")));
  EXPECT_THAT(PlanPrune(*store, clock, {.keep = 1})->backups, IsEmpty());
  EXPECT_EQ(Values(usable), (BackupValues{{0, "a"}}));
}

TEST_F(BackupTest, PruneDeletesNothingWhileAManifestIsUnreadable) {
  const std::string first = Backup().id;
  ASSERT_TRUE(store->Put(ManifestName(Backup().id), Bytes::Static("cut")).ok());
  Backup();
  EXPECT_EQ(PruneBackups(*store, clock, {first}, {}).error().reason(), "BACKUP_DAMAGED");
  EXPECT_THAT(Files(kManifestFolder), SizeIs(3));
}

TEST_F(BackupTest, CreateAndPruneExcludeEachOtherUntilTheLockIsStale) {
  StoreLock creating(*store, clock, StoreLock::Kind::kCreate);
  ASSERT_TRUE(creating.Acquire().ok());
  EXPECT_EQ(PruneBackups(*store, clock, {}, {}).error().reason(), "STORE_LOCKED");
  Age(Files(kLockFolder).at(0), std::chrono::hours(2));
  StoreLock pruning(*store, clock, StoreLock::Kind::kPrune);
  ASSERT_TRUE(pruning.Acquire().ok());
  EXPECT_EQ(TryBackup().error().reason(), "STORE_LOCKED");
}

TEST_F(BackupTest, ALockIsRenewedAndABackupWhoseLockExpiredFails) {
  orders.Append({"a"});
  cluster.before_read = [this](int64_t) { clock.shift_ms += 2 * kStoreLockRenewMs; };
  Backup();
  EXPECT_THAT(Files(kLockFolder), IsEmpty());
  orders.Append({"b"});
  cluster.before_read = [this](int64_t) { clock.shift_ms += kStoreLockStaleMs; };
  EXPECT_EQ(TryBackup().error().reason(), "STORE_LOCKED");
}

TEST_F(BackupTest, RetentionIsAtRiskIfItCouldDeleteWithinADay) {
  orders.config = {{"retention_ms", "172800000"}, {"retention_bytes", "1000"}};
  orders.Append({"a"});
  backup::v1::Topic topic = ReadManifest(*store, Backup().id)->topics(0);
  EXPECT_THAT(RetentionLimitsAtRisk(topic, 86'400'999), IsEmpty());
  EXPECT_THAT(RetentionLimitsAtRisk(topic, 86'401'000), ElementsAre(testing::Key("retention_ms")));
  (*topic.mutable_config())["retention_bytes"] = "10";
  EXPECT_THAT(RetentionLimitsAtRisk(topic, 0), ElementsAre(testing::Key("retention_bytes")));
  (*topic.mutable_config())["cleanup"] = "compact";
  EXPECT_THAT(RetentionLimits(topic), IsEmpty());
}

}  // namespace
}  // namespace flotilla::copy
