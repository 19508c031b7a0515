// Compacted partitions: fetching, reading by key, conditions, and compaction under all faults of a group.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/errors/refusal.h"
#include "server/partition/compaction/compactor.h"
#include "server/partition/record_walk.h"
#include "storage/base/random.h"
#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::keys_scene {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

TEST(KeysTest, OnlyTheNewestRecordOfEachKeyStaysAndKeepsItsOffset) {
  Scene scene(1);
  scene.Put("a", "1");
  scene.Put("b", "1");
  scene.Put("a", "2");
  scene.cluster.Append(1, EncodeSet({{.key = "c", .value = "1"}, {.key = "c", .value = "2"}, {.key = "d", .value = "1"}}));
  scene.Compact();
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("1:b=1", "2:a=2", "4:c=2", "5:d=1"));
  EXPECT_EQ(scene.Put("b", "2"), 6u);
  EXPECT_THAT(scene.ReadFrom(2), ElementsAre("2:a=2", "4:c=2", "5:d=1", "6:b=2"));
  scene.Compact();
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("2:a=2", "4:c=2", "5:d=1", "6:b=2"));
}

TEST(KeysTest, TheLogIsTrimmedAfterACompaction) {
  Scene scene(1);
  for (int i = 0; i < 50; ++i) scene.Put("a", std::to_string(i));
  scene.Compact();
  scene.cluster.Ticks(5);
  EXPECT_LT(scene.cluster.node(1).disk.Find(kGroup)->entries.size(), 10u);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("49:a=49"));
}

TEST(KeysTest, GapsAreBetweenBatches) {
  Scene scene(1);
  scene.cluster.Append(
      1, EncodeSet({{.key = "a", .value = "1"}, {.key = "b", .value = "1"}, {.key = "x", .value = "1"}, {.key = "c", .value = "1"}}));
  scene.Put("x", "2");
  scene.Compact();
  const FetchResult result = scene.Fetch(0, 0, 10'000);
  ASSERT_EQ(result.batches.size(), 2u);
  EXPECT_EQ(result.batches[0].base_offset, Offset{0});
  EXPECT_EQ(result.batches[0].record_count, 2u);
  EXPECT_EQ(result.batches[1].base_offset, Offset{3});
  EXPECT_EQ(result.next_offset, Offset{5});
}

TEST(KeysTest, ATombstoneExpiresAndReadersStillReachTheEnd) {
  Scene scene(1);
  scene.Put("a", "1");
  scene.Put("b", "1");
  scene.Delete("b");
  EXPECT_EQ(scene.Lookup("b"), "none");
  scene.Compact();
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1", "2:b"));
  scene.cluster.Ticks(80 * kSecond);  // its 10 s, and the pause of a minute between compactions
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1"));
  EXPECT_EQ(scene.Fetch(1).next_offset, Offset{3});
  EXPECT_THAT(scene.Scan(""), ElementsAre("0:a=1"));
  scene.cluster.Restart(1);
  EXPECT_EQ(scene.Lookup("b"), "none");
  EXPECT_EQ(scene.Put("b", "2"), 3u);  // no offset is given twice
}

TEST(KeysTest, ATombstoneThatIsKeptAsTheLastRecordExpiresAfterTheNextAppend) {
  PartitionCluster::Options options = Compacting();
  options.config.keeps_last_record = true;
  Scene scene(1, options);
  scene.Delete("a");
  scene.Delete("b");
  scene.Compact();
  scene.cluster.Ticks(80 * kSecond);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("1:b"));
  const LogIndex revision = scene.Fetch(0).compaction_revision;
  scene.cluster.Ticks(200 * kSecond);
  EXPECT_EQ(scene.Fetch(0).compaction_revision, revision) << "an idle partition is compacted again and again";
  scene.Put("c", "1");
  scene.cluster.Ticks(80 * kSecond);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("2:c=1"));
}

