// Payloads that stay in the WAL's files: they are written once, never lost, and their space comes back.
#include <rocksdb/db.h>
#include <sys/stat.h>

#include <atomic>
#include <filesystem>

#include "storage/base/random.h"
#include "storage/rocks/batch_positions.h"
#include "storage/rocks/stopped_store.h"
#include "tests/storage/faults/disk_test.h"

namespace flotilla::storage {
namespace {

namespace fs = std::filesystem;
using testing::HasSubstr;

constexpr size_t kLarge = 50'000;
constexpr GroupId kNeighbour{8};

TEST(LogRowTest, GoldenBytes) {
  std::string row;
  AppendRowPrefix(BatchMark{.batch = 1, .offset = 0x302}, &row);
  AppendRowPrefix(WalPosition{.file = 4, .offset = 0x605}, &row);
  EXPECT_EQ(row, std::string("\x81\1\0\0\0\0\0\0\0\2\3\0\0\0\0\0\0\x82\4\0\0\0\0\0\0\0\5\6\0\0\0\0\0\0", 2 * kRowPrefixBytes));
}

TEST(WalLayoutTest, HeadersAreSkippedAtTheEdgesOfBlocks) {
  EXPECT_EQ(WalRecordStart(32760), 32767U);
  EXPECT_EQ(WalRecordStart(32761), 32775U) << "a piece without bytes ends the block";
  EXPECT_EQ(WalRecordStart(32762), 32775U);
  EXPECT_EQ(WalRecordStart(32768), 32775U);
  EXPECT_EQ(WalEnd(7, 32761), 32768U);
  EXPECT_EQ(WalAdvance(7, 32761), 32775U);
  EXPECT_EQ(WalAdvance(7, 65522), 65543U);
}

TEST(BatchPositionsTest, AFileThatGrowsInAnUnknownWayGivesNoPosition) {
  BatchPositions positions;
  positions.Announce({.number = 1, .bytes = 100});
  positions.Grown({.file = 5, .offset = 0}, 107);
  positions.Announce({.number = 2, .bytes = 100});
  positions.Grown({.file = 5, .offset = 107}, 218);
  EXPECT_EQ(positions.Find({.batch = 1, .offset = 30}), (WalPosition{.file = 5, .offset = 37}));
  EXPECT_EQ(positions.Find({.batch = 2, .offset = 30}), std::nullopt);
  positions.WalDeleted(5);
  EXPECT_EQ(positions.Find({.batch = 1, .offset = 30}), std::nullopt);
}

class WriteOnceTest : public DiskTest {
 protected:
  WriteOnceTest() {
    options_.memtable_bytes = 512 * limits::kKiB;
    options_.write_buffer_bytes = 16 * limits::kMiB;
    options_.wal_bytes_max = 2 * limits::kMiB;
    options_.write_once_bytes = 32 * limits::kKiB;
    options_.sweep_after = std::chrono::milliseconds(10);
    options_.tail_bytes = 0;
  }
  ~WriteOnceTest() override { Close(); }

  std::string Noise(size_t bytes) {
    const uint64_t seed = random_.Next();
    std::string noise = std::to_string(seed) + ".";
    while (noise.size() < bytes) noise += noise;
    return noise.substr(0, bytes);
  }
  void Fill(int entries) {
    for (int i = 0; i < entries; ++i) ASSERT_THAT(Append(Noise(kLarge + random_.Below(100))), IsOk());
  }
  // For each entry of kGroup, seven of kNeighbour.
  void FillBesideANeighbour(int entries) {
    ASSERT_THAT(Write({.group = kNeighbour, .create = GroupIdentity{}}), IsOk());
    for (int i = 0; i < entries; ++i) {
      Fill(1);
      for (int k = 0; k < 7; ++k) ASSERT_THAT(Write({.group = kNeighbour, .entries = {neighbour_.Data(Noise(kLarge))}}), IsOk());
    }
  }
  void Trim(GroupId group, const LogAnchor& upto) {
    ASSERT_THAT(Write({.group = group, .snapshot = SnapshotMeta{.anchor = upto}}), IsOk());
  }
  // Afterwards RocksDB has none of the kept files.
  void Reopen(const StoreHooks& hooks = {}) {
    Close();
    ASSERT_THAT(Open(hooks), IsOk());
  }

