#include "server/coordinator/runtime/runtime.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <map>
#include <memory>
#include <set>

#include "server/coordinator/groups/group_table.h"
#include "server/coordinator/locks/keys.h"
#include "tests/unit/coordinator/fake_log.h"
#include "tests/unit/coordinator/released_records.h"

namespace flotilla::coordinator {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;
using testing::Pair;

constexpr Slack kTestSlack{.bytes = 4'000, .records = 20};
// Two of these fill a batch.
constexpr size_t kLarge = 300'000;

// The smallest kind: one record for each changed key.
class Dictionary final : public Kind {
 public:
  explicit Dictionary(std::string_view tag) : tag_(tag) {}

  void Set(const std::string& key, std::string value) {
    values_[key] = std::move(value);
    changed_.insert(key);
  }
  const std::map<std::string, std::string>& values() const { return values_; }

  std::string_view tag() const override { return tag_; }
  Status Replay(const v1::Record& record, Position at) override {
    values_[record.key()] = record.value();
    live_.Put(record.key(), record.key(), record.value().size(), at);
    return {};
  }
  void TakeRecords(RecordWriter& out) override {
    for (const std::string& key : std::exchange(changed_, {})) Write(key, out);
  }
  void RewriteOverdue(RecordWriter& out) override {
    for (const std::string& key : live_.Overdue(out.end())) Write(key, out);
  }
  std::optional<Offset> OldestNeeded() const override { return live_.oldest(); }
  void Reset() override { *this = Dictionary(tag_); }

 private:
  void Write(const std::string& key, RecordWriter& out) { live_.Put(key, key, values_.at(key).size(), out.Add(key, values_.at(key))); }

  std::string_view tag_;
  std::map<std::string, std::string> values_;
  std::set<std::string> changed_;
  LiveRows<std::string> live_{kTestSlack};
};

class RuntimeTest : public testing::Test {
 protected:
  RuntimeTest() {
    for (Kind* kind : std::initializer_list<Kind*>{&groups_, &store_, &red_, &blue_}) runtime_.AddKind(*kind);
  }

  Status Load() {
    Status loaded(Reason::kCancelled, "still loading");
    runtime_.WhenReady([&loaded](const Status& status) { loaded = status; });
    log_->Run();
    return loaded;
  }
  Status LoadInNextTerm() {
    log_->term = *log_->term + 1;
    return Load();
  }
  // Notes the outcome of a call under its name.
  Runtime::Then Call(const std::string& name) {
    return [this, name](const Status& status) { EXPECT_TRUE(outcomes_.emplace(name, status.reason()).second) << name; };
  }
  void Set(Dictionary& kind, const std::string& key, std::string value = "value") {
    kind.Set(key, std::move(value));
    runtime_.WhenWritten(Call(key));
  }
  void PutKey(const std::string& key, std::string value) {
    v1::TransactRequest request;
    v1::KeyWrite& write = *request.add_writes();
    write.set_key(key);
    write.set_value(std::move(value));
    ASSERT_TRUE(locks::Transact(store_, request).ok());
    runtime_.WriteSoon();
  }
  void CommitOffset(const std::string& group, uint64_t offset) {
    groups_.Make(group).ResetTo({.topic = Uuid(), .partition = 0}, Offset{offset}, {});
    runtime_.WriteSoon();
  }

  groups::GroupTable groups_{Random(1), kTestSlack.bytes};
  locks::Store store_{kTestSlack};
  Dictionary red_{"red"};
  Dictionary blue_{"blue"};
  std::unique_ptr<FakeLog> owned_log_ = std::make_unique<FakeLog>();
  FakeLog* log_ = owned_log_.get();
  Runtime runtime_{std::move(owned_log_), {.group = GroupId{7}, .trim_interval_bytes = 100}};
  std::map<std::string, Reason> outcomes_;
};

TEST_F(RuntimeTest, ACallCompletesWhenItsChangeIsCommitted) {
  ASSERT_TRUE(Load().ok());
  Set(red_, "a");
  log_->Run();
  Set(red_, "b");
  Set(blue_, "c");
  EXPECT_THAT(outcomes_, IsEmpty());
  log_->CommitOne();
  EXPECT_THAT(outcomes_, ElementsAre(Pair("a", Reason::kNone)));
  log_->CommitOne();
  EXPECT_THAT(outcomes_, ElementsAre(Pair("a", Reason::kNone), Pair("b", Reason::kNone), Pair("c", Reason::kNone)));
}

TEST_F(RuntimeTest, EachKindReplaysItsOwnRecords) {
  ASSERT_TRUE(Load().ok());
  Set(red_, "a", "1");
  Set(blue_, "", "2");
  CommitOffset("billing", 3);
  PutKey("/app/x", "4");
  log_->CommitAll();
  ASSERT_TRUE(LoadInNextTerm().ok());
  EXPECT_THAT(red_.values(), ElementsAre(Pair("a", "1")));
  EXPECT_THAT(blue_.values(), ElementsAre(Pair("", "2")));
  EXPECT_THAT(groups_.groups(), ElementsAre(testing::Key("billing")));
  EXPECT_THAT(store_.rows().keys, ElementsAre(testing::Key("/app/x")));
}

TEST_F(RuntimeTest, GroupsAndLocksWriteNoTag) {
  ASSERT_TRUE(Load().ok());
  CommitOffset("billing", 3);
  PutKey("/app/x", "4");
  log_->CommitAll();
  ASSERT_EQ(log_->records.size(), 2U);
  EXPECT_EQ(log_->records[0].key(), "billing");
  EXPECT_FALSE(log_->records[1].has_key());
  for (const v1::Record& record : log_->records) EXPECT_EQ(record.headers_size(), 0);
}

TEST_F(RuntimeTest, TheLogOfAReleasedVersionLoads) {
  for (const std::string_view hex : kReleasedLog) log_->records.push_back(RecordFromHex(hex));
  ASSERT_TRUE(Load().ok());
  ASSERT_THAT(groups_.groups(), ElementsAre(testing::Key("billing")));
  EXPECT_THAT(groups_.Find("billing")->members(), IsEmpty());
  EXPECT_EQ(groups_.Find("billing")->partitions().begin()->second.next, Offset{3});
  ASSERT_THAT(store_.rows().keys, ElementsAre(testing::Key("/billing/rate")));
  EXPECT_EQ(store_.rows().keys.begin()->second->entry().value(), "19");
  EXPECT_EQ(store_.revision(), 3);
  EXPECT_TRUE(store_.whole());
}

TEST_F(RuntimeTest, ASnapshotHasTheBytesThatAReleasedVersionWrote) {
  for (const std::string_view hex : kReleasedLog) log_->records.push_back(RecordFromHex(hex));
  ASSERT_TRUE(Load().ok());
  Set(red_, "makes the group overdue", std::string(2 * kTestSlack.bytes, 'x'));
  log_->CommitAll();
  EXPECT_EQ(log_->records.at(kReleasedLog.size() + 1).SerializeAsString(), RecordFromHex(kReleasedSnapshot).SerializeAsString());
}

TEST_F(RuntimeTest, AnUnknownTagStopsTheLoad) {
  RecordWriter newer("green", {});
  newer.Add("a", "1");
  log_->records = newer.records();
  const Status loaded = Load();
  EXPECT_EQ(RefusalOf(loaded), Refusal::kUnsupported);
  EXPECT_THAT(std::string(loaded.message()), testing::HasSubstr("green"));
  EXPECT_FALSE(runtime_.ready());
}

TEST_F(RuntimeTest, AFollowerDoesNotLoad) {
  log_->term = Status(Reason::kNotLeader, "node 2 leads");
  EXPECT_EQ(Load().reason(), Reason::kNotLeader);
}

TEST_F(RuntimeTest, ACallIsRefusedIfAnEarlierCallOfTheSameLoadDropsTheState) {
  runtime_.WhenReady([this](const Status&) { runtime_.Tick(); });
  runtime_.WhenReady(Call("second"));
  log_->term = Status(Reason::kNoLeader, "deposed");
  log_->Run();
  EXPECT_FALSE(runtime_.ready());
  EXPECT_THAT(outcomes_, ElementsAre(Pair("second", Reason::kNoLeader)));
}

TEST_F(RuntimeTest, ADeposedLeaderConfirmsNothing) {
  ASSERT_TRUE(Load().ok());
  runtime_.WhenConfirmed(Call("before"));
  log_->Run();
  log_->deposed = true;
  runtime_.WhenConfirmed(Call("deposed"));
  log_->Run();
  EXPECT_THAT(outcomes_, ElementsAre(Pair("before", Reason::kNone), Pair("deposed", Reason::kNoLeader)));
}

TEST_F(RuntimeTest, AConfirmationWaitsForEarlierChanges) {
  ASSERT_TRUE(Load().ok());
  red_.Set("a", "1");
  runtime_.WhenConfirmed(Call("read"));
  log_->Run();
  EXPECT_THAT(outcomes_, IsEmpty());
  log_->CommitAll();
  EXPECT_THAT(outcomes_, ElementsAre(Pair("read", Reason::kNone)));
}

TEST_F(RuntimeTest, AnAppendOfAnotherLeaderDropsTheState) {
  ASSERT_TRUE(Load().ok());
  RecordWriter other("red", {});
  other.Add("theirs", "1");
  log_->records = other.records();
  Set(red_, "ours");
  log_->CommitOne();
  EXPECT_THAT(outcomes_, ElementsAre(Pair("ours", Reason::kNoLeader)));
  ASSERT_TRUE(Load().ok());
  EXPECT_THAT(red_.values(), ElementsAre(Pair("theirs", "1")));
}

TEST_F(RuntimeTest, OnlyAChangeInFlightHasAnUnknownOutcomeWhenLeadershipIsLost) {
  ASSERT_TRUE(Load().ok());
  Set(red_, "sent");
  log_->Run();
  Set(red_, "unsent");
  log_->term = Term{2};
  runtime_.Tick();
  EXPECT_THAT(outcomes_, ElementsAre(Pair("sent", Reason::kOutcomeUnknown), Pair("unsent", Reason::kNoLeader)));
  EXPECT_THAT(red_.values(), IsEmpty());
}

TEST_F(RuntimeTest, AfterAnUnknownOutcomeTheLogDecides) {
  ASSERT_TRUE(Load().ok());
  Set(red_, "committed");
  log_->CommitOne(Status(Reason::kOutcomeUnknown, "timeout"));
  ASSERT_TRUE(Load().ok());
  Set(red_, "lost");
  log_->RefuseOne(Status(Reason::kOutcomeUnknown, "timeout"));
  ASSERT_TRUE(Load().ok());
  EXPECT_THAT(outcomes_, ElementsAre(Pair("committed", Reason::kOutcomeUnknown), Pair("lost", Reason::kOutcomeUnknown)));
  EXPECT_THAT(red_.values(), ElementsAre(testing::Key("committed")));
}

TEST_F(RuntimeTest, LargeChangesAreSplitAndARefusalInBetweenIsAnUnknownOutcome) {
  ASSERT_TRUE(Load().ok());
  for (const char* key : {"a", "b", "c"}) red_.Set(key, std::string(kLarge, 'x'));
  runtime_.WhenWritten(Call("all"));
  log_->CommitOne();
  EXPECT_EQ(log_->records.size(), 2U);
  log_->RefuseOne(Status(Reason::kOverloaded, "busy"));
  EXPECT_THAT(outcomes_, ElementsAre(Pair("all", Reason::kOutcomeUnknown)));
}

TEST_F(RuntimeTest, AnAtomicChangeOfSeveralKindsIsOneBatch) {
  ASSERT_TRUE(Load().ok());
  Set(red_, "earlier 1", std::string(kLarge, 'x'));
  Set(red_, "earlier 2", std::string(kLarge, 'x'));
  const auto change = [this] {
    CommitOffset("billing", 3);
    for (const char* key : {"a", "b", "c"}) red_.Set(key, std::string(kLarge, 'x'));
    blue_.Set("decision", "commit");
  };
  runtime_.WriteAtomically(change, Call("atomic"));
  log_->CommitOne();
  EXPECT_EQ(log_->records.size(), 2U);
  EXPECT_FALSE(outcomes_.contains("atomic"));
  log_->CommitOne();
  EXPECT_EQ(log_->records.size(), 7U);
  EXPECT_EQ(outcomes_.at("atomic"), Reason::kNone);
}

TEST_F(RuntimeTest, SmallAtomicChangesShareABatch) {
  ASSERT_TRUE(Load().ok());
  runtime_.WriteAtomically([this] { red_.Set("a", "1"); }, Call("a"));
  runtime_.WriteAtomically([this] { blue_.Set("b", "2"); }, Call("b"));
  log_->CommitOne();
  EXPECT_THAT(outcomes_, ElementsAre(Pair("a", Reason::kNone), Pair("b", Reason::kNone)));
}

TEST_F(RuntimeTest, KindsThatNeverChangeDoNotPreventTrimming) {
  ASSERT_TRUE(Load().ok());
  Set(blue_, "idle", "1");
  CommitOffset("idle", 2);
  PutKey("/idle/x", "3");
  for (int i = 0; i < 500; ++i) {
    red_.Set("busy", std::string(100, 'x'));
    runtime_.WriteSoon();
    log_->CommitAll();
  }
  EXPECT_LT(log_->end() - log_->start(), 60U);
  ASSERT_TRUE(LoadInNextTerm().ok());
  EXPECT_THAT(blue_.values(), ElementsAre(Pair("idle", "1")));
  EXPECT_THAT(groups_.groups(), ElementsAre(testing::Key("idle")));
  EXPECT_THAT(store_.rows().keys, ElementsAre(testing::Key("/idle/x")));
}

TEST_F(RuntimeTest, ARecordIsNotTrimmedBeforeItsReplacementIsCommitted) {
  ASSERT_TRUE(Load().ok());
  Set(red_, "z", "old");
  log_->CommitAll();
  for (const char* key : {"a", "b"}) red_.Set(key, std::string(kLarge, 'x'));
  red_.Set("z", "new");
  runtime_.WriteSoon();
  log_->CommitOne();
  EXPECT_EQ(log_->start(), Offset{0});
  log_->CommitOne();
  EXPECT_EQ(log_->start(), Offset{1});
}

}  // namespace
}  // namespace flotilla::coordinator
