// The administrative calls of queues, dead letters, and Commit with receipts, on a single node.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/queue.pb.h"
#include "flotilla/v1/security.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "server/coordinator/queues/dead_letter.h"
#include "tests/unit/broker/single_node.h"

namespace flotilla::broker {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;
using testing::IsEmpty;

// The queue "q" reads the topic "jobs".
class QueueAdminTest : public SingleNodeTest {
 protected:
  using Settings = std::map<std::string, std::string>;

  void SetUp() override {
    StartAtLevel(feature::kQueues.level);
    CreateTopic("jobs", {{"transactions", "true"}, {"retention_ms", "86400000"}});
  }

  template <typename Response>
  Response Expect(const std::string& method, const google::protobuf::MessageLite& request, const std::string& user = {}) {
    const Result<Response> response = Decoded<Response>(Await(Call(method, request, user)));
    EXPECT_TRUE(response.ok()) << method << ": " << response.status();
    return response.ok() ? *response : Response();
  }
  Status StatusOf(const std::string& method, const google::protobuf::MessageLite& request, const std::string& user = {}) {
    return Await(Call(method, request, user)).status();
  }
  template <typename Request>
  static Request About(const std::string& queue = "q") {
    Request request;
    request.set_queue(queue);
    return request;
  }
  void TickUntil(const std::function<bool()>& condition) {
    for (int ticks = 0; !condition(); ticks += 2) {
      ASSERT_LT(ticks, 600);
      Ticks(2);
    }
  }

  // --- Topics
  void CreateTopic(const std::string& name, const Settings& settings = {{"transactions", "true"}}) {
    v1::CreateTopicRequest request;
    request.mutable_topic()->set_name(name);
    request.set_partition_count(1);
    request.mutable_config()->insert(settings.begin(), settings.end());
    Expect<v1::CreateTopicResponse>("AdminService/CreateTopic", request);
  }
  void SetTopicSetting(const std::string& topic, const std::string& name, const std::string& value) {
    v1::UpdateConfigRequest request;
    request.mutable_resource()->mutable_topic()->set_name(topic);
    (*request.mutable_set_values())[name] = value;
    Expect<v1::UpdateConfigResponse>("AdminService/UpdateConfig", request);
  }
  const metadata::Topic* FindTopic(const std::string& name) { return broker_->metadata()->FindTopic(metadata::kDefaultNamespace, name); }
  static v1::Record WithValue(const std::string& value) {
    v1::Record record;
    record.set_value(value);
    return record;
  }
  static v1::CommitRequest WriteOf(const std::string& topic, const std::vector<v1::Record>& records) {
    v1::CommitRequest request;
    v1::ProduceRequest& write = *request.add_writes();
    write.mutable_topic()->set_name(topic);
    write.add_items()->mutable_batch()->mutable_records()->mutable_records()->Add(records.begin(), records.end());
    return request;
  }
  void Produce(const std::vector<v1::Record>& records, const std::string& topic = "jobs") {
    Expect<v1::CommitResponse>("TransactionService/Commit", WriteOf(topic, records));
  }
  void ProduceValues(const std::vector<std::string>& values, const std::string& topic = "jobs") {
    for (const std::string& value : values) Produce({WithValue(value)}, topic);
  }

