#include "server/broker/replicas/committed_entry.h"

#include <gtest/gtest.h>

#include <memory>
#include <utility>
#include <vector>

#include "storage/memory/memory_store.h"
#include "tests/support/entry_maker.h"
#include "tests/support/recording_sink.h"

namespace flotilla::broker {
namespace {

using internal::v1::LOG_MATCH_CONTAINED;
using internal::v1::LOG_MATCH_DIVERGED;

constexpr GroupId kComparedGroup{7};

// A log of term 1 with one record in each entry, all of them committed.
class CommittedLog {
 public:
  explicit CommittedLog(const std::vector<const char*>& records) {
    storage::EntryMaker make(kComparedGroup);
    entries_.reserve(records.size());
    for (const char* record : records) entries_.push_back(make.Data(record));
    Write({.group = kComparedGroup, .create = storage::GroupIdentity{}, .entries = entries_});
  }
  void TrimAll() { Write({.group = kComparedGroup, .snapshot = storage::SnapshotMeta{.anchor = AnchorAfter(entries_.back().header)}}); }

  internal::v1::CommittedEntry Last() const {
    return ReadCommittedEntry(*store_, kComparedGroup, commit())->value_or(internal::v1::CommittedEntry());
  }
  internal::v1::LogMatch Find(const internal::v1::CommittedEntry& entry) const { return FindCommittedEntry(*store_, commit(), entry); }
  internal::v1::LogMatch Find(const CommittedLog& copy) const { return Find(copy.Last()); }

 private:
  LogIndex commit() const { return LogIndex{entries_.size()}; }
  void Write(storage::WriteTask task) {
    ASSERT_TRUE(store_->Submit(std::move(task), sink_).ok());
    store_->SyncOnce();
    ASSERT_TRUE(sink_.done().back().status.ok());
  }

  std::vector<storage::Entry> entries_;
  storage::RecordingSink sink_;
  storage::MemoryDisk disk_;
  std::unique_ptr<storage::MemoryStore> store_ = *storage::MemoryStore::Open(disk_);
};

TEST(CommittedEntryTest, ALogContainsItsPrefixes) {
  const CommittedLog leader({"a", "b", "c"});
  EXPECT_EQ(leader.Find(CommittedLog({"a"})), LOG_MATCH_CONTAINED);
  EXPECT_EQ(leader.Find(CommittedLog({"a", "b", "c"})), LOG_MATCH_CONTAINED);
  EXPECT_EQ(leader.Find(CommittedLog({"a", "b", "c", "d"})), LOG_MATCH_DIVERGED);
}

TEST(CommittedEntryTest, AnotherRecordWithTheSameIndexTermAndOffsetIsNotContained) {
  EXPECT_EQ(CommittedLog({"a", "b", "c"}).Find(CommittedLog({"a", "x"})), LOG_MATCH_DIVERGED);
}

TEST(CommittedEntryTest, ATrimmedEntryDivergesOnlyIfTheLogStartsBelowItsOffset) {
  CommittedLog leader({"a", "b", "c"});
  leader.TrimAll();
  internal::v1::CommittedEntry trimmed = CommittedLog({"a", "b"}).Last();
  EXPECT_EQ(leader.Find(trimmed), internal::v1::LOG_MATCH_TRIMMED);
  trimmed.set_end_offset(1300);
  EXPECT_EQ(leader.Find(trimmed), LOG_MATCH_DIVERGED);
}

}  // namespace
}  // namespace flotilla::broker