  std::vector<std::string> Kept() const { return FilesOfKind(database() + "/kept", FileKind::kAny); }
  uint64_t KeptBytes() const {
    uint64_t bytes = 0;
    for (const std::string& path : Kept()) {
      struct stat found{};
      if (::stat(path.c_str(), &found) == 0) bytes += static_cast<uint64_t>(found.st_blocks) * S_BLKSIZE;
    }
    return bytes;
  }
  void ExpectKeptToFallTo(uint64_t bytes) {
    EXPECT_TRUE(WaitUntil([&] { return KeptBytes() <= bytes; })) << KeptBytes() << " bytes are kept, not " << bytes;
  }
  // The janitor begins with a round, and a store that closes waits for it.
  void ReopenAfterARound() {
    Reopen();
    Reopen();
  }
  // As a tool does that knows RocksDB and nothing of this store.
  void CompactWithPlainRocksDb() {
    std::vector<std::string> names;
    ASSERT_TRUE(rocksdb::DB::ListColumnFamilies({}, database(), &names).ok());
    std::vector<rocksdb::ColumnFamilyDescriptor> families(names.size());
    for (size_t i = 0; i < names.size(); ++i) families[i].name = names[i];
    std::vector<rocksdb::ColumnFamilyHandle*> handles;
    rocksdb::DB* opened = nullptr;
    ASSERT_TRUE(rocksdb::DB::Open(rocksdb::DBOptions(), database(), families, &handles, &opened).ok());
    const std::unique_ptr<rocksdb::DB> db(opened);
    rocksdb::CompactRangeOptions everything;
    everything.bottommost_level_compaction = rocksdb::BottommostLevelCompaction::kForce;
    for (rocksdb::ColumnFamilyHandle* handle : handles) {
      EXPECT_TRUE(db->CompactRange(everything, handle, nullptr, nullptr).ok());
      EXPECT_TRUE(db->DestroyColumnFamilyHandle(handle).ok());
    }
  }