TEST(KeysTest, ASlowReaderGetsReadTooLong) {
  Scene scene(1);
  scene.Put("a", "1");
  int64_t since_ms = 0;
  EXPECT_THAT(scene.ReadFrom(0, &since_ms), ElementsAre("0:a=1"));
  scene.Delete("a");
  scene.Put("b", "1");
  scene.cluster.Ticks(80 * kSecond);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("2:b=1"));
  EXPECT_THAT(scene.ReadFrom(1, &since_ms), ElementsAre("READ_TOO_LONG"));
  EXPECT_THAT(scene.ReadFrom(1), ElementsAre("2:b=1"));  // a reader without a start time gets no error
  int64_t anew_ms = 0;
  scene.ReadFrom(0, &anew_ms);
  EXPECT_THAT(scene.ReadFrom(0, &anew_ms), ElementsAre("2:b=1"));
}

TEST(KeysTest, KeysAreFoundInTheOrderOfTheirBytesInPages) {
  Scene scene(3);
  for (const char* key : {"user-2", "user-10", "user-1", "other", "user-3"}) scene.Put(key, "1");
  scene.Delete("user-3");
  scene.Compact();
  scene.Put("user-2", "2");
  EXPECT_THAT(scene.Scan("user-", 1), ElementsAre("2:user-1=1", "1:user-10=1", "6:user-2=2"));
  EXPECT_THAT(scene.Scan("x"), IsEmpty());
  EXPECT_EQ(scene.Lookup("user-2"), "6:user-2=2");
  EXPECT_EQ(scene.Lookup("user-3"), "none");
  EXPECT_EQ(scene.Lookup("user"), "none");
}

TEST(KeysTest, ARecordIsWrittenOnlyIfItsKeyIsAsItWasSeen) {
  Scene scene(3);
  EXPECT_EQ(scene.PutIf("a", "1", Offset{0}), "KEY_CHANGED");
  EXPECT_EQ(scene.PutIf("a", "1", {}), "OK at 0");
  EXPECT_EQ(scene.PutIf("a", "2", {}), "KEY_CHANGED 0:a=1");
  EXPECT_EQ(scene.PutIf("a", "2", Offset{0}), "OK at 1");
  EXPECT_EQ(scene.PutIf("a", "3", Offset{0}), "KEY_CHANGED 1:a=2");
  scene.Compact();
  scene.cluster.Ticks(30);
  EXPECT_EQ(scene.PutIf("a", "3", Offset{1}), "OK at 2");
  scene.Delete("a");
  EXPECT_EQ(scene.PutIf("a", "4", Offset{3}), "KEY_CHANGED");
  EXPECT_EQ(scene.PutIf("a", "4", {}), "OK at 4");
}

TEST(KeysTest, OneOfTwoConflictingWritesSucceeds) {
  Scene scene(3);
  scene.Put("a", "0");
  const uint64_t leader = scene.leader();
  std::vector<uint64_t> tokens;
  for (const char* value : {"1", "2", "3"}) {
    tokens.push_back(scene.cluster.Produce(leader, ProduceCall{.batch = Prepared(EncodeSet({{.key = "a", .value = value}})),
                                                               .key_condition = KeyCondition{.offset = Offset{0}}}));
  }
  scene.cluster.Settle();
  EXPECT_EQ(scene.cluster.Produced(leader, tokens[0]), "OK at 1");
  EXPECT_EQ(scene.cluster.Produced(leader, tokens[1]), "KEY_CHANGED");
  EXPECT_EQ(scene.cluster.Produced(leader, tokens[2]), "KEY_CHANGED");
  EXPECT_EQ(Scene::TextOfRecord(*scene.cluster.node(leader).sinks.produced.at(tokens[2]).current), "1:a=1");
}

TEST(KeysTest, KeyChangedShowsTheRecordThatTheConditionFailedOn) {
  Scene scene(3);
  const uint64_t leader = scene.leader();
  scene.cluster.Produce(leader, ProduceCall{.batch = Prepared(EncodeSet({{.key = "a", .value = "1"}}))});
  const uint64_t refused = scene.cluster.Produce(
      leader, ProduceCall{.batch = Prepared(EncodeSet({{.key = "a", .value = "2"}})), .key_condition = KeyCondition{.offset = {}}});
  scene.cluster.Produce(leader, ProduceCall{.batch = Prepared(EncodeSet({{.key = "a"}}))});
  ASSERT_EQ(scene.Answered(leader, refused), "KEY_CHANGED");
  const ProduceResult& result = scene.cluster.node(leader).sinks.produced.at(refused);
  EXPECT_THAT(std::string(result.status.message()), testing::HasSubstr("is at offset 0, and not none"));
  ASSERT_TRUE(result.current.has_value());
  EXPECT_EQ(Scene::TextOfRecord(*result.current), "0:a=1");
  EXPECT_EQ(scene.Lookup("a"), "none");
}

