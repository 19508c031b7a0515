// Scenes of partitions that keep the newest record of each key: what readers see, reading by key, conditions, and cleaning through all
// that can happen to a group.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <limits>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "server/errors/refusal.h"
#include "server/partition/cleaner.h"
#include "server/partition/record_walk.h"
#include "storage/base/random.h"
#include "tests/unit/partition/partition_cluster.h"

namespace flotilla::partition {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// "k=v", and "k" where the key was deleted.
std::string TextOf(const RecordView& record) {
  std::string text(record.key.value_or("?"));
  if (!record.has_value) return text;
  // The value is the second field of these records.
  return text + "=" + std::string(record.bytes.substr(2 + record.key->size() + 2));
}

class Keys final : public KeySink {
 public:
  std::map<uint64_t, KeyAnswer> answers;
  void OnKeys(uint64_t token, KeyAnswer answer) override { CHECK(answers.emplace(token, std::move(answer)).second); }
};

PartitionOptions CleaningOften() {
  PartitionOptions partition;
  partition.clean_bytes = 1;
  partition.clean_pause_ms = 100;
  return partition;
}

PartitionCluster::Options Keeping(const PartitionOptions& partition = CleaningOften()) {
  PartitionCluster::Options options{.partition = partition};
  options.config.keeps_keys = true;
  options.config.tombstone_retention_ms = 10'000;
  return options;
}

class Scene {
 public:
  explicit Scene(uint64_t nodes, const PartitionCluster::Options& options = Keeping()) : cluster(nodes, options) {
    cluster.WaitForLeader();
  }

  uint64_t Put(const std::string& key, const std::string& value) { return Append(EncodeSet({{.key = key, .value = value}})); }
  uint64_t Delete(const std::string& key) { return Append(EncodeSet({{.key = key}})); }
  uint64_t Append(const std::string& set) {
    const uint64_t at = leader();
    const std::string done = Answered(at, cluster.Produce(at, set));
    CHECK(done.starts_with("OK at ")) << done;
    return std::stoull(done.substr(6));
  }
  // What became of a call. A follower that was away is heard of with time alone.
  std::string Answered(uint64_t at, uint64_t token) {
    cluster.Settle();
    for (int ticks = 0; ticks < 100 && cluster.Produced(at, token) == "waiting"; ++ticks) cluster.Ticks(1);
    return cluster.Produced(at, token);
  }
  uint64_t leader() {
    cluster.Settle();
    return cluster.WaitForLeader();
  }

  // All from an offset on, as "offset:k=v". Dies when the end is not reached, or a reader is sent back.
  std::vector<std::string> ReadFrom(uint64_t offset, int64_t* since_ms = nullptr, size_t max_bytes = 300) {
    std::vector<std::string> records;
    for (uint64_t next = offset;;) {
      const FetchResult result = Fetch(next, since_ms == nullptr ? 0 : *since_ms, max_bytes);
      if (!result.status.ok()) return {std::string(RefusalName(RefusalOf(result.status)))};
      if (since_ms != nullptr) *since_ms = result.read_since_ms;
      uint64_t last = next;
      for (const FetchedBatch& batch : result.batches) {
        uint64_t at = batch.base_offset.value();
        for (RecordWalk walk(batch.records.view()); walk.Next(); ++at) {
          if (at >= next) records.push_back(std::to_string(at) + ":" + TextOf(walk.record()));
        }
        CHECK_GE(batch.base_offset.value() + batch.record_count, last);
        last = at;
      }
      CHECK_GE(result.next_offset.value(), last);
      if (result.next_offset == result.high_watermark) return records;
      CHECK_GT(result.next_offset.value(), next) << "a reader does not get on";
      next = result.next_offset.value();
    }
  }
  FetchResult Fetch(uint64_t offset, int64_t since_ms = 0, size_t max_bytes = 300) {
    const uint64_t at = leader();
    const uint64_t token = cluster.Fetch(at, {.start = Offset{offset}, .max_bytes = max_bytes, .read_since_ms = since_ms});
    cluster.Settle();
    return cluster.node(at).sinks.fetched.at(token);
  }

