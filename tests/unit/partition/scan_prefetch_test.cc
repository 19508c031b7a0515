// Scans of keys that are scattered over the log: what they return, how much they read, and how much memory they take.
#include "server/partition/keys/scan_prefetch.h"

#include <gtest/gtest.h>

#include <algorithm>
#include <map>
#include <string>
#include <vector>

#include "tests/unit/partition/keys_scene.h"

namespace flotilla::partition::keys_scene {
namespace {

class ScanPrefetchTest : public testing::Test {
 protected:
  static constexpr size_t kKeys = 12'000;
  static constexpr size_t kBatchRecords = 400;
  static constexpr size_t kScattered = 7919;  // a prime: the step from one written key to the next
  static constexpr size_t kInOrder = 1;

  // One scan, a page at a time.
  struct Cursor {
    ScanPrefetchPool& pool;
    KeyScan page = {.prefix = "1", .count = 100};
    std::vector<std::string> records = {};
    std::shared_ptr<ScanPrefetch> buffer = {};
    size_t buffer_bytes_max = 0;
  };

  static PartitionOptions CompactingBySizeOnly() {
    PartitionOptions options;
    options.compaction_pause_ms = 2 * kStartMillis;
    return options;
  }
  static std::string KeyOf(size_t number) { return std::to_string(100'000 + number); }

  void WriteKeys(size_t step) {
    for (size_t first = 0; first < kKeys; first += kBatchRecords) {
      std::vector<TestRecord> batch;
      for (size_t i = first; i < first + kBatchRecords; ++i) {
        const std::string key = KeyOf(i * step % kKeys);
        const std::string value(30 + i % 20, 'v');
        batch.push_back({.key = key, .value = value});
        Expect(i, key, value);
      }
      ++scene_.cluster.clock.wall_ms;
      scene_.Append(EncodeSet(batch));
    }
    scene_.cluster.Ticks(kSecond);  // the index rows are written
  }
  void Compact() {
    scene_.Put("filler", std::string(600 * limits::kKiB, 'x'));
    scene_.Compact();
  }
  void Expect(uint64_t offset, const std::string& key, const std::string& value) {
    expected_[key] = std::to_string(offset) + ":" + key + "=" + value;
  }
  std::vector<std::string> Expected() const {
    std::vector<std::string> records;
    records.reserve(expected_.size());
    for (const auto& [key, text] : expected_) records.push_back(text);
    return records;
  }

  KeyAnswer Read(const KeyScan& page) {
    scene_.cluster.partition(1).Scan(page, ++token_, sink_);
    scene_.cluster.Settle();
    KeyAnswer answer = std::move(sink_.answers.extract(token_).mapped());
    CHECK(answer.status.ok()) << answer.status;
    return answer;
  }
  // False: that was the last page.
  bool NextPage(Cursor& cursor) {
    KeyScan page = cursor.page;
    page.prefetch = cursor.buffer = cursor.pool.Acquire(kGroup, page, 0);
    const KeyAnswer answer = Read(page);
    for (const auto& record : answer.records) cursor.records.push_back(Scene::TextOfRecord(*record));
    cursor.buffer_bytes_max = std::max(cursor.buffer_bytes_max, cursor.buffer->bytes());
    cursor.pool.Release(answer.prefetch.get(), answer.upto, 0);
    cursor.page.after = answer.upto;
    return answer.upto.has_value();
  }
  Cursor ScanAll(ScanPrefetchPool& pool) {
    Cursor cursor{.pool = pool};
    while (NextPage(cursor)) {
    }
    return cursor;
  }
  void ExpectFewReads() {
    ScanPrefetchPool no_memory(0);
    const Cursor plain = ScanAll(no_memory);
    const Cursor prefetched = ScanAll(pool_);
    EXPECT_EQ(plain.records, Expected());
    EXPECT_EQ(prefetched.records, Expected());
    EXPECT_LT(prefetched.buffer->read_bytes(), plain.buffer->read_bytes() / 10);
    EXPECT_EQ(pool_.bytes(), 0U);
  }

  Keys sink_;
  Scene scene_{1, Compacting(CompactingBySizeOnly())};
  ScanPrefetchPool pool_;
  std::map<std::string, std::string> expected_;
  uint64_t token_ = 0;
};

TEST_F(ScanPrefetchTest, ScatteredKeysCostATenthOfTheReadsBeforeAndAfterCompaction) {
  WriteKeys(kScattered);
  ASSERT_EQ(scene_.cluster.partition(1).status().compaction_point, Offset{});
  ExpectFewReads();
  Compact();
  ExpectFewReads();
}

TEST_F(ScanPrefetchTest, KeysThatWereWrittenInOrderTakeNoMemory) {
  WriteKeys(kInOrder);
  const Cursor cursor = ScanAll(pool_);
  EXPECT_EQ(cursor.records, Expected());
  EXPECT_EQ(cursor.buffer_bytes_max, 0U);
}

TEST_F(ScanPrefetchTest, PagesAreTheSameAsWithoutABuffer) {
  WriteKeys(kScattered);
  KeyScan page{.prefix = "100", .count = 100, .bytes_max = 2000};
  bool prefetched = false;
  do {
    KeyScan buffered = page;
    buffered.prefetch = pool_.Acquire(kGroup, page, 0);
    const KeyAnswer plain = Read(page);
    const KeyAnswer answer = Read(buffered);
    ASSERT_EQ(answer.upto, plain.upto);
    ASSERT_EQ(answer.records.size(), plain.records.size());
    for (size_t i = 0; i < plain.records.size(); ++i) {
      EXPECT_EQ(answer.records[i]->record, plain.records[i]->record);
      EXPECT_EQ(answer.records[i]->offset, plain.records[i]->offset);
      EXPECT_EQ(answer.records[i]->append_timestamp_ms, plain.records[i]->append_timestamp_ms);
    }
    pool_.Release(answer.prefetch.get(), answer.upto, 0);
    page.after = answer.upto;
    prefetched = prefetched || answer.prefetch->bytes() != 0;
  } while (page.after);
  EXPECT_TRUE(prefetched);
}

TEST_F(ScanPrefetchTest, APageSeesWritesThatCameAfterItsRecordsWerePrefetched) {
  WriteKeys(kScattered);
  Cursor cursor{.pool = pool_};
  for (int page = 0; page < 3; ++page) NextPage(cursor);
  ASSERT_TRUE(cursor.buffer->Find(KeyOf(350), Offset{std::stoull(expected_.at(KeyOf(350)))}).has_value());
  Expect(scene_.Put(KeyOf(350), "changed"), KeyOf(350), "changed");
  Expect(scene_.Put(KeyOf(351) + "a", "added"), KeyOf(351) + "a", "added");
  scene_.Delete(KeyOf(352));
  expected_.erase(KeyOf(352));
  Compact();
  while (NextPage(cursor)) {
  }
  EXPECT_EQ(cursor.records, Expected());
}

TEST_F(ScanPrefetchTest, ConcurrentScansShareTheBudget) {
  constexpr size_t kBudget = 200 * limits::kKiB;
  WriteKeys(kScattered);
  ScanPrefetchPool pool(kBudget);
  Cursor first{.pool = pool};
  Cursor second{.pool = pool};
  for (int page = 0; page < 30; ++page) NextPage(first);
  EXPECT_GT(first.buffer_bytes_max, kBudget * 3 / 4);
  while (NextPage(first)) {
    NextPage(second);
    ASSERT_LE(first.buffer->bytes() + second.buffer->bytes(), kBudget);
  }
  EXPECT_GT(second.buffer_bytes_max, kBudget / 3);
  EXPECT_EQ(first.records, Expected());
}

TEST_F(ScanPrefetchTest, AnAbandonedScanYieldsHalfOfTheBudgetAtOnce) {
  constexpr size_t kBudget = 200 * limits::kKiB;
  WriteKeys(kScattered);
  ScanPrefetchPool pool(kBudget);
  Cursor abandoned{.pool = pool};
  for (int page = 0; page < 30; ++page) NextPage(abandoned);
  Cursor next{.pool = pool, .page = {.prefix = "10", .count = 100}};
  for (int page = 0; page < 30; ++page) NextPage(next);
  EXPECT_LE(abandoned.buffer->bytes(), kBudget / 2);
  EXPECT_GT(next.buffer_bytes_max, kBudget / 3);
}

TEST_F(ScanPrefetchTest, TheBufferOfAnAbandonedScanExpires) {
  WriteKeys(kScattered);
  Cursor cursor{.pool = pool_};
  for (int page = 0; page < 3; ++page) NextPage(cursor);
  cursor.buffer.reset();
  pool_.Expire(ScanPrefetchPool::kIdleTicksMax - 1);
  EXPECT_GT(pool_.bytes(), 0U);
  pool_.Expire(ScanPrefetchPool::kIdleTicksMax);
  EXPECT_EQ(pool_.bytes(), 0U);
}

TEST_F(ScanPrefetchTest, APageThatFailsGivesItsShareOfTheBudgetBackAtOnce) {
  WriteKeys(kScattered);
  Cursor cursor{.pool = pool_};
  for (int page = 0; page < 3; ++page) NextPage(cursor);
  cursor.buffer.reset();
  std::shared_ptr<ScanPrefetch> failing = pool_.Acquire(kGroup, cursor.page, 0);
  pool_.Expire(1);
  ASSERT_EQ(pool_.bytes(), ScanPrefetchPool::kBytesMax);
  failing.reset();
  pool_.Expire(1);
  EXPECT_EQ(pool_.bytes(), 0U);
}

TEST(ScanPrefetchBufferTest, KeepsNoMoreOfTheRequestsKeyThanAStoredKeyCanHave) {
  ScanPrefetch buffer;
  buffer.SetBytesMax(limits::kMiB);
  RecordFinder entry(std::vector{CompactedRun{.records = Bytes(std::string(limits::kMiB, 'x'))}});
  buffer.Fill(entry);
  buffer.EndPage(100, 1000);
  buffer.BeginPage({.after = std::string(4 * limits::kMiB, 'k'), .count = 100});
  EXPECT_EQ(buffer.NextRange().value().after.value().size(), limits::kKeyBytesMax);
}

TEST_F(ScanPrefetchTest, ANewTermEmptiesTheBuffer) {
  WriteKeys(kScattered);
  Cursor cursor{.pool = pool_};
  for (int page = 0; page < 3; ++page) NextPage(cursor);
  ASSERT_GT(cursor.buffer->bytes(), 0U);
  cursor.buffer->SetTerm(Term{99});
  EXPECT_EQ(cursor.buffer->bytes(), 0U);
}

TEST(ScanPrefetchPoolTest, ABufferServesOnePageAtATime) {
  ScanPrefetchPool pool;
  const auto buffer = pool.Acquire(kGroup, {.prefix = "a"}, 0);
  pool.Release(buffer.get(), "am", 0);
  EXPECT_NE(pool.Acquire(kGroup, {.prefix = "a", .after = "az"}, 0), buffer);
  EXPECT_NE(pool.Acquire(GroupId{kGroup.value() + 1}, {.prefix = "a", .after = "am"}, 0), buffer);
  EXPECT_EQ(pool.Acquire(kGroup, {.prefix = "a", .after = "af"}, 0), buffer);
  EXPECT_NE(pool.Acquire(kGroup, {.prefix = "a", .after = "af"}, 0), buffer);
}

TEST(ScanPrefetchPoolTest, AFullPoolEvictsOnlyIdleBuffers) {
  ScanPrefetchPool pool;
  const auto oldest = pool.Acquire(kGroup, {.prefix = "a"}, 0);
  for (size_t i = 1; i < ScanPrefetchPool::kBuffersMax; ++i) pool.Acquire(kGroup, {.prefix = "a"}, 1);
  EXPECT_EQ(pool.Acquire(kGroup, {.prefix = "b"}, 2), nullptr);
  pool.Release(oldest.get(), "am", 2);
  EXPECT_NE(pool.Acquire(kGroup, {.prefix = "b"}, 3), nullptr);
  EXPECT_EQ(oldest.use_count(), 1);
}

}  // namespace
}  // namespace flotilla::partition::keys_scene
