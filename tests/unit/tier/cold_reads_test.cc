// The cache of cold reads.
#include "server/tier/cold_reads.h"

#include <gmock/gmock.h>

#include <atomic>
#include <future>
#include <utility>

#include "raft/node/thread_executor.h"
#include "raft/node/thread_pool.h"
#include "server/tier/guarded_store.h"
#include "tests/support/manual_clock.h"
#include "tests/support/manual_executor.h"
#include "tests/unit/tier/uploaded_log.h"

namespace flotilla::tier {
namespace {

class ColdReadsTest : public testing::Test {
 protected:
  ColdReadsTest() {
    store_.LeaseUntil(MonotonicTime::max());
    log_.emplace(store_);
    for (int i = 0; i < 20; ++i) log_->Upload(50, Term{1}, 7);
    uploading_ = store_.counters();
    executor_.Start();
  }
  ~ColdReadsTest() override {
    downloaders_.Stop();
    executor_.Stop();
  }

  // Reads to the end, one batch at a time. The result counts the batches with the right content.
  std::future<size_t> StartReader(GroupId group, bool hides_aborted = false) {
    auto reader = std::make_shared<Reader>(Reader{.group = group, .hides_aborted = hides_aborted});
    std::future<size_t> batches = reader->done.get_future();
    executor_.Post([this, reader] { Continue(reader); });
    return batches;
  }
  uint64_t Requests() const { return store_.counters().reads - uploading_.reads; }
  uint64_t Downloaded() const { return store_.counters().read_bytes - uploading_.read_bytes; }

  const SystemClock clock_{};
  MemoryBucket bucket_;
  GuardedStore store_{bucket_, clock_};
  std::optional<UploadedLog> log_;
  StoreCounters uploading_;
  raft::ThreadExecutor executor_{"executor"};
  raft::ThreadPool downloaders_{"downloaders", kDownloadsMax};
  std::optional<ColdReads> reads_;
  std::atomic<size_t> peak_bytes_ = 0;

 private:
  struct Reader {
    GroupId group;
    bool hides_aborted = false;
    Offset offset = {};
    size_t batches = 0;
    std::promise<size_t> done = {};
  };