  std::string Lookup(const std::string& key) {
    cluster.partition(leader()).Lookup({.keys = {key}}, ++token_, keys);
    cluster.Settle();
    const KeyAnswer& answer = keys.answers.at(token_);
    CHECK(answer.status.ok()) << answer.status;
    return answer.records.front() ? TextOfRecord(*answer.records.front()) : "none";
  }
  std::vector<std::string> Scan(const std::string& prefix, size_t count = 100) {
    std::vector<std::string> out;
    std::optional<std::string> after;
    do {
      cluster.partition(leader()).Scan({.prefix = prefix, .after = after, .count = count}, ++token_, keys);
      cluster.Settle();
      const KeyAnswer& answer = keys.answers.at(token_);
      CHECK(answer.status.ok()) << answer.status;
      for (const auto& record : answer.records) out.push_back(TextOfRecord(*record));
      after = answer.upto;
    } while (after);
    return out;
  }
  static std::string TextOfRecord(const KeyedRecord& record) {
    std::string framed;
    AppendField(1, std::string(record.record.view()), &framed);
    RecordWalk walk(framed);
    CHECK(walk.Next());
    return std::to_string(record.offset.value()) + ":" + TextOf(walk.record());
  }

  std::string PutIf(const std::string& key, const std::string& value, std::optional<Offset> expected) {
    const uint64_t at = leader();
    const uint64_t token = cluster.Produce(
        at, ProduceCall{.batch = Prepared(EncodeSet({{.key = key, .value = value}})), .key_condition = KeyCondition{.offset = expected}});
    Answered(at, token);
    const ProduceResult& result = cluster.node(at).sinks.produced.at(token);
    if (!result.current) return cluster.Produced(at, token);
    return cluster.Produced(at, token) + " " + TextOfRecord(*result.current);
  }

  void HandOverTo(uint64_t to) {
    for (int tries = 0; tries < 20 && leader() != to; ++tries) {
      const Status asked = cluster.host(leader()).TransferLeadership(kGroup, {NodeId{to}, 1});
      LOG_IF(WARNING, !asked.ok()) << asked;
      cluster.Ticks(20);
    }
  }

  // Until the leader has cleaned all there is.
  void Clean() {
    for (int tick = 0; tick < 200; ++tick) {
      Partition& partition = cluster.partition(leader());
      if (partition.status().clean_point == partition.high_watermark()) return;
      cluster.Ticks(5);
    }
    CHECK(false) << "nobody cleans";
  }

  Keys keys;  // outlives the cluster
  PartitionCluster cluster;

 private:
  uint64_t token_ = 0;
};

TEST(KeysTest, OnlyTheNewestRecordOfEachKeyStaysAndKeepsItsOffset) {
  Scene scene(1);
  scene.Put("a", "1");
  scene.Put("b", "1");
  scene.Put("a", "2");
  scene.cluster.Append(1, EncodeSet({{.key = "c", .value = "1"}, {.key = "c", .value = "2"}, {.key = "d", .value = "1"}}));
  scene.Clean();
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("1:b=1", "2:a=2", "4:c=2", "5:d=1"));
  EXPECT_EQ(scene.Put("b", "2"), 6u);
  EXPECT_THAT(scene.ReadFrom(2), ElementsAre("2:a=2", "4:c=2", "5:d=1", "6:b=2"));
  scene.Clean();
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("2:a=2", "4:c=2", "5:d=1", "6:b=2"));
}

TEST(KeysTest, TheLogIsCutBehindACleaning) {
  Scene scene(1);
  for (int i = 0; i < 50; ++i) scene.Put("a", std::to_string(i));
  scene.Clean();
  scene.cluster.Ticks(5);
  EXPECT_LT(scene.cluster.node(1).disk.Find(kGroup)->entries.size(), 10u);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("49:a=49"));
}

TEST(KeysTest, GapsAreBetweenBatches) {
  Scene scene(1);
  scene.cluster.Append(
      1, EncodeSet({{.key = "a", .value = "1"}, {.key = "b", .value = "1"}, {.key = "x", .value = "1"}, {.key = "c", .value = "1"}}));
  scene.Put("x", "2");
  scene.Clean();
  const FetchResult result = scene.Fetch(0, 0, 10'000);
  ASSERT_EQ(result.batches.size(), 2u);
  EXPECT_EQ(result.batches[0].base_offset, Offset{0});
  EXPECT_EQ(result.batches[0].record_count, 2u);
  EXPECT_EQ(result.batches[1].base_offset, Offset{3});
  EXPECT_EQ(result.next_offset, Offset{5});
}

TEST(KeysTest, ADeletedKeyGoesAfterItsTimeAndTheEndIsReachedAllTheSame) {
  Scene scene(1);
  scene.Put("a", "1");
  scene.Put("b", "1");
  scene.Delete("b");
  EXPECT_EQ(scene.Lookup("b"), "none");
  scene.Clean();
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1", "2:b"));
  scene.cluster.Ticks(20 * 80);  // its 10 s, and the pause of a minute between cleanings
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1"));
  EXPECT_EQ(scene.Fetch(1).next_offset, Offset{3});
  EXPECT_THAT(scene.Scan(""), ElementsAre("0:a=1"));
  scene.cluster.Restart(1);
  EXPECT_EQ(scene.Lookup("b"), "none");
  EXPECT_EQ(scene.Put("b", "2"), 3u);  // no offset is given twice
}

TEST(KeysTest, WhoReadsForTooLongIsToldToBeginAnew) {
  Scene scene(1);
  scene.Put("a", "1");
  int64_t since_ms = 0;
  EXPECT_THAT(scene.ReadFrom(0, &since_ms), ElementsAre("0:a=1"));
  scene.Delete("a");
  scene.Put("b", "1");
  scene.cluster.Ticks(20 * 80);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("2:b=1"));
  EXPECT_THAT(scene.ReadFrom(1, &since_ms), ElementsAre("READ_TOO_LONG"));
  EXPECT_THAT(scene.ReadFrom(1), ElementsAre("2:b=1"));  // who does not say since when reads on
  int64_t anew_ms = 0;
  scene.ReadFrom(0, &anew_ms);
  EXPECT_THAT(scene.ReadFrom(0, &anew_ms), ElementsAre("2:b=1"));
}

