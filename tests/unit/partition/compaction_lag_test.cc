// The minimum and the maximum compaction lag.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <string>
#include <utility>
#include <vector>

#include "storage/base/random.h"
#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::keys_scene {
namespace {

using testing::ElementsAre;

constexpr int64_t kLagMs = 10'000;

PartitionCluster::Options Lagging() {
  PartitionCluster::Options options = Compacting();
  options.config.compaction_lag_ms_min = kLagMs;
  options.partition.cut_retry_ticks = 10;
  return options;
}

// Leaves a compaction that covers the records so far, and waits for the lag.
void BeginCompaction(Scene& scene) {
  scene.cluster.Ticks(kSecond);
  ASSERT_TRUE(scene.cluster.partition(scene.leader()).status().compacting);
}

TEST(CompactionLagTest, ARecordStaysUntilItsSuccessorIsOlderThanTheLag) {
  Scene scene(1, Lagging());
  scene.Put("a", "1");
  scene.Put("a", "2");
  BeginCompaction(scene);
  scene.cluster.Ticks(7 * kSecond);
  scene.Put("a", "3");
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1", "1:a=2", "2:a=3"));
  scene.cluster.Ticks(5 * kSecond);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("1:a=2", "2:a=3"));
  EXPECT_EQ(scene.Lookup("a"), "2:a=3");
  scene.Compact();
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("2:a=3"));
}

TEST(CompactionLagTest, AReplicaFromASnapshotDoesNotTakeAKeptRecordForTheNewest) {
  PartitionCluster::Options options = Lagging();
  options.keep_entries_for_followers = 0;
  Scene scene(3, options);
  ASSERT_EQ(scene.leader(), 1U);
  scene.cluster.Kill(3);
  scene.Put("a", "1");
  BeginCompaction(scene);
  scene.cluster.Ticks(7 * kSecond);
  scene.Put("a", "2");
  scene.cluster.Ticks(5 * kSecond);
  scene.cluster.Boot(3);
  scene.HandOverTo(3);
  ASSERT_GT(scene.cluster.host(1).Counters(kGroup)->snapshot_sends, 0U);
  ASSERT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1", "1:a=2"));
  EXPECT_EQ(scene.Lookup("a"), "1:a=2");
}

TEST(CompactionLagTest, KeysThatAreAlwaysRewrittenAreCompactedInTurnsWhenMemoryIsShort) {
  PartitionCluster::Options options = Lagging();
  options.partition.lagging_keys_bytes_max = 200;  // two keys
  Scene scene(1, options);
  constexpr int kRounds = 400;
  for (int round = 0; round < kRounds; ++round) {
    for (const char* key : {"a", "b", "c", "d"}) scene.Put(key, std::to_string(round));
    scene.cluster.Ticks(kSecond);
  }
  EXPECT_THAT(scene.ReadFrom(0), testing::Not(testing::Contains(testing::EndsWith("=100"))));
}

TEST(CompactionLagTest, TheMaximumLagStartsACompactionThatNothingElseWould) {
  PartitionCluster::Options options = Compacting(PartitionOptions());
  Scene scene(1, options);
  scene.Put("a", "1");
  scene.Compact();
  scene.Put("a", "2");
  scene.cluster.Ticks(30 * kSecond);
  ASSERT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1", "1:a=2"));
  options.config.compaction_lag_ms_max = 40'000;
  scene.cluster.Configure(options.config);
  scene.cluster.Ticks(5 * kSecond);
  ASSERT_THAT(scene.ReadFrom(0), ElementsAre("0:a=1", "1:a=2"));
  scene.cluster.Ticks(7 * kSecond);
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("1:a=2"));
}

// Random writes, crashes and changes of the leader, against a list of all records.
class LaggingHistory {
 public:
  explicit LaggingHistory(uint64_t seed) : random_(seed), scene_(3, DrawOptions()) {}

  void Step() {
    scene_.Begin(random_.Below(40));
    switch (random_.Below(8)) {
      case 0: return down_ != 0 ? scene_.cluster.Boot(std::exchange(down_, 0)) : scene_.cluster.Kill(down_ = 1 + random_.Below(3));
      case 1: return scene_.cluster.Ticks(random_.Below(3 * kSecond));
      case 2: return Check();
      default: return Write();
    }
  }

  void End() {
    if (down_ != 0) scene_.cluster.Boot(down_);
    for (uint64_t to = 1; to <= 3; ++to) {
      scene_.cluster.Ticks(kSecond);
      scene_.HandOverTo(to);
      Check();
    }
    scene_.Compact();
    Check();
    EXPECT_LE(scene_.ReadFrom(0).size(), kKeys);
  }

 private:
  static constexpr uint64_t kKeys = 8;
  static constexpr int64_t kShortLagMs = 3000;

  PartitionCluster::Options DrawOptions() {
    PartitionCluster::Options options = Lagging();
    options.config.compaction_lag_ms_min = kShortLagMs;
    options.config.tombstone_retention_ms = 1000;
    options.partition.compaction_step_records = 1 + random_.Below(6);
    options.partition.offset_map_offsets_max = 4 + random_.Below(60);
    options.partition.lagging_keys_bytes_max = random_.Below(1000);
    options.partition.checkpoint_entries = random_.OneIn(2) ? 3 : 1000;
    options.partition.segment_bytes = 1 + random_.Below(2000);
    options.keep_entries_for_followers = random_.OneIn(2) ? 0 : 1000;
    return options;
  }

  void Write() {
    const std::string key = "k" + std::to_string(random_.Below(kKeys));
    const int64_t now_ms = scene_.cluster.clock.wall_ms;
    if (const auto old = values_.extract(key)) replaced_at_ms_[old.mapped()] = now_ms;
    if (random_.OneIn(4)) scene_.Delete(key);
    else values_[key] = std::to_string(scene_.Put(key, "v")) + ":" + key + "=v";
  }

  void Check() {
    scene_.leader();
    scene_.cluster.Ticks(10);  // a follower that was away responds only after some ticks
    const std::vector<std::string> log = scene_.ReadFrom(0);
    for (const auto& [record, time_ms] : replaced_at_ms_) {
      if (scene_.cluster.clock.wall_ms - time_ms >= kShortLagMs) continue;
      EXPECT_THAT(log, testing::Contains(record));
    }
    std::map<std::string, std::string> replayed;
    for (const std::string& record : log) {
      const std::string key = record.substr(record.find(':') + 1, 2);
      if (record.ends_with("=v")) replayed[key] = record;
      else replayed.erase(key);
    }
    EXPECT_EQ(replayed, values_);
    std::vector<std::string> newest;
    newest.reserve(values_.size());
    for (const auto& [key, record] : values_) newest.push_back(record);
    EXPECT_EQ(scene_.Scan(""), newest);
  }

  Random random_;
  Scene scene_;
  std::map<std::string, std::string> values_;      // the newest record of each key
  std::map<std::string, int64_t> replaced_at_ms_;  // by record
  uint64_t down_ = 0;
};

TEST(CompactionLagTest, NoRecordIsRemovedEarlyAndReadsByKeyStayCurrentWhateverHappens) {
  for (uint64_t seed = 1; seed <= 20 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    LaggingHistory history(seed);
    for (int step = 0; step < 150 && !HasFailure(); ++step) history.Step();
    history.End();
  }
}

}  // namespace
}  // namespace flotilla::partition::keys_scene
