#include "tests/unit/locks/scene.h"

namespace flotilla::locks {
namespace {

using KeysTest = LockScene;
using ::testing::HasSubstr;

TEST_F(KeysTest, ATransactionDoesAllOrNothing) {
  Put("/a/x", "1");
  const std::string writes = "writes {key: '/a/x' remove: true} writes {key: '/a/y' value: '2'} ";
  EXPECT_EQ(RefusalOf(Write(writes + "conditions {key: '/a/x' revision: 0}").status()), Refusal::kRevisionMismatch);
  EXPECT_EQ(RefusalOf(Write(writes + "conditions {key: '/a/y' value: ''}").status()), Refusal::kRevisionMismatch);
  EXPECT_EQ(RefusalOf(Write(writes + "writes {key: '/a/z' session: 'gone'}").status()), Refusal::kSessionNotFound);
  EXPECT_EQ(RefusalOf(Write(writes + "fence {name: '/a/l' token: 1}").status()), Refusal::kLockFenced);
  EXPECT_EQ(ValueOf("/a/x") + ValueOf("/a/y"), "1none");
  EXPECT_EQ(Write(writes + "conditions {key: '/a/x' value: '1'}")->revision(), 2);
  EXPECT_EQ(ValueOf("/a/x") + ValueOf("/a/y"), "none2");
}

TEST_F(KeysTest, AWriteWithARequestIdIsDoneOnce) {
  const std::string write = "writes {key: '/a/x' value: 'first'} request_id: 'r'";
  const int64_t revision = Write(write)->revision();
  Put("/a/x", "second");
  ChangeLeader();
  EXPECT_EQ(Write(write)->revision(), revision);
  EXPECT_EQ(ValueOf("/a/x"), "second");
  EXPECT_EQ(RefusalOf(Write("writes {key: '/a/y'} request_id: 'r'").status()), Refusal::kRequestIdReused);
}

TEST_F(KeysTest, AKeyEndsWithTheSessionThatWroteItLast) {
  Open("old", 5'000);
  Open("new");
  Put("/a/left", "1", "old");
  Put("/a/taken", "1", "old");
  const int64_t revision = Put("/a/taken", "2", "new");
  Pass(5'100);
  EXPECT_EQ(ValueOf("/a/left") + ValueOf("/a/taken"), "none2");
  EXPECT_TRUE(WatchFrom(revision + 1).changes().at(0).deleted());
}

TEST_F(KeysTest, RangesAndWatchesStayInTheirRoot) {
  for (const char* key : {"/a", "/a-b/x", "/a/x", "/ab"}) Put(key, "1");
  EXPECT_EQ(Range(store_, Parsed<v1::RangeRequest>("prefix: '/a' page_size: 1"))->next_page_token(), "/a");
  const v1::RangeResponse rest = *Range(store_, Parsed<v1::RangeRequest>("prefix: '/a' page_size: 1 page_token: '/a'"));
  EXPECT_EQ(rest.entries().at(0).key(), "/a/x");
  EXPECT_EQ(rest.next_page_token(), "");
  EXPECT_EQ(WatchFrom(1).changes_size(), 2);
}

TEST_F(KeysTest, AWatchFromAnyRevisionGetsAllChangesOrIsMarkedCompacted) {
  for (int round = 0; round < 100; ++round) {
    ASSERT_TRUE(Write("writes {key: '/a/x'} writes {key: '/a/y'}").ok());
    ASSERT_TRUE(Write("writes {key: '/a/x' remove: true} writes {key: '/a/y' remove: true}").ok());
    ChangeLeader();
    for (int64_t from = 1; from <= store_.revision(); ++from) {
      const v1::WatchResponse news = WatchFrom(from);
      ASSERT_EQ(news.changes_size(), news.compacted() ? 0 : 2 * (store_.revision() - from + 1));
    }
  }
  EXPECT_TRUE(WatchFrom(1).compacted());
  EXPECT_FALSE(WatchFrom(store_.revision()).compacted());
}

TEST_F(KeysTest, AKeyThatChangesWhileTheStateIsSentComesOnce) {
  for (int i = 1'000; i < 2'002; ++i) Put("/a/" + std::to_string(i), "old");
  auto request = Parsed<internal::v1::ReadChangesRequest>("watch {prefix: '/a' with_state: true}");
  const auto first = ReadChanges(store_, request);
  EXPECT_EQ(first.message().next_revision(), 0);
  Put("/a/2001", "new");
  request.mutable_watch()->set_start_revision(first.next_revision());
  request.set_state_after(first.state_after());
  const v1::WatchResponse second = ReadChanges(store_, request).message();
  EXPECT_EQ(first.message().state_size() + second.state_size(), 1'001);
  EXPECT_EQ(WatchFrom(second.next_revision()).changes().at(0).value(), "new");
}

TEST_F(KeysTest, AFullCoordinatorNamesItsLimitAndStillDeletes) {
  v1::TransactRequest request;
  request.add_writes()->set_value(std::string(limits::kValueBytesMax, 'x'));
  Status status;
  for (int i = 0; i < 512; ++i, AppendOnce()) {
    ASSERT_TRUE(status.ok());
    request.mutable_writes(0)->set_key("/a/" + std::to_string(i));
    status = Transact(store_, request).status();
  }
  EXPECT_THAT(status.ToString(), HasSubstr("bytes of keys and values at its coordinator; the limit is 33554432"));
  ASSERT_TRUE(Write("writes {key: '/a/0' remove: true}").ok());
  EXPECT_TRUE(Transact(store_, request).ok());
}

TEST(ChecksTest, TheErrorForAnInvalidPathNamesTheProblem) {
  const std::map<std::string, std::string> complaints = {{"", "no first part"},
                                                         {"/", "no first part"},
                                                         {"a/b", "write \"/a/b\""},
                                                         {"/a//b", "empty part"},
                                                         {"/a/", "ends in '/'"},
                                                         {"/a\r", "control character"},
                                                         {"/" + std::string(512, 'x'), "the limit is 512"}};
  for (const auto& [path, complaint] : complaints) EXPECT_THAT(CheckPath("key", path).ToString(), HasSubstr(complaint));
  EXPECT_TRUE(CheckPath("key", "/büro/a b").ok());
}

TEST(ChecksTest, ATransactionStaysInOneRoot) {
  for (const std::string other : {"writes {key: '/b/x'}", "conditions {key: '/b/x' revision: 0}", "fence {name: '/b/x' token: 1}"}) {
    EXPECT_THAT(Check(Parsed<v1::TransactRequest>("writes {key: '/a/x'} " + other)).ToString(), HasSubstr("is not under \"/a\""));
  }
}

}  // namespace
}  // namespace flotilla::locks
