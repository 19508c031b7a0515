// A trim races with a reader: the entries and their files are deleted after the reader gets its view and before it reads the database.
#include <filesystem>

#include "tests/storage/faults/disk_test.h"

namespace flotilla::storage {
namespace {

class OvertakenReaderTest : public DiskTest {
 protected:
  void SetUp() override {
    options_.tail_bytes = 0;  // from the disk, every time
    const auto before_look = [this] {
      if (const auto overtake = std::exchange(overtake_, {})) overtake();
    };
    ASSERT_THAT(Open({.before_look = before_look}), IsOk());
    ASSERT_THAT(Write({.group = kGroup, .create = GroupIdentity{}}), IsOk());
    for (int i = 0; i < 400; ++i) ASSERT_THAT(AppendLarge(i), IsOk());
  }
  uint64_t Tables() const {
    uint64_t tables = 0;
    for (const auto& file : std::filesystem::directory_iterator(database())) tables += file.path().extension() == ".sst" ? 1 : 0;
    return tables;
  }
  // Until the files of what was removed are gone.
  void WaitForTheJanitor(uint64_t tables_before) {
    EXPECT_TRUE(WaitUntil([&] { return Tables() + 3 < tables_before; })) << Tables() << " of " << tables_before;
  }
  // What removes entries is written and not synced yet: readers see the log as it was before. The next one of them is overtaken.
  void OvertakeTheNextReader(WriteTask task) {
    ASSERT_TRUE(WaitUntil([&] { return Tables() > 6; }));
    files_->HoldSyncs();
    ASSERT_THAT(store_->Submit(std::move(task), sink_), IsOk());
    ASSERT_TRUE(WaitUntil([&] { return store_->Syncs().sync_nanos_running > 0; }));
    overtake_ = [this] {
      const uint64_t tables = Tables();
      files_->ReleaseSyncs();
      EXPECT_TRUE(sink_.WaitFor(1));
      WaitForTheJanitor(tables);
    };
  }

  std::function<void()> overtake_;
  RecordingSink sink_;
};

TEST_P(OvertakenReaderTest, ATrimIsNotTakenForDamage) {
  SnapshotMeta start;
  start.anchor = make_.at();
  OvertakeTheNextReader({.group = kGroup, .snapshot = start});
  EXPECT_THAT(store_->Read(kGroup, LogIndex{1}, LogIndex{5}, {}).status(), FailsWith(Reason::kTrimmed));
  EXPECT_FALSE(overtake_) << "the reader was overtaken";
  EXPECT_EQ(store_->Counters().corruptions, 0U);
}

TEST_P(OvertakenReaderTest, NeitherIsADestroyedGroup) {
  OvertakeTheNextReader({.group = kGroup, .destroy = true});
  EXPECT_THAT(store_->FindOffset(kGroup, Offset{3}).status(), FailsWith(Reason::kGroupNotFound));
  EXPECT_EQ(store_->Counters().corruptions, 0U);
}

FLOTILLA_DISK_SUITE(OvertakenReaderTest);

}  // namespace
}  // namespace flotilla::storage
