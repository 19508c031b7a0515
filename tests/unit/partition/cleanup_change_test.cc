// Enabling and disabling compaction on partitions that have records.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <vector>

#include "storage/base/random.h"
#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::keys_scene {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

PartitionCluster::Options NotCompacting() {
  PartitionCluster::Options options = Compacting();
  options.config.keeps_keys = false;
  options.config.record_bytes_max = limits::kRecordBytesMax;
  options.keep_entries_for_followers = 0;
  return options;
}

void SetRetention(Scene& scene, const PartitionConfig& retention) {
  PartitionConfig config = scene.cluster.config();
  config.retention_ms = retention.retention_ms;
  config.retention_bytes = retention.retention_bytes;
  scene.cluster.Configure(config);
}

TEST(CleanupChangeTest, OldRecordsAreFoundByKeyAndCompacted) {
  Scene scene(3, NotCompacting());
  scene.Put("a", "1");
  scene.Append(PreparedCompressed(Codec::kZstd, EncodeSet({{.key = "a", .value = "2"}, {.key = "b", .value = "1"}}), 2));
  scene.Delete("b");
  EXPECT_THAT(scene.Lookup("a"), HasSubstr("is not compacted"));
  scene.ChangeCleanup();
  EXPECT_EQ(scene.Lookup("a"), "1:a=2");
  EXPECT_EQ(scene.Lookup("b"), "none");
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("1:a=2", "3:b"));
  EXPECT_EQ(scene.PutIf("a", "3", Offset{1}), "OK at 4");
}

TEST(CleanupChangeTest, AnEmptyPartitionChangesBothWays) {
  Scene scene(1, NotCompacting());
  scene.ChangeCleanup();
  EXPECT_EQ(scene.Lookup("a"), "none");
  scene.ChangeCleanup();
  scene.cluster.Ticks(1);
  EXPECT_EQ(scene.PutIf("a", "1", {}), "UNSUPPORTED");
}

TEST(CleanupChangeTest, RecordsThatNoKeyFindsStay) {
  Scene scene(1, NotCompacting());
  const std::string long_key(limits::kKeyBytesMax + 1, 'k');
  scene.Append(EncodeSet({{.value = "1"}, {}, {.key = long_key}, {.key = "deleted"}}));
  scene.ChangeCleanup();
  scene.cluster.Ticks(30 * kSecond);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:?=1", "1:?", "2:" + long_key));
}

TEST(CleanupChangeTest, ARecordThatIsLargerThanAnEntryStaysCompressed) {
  Scene scene(1, NotCompacting());
  scene.Append(PreparedCompressed(Codec::kLz4, EncodeSet({{.key = "a", .value = std::string(9 * limits::kMiB, 'x')}}), 1));
  scene.ChangeCleanup();
  scene.Compact();
  EXPECT_GT(scene.Lookup("a").size(), 9 * limits::kMiB);
}

TEST(CleanupChangeTest, NoAnswerComesFromHalfAnIndex) {
  Scene scene(1, NotCompacting());
  scene.Put("a", "1");
  scene.cluster.disks.refused = {Need::kRecords};
  scene.ChangeCleanup();
  EXPECT_THAT(scene.Lookup("a"), HasSubstr("1 records of this partition are not indexed yet"));
  scene.cluster.disks.refused = {};
  EXPECT_EQ(scene.PutIf("a", "2", {}), "NOT_CAUGHT_UP");
  scene.Put("a", "3");
  scene.Compact();
  EXPECT_EQ(scene.Lookup("a"), "1:a=3");
}

TEST(CleanupChangeTest, AfterwardsEverythingStaysAndALeaderWithOldMetadataTakesNothingBack) {
  Scene scene(3);
  const PartitionConfig old = scene.cluster.config();
  scene.Put("a", "1");
  scene.Put("a", "2");
  scene.Compact();
  scene.ChangeCleanup();
  scene.cluster.Ticks(1);
  scene.cluster.partition(2).Configure(old);
  scene.HandOverTo(2);
  scene.Put("a", "3");
  scene.Delete("a");
  scene.cluster.Ticks(30 * kSecond);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("1:a=2", "2:a=3", "3:a"));
  EXPECT_THAT(*scene.cluster.node(1).store->ScanState(kGroup, kKeyRows, "", 100), testing::IsEmpty());
}

