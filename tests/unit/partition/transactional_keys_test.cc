// Transactions in compacted partitions: the key index, reads by key, and compaction.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "storage/base/random.h"
#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::keys_scene {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

constexpr TransactionId kTransactionA{21};
constexpr TransactionId kTransactionB{22};

PartitionCluster::Options Transactional(const PartitionOptions& partition = CompactingOften()) {
  PartitionCluster::Options options = Compacting(partition);
  options.config.transactions = true;
  options.keep_entries_for_followers = 0;
  return options;
}

class TransactionalScene : public Scene {
 public:
  explicit TransactionalScene(uint64_t nodes, const PartitionCluster::Options& options = Transactional()) : Scene(nodes, options) {}

  void Send(TransactionId id, const std::vector<TestRecord>& records) {
    const PreparedBatch batch = CompressBatch(Prepared(EncodeSet(records)), cluster.config().compression);
    const uint64_t at = serving();
    const std::string outcome = Answered(at, cluster.Produce(at, ProduceCall{.batch = batch, .transaction = id}));
    CHECK(outcome.starts_with("OK")) << outcome;
  }
  void End(TransactionId id, TransactionOutcome outcome) {
    const uint64_t at = serving();
    CHECK(cluster.partition(at).WriteMarkers({TransactionMarker{id, outcome}}, raft::kNever, ++call_, cluster.node(at).sinks).ok());
    const std::string written = Answered(at, call_);
    CHECK(written.starts_with("OK")) << written;
  }
  void Commit(TransactionId id) { End(id, TransactionOutcome::kCommitted); }
  void Abort(TransactionId id) { End(id, TransactionOutcome::kAborted); }