TEST(KeysTest, KeysAreFoundInTheOrderOfTheirBytesInPages) {
  Scene scene(3);
  for (const char* key : {"user-2", "user-10", "user-1", "other", "user-3"}) scene.Put(key, "1");
  scene.Delete("user-3");
  scene.Clean();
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
  scene.Clean();
  scene.cluster.Ticks(30);
  EXPECT_EQ(scene.PutIf("a", "3", Offset{1}), "OK at 2");
  scene.Delete("a");
  EXPECT_EQ(scene.PutIf("a", "4", Offset{3}), "KEY_CHANGED");
  EXPECT_EQ(scene.PutIf("a", "4", {}), "OK at 4");
}

TEST(KeysTest, OfTwoWhoChangeTheSameOnlyOneSucceeds) {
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

TEST(KeysTest, TimesAreFoundAmongWhatWasKept) {
  Scene scene(1);
  const int64_t begin = scene.cluster.clock.wall_ms;
  for (int i = 0; i < 6; ++i) {
    scene.cluster.Append(1, EncodeSet({{.key = "k" + std::to_string(i % 4), .value = "v", .timestamp_ms = begin + i * 10}}));
  }
  scene.Clean();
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

TEST(KeysTest, AReplicaThatWasAwayForSeveralCleaningsHasTheSame) {
  PartitionCluster::Options options = Keeping();
  options.keep_entries_for_followers = 0;
  Scene scene(3, options);
  ASSERT_EQ(scene.leader(), 1u);
  scene.Put("gone", "1");
  scene.Put("stays", "1");
  scene.cluster.Kill(3);
  scene.Delete("gone");
  for (int round = 0; round < 3; ++round) {
    for (int i = 0; i < 20; ++i) scene.Put("a", std::to_string(i));
    scene.cluster.Ticks(20 * 70);
  }
  scene.Clean();
  const std::vector<std::string> all = scene.ReadFrom(0);
  scene.cluster.Boot(3);
  scene.HandOverTo(3);
  ASSERT_EQ(scene.leader(), 3u);
  EXPECT_EQ(scene.ReadFrom(0), all);
  EXPECT_EQ(scene.Lookup("gone"), "none");
  EXPECT_EQ(scene.Lookup("stays"), "1:stays=1");
  EXPECT_THAT(scene.Scan("").size(), 2u);
}

// --- Keys that expire

constexpr uint64_t kSecond = 20;  // ticks

PartitionCluster::Options Expiring(int64_t retention_ms, int64_t retention_bytes = -1) {
  PartitionCluster::Options options = Keeping();
  options.config.retention_ms = retention_ms;
  options.config.retention_bytes = retention_bytes;
  options.keep_entries_for_followers = 0;
  return options;
}

uint64_t LogBytes(Scene& scene) { return *scene.cluster.node(1).store->ApproximateBytes(kGroup); }

TEST(ExpiringKeysTest, AKeyGoesWhenItsNewestRecordIsOldAndItsRoomIsFree) {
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

TEST(ExpiringKeysTest, AppendTimesCountAfterARestartWhetherRecordsWereCleanedOrNot) {
  for (const size_t clean_bytes : {size_t{1}, limits::kMiB}) {
    PartitionCluster::Options options = Expiring(20'000);
    options.partition = {.clean_bytes = clean_bytes};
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

TEST(ExpiringKeysTest, AClockInDoubtLetsNoKeyGoEarly) {
  Scene scene(1, Expiring(10'000));
  scene.cluster.witness.doubtful_until_ms = std::numeric_limits<int64_t>::max();
  scene.Put("a", "1");
  scene.cluster.clock.wall_ms += 1'000'000'000;
  scene.cluster.Ticks(9 * kSecond);
  EXPECT_EQ(scene.Lookup("a"), "0:a=1");
  scene.cluster.Ticks(3 * kSecond);
  EXPECT_EQ(scene.Lookup("a"), "none");
}

TEST(ExpiringKeysTest, AReplicaThatWasFilledAnewTakesNoYoungKeyForOld) {
  Scene scene(3, Expiring(60'000));
  scene.Put("old", "1");
  scene.cluster.Ticks(kSecond);
  scene.cluster.Isolate(3);
  scene.cluster.Ticks(50 * kSecond);
  scene.Put("young", "1");
  scene.Clean();
  scene.cluster.Ticks(kSecond);
  scene.cluster.Heal();
  scene.HandOverTo(3);
  ASSERT_EQ(scene.leader(), 3u);
  scene.cluster.Ticks(20 * kSecond);
  EXPECT_THAT(scene.Scan(""), ElementsAre("1:young=1"));
}

TEST(ExpiringKeysTest, TheSizeLimitCountsOnlyTheNewestRecords) {
  Scene scene(1, Expiring(-1, 10'000));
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

TEST(KeysOnAFullDiskTest, DeletionsAndCleaningGoOn) {
  Scene scene(1);
  scene.Put("a", std::string(50'000, 'x'));
  scene.cluster.disks.refused = {Need::kRecords};
  const std::string mixed = EncodeSet({{.key = "a"}, {.key = "b", .value = "1"}});
  EXPECT_EQ(scene.Answered(1, scene.cluster.Produce(1, mixed)), "DISK_FULL");
  EXPECT_EQ(scene.Delete("a"), 1u);
  scene.Clean();
  scene.cluster.Ticks(5);
  EXPECT_LT(LogBytes(scene), 5000u);
}

TEST(KeysOnAFullDiskTest, ACleaningWithoutRoomSaysSoAndIsTriedAgain) {
  Scene scene(1);
  scene.cluster.disks.refused = {Need::kUpkeep};
  scene.Put("a", "1");
  scene.cluster.Ticks(kSecond);
  const Cleaner& cleaner = *scene.cluster.partition(1).cleaner();
  EXPECT_EQ(cleaner.obstacle().reason(), Reason::kDiskFull);
  scene.cluster.disks.refused = {};
  scene.Clean();
  EXPECT_TRUE(cleaner.obstacle().ok());
  EXPECT_EQ(cleaner.counters().cleanings, 1u);
}

TEST(KeysOnAFullDiskTest, ACleaningWritesNothingUntilEnoughIsDeletedThatItFits) {
  Scene scene(1);
  scene.cluster.disks.spare_bytes = 500'000;
  for (const char* key : {"a", "b", "c", "d"}) scene.Put(key, std::string(200'000, 'x'));
  scene.cluster.Ticks(10 * kSecond);
  const Cleaner& cleaner = *scene.cluster.partition(1).cleaner();
  EXPECT_EQ(cleaner.obstacle().reason(), Reason::kDiskFull);
  EXPECT_LT(cleaner.counters().written_bytes, 100u);
  for (const char* key : {"a", "b", "d"}) scene.Delete(key);
  scene.cluster.Ticks(10 * kSecond);
  EXPECT_LT(LogBytes(scene), 210'000u);
  EXPECT_EQ(scene.Scan("").size(), 1u);
}

// --- Anything may happen

// A client that builds a table by following the partition, and begins anew when it is told to.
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
  for (const auto& [key, value] : table) values.push_back(value);
  return values;
}

void LiveThrough(uint64_t seed) {
  Random random(seed);
  PartitionOptions partition;
  partition.clean_step_records = 1 + random.Below(5);
  partition.checkpoint_entries = random.OneIn(2) ? 3 : 1000;
  partition.clean_pause_ms = 500;
  PartitionCluster::Options options = Keeping(partition);
  options.partition.clean_bytes = 1 + random.Below(600);
  options.config.tombstone_retention_ms = 1000;
  options.keep_entries_for_followers = random.OneIn(2) ? 0 : 1000;
  options.raft_tail_bytes = random.OneIn(2) ? 0 : 100'000;
  options.store.tail_bytes = random.OneIn(2) ? 0 : 100'000;
  Scene scene(3, options);
  if (seed % 2 == 0) scene.cluster.disks.spare_bytes = limits::kMiB;  // cleanings begin with a survey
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

TEST(KeysTest, WhoeverReadsBuildsTheSameTableWhateverHappens) {
  for (uint64_t seed = 1; seed <= 150 && !testing::Test::HasFatalFailure(); ++seed) LiveThrough(seed);
}

}  // namespace
}  // namespace flotilla::partition