  void Continue(const std::shared_ptr<Reader>& reader) {
    const ColdRead read{.group = reader->group,
                        .objects = log_->objects,
                        .manifest = log_->manifest,
                        .offset = reader->offset,
                        .bytes_max = 1,
                        .hides_aborted = reader->hides_aborted};
    const auto entries = reads_->Read(read, [this, reader] { Continue(reader); });
    peak_bytes_ = std::max(peak_bytes_.load(), reads_->bytes());
    if (!entries) return;
    const storage::Entry& entry = (*entries)->front();
    reader->batches += entry.header.has_records() && entry.payload.view().back() == static_cast<char>(reader->offset.value()) ? 1 : 0;
    reader->offset = entry.header.end_offset();
    if (reader->offset == log_->manifest.local_start().offset) return reader->done.set_value(reader->batches);
    executor_.Post([this, reader] { Continue(reader); });
  }
};

TEST_F(ColdReadsTest, ReadersShareDownloadsWhichGrow) {
  reads_.emplace(100 * limits::kMiB, downloaders_, executor_, clock_);
  std::future<size_t> uncommitted = StartReader(GroupId{1});
  std::future<size_t> committed = StartReader(GroupId{1}, true);
  EXPECT_EQ(uncommitted.get(), 1000U);
  EXPECT_EQ(committed.get(), 999U);
  EXPECT_LT(Downloaded(), uploading_.written_bytes * 11 / 10);
  EXPECT_LT(Requests(), 100U);
}

TEST_F(ColdReadsTest, DownloadsKeepTheirSizeWhenFootersArriveLate) {
  raft::ManualExecutor queue;  // downloads run only while the reader waits for one
  ColdReads reads(100 * limits::kMiB, queue, queue, clock_);
  ColdRead read{.group = GroupId{1}, .objects = log_->objects, .manifest = log_->manifest, .offset = {}, .bytes_max = 1};
  while (read.offset < log_->manifest.local_start().offset) {
    if (const auto entries = reads.Read(read, nullptr)) {
      read.offset = (*entries)->front().header.end_offset();
    } else {
      ASSERT_TRUE(queue.RunOne());
    }
  }
  EXPECT_LT(Requests(), 60U);
}

TEST_F(ColdReadsTest, ManyReadersFinishWithinASmallCache) {
  constexpr size_t kCacheBytes = 1'000'000;
  reads_.emplace(kCacheBytes, downloaders_, executor_, clock_);
  std::vector<std::future<size_t>> readers;
  for (uint64_t group = 1; group <= 10; ++group) readers.push_back(StartReader(GroupId{group}));
  for (std::future<size_t>& reader : readers) {
    while (reader.wait_for(std::chrono::milliseconds(50)) != std::future_status::ready) executor_.Post([this] { reads_->Tick(); });
    EXPECT_EQ(reader.get(), 1000U);
  }
  EXPECT_LT(peak_bytes_, kCacheBytes * 11 / 10);
  EXPECT_LT(Downloaded(), 2 * readers.size() * uploading_.written_bytes);
}

TEST_F(ColdReadsTest, SmallBatchesStayWithinTheCache) {
  constexpr size_t kCacheBytes = 200'000;
  const Offset first = log_->manifest.local_start().offset;
  log_->batch_bytes = 1;
  log_->block_bytes = 4 * limits::kKiB;
  for (int i = 0; i < 10; ++i) log_->Upload(1000);
  raft::ManualExecutor queue;
  ColdReads reads(kCacheBytes, queue, queue, clock_);
  ColdRead read{.group = GroupId{1}, .objects = log_->objects, .manifest = log_->manifest, .offset = first, .bytes_max = 1};
  size_t peak_bytes = 0;
  while (read.offset < log_->manifest.local_start().offset) {
    if (const auto entries = reads.Read(read, nullptr)) {
      read.offset = (*entries)->front().header.end_offset();
    } else {
      ASSERT_TRUE(queue.RunOne());
    }
    peak_bytes = std::max(peak_bytes, reads.bytes());
  }
  EXPECT_GT(peak_bytes, kCacheBytes * 9 / 10);
  EXPECT_LE(peak_bytes, kCacheBytes);
}

TEST_F(ColdReadsTest, ADownloadReservesTheMemoryOfItsDecodedEntries) {
  constexpr size_t kBatches = 100;
  const Offset first = log_->manifest.local_start().offset;
  log_->block_bytes = limits::kMiB;
  log_->Upload(kBatches);
  raft::ManualExecutor queue;
  ColdReads reads(100 * limits::kMiB, queue, queue, clock_);
  const ColdRead read{.group = GroupId{1}, .objects = log_->objects, .manifest = log_->manifest, .offset = first, .bytes_max = 1};
  size_t footer_bytes = 0;
  size_t reserved_bytes = 0;
  while (!reads.Read(read, nullptr)) {
    footer_bytes = std::exchange(reserved_bytes, reads.bytes());
    queue.RunAll();
  }
  const size_t batch_bytes = storage::kEncodedHeaderBytes + storage::kBatchHeaderBytes + log_->batch_bytes;
  EXPECT_EQ(reserved_bytes - footer_bytes, kBatches * (batch_bytes + sizeof(storage::Entry)));
  EXPECT_EQ(reads.bytes(), reserved_bytes);
}

TEST_F(ColdReadsTest, WithoutALeaseNothingIsWrittenOrDeleted) {
  store_.LeaseUntil(clock_.Now());
  EXPECT_EQ(store_.Put("cluster/new", Bytes()).reason(), Reason::kStoreUnavailable);
  EXPECT_EQ(store_.Delete("cluster/marker").reason(), Reason::kStoreUnavailable);
  EXPECT_TRUE(store_.Get("cluster/marker", 10).ok());
}

// Consumers whose fetches return less than a batch. Time and downloads advance only between two fetches.
class SmallFetchesTest : public testing::Test {
 protected:
  static constexpr size_t kPartitions = 64;
  static constexpr size_t kBatches = 6;
  static constexpr size_t kBlockBytes = 64 * limits::kKiB;
  static constexpr uint32_t kFetchesPerBatch = 8;

  struct Consumer {
    std::deque<GroupId> partitions;  // in the order of its next fetch
    std::map<GroupId, Offset> offsets = {};
  };

  SmallFetchesTest() {
    store_.LeaseUntil(MonotonicTime::max());
    log_.emplace(store_);
    log_->batch_records = kFetchesPerBatch;
    log_->batch_bytes = kBlockBytes - 2 * limits::kKiB;  // the cache also holds the footer
    log_->Upload(kBatches);
    uploading_ = store_.counters();
  }