  // --- Queues
  void CreateQueue(const std::string& name = "q", const std::vector<std::string>& topics = {"jobs"}) {
    auto request = About<v1::CreateQueueRequest>(name);
    request.mutable_topics()->Add(topics.begin(), topics.end());
    Expect<v1::CreateQueueResponse>("QueueService/CreateQueue", request);
  }
  // Takes jobs until it has `count`, or until a call returns none.
  std::vector<v1::Job> Take(size_t count, const std::string& topic = "jobs", const std::string& queue = "q") {
    auto request = About<v1::TakeRequest>(queue);
    request.add_topics(topic);
    request.set_max_wait_ms(200);
    request.set_lease_ms(600'000);
    std::vector<v1::Job> jobs;
    while (jobs.size() < count) {
      request.set_max_jobs(static_cast<int32_t>(count - jobs.size()));
      const auto response = Expect<v1::TakeResponse>("QueueService/Take", request);
      if (response.jobs().empty()) break;
      jobs.insert(jobs.end(), response.jobs().begin(), response.jobs().end());
    }
    return jobs;
  }
  static v1::SettleRequest OutcomesOf(const std::vector<v1::Job>& jobs, v1::OutcomeKind kind) {
    auto request = About<v1::SettleRequest>();
    for (const v1::Job& job : jobs) {
      v1::Outcome& outcome = *request.add_outcomes();
      outcome.set_receipt(job.receipt());
      outcome.set_kind(kind);
      outcome.set_error("broken");
    }
    return request;
  }
  void SettleAs(v1::OutcomeKind kind, const std::vector<v1::Job>& jobs) {
    Expect<v1::SettleResponse>("QueueService/Settle", OutcomesOf(jobs, kind));
  }
  void Reject(size_t count, const std::string& topic = "jobs") { SettleAs(v1::OUTCOME_KIND_REJECT, Take(count, topic)); }
  v1::GetQueueResponse Get(const std::string& queue = "q", const std::string& user = {}) {
    return Expect<v1::GetQueueResponse>("QueueService/GetQueue", About<v1::GetQueueRequest>(queue), user);
  }
  std::string AwaitBlockedNotice() {
    TickUntil([this] { return !Get().notices().empty(); });
    const v1::GetQueueResponse queue = Get();
    const bool blocked = !queue.notices().empty() && queue.notices(0).kind() == v1::QUEUE_NOTICE_KIND_DEAD_LETTERS_BLOCKED;
    return blocked ? queue.notices(0).message() : "";
  }
  int64_t Redrive(bool dry_run = false) {
    auto request = About<v1::RedriveQueueRequest>();
    request.set_dry_run(dry_run);
    return Expect<v1::RedriveQueueResponse>("QueueService/RedriveQueue", request).redriven();
  }
  v1::ImportQueueRequest ImportOfExport(const std::string& user = {}) {
    v1::ImportQueueRequest request;
    *request.mutable_state() = Expect<v1::ExportQueueResponse>("QueueService/ExportQueue", About<v1::ExportQueueRequest>(), user).state();
    return request;
  }
  static v1::CommitRequest CommitOfJobs(const std::vector<v1::Job>& jobs) {
    v1::CommitRequest request = WriteOf("out", {WithValue("result")});
    request.set_queue("q");
    for (const v1::Job& job : jobs) request.add_receipts(job.receipt());
    return request;
  }

  static std::vector<std::string> ValuesOf(const std::vector<v1::Job>& jobs) {
    std::vector<std::string> values;
    values.reserve(jobs.size());
    for (const v1::Job& job : jobs) values.push_back(job.value());
    return values;
  }
  // The committed values of a topic that no earlier call has returned.
  std::vector<std::string> NewValuesIn(const std::string& topic) { return ValuesOf(Take(100, topic, "reader")); }
  static std::string RecordOf(const v1::Job& job) {
    v1::Record record;
    EXPECT_TRUE(record.ParseFromString(job.SerializeAsString()));
    record.DiscardUnknownFields();
    return record.SerializeAsString();
  }

  // Turns access control on. "alice" may read and alter the queue "q", read "jobs" and write "out".
  void EnableAccessControl() {
    AddUser("admin", {GrantOf(v1::ACTION_ADMIN, v1::RESOURCE_KIND_CLUSTER, "")});
    AddUser("alice",
            {GrantOf(v1::ACTION_READ, v1::RESOURCE_KIND_QUEUE, "q"), GrantOf(v1::ACTION_ALTER, v1::RESOURCE_KIND_QUEUE, "q"),
             GrantOf(v1::ACTION_READ, v1::RESOURCE_KIND_TOPIC, "jobs"), GrantOf(v1::ACTION_WRITE, v1::RESOURCE_KIND_TOPIC, "out")});
    v1::UpdateAuthRequest request;
    request.mutable_settings()->set_mode(v1::AUTH_MODE_ON);
    Expect<v1::UpdateAuthResponse>("SecurityService/UpdateAuth", request, "admin");
  }
  static v1::Grant GrantOf(v1::Action action, v1::ResourceKind kind, const std::string& name) {
    v1::Grant grant;
    grant.set_action(action);
    grant.set_kind(kind);
    grant.set_name(name);
    return grant;
  }
  void AddUser(const std::string& name, const std::vector<v1::Grant>& grants) {
    v1::CreateUserRequest user;
    user.set_user(name);
    Expect<v1::CreateUserResponse>("SecurityService/CreateUser", user);
    v1::AddGrantsRequest request;
    request.set_subject(name);
    request.mutable_grants()->Add(grants.begin(), grants.end());
    Expect<v1::AddGrantsResponse>("SecurityService/AddGrants", request);
  }
};

// --- Counts

TEST_F(QueueAdminTest, GetCountsTheJobsInEachState) {
  ProduceValues({"done", "retried", "held", "rejected"});
  const std::vector<v1::Job> jobs = Take(4);
  ASSERT_EQ(jobs.size(), 4u);
  SettleAs(v1::OUTCOME_KIND_DONE, {jobs[0]});
  SettleAs(v1::OUTCOME_KIND_RETRY, {jobs[1]});
  SettleAs(v1::OUTCOME_KIND_REJECT, {jobs[3]});
  ProduceValues({"new"});
  TickUntil([this] { return Get().counts().dead_total() == 1; });
  v1::QueueCounts counts = Get().counts();
  counts.clear_unread();  // the queue may have read ahead
  EXPECT_EQ(counts.ShortDebugString(),
            "ready: 1 in_flight: 1 waiting_for_time: 1 dead: 1 done_total: 1 failed_total: 2 dead_total: 1 oldest_age_ms: 1");
  EXPECT_EQ(Get().settings().dead_letter_topic(), "q.dead");
  EXPECT_EQ(RefusalOf(StatusOf("QueueService/GetQueue", About<v1::GetQueueRequest>("other"))), Refusal::kQueueNotFound);
}

TEST_F(QueueAdminTest, AQueueWithoutWorkersReportsUnreadAndLostJobsInItsMetrics) {
  CreateQueue();
  ProduceValues({"a", "b", "c"});
  v1::TrimPartitionRequest trim;
  trim.mutable_partition()->mutable_topic()->set_name("jobs");
  trim.set_before_offset(2);
  Expect<v1::TrimPartitionResponse>("AdminService/TrimPartition", trim);
  const auto counts = [this] {
    const std::shared_ptr<const QueueMetrics> metrics = broker_->counters()->queues;
    return metrics->queues.empty() ? JobCounts() : metrics->queues[0].counts;
  };
  TickUntil([&counts] { return counts().lost_total == 2; });
  EXPECT_EQ(counts().ready, 1u);
  EXPECT_EQ(counts().unread, 1u);
  EXPECT_GT(counts().oldest_age_ms, 0);
}

TEST_F(QueueAdminTest, AListMergesTheCoordinatorsInPages) {
  v1::ListQueuesRequest request;
  EXPECT_THAT(Expect<v1::ListQueuesResponse>("QueueService/ListQueues", request).queues(), IsEmpty());
  EXPECT_EQ(broker_->metadata()->FindTopic(metadata::kSystemNamespace, metadata::kCoordinatorsTopic), nullptr);
  for (const char* name : {"qe", "qb", "qd", "other", "qa", "qc"}) CreateQueue(name);
  ProduceValues({"a", "b"});
  request.set_name_prefix("q");
  request.set_page_size(2);
  std::string listed;
  do {
    const auto page = Expect<v1::ListQueuesResponse>("QueueService/ListQueues", request);
    for (const v1::QueueSummary& queue : page.queues()) listed += queue.queue() + "=" + std::to_string(queue.counts().ready()) + " ";
    listed += "|";
    request.set_page_token(page.next_page_token());
  } while (!request.page_token().empty());
  EXPECT_EQ(listed, "qa=2 qb=2 |qc=2 qd=2 |qe=2 |");
}

// --- Changes

TEST_F(QueueAdminTest, AlterRemovesATopicUnlessAPrefixWouldAddItAgain) {
  CreateTopic("mails");
  CreateQueue("q", {"jobs", "mail*"});
  auto request = About<v1::AlterQueueRequest>();
  request.mutable_settings()->set_deliveries_max(2);
  request.add_remove_topics("mails");
  EXPECT_THAT(std::string(StatusOf("QueueService/AlterQueue", request).message()), HasSubstr("mail*"));
  EXPECT_EQ(Get().settings().deliveries_max(), 5);
  request.set_remove_topics(0, "mail*");
  EXPECT_EQ(Expect<v1::AlterQueueResponse>("QueueService/AlterQueue", request).settings().deliveries_max(), 2);
  ASSERT_EQ(Get().topics_size(), 1);
  EXPECT_EQ(Get().topics(0).topic(), "jobs");
  request.mutable_settings()->set_dead_letter_topic("jobs");
  EXPECT_EQ(StatusOf("QueueService/AlterQueue", request).Detail("field"), "dead_letter_topic");
}

TEST_F(QueueAdminTest, AQueueWithAJobInFlightIsDeletedOnlyByForce) {
  ProduceValues({"a"});
  ASSERT_EQ(Take(1).size(), 1u);
  auto request = About<v1::DeleteQueueRequest>();
  EXPECT_EQ(RefusalOf(StatusOf("QueueService/DeleteQueue", request)), Refusal::kQueueActive);
  request.set_force(true);
  EXPECT_TRUE(StatusOf("QueueService/DeleteQueue", request).ok());
  EXPECT_EQ(RefusalOf(StatusOf("QueueService/DeleteQueue", request)), Refusal::kQueueNotFound);
  EXPECT_THAT(ValuesOf(Take(1)), ElementsAre("a"));
}

TEST_F(QueueAdminTest, AnImportRestoresTheUnfinishedJobsWithoutTheirLeases) {
  ProduceValues({"held", "done", "next"});
  const std::vector<v1::Job> jobs = Take(2);
  SettleAs(v1::OUTCOME_KIND_DONE, {jobs.at(1)});
  v1::ImportQueueRequest request = ImportOfExport();
  EXPECT_EQ(RefusalOf(StatusOf("QueueService/ImportQueue", request)), Refusal::kQueueExists);
  request.set_replace(true);
  EXPECT_EQ(RefusalOf(StatusOf("QueueService/ImportQueue", request)), Refusal::kQueueActive);
  request.set_force(true);
  EXPECT_TRUE(StatusOf("QueueService/ImportQueue", request).ok());
  EXPECT_THAT(ValuesOf(Take(5)), ElementsAre("held", "next"));
  request.mutable_state()->mutable_sources(0)->set_partition(1);
  EXPECT_EQ(RefusalOf(StatusOf("QueueService/ImportQueue", request)), Refusal::kPartitionNotFound);
  EXPECT_EQ(Get().counts().in_flight(), 2);
}

TEST_F(QueueAdminTest, AnImportOfTheMostJobsFitsOneBatch) {
  constexpr int64_t kLarge = int64_t{1} << 62;
  CreateQueue();
  v1::ImportQueueRequest request = ImportOfExport();
  request.set_replace(true);
  request.mutable_state()->mutable_sources(0)->set_next_offset(kLarge + 100'000);
  for (int64_t i = 0; i < 100'000; ++i) {
    v1::QueueJobState& job = *request.mutable_state()->add_jobs();
    job.set_offset(kLarge + i);
    job.set_key_hash(UINT64_MAX);
    job.set_failed_attempts(9999);
    job.set_not_before_ms(kLarge);
    job.set_append_timestamp_s(UINT32_MAX);
  }
  EXPECT_TRUE(StatusOf("QueueService/ImportQueue", request).ok());
  EXPECT_EQ(Get().counts().waiting_for_time(), 100'000);
}

// --- Dead letters

TEST_F(QueueAdminTest, AnyRecordBecomesOneDeadLetterAndIsRedrivenAsItWas) {
  std::vector<v1::Record> records = {WithValue("keyless"), v1::Record(), WithValue("headers"), WithValue(std::string((1 << 20) - 4, 'v'))};
  records[1].set_key("tombstone");
  for (int i = 0; i < 1000; ++i) records[2].add_headers()->set_key("h");
  ASSERT_EQ(records[3].ByteSizeLong(), 1u << 20);
  Produce(records);
  Reject(4);
  TickUntil([this] { return Get().counts().dead_total() == 4; });
  const metadata::Configs& settings = FindTopic("q.dead")->configs;
  EXPECT_EQ(settings.at("dead_letters_of"), "jobs");
  EXPECT_EQ(settings.at("retention_ms"), "2592000000");

  const std::vector<v1::Job> letters = Take(5, "q.dead", "reader");
  ASSERT_EQ(letters.size(), 4u);
  EXPECT_EQ(Redrive(/*dry_run=*/true), 4);
  EXPECT_EQ(Redrive(), 4);
  EXPECT_EQ(Redrive(), 0);
  const std::vector<v1::Job> again = Take(5);
  ASSERT_EQ(again.size(), 4u);
  for (size_t i = 0; i < records.size(); ++i) {
    const queues::DeadLetter letter = queues::DecodeDeadLetter(RecordOf(letters[i])).value();
    EXPECT_EQ(letter.offset, Offset{i});
    EXPECT_EQ(letter.error, "broken");
    EXPECT_TRUE(letter.record.SerializeAsString() == records[i].SerializeAsString()) << i;
    EXPECT_TRUE(RecordOf(again[i]) == records[i].SerializeAsString()) << i;
  }
}

TEST_F(QueueAdminTest, ARedrivenJobThatDiesAgainKeepsItsOrigin) {
  ProduceValues({"done", "bad"});
  SettleAs(v1::OUTCOME_KIND_DONE, Take(1));
  for (const int64_t letters : {1, 2}) {
    Reject(1);
    TickUntil([&] { return Get().counts().dead_total() == letters; });
    EXPECT_EQ(Redrive(), 1);
  }
  const v1::Job second = Take(2, "q.dead", "reader").at(1);
  EXPECT_EQ(second.headers_size(), 7);
  EXPECT_EQ(queues::DecodeDeadLetter(RecordOf(second)).value().offset, Offset{1});
}

TEST_F(QueueAdminTest, AFurtherSourceIsAddedToTheDeadLetterTopicWithItsLimits) {
  CreateTopic("big", {{"transactions", "true"}, {"record_bytes_max", "2000000"}});
  int64_t letters = 0;
  for (const char* topic : {"jobs", "big"}) {
    ProduceValues({"bad"}, topic);
    Reject(1, topic);
    ++letters;
    TickUntil([&] { return Get().counts().dead_total() == letters; });
  }
  const metadata::Configs& settings = FindTopic("q.dead")->configs;
  EXPECT_EQ(settings.at("dead_letters_of"), "big,jobs");
  EXPECT_EQ(settings.at("record_bytes_max"), "2004096");
  EXPECT_EQ(settings.at("retention_ms"), "-1");
}

TEST_F(QueueAdminTest, ACompactedTopicBlocksDeadLettersUntilItIsDeleted) {
  CreateTopic("q.dead", {{"cleanup", "compact"}});
  ProduceValues({"bad"});
  Reject(1);
  EXPECT_THAT(AwaitBlockedNotice(), HasSubstr("is compacted"));
  EXPECT_EQ(Get().counts().dead_unwritten(), 1);
  v1::DeleteTopicRequest deletion;
  deletion.mutable_topic()->set_name("q.dead");
  Expect<v1::DeleteTopicResponse>("AdminService/DeleteTopic", deletion);
  TickUntil([this] { return Get().counts().dead_total() == 1; });
  EXPECT_THAT(Get().notices(), IsEmpty());
  EXPECT_THAT(NewValuesIn("q.dead"), ElementsAre("bad"));
}

TEST_F(QueueAdminTest, ALetterThatDoesNotFitHoldsBackNoOther) {
  CreateTopic("q.dead", {{"record_bytes_max", "500"}});
  Random random(1);
  std::string large;
  while (large.size() < 1000) large.push_back(static_cast<char>(random.Next()));
  ProduceValues({large, "small"});
  Reject(2);
  EXPECT_THAT(AwaitBlockedNotice(), HasSubstr("record_bytes_max"));
  EXPECT_THAT(NewValuesIn("q.dead"), ElementsAre("small"));
  SetTopicSetting("q.dead", "record_bytes_max", "5000");
  TickUntil([this] { return Get().counts().dead_total() == 2; });
  EXPECT_THAT(NewValuesIn("q.dead"), ElementsAre(large));
}

TEST_F(QueueAdminTest, LettersWhoseJobsAreRemovedDuringTheirTransactionAreAborted) {
  CreateTopic("q.dead");
  ProduceValues({"bad"});
  const std::vector<v1::Job> jobs = Take(1);
  auto removal = About<v1::AlterQueueRequest>();
  removal.add_remove_topics("jobs");
  Call("QueueService/Settle", OutcomesOf(jobs, v1::OUTCOME_KIND_REJECT));
  RunWithoutDisk();
  const Pending removed = Call("QueueService/AlterQueue", removal);
  RunWithoutDisk();
  ASSERT_TRUE(Await(removed).ok());
  Ticks(20);
  EXPECT_THAT(broker_->counters()->transactions.aborted, ElementsAre(testing::Pair("fenced", 1u)));
  EXPECT_THAT(NewValuesIn("q.dead"), IsEmpty());
}

// --- Commit

TEST_F(QueueAdminTest, ACommitFinishesItsJobsOnce) {
  CreateTopic("out");
  ProduceValues({"a", "b"});
  const v1::CommitRequest request = CommitOfJobs(Take(2));
  const Pending first = Call("TransactionService/Commit", request);
  const Pending duplicate = Call("TransactionService/Commit", request);
  EXPECT_FALSE(Decoded<v1::CommitResponse>(Await(first))->deduplicated());
  EXPECT_TRUE(Decoded<v1::CommitResponse>(Await(duplicate))->deduplicated());
  EXPECT_TRUE(Expect<v1::CommitResponse>("TransactionService/Commit", request).committed());
  EXPECT_EQ(Get().counts().done_total(), 2);
  EXPECT_THAT(NewValuesIn("out"), ElementsAre("result"));
}

TEST_F(QueueAdminTest, ACommitWhoseQueueIsDeletedDuringItsAppendsCommitsNothing) {
  CreateTopic("out");
  ProduceValues({"a"});
  const Pending commit = Call("TransactionService/Commit", CommitOfJobs(Take(1)));
  RunWithoutDisk();
  auto deletion = About<v1::DeleteQueueRequest>();
  deletion.set_force(true);
  Call("QueueService/DeleteQueue", deletion);
  EXPECT_FALSE(Decoded<v1::CommitResponse>(Await(commit))->committed());
  EXPECT_THAT(NewValuesIn("out"), IsEmpty());
}

TEST_F(QueueAdminTest, ACommitWithAStaleReceiptLeavesTheOtherJobsInFlight) {
  CreateTopic("out");
  ProduceValues({"a", "b"});
  const std::vector<v1::Job> jobs = Take(2);
  SettleAs(v1::OUTCOME_KIND_DONE, {jobs.at(0)});
  EXPECT_FALSE(Expect<v1::CommitResponse>("TransactionService/Commit", CommitOfJobs(jobs)).committed());
  EXPECT_EQ(Get().counts().in_flight(), 1);
}

TEST_F(QueueAdminTest, ACommitNeedsTheReceiptsOfDifferentJobsAndNoOtherToken) {
  ProduceValues({"a"});
  const v1::Job job = Take(1).at(0);
  const auto refused_field = [this](const v1::CommitRequest& request) {
    return StatusOf("TransactionService/Commit", request).Detail("field");
  };
  EXPECT_EQ(refused_field(CommitOfJobs({job, job})), "receipts");
  EXPECT_EQ(refused_field(CommitOfJobs({})), "receipts");
  v1::CommitRequest request = CommitOfJobs({job});
  request.set_transactional_id("a");
  EXPECT_EQ(refused_field(request), "transactional_id");
  request.clear_queue();
  EXPECT_EQ(refused_field(request), "queue");
}

// --- Access control

TEST_F(QueueAdminTest, AUserNeitherSeesNorCommitsNorRedirectsTheJobsOfAnotherTopic) {
  CreateTopic("out");
  CreateTopic("secret");
  ProduceValues({"a"}, "secret");
  CreateQueue();
  const std::vector<v1::Job> jobs = Take(1, "secret");
  EnableAccessControl();
  EXPECT_EQ(Get("q", "alice").topics_size(), 1);
  EXPECT_EQ(Get("q", "alice").hidden_topic_count(), 1);
  EXPECT_EQ(Get().hidden_topic_count(), 0);
  EXPECT_EQ(Get("q", "alice").counts().in_flight(), 0);
  EXPECT_THAT(ImportOfExport("alice").DebugString(), testing::Not(HasSubstr("secret")));
  EXPECT_EQ(RefusalOf(StatusOf("TransactionService/Commit", CommitOfJobs(jobs), "alice")), Refusal::kPermissionDenied);

  auto alter = About<v1::AlterQueueRequest>();
  alter.mutable_settings()->set_dead_letter_topic("out");
  const Status denied = StatusOf("QueueService/AlterQueue", alter, "alice");
  EXPECT_EQ(RefusalOf(denied), Refusal::kPermissionDenied);
  EXPECT_THAT(denied.ToString(), testing::Not(HasSubstr("secret")));
  v1::ImportQueueRequest replacement = ImportOfExport("alice");
  replacement.set_replace(true);
  replacement.set_force(true);
  replacement.mutable_state()->mutable_settings()->set_dead_letter_topic("out");
  EXPECT_EQ(RefusalOf(StatusOf("QueueService/ImportQueue", replacement, "alice")), Refusal::kPermissionDenied);
}

TEST_F(QueueAdminTest, WithAccessControlAnOrdinaryTopicGetsLettersOnlyIfTheQueueNamesIt) {
  CreateTopic("q.dead", {});
  ProduceValues({"bad"});
  EnableAccessControl();
  Reject(1);
  EXPECT_THAT(AwaitBlockedNotice(), HasSubstr("dead_letters_of"));
  auto alter = About<v1::AlterQueueRequest>();
  alter.mutable_settings()->set_dead_letter_topic("q.dead");
  EXPECT_THAT(StatusOf("QueueService/AlterQueue", alter).ToString(), HasSubstr("--set transactions=true"));
  EXPECT_FALSE(FindTopic("q.dead")->configs.contains("transactions"));
  SetTopicSetting("q.dead", "transactions", "true");
  Expect<v1::AlterQueueResponse>("QueueService/AlterQueue", alter);
  TickUntil([this] { return Get().counts().dead_total() == 1; });
  EXPECT_FALSE(FindTopic("q.dead")->configs.contains("dead_letters_of"));
}

TEST_F(QueueAdminTest, WithAccessControlAQueueDoesNotTurnOnTransactionsInATopicThatItNamedEarlier) {
  CreateQueue();
  auto alter = About<v1::AlterQueueRequest>();
  alter.mutable_settings()->set_dead_letter_topic("later");
  Expect<v1::AlterQueueResponse>("QueueService/AlterQueue", alter);
  CreateTopic("later", {});
  ProduceValues({"bad"});
  EnableAccessControl();
  Reject(1);
  EXPECT_THAT(AwaitBlockedNotice(), HasSubstr("--set transactions=true"));
  EXPECT_FALSE(FindTopic("later")->configs.contains("transactions"));
}

TEST_F(QueueAdminTest, ACompactedTopicIsRefusedAsDeadLetterTopic) {
  CreateTopic("table", {{"cleanup", "compact"}});
  auto create = About<v1::CreateQueueRequest>();
  create.add_topics("jobs");
  create.mutable_settings()->set_dead_letter_topic("table");
  EXPECT_THAT(StatusOf("QueueService/CreateQueue", create).ToString(), HasSubstr("is compacted"));
  CreateQueue();
  auto alter = About<v1::AlterQueueRequest>();
  *alter.mutable_settings() = create.settings();
  EXPECT_THAT(StatusOf("QueueService/AlterQueue", alter).ToString(), HasSubstr("is compacted"));
  EXPECT_EQ(Get().settings().dead_letter_topic(), "q.dead");
}

TEST_F(QueueAdminTest, AUserNeitherListsNorChangesNorRedrivesTheJobsOfAnotherTopic) {
  CreateTopic("secret");
  ProduceValues({"a", "b"}, "secret");
  Reject(1, "secret");
  TickUntil([this] { return Get().counts().dead_total() == 1; });
  ASSERT_EQ(Take(1, "secret").size(), 1U);
  EnableAccessControl();
  auto list = About<v1::GetQueueRequest>();
  list.set_jobs_max(10);
  EXPECT_EQ(Expect<v1::GetQueueResponse>("QueueService/GetQueue", list).unfinished().jobs_size(), 1);
  EXPECT_EQ(Expect<v1::GetQueueResponse>("QueueService/GetQueue", list, "alice").unfinished().jobs_size(), 0);
  auto reject = About<v1::AlterQueueRequest>();
  reject.mutable_reject_job()->set_topic("secret");
  reject.mutable_reject_job()->set_offset(1);
  EXPECT_EQ(StatusOf("QueueService/AlterQueue", reject, "alice").reason(), Reason::kInvalidArgument);
  const Status denied = StatusOf("QueueService/RedriveQueue", About<v1::RedriveQueueRequest>(), "alice");
  EXPECT_EQ(RefusalOf(denied), Refusal::kPermissionDenied);
  EXPECT_THAT(denied.ToString(), testing::Not(HasSubstr("secret")));
  EXPECT_TRUE(StatusOf("QueueService/AlterQueue", reject).ok());
}

TEST_F(QueueAdminTest, ADelayBeyondTheRetentionIsADeadLetter) {
  v1::Record late = WithValue("late");
  late.add_headers()->set_key("flotilla-not-before");
  late.mutable_headers(0)->set_value("2400-01-01T00:00:00Z");
  Produce({late});
  EXPECT_THAT(Take(1), IsEmpty());
  TickUntil([this] { return Get().counts().dead_total() == 1; });
  EXPECT_THAT(Take(1, "q.dead", "reader").at(0).headers().rbegin()->value(), HasSubstr("raise the topic's retention_ms"));
}

TEST_F(QueueAdminTest, APrefixSkipsTheLettersOfItsOwnTopicsButNotCopiesOfThem) {
  CreateTopic("jobs.again");
  ProduceValues({"bad"});
  CreateQueue("q", {"jobs*"});
  auto alter = About<v1::AlterQueueRequest>();
  alter.mutable_settings()->set_dead_letter_topic("jobs.letters");
  Expect<v1::AlterQueueResponse>("QueueService/AlterQueue", alter);
  CreateTopic("jobs.letters");
  Reject(1, "jobs*");
  TickUntil([this] { return Get().counts().dead_total() == 1; });
  EXPECT_EQ(Take(5, "jobs*", "other").size(), 1U);
  EXPECT_EQ(Get("other").counts().lost_total(), 0);

  const std::vector<v1::Job> letters = Take(5, "jobs.letters", "reader");
  ASSERT_EQ(letters.size(), 1U);
  v1::Record copy;
  ASSERT_TRUE(copy.ParseFromString(RecordOf(letters[0])));
  Produce({copy}, "jobs.again");
  EXPECT_EQ(Take(5, "jobs*", "other").size(), 1U);
}

}  // namespace
}  // namespace flotilla::broker