TEST(KeysTest, CallsInFlightOnALeaderWhoseDiskFailsAreRetriable) {
  Scene scene(3);
  scene.Put("a", "1");
  const uint64_t leader = scene.leader();
  PartitionCluster& cluster = scene.cluster;
  // The followers commit a record that the leader cannot apply, so each read waits for its read index.
  cluster.node(leader).hold_disk = true;
  cluster.Produce(leader, EncodeSet({{.key = "b", .value = "1"}}));
  cluster.Settle();
  cluster.partition(leader).Lookup({.keys = {"a"}}, 1, scene.keys);
  cluster.partition(leader).Scan({.prefix = "a", .after = std::nullopt, .count = 1}, 2, scene.keys);
  const uint64_t write =
      cluster.Produce(leader, ProduceCall{.batch = Prepared(EncodeSet({{.key = "a", .value = "2"}})), .key_condition = KeyCondition{}});
  const uint64_t locate = cluster.Locate(leader, Latest{});
  cluster.Settle();
  ASSERT_TRUE(scene.keys.answers.empty());
  ASSERT_EQ(cluster.Produced(leader, write), "waiting");
  ASSERT_EQ(cluster.Fetched(leader, locate), "waiting");

  cluster.host(leader).FailGroup(kGroup, Status(Reason::kStorageFailed, "a sync failed"));
  cluster.Settle();
  EXPECT_EQ(scene.keys.answers.at(1).status.reason(), Reason::kNoLeader);
  EXPECT_EQ(scene.keys.answers.at(2).status.reason(), Reason::kNoLeader);
  EXPECT_EQ(cluster.Produced(leader, write), "NO_LEADER");
  EXPECT_EQ(cluster.Fetched(leader, locate), "NO_LEADER");
}

TEST(KeysTest, TimesAreFoundAmongCompactedRecords) {
  Scene scene(1);
  const int64_t begin = scene.cluster.clock.wall_ms;
  for (int i = 0; i < 6; ++i) {
    scene.cluster.Append(1, EncodeSet({{.key = "k" + std::to_string(i % 4), .value = "v", .timestamp_ms = begin + int64_t{i} * 10}}));
  }
  scene.Compact();
  const auto at = [&](int64_t time_ms) {
    const uint64_t token = scene.cluster.Locate(1, AtTime{time_ms});
    scene.cluster.Settle();
    return scene.cluster.node(1).sinks.fetched.at(token).start_offset.value();
  };
  EXPECT_EQ(at(0), 2u);
  EXPECT_EQ(at(begin + 25), 3u);
  EXPECT_EQ(at(begin + 31), 4u);
  EXPECT_EQ(at(begin + 51), 6u);
}

TEST(KeysTest, AReplicaThatWasAwayForSeveralCompactionsHasTheSame) {
  PartitionCluster::Options options = Compacting();
  options.keep_entries_for_followers = 0;
  Scene scene(3, options);
  ASSERT_EQ(scene.leader(), 1u);
  scene.Put("gone", "1");
  scene.Put("stays", "1");
  scene.cluster.Kill(3);
  scene.Delete("gone");
  for (int round = 0; round < 3; ++round) {
    for (int i = 0; i < 20; ++i) scene.Put("a", std::to_string(i));
    scene.cluster.Ticks(70 * kSecond);
  }
  scene.Compact();
  const std::vector<std::string> all = scene.ReadFrom(0);
  scene.cluster.Boot(3);
  scene.HandOverTo(3);
  ASSERT_EQ(scene.leader(), 3u);
  EXPECT_EQ(scene.ReadFrom(0), all);
  EXPECT_EQ(scene.Lookup("gone"), "none");
  EXPECT_EQ(scene.Lookup("stays"), "1:stays=1");
  EXPECT_THAT(scene.Scan("").size(), 2u);
}

// --- Many keys