  uint64_t StartLookup(KeyLookup call) {
    cluster.partition(leader()).Lookup(std::move(call), ++call_, keys);
    cluster.Settle();
    return call_;
  }
  // "waiting", "none", "3:k=v", or the error.
  std::string Found(uint64_t token) {
    const auto answer = keys.answers.find(token);
    if (answer == keys.answers.end()) return "waiting";
    if (!answer->second.status.ok()) return answer->second.status.ToString();
    return answer->second.records.front() ? TextOfRecord(*answer->second.records.front()) : "none";
  }
  std::string StaleLookup(const std::string& key) { return Found(Await(StartLookup({.keys = {key}, .stale_ok = true}))); }
  std::vector<std::string> StaleScan() {
    cluster.partition(leader()).Scan({.prefix = "", .count = 10'000, .stale_ok = true}, ++call_, keys);
    const KeyAnswer& answer = keys.answers.at(Await(call_));
    CHECK(answer.status.ok()) << answer.status;
    std::vector<std::string> records;
    records.reserve(answer.records.size());
    for (const auto& record : answer.records) records.push_back(TextOfRecord(*record));
    return records;
  }

  // The records from the log start offset to the last stable offset, as a read-committed consumer gets them.
  std::vector<std::string> ReadCommitted() {
    std::vector<std::string> records;
    for (Offset next = leading().log_start(); next < leading().last_stable_offset();) {
      const FetchResult result = Fetch(next.value());
      CHECK(result.status.ok()) << result.status;
      for (FetchedBatch batch : result.batches) {
        CHECK(DecompressBatch(&batch).ok());
        Offset offset = batch.base_offset;
        for (RecordWalk walk(batch.records.view()); walk.Next(); ++offset) {
          if (offset >= next) records.push_back(std::to_string(offset.value()) + ":" + TextOf(walk.record()));
        }
      }
      CHECK_GT(result.next_offset, next);
      next = result.next_offset;
    }
    return records;
  }

  void CompactStableRecords() {
    for (int tries = 0; leading().status().compaction_point < leading().last_stable_offset() || leading().status().compacting; ++tries) {
      CHECK_LT(tries, 1000) << "compaction does not reach the last stable offset";
      cluster.Ticks(5);
    }
  }

  Partition& leading() { return cluster.partition(leader()); }
  const KeyIndex& IndexOf(uint64_t node) { return static_cast<PartitionMachine&>(cluster.partition(node).machine()).keys(); }

 private:
  // Unlike leader(), leaves work in flight.
  uint64_t serving() { return cluster.Leader() != 0 ? cluster.Leader() : leader(); }
  uint64_t Await(uint64_t token) {
    cluster.Settle();
    for (int ticks = 0; ticks < 100 && !keys.answers.contains(token); ++ticks) cluster.Ticks(1);
    return token;
  }

  uint64_t call_ = 1'000'000;  // above the tokens of Scene and PartitionCluster
};

// --- Reads by key

TEST(TransactionalKeysTest, ALookupWaitsOnlyForTransactionsThatWereOpenAtItsArrival) {
  TransactionalScene scene(1);
  scene.Put("k", "old");
  scene.Send(kTransactionA, {{.key = "k", .value = "new"}});
  const uint64_t lookup = scene.StartLookup({.keys = {"k"}});
  scene.Send(kTransactionB, {{.key = "k", .value = "open"}});
  scene.cluster.Ticks(5 * kSecond);
  EXPECT_EQ(scene.Found(lookup), "waiting");
  EXPECT_EQ(scene.StaleLookup("k"), "0:k=old");
  scene.Commit(kTransactionA);
  EXPECT_EQ(scene.Found(lookup), "1:k=new");
}

TEST(TransactionalKeysTest, ALookupNamesTheOpenTransactionAtItsDeadline) {
  TransactionalScene scene(1);
  scene.Send(kTransactionA, {{.key = "k", .value = "open"}});
  const uint64_t lookup = scene.StartLookup({.keys = {"k"}, .deadline = scene.cluster.now(1) + kSecond});
  scene.cluster.Ticks(kSecond);
  EXPECT_EQ(scene.keys.answers.at(lookup).status.reason(), Reason::kNotCaughtUp);
  EXPECT_THAT(scene.Found(lookup), HasSubstr("transaction 21 is open from offset 0"));
}

TEST(TransactionalKeysTest, TheHighestOffsetWinsWhateverTheOrderOfCommits) {
  TransactionalScene scene(1);
  scene.Send(kTransactionA, {{.key = "k", .value = "a"}});
  scene.Send(kTransactionB, {{.key = "k", .value = "b"}});
  scene.Commit(kTransactionB);
  EXPECT_EQ(scene.StaleLookup("k"), "none");
  scene.Commit(kTransactionA);
  EXPECT_EQ(scene.Lookup("k"), "1:k=b");
}

// --- Compaction

TEST(TransactionalKeysTest, AnAbortedTombstoneDeletesNothing) {
  TransactionalScene scene(1);
  scene.Send(kTransactionA, {{.key = "k", .value = "1"}});
  scene.Commit(kTransactionA);
  scene.Send(kTransactionB, {{.key = "k"}, {.key = "other", .value = "aborted"}});
  scene.CompactStableRecords();
  scene.Abort(kTransactionB);
  scene.Compact();
  EXPECT_EQ(scene.Lookup("k"), "0:k=1");
  EXPECT_EQ(scene.Lookup("other"), "none");
  EXPECT_THAT(scene.ReadFrom(0), ElementsAre("0:k=1"));
  EXPECT_TRUE(scene.leading().transactions().AbortedIn(Offset{0}, Offset{100}).empty());
}

TEST(TransactionalKeysTest, ARecordBehindAnOpenTransactionReplacesNothingYet) {
  TransactionalScene scene(1);
  scene.Put("k", "old");
  scene.Send(kTransactionA, {{.key = "other", .value = "open"}});
  scene.Put("k", "new");
  scene.CompactStableRecords();
  EXPECT_THAT(scene.ReadCommitted(), ElementsAre("0:k=old"));
  scene.Abort(kTransactionA);
  scene.Compact();
  EXPECT_THAT(scene.ReadCommitted(), ElementsAre("2:k=new"));
}

TEST(TransactionalKeysTest, ANewReplicaIndexesByOffsetAndMissesNoAbort) {
  TransactionalScene scene(3);
  scene.cluster.Kill(3);
  scene.Put("k", "old");
  scene.Send(kTransactionB, {{.key = "hidden", .value = "compacted away"}});
  scene.Abort(kTransactionB);
  scene.Send(kTransactionA, {{.key = "k", .value = "new"}});
  scene.Send(kTransactionB, {{.key = "hidden", .value = "still in the log"}});
  scene.CompactStableRecords();  // copies k=old behind k=new
  scene.cluster.disks.refused = {Need::kMaintenance};
  scene.cluster.Ticks(kSecond);
  scene.cluster.Boot(3);
  scene.cluster.Ticks(3 * kSecond);
  scene.cluster.disks.refused = {};
  scene.Commit(kTransactionA);
  scene.Abort(kTransactionB);
  scene.cluster.disks.refused = {Need::kMaintenance};
  scene.HandOverTo(3);
  ASSERT_EQ(scene.leader(), 3U);
  EXPECT_THAT(scene.Scan(""), ElementsAre("2:k=new"));
  EXPECT_THAT(scene.ReadCommitted(), ElementsAre("0:k=old", "2:k=new"));
}

TEST(TransactionalKeysTest, AChangelogThatAlwaysHasAnOpenTransactionStaysSmall) {
  const std::string value(10'000, 'x');
  TransactionalScene scene(1, Transactional({.compaction_bytes = 100'000}));
  for (uint64_t i = 1; i <= 500; ++i) {
    scene.Send(TransactionId{i}, {{.key = "k" + std::to_string(i % 5), .value = value}});
    if (i > 1) scene.End(TransactionId{i - 1}, i % 7 == 0 ? TransactionOutcome::kAborted : TransactionOutcome::kCommitted);
    scene.cluster.Ticks(2);
    ASSERT_LT(LogBytes(scene), 50 * value.size()) << "after transaction " << i;
  }
  EXPECT_EQ(scene.StaleScan().size(), 5U);
}

TEST(TransactionalKeysTest, ALongTransactionDoesNotCauseRepeatedCompactions) {
  TransactionalScene scene(1);
  scene.Put("k", "1");
  scene.Send(kTransactionA, {{.key = "other", .value = "open"}});
  scene.CompactStableRecords();
  for (int i = 0; i < 20; ++i) {
    scene.Delete("k");
    scene.cluster.Ticks(kSecond);
  }
  EXPECT_EQ(scene.leading().compactor()->counters().compactions, 1U);
}

TEST(TransactionalKeysTest, RetentionOfACompactedTopicStopsAtAnOpenTransaction) {
  PartitionCluster::Options options = Transactional();
  options.config.retention_ms = 5000;
  TransactionalScene scene(1, options);
  scene.Put("expired", std::string(50'000, 'x'));
  scene.Send(kTransactionA, {{.key = "k", .value = "1"}});
  scene.cluster.Ticks(30 * kSecond);
  EXPECT_EQ(scene.leading().log_start(), Offset{1});
  scene.Commit(kTransactionA);
  EXPECT_THAT(scene.Scan(""), ElementsAre("1:k=1"));
  scene.cluster.Ticks(30 * kSecond);
  EXPECT_THAT(scene.Scan(""), ElementsAre());
  EXPECT_LT(LogBytes(scene), 5000U);
}

TEST(TransactionalKeysTest, CompactionCanBeTurnedOnWhileATransactionIsOpen) {
  PartitionCluster::Options options = Transactional();
  options.config.keeps_keys = false;
  TransactionalScene scene(1, options);
  scene.Put("k", "1");
  scene.Put("k", "2");
  scene.Send(kTransactionA, {{.key = "k", .value = "aborted"}});
  scene.Abort(kTransactionA);
  scene.Send(kTransactionB, {{.key = "k", .value = "3"}});
  scene.ChangeCleanup();
  scene.CompactStableRecords();
  EXPECT_THAT(scene.ReadCommitted(), ElementsAre("1:k=2"));
  EXPECT_EQ(scene.StaleLookup("k"), "1:k=2");
  scene.Commit(kTransactionB);
  scene.Compact();
  EXPECT_THAT(scene.ReadCommitted(), ElementsAre("3:k=3"));
}

// --- The index

TEST(TransactionalKeysTest, AnIndexThatHasMissedATombstoneIsRebuilt) {
  TransactionalScene scene(3);
  scene.Send(kTransactionA, {{.key = "deleted", .value = "1"}, {.key = "k", .value = "1"}});
  scene.Commit(kTransactionA);
  scene.cluster.Ticks(kSecond);
  scene.cluster.node(3).hold_readers = true;
  scene.Put("k", "2");  // the read that is held ends here
  scene.cluster.Ticks(kSecond);
  scene.Delete("deleted");
  scene.cluster.Ticks(30 * kSecond);
  ASSERT_THAT(scene.ReadCommitted(), ElementsAre("2:k=2"));
  scene.cluster.node(3).hold_readers = false;
  scene.HandOverTo(3);
  ASSERT_EQ(scene.leader(), 3U);
  EXPECT_THAT(scene.Scan(""), ElementsAre("2:k=2"));
}

TEST(TransactionalKeysTest, AnIdlePartitionStoresTheKeysOfALargeTransactionAndResumesAfterARestart) {
  constexpr uint64_t kKeys = 3000;
  TransactionalScene scene(1, Transactional({.checkpoint_entries = 1}));
  scene.Put("first", "v");
  scene.Compact();  // the next compaction is minutes away
  std::vector<TestRecord> records(kKeys);
  for (uint64_t i = 0; i < kKeys; ++i) records[i] = {.key = "k" + std::to_string(i), .value = "v"};
  const auto keys_in_memory = [&scene] { return scene.IndexOf(1).From("", std::nullopt, kKeys).size(); };
  scene.Send(kTransactionA, records);
  scene.cluster.Ticks(2 * kSecond);
  EXPECT_EQ(keys_in_memory(), 0U);
  scene.Commit(kTransactionA);
  const LogIndex applied = scene.leading().status().applied;
  scene.cluster.Ticks(2 * kSecond);
  ASSERT_EQ(scene.leading().status().applied, applied);
  EXPECT_EQ(keys_in_memory(), 0U);
  scene.cluster.Restart(1);
  EXPECT_EQ(scene.Lookup("k2999"), "3000:k2999=v");
  EXPECT_EQ(keys_in_memory(), 0U) << "nothing was read again";
}

// --- Against a model

// The whole log, which is never compacted.
class LogModel {
 public:
  using Table = std::map<std::string, std::string>;  // key -> "offset:k=v"

  void Append(TransactionId id, const std::vector<TestRecord>& records) {
    for (const TestRecord& record : records) {
      const std::string text = std::to_string(log_.size()) + ":" + *record.key + (record.value ? "=" + *record.value : "");
      log_.push_back({.text = text, .open_in = id});
    }
  }
  void End(TransactionId id, TransactionOutcome outcome) {
    for (Record& record : log_) {
      if (record.open_in != id) continue;
      record.open_in = {};
      record.aborted = outcome == TransactionOutcome::kAborted;
    }
  }
  void Trim(uint64_t start) { start_ = start; }

  uint64_t start() const { return start_; }
  uint64_t last_stable_offset() const {
    const auto open = std::ranges::find_if(log_, [](const Record& record) { return record.open_in != TransactionId{}; });
    return static_cast<uint64_t>(open - log_.begin());
  }
  std::vector<std::string> Committed() const {
    std::vector<std::string> records;
    for (uint64_t offset = start_, end = last_stable_offset(); offset < end; ++offset) {
      if (!log_[offset].aborted) records.push_back(log_[offset].text);
    }
    return records;
  }

  static Table TableOf(const std::vector<std::string>& records) {
    Table table;
    for (const std::string& record : records) {
      const std::string key = record.substr(0, record.find('=')).substr(record.find(':') + 1);
      table.erase(key);
      if (record.contains('=')) table.emplace(key, record);
    }
    return table;
  }

 private:
  struct Record {
    std::string text;
    TransactionId open_in;
    bool aborted = false;
  };

  std::vector<Record> log_;
  uint64_t start_ = 0;
};

// Overlapping transactions, plain writes, trims, crashes, slow readers and changes of the cleanup policy, in random order.
class TransactionalWorkload {
 public:
  explicit TransactionalWorkload(uint64_t seed) : random_(seed), scene_(3, DrawOptions()), plain_steps_(random_.Below(40)) {}

  void Step() {
    plain_steps_ -= std::min<uint64_t>(plain_steps_, 1);
    scene_.cluster.clock.wall_ms += 100;
    scene_.Begin(random_.Below(40));
    switch (random_.Below(20)) {
      case 0: return random_.OneIn(3) ? scene_.ChangeCleanup() : Trim();
      case 1:
      case 2: return scene_.cluster.Ticks(random_.Below(40));
      case 3: return CrashOrBoot();
      case 4: return StallFollower();
      case 5:
      case 6: return Check();
      case 7:
      case 8:
      case 9:
      case 10:
      case 11: return EndTransaction(DrawTransaction());
      default: return Write(plain_steps_ != 0 || random_.OneIn(4) ? TransactionId{} : DrawTransaction());
    }
  }

  void Finish() {
    if (down_ != 0) scene_.cluster.Boot(down_);
    if (!scene_.cluster.config().keeps_keys) scene_.ChangeCleanup();
    for (uint64_t to = 1; to <= 3; ++to) {
      scene_.cluster.Ticks(3 * kSecond);
      scene_.HandOverTo(to);
      ASSERT_EQ(scene_.leader(), to);
      Check();
      scene_.CompactStableRecords();
      Check();
      EndTransaction(TransactionId{to});
    }
    scene_.Compact();
    EXPECT_LE(scene_.ReadCommitted().size(), kKeys);
    EXPECT_EQ(LogModel::TableOf(scene_.Scan("")), LogModel::TableOf(model_.Committed()));
  }

 private:
  static constexpr uint64_t kKeys = 15;

  PartitionCluster::Options DrawOptions() {
    PartitionCluster::Options options = Transactional();
    options.config.keeps_keys = !random_.OneIn(3);
    options.config.compression = random_.OneIn(2) ? Codec::kLz4 : Codec::kNone;
    options.config.tombstone_retention_ms = 500;
    options.partition.compaction_step_records = 1 + random_.Below(6);
    options.partition.compacted_entry_bytes = 1 + random_.Below(400);
    options.partition.offset_map_offsets_max = 4 + random_.Below(60);
    options.partition.checkpoint_entries = random_.OneIn(2) ? 3 : 1000;
    options.partition.cut_retry_ticks = 10;
    if (!random_.OneIn(4)) options.partition.segment_bytes = 1 + random_.Below(2000);
    options.keep_entries_for_followers = random_.OneIn(2) ? 0 : 1000;
    return options;
  }

  // Ids are reused, as when a delayed batch reopens its transaction.
  TransactionId DrawTransaction() { return TransactionId{1 + random_.Below(3)}; }

  void Write(TransactionId id) {
    std::vector<TestRecord> records(1 + random_.Below(4));
    for (TestRecord& record : records) {
      record.key = "k" + std::to_string(random_.Below(kKeys));
      if (!random_.OneIn(4)) record.value = std::string(random_.Below(60), 'v');
    }
    scene_.Send(id, records);
    model_.Append(id, records);
  }

  void EndTransaction(TransactionId id) {
    const TransactionOutcome outcome = random_.OneIn(3) ? TransactionOutcome::kAborted : TransactionOutcome::kCommitted;
    scene_.End(id, outcome);
    model_.End(id, outcome);
  }

  void Trim() {
    model_.Trim(model_.start() + random_.Below((model_.last_stable_offset() - model_.start()) / 2 + 1));
    const uint64_t at = scene_.leader();
    scene_.cluster.Trim(at, model_.start());
    for (int ticks = 0; ticks < 100 && scene_.cluster.partition(at).log_start() < Offset{model_.start()}; ++ticks) scene_.cluster.Ticks(1);
  }

  void CrashOrBoot() {
    if (down_ != 0) return scene_.cluster.Boot(std::exchange(down_, 0));
    down_ = 1 + random_.Below(3);
    scene_.cluster.Kill(down_);
  }

  // The follower applies entries while its index stands still.
  void StallFollower() {
    if (down_ != 0) return;
    scene_.cluster.Ticks(kSecond);
    PartitionNode& follower = scene_.cluster.node(scene_.leader() % 3 + 1);
    follower.hold_readers = true;
    for (uint64_t writes = 2 + random_.Below(3); writes > 0; --writes) {
      Write(TransactionId{});
      EndTransaction(DrawTransaction());
      scene_.cluster.Ticks(random_.Below(30));
    }
    follower.hold_readers = false;
  }

  void Check() {
    scene_.leader();
    scene_.cluster.Ticks(10);  // a follower that was away responds only after some ticks
    const std::vector<std::string> committed = model_.Committed();
    const std::vector<std::string> read = scene_.ReadCommitted();
    EXPECT_EQ(scene_.leading().last_stable_offset(), Offset{model_.last_stable_offset()});
    for (const std::string& record : read) EXPECT_THAT(committed, testing::Contains(record));
    EXPECT_EQ(LogModel::TableOf(read), LogModel::TableOf(committed));
    if (!scene_.cluster.config().keeps_keys) return;
    EXPECT_EQ(LogModel::TableOf(scene_.StaleScan()), LogModel::TableOf(committed));
  }

  Random random_;
  TransactionalScene scene_;
  LogModel model_;
  uint64_t plain_steps_;  // left before the first transaction
  uint64_t down_ = 0;
};

TEST(TransactionalKeysTest, ReadsMatchAModelOfTheLogWhateverHappens) {
  for (uint64_t seed = 1; seed <= 50 && !HasFailure(); ++seed) {
    SCOPED_TRACE("seed " + std::to_string(seed));
    TransactionalWorkload workload(seed);
    for (int step = 0; step < 200 && !HasFailure(); ++step) workload.Step();
    workload.Finish();
  }
}

}  // namespace
}  // namespace flotilla::partition::keys_scene
