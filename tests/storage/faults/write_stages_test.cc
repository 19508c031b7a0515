// A slow disk shows in the stage of the write that waited for it.
#include <numeric>

#include "tests/storage/faults/disk_test.h"

namespace flotilla::storage {
namespace {

class WriteStagesTest : public DiskTest {
 protected:
  WriteStages Stages() const { return dynamic_cast<const RocksStore&>(*store_).Stages(); }
};

uint64_t CountOf(const DurationCounts& stage) { return std::reduce(stage.counts.begin(), stage.counts.end()); }

TEST_P(WriteStagesTest, ASlowSyncIsTheQueueTimeOfTheNextTask) {
  constexpr uint64_t kHeldNanos = 20'000'000;
  ASSERT_THAT(Open(), IsOk());
  ASSERT_THAT(Write({.group = kGroup, .create = GroupIdentity{}}), IsOk());
  const WriteStages before = Stages();
  RecordingSink sink;
  files_->HoldSyncs();
  ASSERT_THAT(store_->Submit({.group = kGroup, .entries = {make_.Data("held")}}, sink), IsOk());
  EXPECT_TRUE(WaitUntil([&] { return files_->UnsyncedBytes(FileKind::kWal) > 0; }));
  EXPECT_THAT(store_->Submit({.group = kGroup, .entries = {make_.Data("queued")}}, sink), IsOk());
  const uint64_t running = store_->Syncs().sync_nanos_running;
  EXPECT_TRUE(WaitUntil([&] { return store_->Syncs().sync_nanos_running > running + kHeldNanos; }));
  files_->ReleaseSyncs();
  ASSERT_TRUE(sink.WaitFor(2));

  const WriteStages after = Stages();
  EXPECT_GE(after.queue.nanos_total - before.queue.nanos_total, kHeldNanos);
  EXPECT_GE(after.write.nanos_total + after.sync.nanos_total, before.write.nanos_total + before.sync.nanos_total + kHeldNanos);
  for (const DurationCounts* stage : {&after.queue, &after.write, &after.sync, &after.publish}) {
    EXPECT_EQ(CountOf(*stage), 3U);
    EXPECT_GT(stage->nanos_total, 0U);
  }
}
FLOTILLA_DISK_SUITE(WriteStagesTest);

}  // namespace
}  // namespace flotilla::storage