std::string NumberedKey(int number) { return "k" + std::to_string(10'000 + number); }

// In batches of a hundred.
void PutNumbered(Scene& scene, int count, const std::string& value) {
  for (int first = 0; first < count; first += 100) {
    std::vector<TestRecord> records;
    for (int number = first; number < first + 100; ++number) records.push_back({.key = NumberedKey(number), .value = value});
    scene.Append(EncodeSet(records));
  }
}

std::vector<storage::LogReader::StateRow> RowsOf(Scene& scene, std::string_view prefix) {
  scene.cluster.Ticks(5 * kSecond);  // row writes are batched
  return *scene.cluster.node(1).store->ScanState(kGroup, prefix, "", limits::kMiB);
}

TEST(ManyKeysTest, ACompactionWritesRowsAgainOnlyForOlderPrograms) {
  for (const bool rows_stay : {true, false}) {
    PartitionCluster::Options options = Compacting();
    options.config.rows_stay = rows_stay;
    Scene scene(1, options);
    PutNumbered(scene, 20'000, std::string(100, 'v'));
    scene.Compact();
    const KeyPosition position = *DecodeKeyPosition(RowsOf(scene, "k:k10007").at(0).value.view());
    EXPECT_EQ(position.index < scene.cluster.partition(1).status().anchor, rows_stay);
    scene.cluster.Restart(1);
    EXPECT_EQ(scene.Scan("", 5000).size(), 20'000u);
    EXPECT_EQ(scene.Lookup("k29999"), "19999:k29999=" + std::string(100, 'v'));
  }
}

TEST(ManyKeysTest, ASmallFetchSkipsEarlierEntriesInLargeSteps) {
  PartitionOptions options = CompactingOften();
  options.compacted_entry_bytes = 200;
  Scene scene(1, Compacting(options));
  PutNumbered(scene, 500, std::string(100, 'v'));
  scene.Compact();
  const auto reads = [&scene] {
    const FetchCounters counters = scene.cluster.partition(1).status().fetch;
    return counters.from_memory + counters.from_store + counters.from_disk;
  };
  const uint64_t before = reads();
  EXPECT_EQ(scene.Fetch(499, 0, /*max_bytes=*/1).next_offset, Offset{500});
  EXPECT_LT(reads() - before, 5u);
}

TEST(ManyKeysTest, RowsOfPositionsAreDeletedWithTheirCompaction) {
  Scene scene(1);
  for (int round = 0; round < 3; ++round) {
    PutNumbered(scene, 500, std::string(5000, 'v'));
    scene.Compact();
    EXPECT_EQ(RowsOf(scene, "p:").size(), 3u) << "one for each MiB";
  }
}

TEST(ManyKeysTest, CompactedDataIsCompressedAndCountsAsItIsStored) {
  for (const Codec codec : {Codec::kLz4, Codec::kZstd}) {
    PartitionCluster::Options options = Compacting();
    options.config.compression = codec;
    Scene scene(1, options);
    PutNumbered(scene, 2000, std::string(100, 'v'));
    const std::vector<std::string> all = scene.Scan("");
    ASSERT_EQ(all.size(), 2000u);
    scene.Compact();
    EXPECT_LT(LogBytes(scene), 30'000u);
    EXPECT_EQ(scene.Scan(""), all);
    EXPECT_EQ(scene.ReadFrom(0), all);
    options.config.retention_bytes = static_cast<int64_t>(LogBytes(scene) / 2);
    scene.cluster.Configure(options.config);
    scene.cluster.Ticks(5 * kSecond);
    // At least half stays, and more because the limit does not count the log's own headers.
    EXPECT_THAT(scene.Scan("").size(), testing::AllOf(testing::Ge(1000u), testing::Lt(1500u)));
  }
}

TEST(ManyKeysTest, RecordsThatWereProducedCompressedStayCompressed) {
  Scene scene(1);
  for (const std::string key : {"a", "b"}) {
    scene.Append(CompressBatch(Prepared(EncodeSet({{.key = key, .value = std::string(500'000, 'v')}})), Codec::kLz4));
    scene.Compact();
    EXPECT_LT(LogBytes(scene), 2'000u) << key;
  }
  EXPECT_EQ(scene.ReadFrom(0).size(), 2u);
}

TEST(ManyKeysTest, ARecordOfTheLargestSizeIsKeptBehindSmallOnes) {
  PartitionCluster::Options options = Compacting();
  options.config.rows_stay = false;
  options.config.record_bytes_max = limits::kRecordBytesMax;
  Scene scene(1, options);
  scene.Put("small", std::string(1000, 'x'));
  scene.Put("large", std::string(kCompactedRecordsBytesMax - 20, 'x'));
  scene.Compact();
  EXPECT_EQ(scene.ReadFrom(0).size(), 2u);
}

TEST(ManyKeysTest, TombstonesThatAreKeptForEverStay) {
  PartitionCluster::Options options = Compacting();
  options.config.tombstone_retention_ms = std::numeric_limits<int64_t>::max();
  Scene scene(1, options);
  scene.Delete("a");
  scene.Compact();
  scene.Put("b", "1");
  scene.Compact();
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:a", "1:b=1"));
}

// --- Keys that expire

PartitionCluster::Options Expiring(int64_t retention_ms, int64_t retention_bytes = -1) {
  PartitionCluster::Options options = Compacting();
  options.config.retention_ms = retention_ms;
  options.config.retention_bytes = retention_bytes;
  options.keep_entries_for_followers = 0;
  return options;
}

TEST(ExpiringKeysTest, AKeyExpiresWhenItsNewestRecordIsOldAndItsSpaceIsFree) {
  Scene scene(3, Expiring(10'000));
  scene.Put("old", std::string(50'000, 'x'));
  scene.Put("renewed", "1");
  scene.cluster.Ticks(8 * kSecond);
  scene.Put("renewed", "2");
  EXPECT_EQ(scene.Scan("").size(), 2u);
  scene.cluster.Ticks(7 * kSecond);
  EXPECT_THAT(scene.Scan(""), ElementsAre("2:renewed=2"));
  for (const uint64_t id : {1u, 2u, 3u}) EXPECT_EQ(scene.cluster.partition(id).log_start(), Offset{1});
  EXPECT_THAT(scene.ReadFrom(1), ElementsAre("2:renewed=2"));
  EXPECT_LT(LogBytes(scene), 5000u);
  EXPECT_EQ(scene.PutIf("old", "anew", {}), "OK at 3");
}

TEST(ExpiringKeysTest, AppendTimesCountAfterARestartWhetherRecordsWereCompactedOrNot) {
  for (const size_t compaction_bytes : {size_t{1}, limits::kMiB}) {
    PartitionCluster::Options options = Expiring(20'000);
    options.partition = {.compaction_bytes = compaction_bytes};
    Scene scene(1, options);
    for (const char* key : {"a", "b", "c"}) {
      scene.Put(key, "1");
      scene.cluster.Ticks(6 * kSecond);
    }
    scene.cluster.Restart(1);
    scene.cluster.Ticks(12 * kSecond);
    EXPECT_THAT(scene.Scan(""), ElementsAre("2:c=1"));
    EXPECT_GT(scene.cluster.partition(1).retention().outlook().next_expiry_ms, scene.cluster.clock.wall_ms);
  }
}

TEST(ExpiringKeysTest, ASuspectClockExpiresNoKeyEarly) {
  Scene scene(1, Expiring(10'000));
  scene.cluster.witness.doubtful_until_ms = std::numeric_limits<int64_t>::max();
  scene.Put("a", "1");
  scene.cluster.clock.wall_ms += 1'000'000'000;
  scene.cluster.Ticks(9 * kSecond);
  EXPECT_EQ(scene.Lookup("a"), "0:a=1");
  scene.cluster.Ticks(3 * kSecond);
  EXPECT_EQ(scene.Lookup("a"), "none");
}

TEST(ExpiringKeysTest, ASnapshotDoesNotExpireYoungKeys) {
  Scene scene(3, Expiring(60'000));
  scene.Put("old", "1");
  scene.cluster.Ticks(kSecond);
  scene.cluster.Isolate(3);
  scene.cluster.Ticks(50 * kSecond);
  scene.Put("young", "1");
  scene.Compact();
  scene.cluster.Ticks(kSecond);
  scene.cluster.Heal();
  scene.HandOverTo(3);
  ASSERT_EQ(scene.leader(), 3u);
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_THAT(scene.Scan(""), ElementsAre("1:young=1"));
}

TEST(ExpiringKeysTest, TheSizeLimitCountsOnlyTheNewestRecords) {
  Scene scene(1, Expiring(-1, 10'500));
  const std::string value(1000, 'x');
  scene.Put("quiet", "1");
  for (int i = 0; i < 50; ++i) scene.Put("busy", value);
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_EQ(scene.Lookup("quiet"), "0:quiet=1");
  for (int i = 10; i < 60; ++i) {
    scene.Put("k" + std::to_string(i), value);
    scene.cluster.Ticks(1);
  }
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_EQ(scene.Scan("").size(), 10u);
  EXPECT_EQ(scene.Scan("k5").size(), 10u);
  EXPECT_LT(LogBytes(scene), 13'000u);
}

// --- Full disks

TEST(KeysOnAFullDiskTest, TombstonesAndCompactionContinue) {
  Scene scene(1);
  scene.Put("a", std::string(50'000, 'x'));
  scene.cluster.disks.refused = {Need::kRecords};
  const std::string mixed = EncodeSet({{.key = "a"}, {.key = "b", .value = "1"}});
  EXPECT_EQ(scene.Answered(1, scene.cluster.Produce(1, mixed)), "DISK_FULL");
  EXPECT_EQ(scene.Delete("a"), 1u);
  scene.Compact();
  scene.cluster.Ticks(5);
  EXPECT_LT(LogBytes(scene), 5000u);
}

TEST(KeysOnAFullDiskTest, ACompactionWithoutSpaceSaysSoAndIsTriedAgain) {
  Scene scene(1);
  scene.cluster.disks.refused = {Need::kMaintenance};
  scene.Put("a", "1");
  scene.cluster.Ticks(kSecond);
  const Compactor& compactor = *scene.cluster.partition(1).compactor();
  EXPECT_EQ(compactor.obstacle().reason(), Reason::kDiskFull);
  scene.cluster.disks.refused = {};
  scene.Compact();
  EXPECT_TRUE(compactor.obstacle().ok());
  EXPECT_EQ(compactor.counters().compactions, 1u);
}

TEST(KeysOnAFullDiskTest, WithoutSegmentsACompactionWritesNothingUntilEnoughIsDeletedThatItFits) {
  PartitionCluster::Options options = Compacting();
  options.config.compacts_in_segments = false;
  Scene scene(1, options);
  scene.cluster.disks.spare_bytes = 1'000'000;  // more than a step takes
  for (const char* key : {"a", "b", "c", "d", "e", "f"}) scene.Put(key, std::string(200'000, 'x'));
  scene.cluster.Ticks(10 * kSecond);
  const Compactor& compactor = *scene.cluster.partition(1).compactor();
  EXPECT_EQ(compactor.obstacle().reason(), Reason::kDiskFull);
  EXPECT_LT(compactor.counters().written_bytes, 100u);
  for (const char* key : {"a", "b", "d", "e", "f"}) scene.Delete(key);
  scene.cluster.Ticks(10 * kSecond);
  EXPECT_LT(LogBytes(scene), 210'000u);
  EXPECT_EQ(scene.Scan("").size(), 1u);
}

// --- Anything may happen

// A client that builds a map by consuming the partition, and restarts on READ_TOO_LONG.
class Follower {
 public:
  void Follow(Scene& scene) {
    std::vector<std::string> records = scene.ReadFrom(next_, &since_ms_);
    if (records == std::vector<std::string>{"READ_TOO_LONG"}) {
      *this = Follower();
      ++restarts;
      records = scene.ReadFrom(0, &since_ms_);
    }
    for (const std::string& record : records) {
      const size_t colon = record.find(':');
      const size_t equals = record.find('=');
      const std::string key = record.substr(colon + 1, equals == std::string::npos ? equals : equals - colon - 1);
      if (equals == std::string::npos) table.erase(key);
      else table[key] = record;
    }
    next_ = scene.cluster.partition(scene.leader()).high_watermark().value();
  }
  std::map<std::string, std::string> table;
  int restarts = 0;

 private:
  uint64_t next_ = 0;
  int64_t since_ms_ = 0;
};

std::vector<std::string> ValuesOf(const std::map<std::string, std::string>& table) {
  std::vector<std::string> values;
  values.reserve(table.size());
  for (const auto& [key, value] : table) values.push_back(value);
  return values;
}

void LiveThrough(uint64_t seed) {
  Random random(seed);
  PartitionOptions partition;
  partition.compaction_step_records = 1 + random.Below(5);
  partition.checkpoint_entries = random.OneIn(2) ? 3 : 1000;
  partition.compaction_pause_ms = 500;
  PartitionCluster::Options options = Compacting(partition);
  options.partition.compaction_bytes = 1 + random.Below(600);
  options.config.tombstone_retention_ms = 1000;
  options.keep_entries_for_followers = random.OneIn(2) ? 0 : 1000;
  options.raft_tail_bytes = random.OneIn(2) ? 0 : 100'000;
  options.store.tail_bytes = random.OneIn(2) ? 0 : 100'000;
  options.config.rows_stay = options.config.compacts_in_segments = seed % 3 != 0;
  if (seed % 5 != 0) options.partition.segment_bytes = 1 + random.Below(1000);
  options.partition.compacted_entry_bytes = 1 + random.Below(400);
  options.partition.offset_map_offsets_max = 2 + random.Below(20);
  Scene scene(3, options);
  if (seed % 2 == 0) scene.cluster.disks.spare_bytes = limits::kMiB;  // compactions begin with a survey, or pause between segments
  std::map<std::string, std::string> truth;
  Follower often;
  Follower seldom;
  uint64_t down = 0;
  for (int step = 0; step < 120; ++step) {
    const std::string key = "k" + std::to_string(random.Below(7));
    switch (random.Below(9)) {
      case 0:
      case 1: {
        const std::optional<Offset> seen = truth.contains(key) ? std::optional(Offset{std::stoull(truth[key])}) : std::nullopt;
        const std::string done = scene.PutIf(key, std::to_string(step), seen);
        ASSERT_TRUE(done.starts_with("OK at ")) << "seed " << seed << " step " << step << ": " << done;
        truth[key] = done.substr(6) + ":" + key + "=" + std::to_string(step);
        break;
      }
      case 2: truth[key] = std::to_string(scene.Put(key, std::to_string(step))) + ":" + key + "=" + std::to_string(step); break;
      case 3:
      case 8:
        scene.Delete(key);
        truth.erase(key);
        break;
      case 4: {  // time goes on, and not everything that follows from it is done
        scene.cluster.clock.wall_ms += 300;
        for (uint64_t id = 1; id <= 3; ++id) {
          if (!scene.cluster.up(id)) continue;
          for (int tick = 0; tick < 10; ++tick) {
            scene.cluster.host(id).Tick();
            scene.cluster.partition(id).Tick(scene.cluster.host(id).now());
          }
        }
        scene.cluster.Rounds(random.Below(60));
        break;
      }
      case 5: scene.cluster.Ticks(random.Below(30)); break;
      case 6:
        if (down != 0) {
          scene.cluster.Boot(std::exchange(down, 0));
        } else {
          scene.cluster.Kill(down = 1 + random.Below(3));
        }
        break;
      default:
        often.Follow(scene);
        if (random.OneIn(6)) seldom.Follow(scene);
    }
    ASSERT_EQ(scene.Lookup(key), truth.contains(key) ? truth[key] : "none") << "seed " << seed << " step " << step;
  }
  if (down != 0) scene.cluster.Boot(down);
  scene.cluster.Ticks(60);
  const std::vector<std::string> expected = ValuesOf(truth);
  for (uint64_t to = 1; to <= 3; ++to) {
    scene.HandOverTo(to);
    ASSERT_EQ(scene.leader(), to) << "seed " << seed;
    Follower anew;
    anew.Follow(scene);
    ASSERT_EQ(ValuesOf(anew.table), expected) << "seed " << seed << ": who reads through node " << scene.leader() << " from the beginning";
    ASSERT_EQ(scene.Scan(""), expected) << "seed " << seed << ": keys of node " << scene.leader();
  }
  often.Follow(scene);
  ASSERT_EQ(ValuesOf(often.table), expected) << "seed " << seed << ": who followed";
  seldom.Follow(scene);
  ASSERT_EQ(ValuesOf(seldom.table), expected) << "seed " << seed << ": who followed now and then";
}

TEST(KeysTest, AllReadersBuildTheSameStateUnderFaults) {
  for (uint64_t seed = 1; seed <= 150 && !testing::Test::HasFatalFailure(); ++seed) LiveThrough(seed);
}

}  // namespace
}  // namespace flotilla::partition::keys_scene