  Random random_{1};
  EntryMaker neighbour_{kNeighbour};
  std::atomic<int> rounds_{0};
  std::atomic<bool> go_{false};
  std::atomic<bool> written_{false};
};

TEST_P(WriteOnceTest, LargePayloadsReachNoTableAndCountAllTheSame) {
  Make();
  Fill(200);
  EXPECT_LT(store_->Counters().flushed_bytes, 200 * kLarge / 20);
  Reopen();
  EXPECT_THAT(*store_->ApproximateBytes(kGroup), testing::AllOf(testing::Gt(190 * kLarge), testing::Lt(210 * kLarge)));
  EXPECT_EQ(store_->FindOffset(kGroup, Offset{20})->index, LogIndex{21});
  EXPECT_EQ(store_->Read(kGroup, LogIndex{1}, LogIndex{100}, {.bytes = 4 * kLarge})->size(), 3U);
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, PayloadsOfAllSizesComeBack) {
  Make();
  for (size_t bytes = 1; bytes <= limits::kEntryPayloadBytesMax; bytes *= 2) ASSERT_THAT(Append(Noise(bytes)), IsOk());
  Fill(100);
  PowerCut();
  ASSERT_THAT(Open(), IsOk());
  EXPECT_GT(KeptBytes(), 2 * limits::kEntryPayloadBytesMax);
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, FormatOneStaysUntilItIsRaisedAndItsPayloadsStayWhereTheyAre) {
  store_ = *OpenRocksStore(options_);
  ASSERT_THAT(Write({.group = kGroup, .create = GroupIdentity{}}), IsOk());
  Fill(100);
  Close();
  EXPECT_THAT(*FileContent(directory() + "/IDENTITY"), HasSubstr("format: 1"));
  CompactWithPlainRocksDb();  // the tables of older versions have no lists
  for (const std::string& table : FilesOfKind(database(), FileKind::kTable))
    EXPECT_THAT(*FileContent(table), testing::Not(HasSubstr("flotilla.pointers")));

  Reopen();
  EXPECT_THAT(*FileContent(directory() + "/IDENTITY"), HasSubstr("format: 2"));
  FillBesideANeighbour(20);
  Reopen();
  Trim(kNeighbour, neighbour_.at());
  ExpectKeptToFallTo(26 * kLarge);
  EXPECT_LT(store_->Counters().compacted_bytes, 50 * kLarge);
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, OtherSettingsFindEverything) {
  Make();
  Fill(100);
  options_.direct_io = !options_.direct_io;
  options_.write_once_bytes = 0;
  Reopen();
  Fill(50);
  ReopenAfterARound();
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, TablesWithoutAListKeepTheirPayloads) {
  Make();
  Fill(100);
  Close();
  CompactWithPlainRocksDb();
  ReopenAfterARound();
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, FlushesAmidARoundLoseNothing) {
  Make();
  Reopen({.amid_reclaim = [this] {
    go_ = true;
    while (!written_) std::this_thread::yield();
  }});
  EXPECT_TRUE(WaitUntil([&] { return go_.load(); }));
  Fill(200);
  written_ = true;
  Reopen();
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, AFileThatRocksDbStillHasIsLeftAlone) {
  options_.wal_bytes_max = limits::kGiB;
  ASSERT_THAT(Open({.amid_reclaim = [this] { ++rounds_; }}), IsOk());
  ASSERT_THAT(Write({.group = kGroup, .create = GroupIdentity{}}), IsOk());
  FillBesideANeighbour(4);  // the neighbour's rows are flushed, ours are not
  ASSERT_TRUE(WaitUntil([&] { return store_->Counters().flushed_bytes > 0; }));
  const std::string first = Kept().front();
  const std::string table = FilesOfKind(database(), FileKind::kTable).front();
  Trim(kNeighbour, neighbour_.at());
  ASSERT_TRUE(WaitUntil([&] { return !fs::exists(table); })) << "no table points into the file any more";
  // Each trim asks for a round. When the third is counted, the second has begun and ended since now.
  for (const int goal = rounds_ + 3; rounds_ < goal;) {
    const int before = rounds_;
    ASSERT_THAT(Write({.group = kNeighbour, .entries = {neighbour_.Data("x")}}), IsOk());
    Trim(kNeighbour, neighbour_.at());
    ASSERT_TRUE(WaitUntil([&] { return rounds_ > before; }));
  }
  EXPECT_TRUE(fs::exists(first));
  Fill(50);
  PowerCut();
  ASSERT_THAT(Open(), IsOk());
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, AGroupThatStaysDoesNotHoldTheSpaceOfOneThatIsTrimmed) {
  options_.log_families = 1;
  Make();
  FillBesideANeighbour(40);
  Reopen();
  EXPECT_GT(KeptBytes(), 260 * kLarge);
  Trim(kNeighbour, neighbour_.at());
  ExpectKeptToFallTo(52 * kLarge);
  PowerCut();
  ASSERT_THAT(Open(), IsOk());
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, SmallCopiesStayInTheWalAndHoldNoSpaceBesideThem) {
  Make();
  ASSERT_THAT(Write({.group = kNeighbour, .create = GroupIdentity{}}), IsOk());
  constexpr size_t kCopyBytes = 2000;
  for (int step = 0; step < 20; ++step) {
    std::vector<Entry> copies;
    copies.reserve(100);
    for (int i = 0; i < 100; ++i) {
      copies.push_back(
          neighbour_.Data(Noise(kCopyBytes), {.records = 0, .min_timestamp_ms = kNoTimestamp, .max_timestamp_ms = kNoTimestamp}));
    }
    ASSERT_THAT(Write({.group = kNeighbour, .entries = copies}), IsOk());
    for (int i = 0; i < 10; ++i) ASSERT_THAT(Append(Noise(20'000)), IsOk());
  }
  Reopen();
  ExpectKeptToFallTo(2000 * kCopyBytes * 12 / 10);
  EXPECT_GT(KeptBytes(), 1500 * kCopyBytes);
  EXPECT_TRUE(store_->Read(kNeighbour, LogIndex{1}, LogIndex{2001}, {.bytes = limits::kGiB}).ok());
}

TEST_P(WriteOnceTest, ADestroyedGroupLeavesNothingAlthoughNobodyWrites) {
  options_.wal_bytes_max = limits::kGiB;
  Make();
  Fill(200);
  ASSERT_THAT(Write({.group = kGroup, .destroy = true}), IsOk());
  ExpectKeptToFallTo(0);
  EXPECT_LT(store_->Counters().wal_bytes, kLarge);
}

TEST_P(WriteOnceTest, ASweepThatARestartInterruptedIsMadeUp) {
  options_.log_families = 1;
  options_.memtable_bytes = 4 * limits::kMiB;  // too few tables for a compaction by RocksDB itself
  options_.wal_bytes_max = limits::kGiB;
  options_.sweep_after = std::chrono::hours(1);
  Make();
  FillBesideANeighbour(15);
  ASSERT_TRUE(WaitUntil([&] { return store_->Counters().flushed_bytes > 0; }));
  // RocksDB compacts a lone table once, at the first destruction. If that were the neighbour's, it would do the sweep's work.
  constexpr GroupId kEmpty{99};
  ASSERT_THAT(Write({.group = kEmpty, .create = GroupIdentity{}}), IsOk());
  for (const GroupId group : {kEmpty, kNeighbour}) {
    const uint64_t syncs = store_->Syncs().syncs;
    ASSERT_THAT(Write({.group = group, .destroy = true}), IsOk());
    ASSERT_TRUE(WaitUntil([&] { return store_->Syncs().syncs == syncs + 2; })) << "the janitor's job is noted as done";
    ExpectAllAcknowledged();
  }
  EXPECT_GT(KeptBytes(), 50 * kLarge);
  options_.sweep_after = std::chrono::milliseconds(10);
  Reopen();
  ExpectKeptToFallTo(20 * kLarge);
  ExpectAllAcknowledged();
}

TEST_P(WriteOnceTest, ABackupByHardLinkStaysWholeAndHoldsUpNoOtherFile) {
  Make();
  FillBesideANeighbour(40);
  ReopenAfterARound();
  fs::create_hard_link(Kept().front(), scratch_ / "backup");
  const std::string backup = *FileContent(scratch_ / "backup");
  Trim(kNeighbour, neighbour_.at());
  ExpectKeptToFallTo(52 * kLarge + backup.size());
  EXPECT_TRUE(WaitUntil([&] { return store_->space_problems().reclaim_error.contains("hard link"); }));
  EXPECT_TRUE(FileContent(scratch_ / "backup") == backup);
}

TEST_P(WriteOnceTest, AKeptFileThatIsShortOrMissingIsRefused) {
  Make();
  Fill(100);
  Close();
  const std::string victim = Kept().front();
  TruncateFile(victim, 2 * kLarge);
  ExpectRefusedUntouched(Reason::kDataLoss);
  fs::remove(victim);
  ExpectRefusedUntouched(Reason::kDataLoss);
  EXPECT_THAT(std::string(StoppedStore::Open(directory()).status().message()), HasSubstr(victim));
}

TEST_P(WriteOnceTest, AFlippedBitCostsItsEntryAndVerifyFindsIt) {
  Make();
  Fill(100);
  Reopen();
  FlipBitInFile(Kept().front(), 2 * kLarge + kLarge / 2);
  EXPECT_THAT(store_->Read(kGroup, LogIndex{3}, LogIndex{4}, {}).status(), FailsWith(Reason::kDataLoss));
  EXPECT_THAT(store_->Read(kGroup, LogIndex{4}, LogIndex{100}, {}).status(), IsOk());
  Fill(30);
  PowerCut();
  const auto before = Contents();
  const Verification found = Verify(**StoppedStore::Open(directory()), [](const Verification&) {});
  ASSERT_EQ(found.findings.size(), 1U);
  EXPECT_EQ(found.findings.front().status.Detail("index"), "3");
  EXPECT_TRUE(Contents() == before);
}

TEST_P(WriteOnceTest, ReadingLeavesNoFileOpen) {
  Make();
  Fill(100);
  Reopen();
  ExpectAllAcknowledged();
  Close();
  const auto stopped = StoppedStore::Open(directory());
  EXPECT_EQ(Verify(**stopped, [](const Verification&) {}).entries, 100U);
  for (const auto& descriptor : fs::directory_iterator("/proc/self/fd")) EXPECT_NE(fs::read_symlink(descriptor).extension(), ".payloads");
}

INSTANTIATE_TEST_SUITE_P(Over, WriteOnceTest, testing::Values(DiskWay{"Direct", true, true}, DiskWay{"Buffered", false, true}),
                         testing::PrintToStringParamName());

}  // namespace
}  // namespace flotilla::storage