TEST(CleanupChangeTest, ASizeLimitTakesCompactedDataFirstAndThenContinues) {
  Scene scene(1);
  const std::string value(1000, 'x');
  for (int i = 0; i < 100; ++i) {
    scene.Put("k" + std::to_string(i % 10), value);
    ++scene.cluster.clock.wall_ms;  // records of one millisecond are kept as one batch
  }
  scene.Compact();
  scene.ChangeCleanup();
  SetRetention(scene, {.retention_bytes = 20'000});
  for (int round = 0; round < 4; ++round) {
    for (int i = 0; i < 14; ++i) scene.Put("k0", value);
    scene.cluster.Ticks(20 * kSecond);
    const Partition& partition = scene.cluster.partition(1);
    EXPECT_NEAR(static_cast<double>(partition.high_watermark() - partition.log_start()), 21, 2) << round;
  }
  EXPECT_LT(LogBytes(scene), 28'000U);
}

TEST(CleanupChangeTest, CompactedDataExpiresAndItsSpaceIsFree) {
  Scene scene(1);
  scene.Put("a", std::string(50'000, 'x'));
  scene.Delete("b");
  scene.cluster.Ticks(30 * kSecond);
  scene.ChangeCleanup();
  SetRetention(scene, {.retention_ms = 10'000});
  scene.Put("young", "1");
  scene.cluster.Ticks(5 * kSecond);
  EXPECT_THAT(scene.ReadFrom(2), ElementsAre("2:young=1"));
  EXPECT_LT(LogBytes(scene), 5000U);
  scene.cluster.Ticks(10 * kSecond);
  EXPECT_EQ(scene.cluster.partition(1).log_start(), Offset{3});
}

TEST(CleanupChangeTest, ASizeLimitThatComesWithTheChangeCountsOnlyTheNewestRecords) {
  Scene scene(1, NotCompacting());
  scene.Put("quiet", "1");
  for (int i = 0; i < 50; ++i) scene.Put("busy", std::string(1000, 'x'));
  scene.ChangeCleanup();
  SetRetention(scene, {.retention_bytes = 10'000});
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_EQ(scene.Lookup("quiet"), "0:quiet=1");
}

// Setting changes, trims, crashes and writes in random order, overlapping each other.
class ChangingLife {
 public:
  explicit ChangingLife(uint64_t seed) : random_(seed), scene_(3, DrawOptions()) {}

  void Step() {
    scene_.cluster.clock.wall_ms += 100;
    scene_.Begin(random_.Below(40));
    switch (random_.Below(12)) {
      case 0: return scene_.ChangeCleanup();
      case 1: return scene_.cluster.Ticks(random_.Below(30));
      case 2: return down_ != 0 ? scene_.cluster.Boot(std::exchange(down_, 0)) : scene_.cluster.Kill(down_ = 1 + random_.Below(3));
      case 3: return Trim();
      case 4: return Check();
      default: return Write();
    }
  }

  void End() {
    if (down_ != 0) scene_.cluster.Boot(down_);
    if (!scene_.cluster.config().keeps_keys) scene_.ChangeCleanup();
    for (uint64_t to = 1; to <= 3; ++to) {
      scene_.cluster.Ticks(3 * kSecond);
      scene_.HandOverTo(to);
      ASSERT_EQ(scene_.leader(), to);
      Write();
      scene_.Compact();
      Check();
    }
    EXPECT_LE(scene_.ReadFrom(start_).size(), kKeys);
  }

 private:
  static constexpr uint64_t kKeys = 25;

  PartitionCluster::Options DrawOptions() {
    PartitionCluster::Options options = NotCompacting();
    options.config.keeps_keys = random_.OneIn(2);
    options.config.compression = random_.OneIn(2) ? Codec::kLz4 : Codec::kNone;
    options.config.tombstone_retention_ms = 1000;
    options.partition.compaction_step_records = 1 + random_.Below(6);
    options.partition.compacted_entry_bytes = 1 + random_.Below(400);
    options.partition.offset_map_offsets_max = 4 + random_.Below(60);
    options.partition.checkpoint_entries = random_.OneIn(2) ? 3 : 1000;
    options.partition.cut_retry_ticks = 10;
    if (!random_.OneIn(4)) options.partition.segment_bytes = 1 + random_.Below(2000);
    options.keep_entries_for_followers = random_.OneIn(2) ? 0 : 1000;
    return options;
  }

  void Write() {
    std::vector<TestRecord> records(1 + random_.Below(4));
    for (TestRecord& record : records) {
      record.key = "k" + std::to_string(random_.Below(kKeys));
      if (!random_.OneIn(4)) record.value = std::string(random_.Below(60), 'v');
    }
    const PreparedBatch batch = CompressBatch(Prepared(EncodeSet(records)), scene_.cluster.config().compression);
    const uint64_t at = scene_.cluster.Leader() != 0 ? scene_.cluster.Leader() : scene_.leader();  // lets nothing come to rest before
    ASSERT_EQ(scene_.Answered(at, scene_.cluster.Produce(at, ProduceCall{.batch = batch})), "OK at " + std::to_string(end_));
    for (const TestRecord& record : records)
      Note(std::to_string(end_++) + ":" + *record.key + (record.value ? "=" + *record.value : ""), &truth_);
  }

  void Trim() {
    start_ += random_.Below((end_ - start_) / 2 + 1);
    const uint64_t at = scene_.leader();
    scene_.cluster.Trim(at, start_);
    for (int ticks = 0; ticks < 100 && scene_.cluster.partition(at).log_start() < Offset{start_}; ++ticks) scene_.cluster.Ticks(1);
    std::erase_if(truth_, [this](const auto& row) { return std::stoull(row.second) < start_; });
  }

  static void Note(const std::string& record, std::map<std::string, std::string>* table) {
    const std::string key = record.substr(0, record.find('=')).substr(record.find(':') + 1);
    table->erase(key);
    if (record.contains('=')) table->emplace(key, record);
  }

  static std::map<std::string, std::string> TableOf(const std::vector<std::string>& records) {
    std::map<std::string, std::string> table;
    for (const std::string& record : records) Note(record, &table);
    return table;
  }

  void Check() {
    scene_.leader();
    scene_.cluster.Ticks(10);  // a follower that was away responds only after some ticks
    EXPECT_EQ(TableOf(scene_.ReadFrom(start_)), truth_);
    if (!scene_.cluster.config().keeps_keys) return;
    EXPECT_EQ(TableOf(scene_.Scan("")), truth_);
  }

  Random random_;
  Scene scene_;
  std::map<std::string, std::string> truth_;
  uint64_t start_ = 0;
  uint64_t end_ = 0;
  uint64_t down_ = 0;
};

// The parameter is the first seed. With a sanitizer, all seeds take longer than one test may.
constexpr uint64_t kSeedsPerTest = 15;
class RandomCleanupChangeTest : public ::testing::TestWithParam<uint64_t> {};
INSTANTIATE_TEST_SUITE_P(Seeds, RandomCleanupChangeTest, ::testing::Range<uint64_t>(1, 151, kSeedsPerTest));

TEST_P(RandomCleanupChangeTest, TheNewestRecordOfEachKeyIsThereWhateverHappens) {
  for (uint64_t seed = GetParam(); seed < GetParam() + kSeedsPerTest && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    ChangingLife life(seed);
    for (int step = 0; step < 150 && !HasFailure(); ++step) life.Step();
    life.End();
  }
}

}  // namespace
}  // namespace flotilla::partition::keys_scene