  static Consumer ConsumerOf(uint64_t first_group, size_t partitions) {
    Consumer consumer;
    for (size_t i = 0; i < partitions; ++i) consumer.partitions.emplace_back(first_group + i);
    return consumer;
  }

  // Asks for the first `asked` partitions, and takes one record. As in Kafka's clients, that partition is the last of the next fetch.
  // A fetch without records becomes a long poll.
  void Fetch(Consumer& consumer, size_t asked = kPartitions) {
    std::optional<GroupId> served;
    const std::vector<GroupId> groups(consumer.partitions.begin(),
                                      consumer.partitions.begin() + static_cast<ptrdiff_t>(std::min(asked, consumer.partitions.size())));
    for (const GroupId group : groups) {
      if (Read(group, consumer.offsets[group], nullptr) && !served) served = group;
    }
    if (!served) {
      for (const GroupId group : groups) LongPoll(group, consumer.offsets[group]);
      return;
    }
    ++long_poll_;
    std::erase(consumer.partitions, *served);
    if (++consumer.offsets[*served] < log_->manifest.local_start().offset) consumer.partitions.push_back(*served);
  }

  void Pass(Duration time) {
    clock_.now += time;
    reads_->Tick();
    queue_.RunAll();
  }

  // Bytes downloaded for each byte of the partitions.
  double ReadAll(size_t cache_blocks, Duration between_fetches, size_t asked = kPartitions) {
    reads_.emplace(cache_blocks * kBlockBytes, queue_, queue_, clock_);
    const uint64_t before = store_.counters().read_bytes;
    for (Consumer consumer = ConsumerOf(1, kPartitions); !consumer.partitions.empty();) {
      Fetch(consumer, asked);
      queue_.RunAll();
      Pass(between_fetches);
    }
    return static_cast<double>(store_.counters().read_bytes - before) / static_cast<double>(kPartitions * uploading_.written_bytes);
  }

  ManualClock clock_;
  MemoryBucket bucket_;
  GuardedStore store_{bucket_, clock_};
  std::optional<UploadedLog> log_;
  StoreCounters uploading_;
  raft::ManualExecutor queue_;
  std::optional<ColdReads> reads_;

 private:
  bool Read(GroupId group, Offset offset, const ColdReads::Wake& wake) {
    const ColdRead read{.group = group, .objects = log_->objects, .manifest = log_->manifest, .offset = offset, .bytes_max = 1};
    return reads_->Read(read, wake).has_value();
  }
  void LongPoll(GroupId group, Offset offset) {
    const auto wake = [this, group, offset, number = long_poll_] {
      if (number == long_poll_) LongPoll(group, offset);
    };
    if (Read(group, offset, wake)) ++long_poll_;
  }

  uint64_t long_poll_ = 0;  // records cancel the reads of the other partitions
};

TEST_F(SmallFetchesTest, ACacheOfOneBlockPerPartitionDownloadsEachBlockOnce) {
  EXPECT_LT(ReadAll(kPartitions, std::chrono::milliseconds(10)), 1.1);
  EXPECT_LT(ReadAll(kPartitions, std::chrono::seconds(3)), 1.1);
}

TEST_F(SmallFetchesTest, SoDoesASmallerCacheIfEachFetchAsksForAllPartitions) {
  EXPECT_LT(ReadAll(kPartitions / 2, std::chrono::milliseconds(10)), 1.1);
  EXPECT_LT(ReadAll(kPartitions / 2, std::chrono::seconds(3)), 1.3);
}

TEST_F(SmallFetchesTest, PartitionsThatAreFetchedInTurnKeepTheirBlocks) {
  EXPECT_LT(ReadAll(kPartitions, std::chrono::milliseconds(10), 1), 1.1);
  EXPECT_LT(ReadAll(kPartitions, std::chrono::seconds(1), 1), 1.3);
}

TEST_F(SmallFetchesTest, AConsumerThatFillsTheCacheDoesNotStarveAnother) {
  reads_.emplace(kPartitions / 2 * kBlockBytes, queue_, queue_, clock_);
  Consumer wide = ConsumerOf(1, kPartitions);
  Consumer narrow = ConsumerOf(100, 1);
  for (int tick = 0; tick < 40; ++tick) {
    Fetch(wide);
    if (tick >= 10) Fetch(narrow);
    Pass(std::chrono::milliseconds(100));
  }
  EXPECT_GE(narrow.offsets[GroupId{100}], Offset{kFetchesPerBatch});
}

}  // namespace
}  // namespace flotilla::tier
