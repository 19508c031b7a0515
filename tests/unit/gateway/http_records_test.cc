#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <algorithm>
#include <deque>
#include <random>
#include <string>
#include <vector>

#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/record_routes.h"
#include "tests/unit/gateway/http_records_backend.h"

namespace flotilla::gateway::web {
namespace {

using testing::ElementsAre;
using testing::HasSubstr;

// One request, and its response.
struct RecordsExchange final : ResponseWriter {
  Task<bool> Send(Response response) override {
    status = response.status;
    headers = std::move(response.headers);
    body = response.body.view();
    co_return true;
  }
  Task<bool> Begin(Response response) override { return Send(std::move(response)); }
  Task<bool> Write(Bytes bytes) override {
    body += bytes.view();
    co_return true;
  }

  std::string Header(std::string_view name) const { return std::string(FindField(headers, name).value_or("")); }
  // Every number that follows "NAME": in the body.
  std::vector<int64_t> Numbers(const std::string& name) const {
    const std::string label = "\"" + name + "\":";
    std::vector<int64_t> numbers;
    for (size_t at = body.find(label); at != std::string::npos; at = body.find(label, at + 1)) {
      numbers.push_back(std::stoll(body.substr(at + label.size(), 20)));
    }
    return numbers;
  }

  Request request;
  std::stop_source disconnect;
  Caller caller{.user = "alice", .address = "127.0.0.1:1", .stop = disconnect.get_token()};
  int status = 0;
  std::vector<Field> headers;
  std::string body;
};

class HttpRecordsTest : public testing::Test {
 protected:
  void TearDown() override {
    RunUntilDone(loop_, routes_.Drain());
    EXPECT_EQ(memory_.used_bytes(), 0U);
  }

  // The request runs with the next RunAll.
  RecordsExchange& Queue(const std::string& method, const std::string& path, const std::string& body = "",
                         std::vector<Field> headers = {}) {
    RecordsExchange& exchange = exchanges_.emplace_back();
    exchange.request = {.method = method, .target = "/topics/t/" + path, .headers = std::move(headers), .body = Bytes(body)};
    queued_.push_back(Serve(exchange));
    return exchange;
  }
  void RunAll() { RunUntilDone(loop_, WhenAll(std::exchange(queued_, {}))); }
  const RecordsExchange& Completed(RecordsExchange& exchange) {
    RunAll();
    return exchange;
  }
  const RecordsExchange& Get(const std::string& path) { return Completed(Queue("GET", path)); }
  const RecordsExchange& PostLines(const std::string& path, const std::string& body) {
    return Completed(Queue("POST", path, body, {{"content-type", "application/x-ndjson"}}));
  }
  const RecordsExchange& Stream(const std::string& path, const std::string& last_event_id = "") {
    return Completed(Queue("GET", path, "", {{"accept", "text/event-stream"}, {"last-event-id", last_event_id}}));
  }

  // One batch of records with the key "k". Their timestamps count up across all partitions.
  void Store(int32_t partition, int records, const std::string& value = "v") {
    v1::RecordSet set;
    for (int i = 0; i < records; ++i) {
      v1::Record& record = *set.add_records();
      record.set_key("k");
      record.set_value(value);
      record.set_timestamp_ms(stored_++);
    }
    backend_.Append(partition, set);
  }

  // The timestamps of all pages.
  std::vector<int64_t> ReadAllPages(const std::string& query) {
    std::vector<int64_t> timestamps;
    scanned_ = 0;
    for (std::string cursor;;) {
      const RecordsExchange& page = Get("records?" + query + cursor);
      EXPECT_EQ(page.status, 200) << page.body;
      if (page.status != 200) return timestamps;
      for (const int64_t timestamp : page.Numbers("timestamp_ms")) timestamps.push_back(timestamp);
      scanned_ += std::stoll(page.Header("Flotilla-Scanned"));
      if (page.Header("Flotilla-End") == "true") return timestamps;
      EXPECT_NE(page.Header("Flotilla-Next"), page.Header("Flotilla-Start"));
      if (HasFailure()) return timestamps;
      cursor = "&cursor=" + page.Header("Flotilla-Next");
    }
  }

  static v1::Error NoLeader() {
    return RecordsBackend::ErrorOf(client::ErrorCode::kUnavailable, v1::ERROR_REASON_NO_LEADER, v1::RETRY_SAFE);
  }
  static v1::Error Unknown() {
    return RecordsBackend::ErrorOf(client::ErrorCode::kUnavailable, v1::ERROR_REASON_OUTCOME_UNKNOWN, v1::RETRY_IF_IDEMPOTENT);
  }

  EventLoop loop_;
  Settings settings_;
  RecordsBackend backend_{loop_};
  MemoryBudget memory_{settings_.response_memory_bytes};
  SchemaService schemas_{loop_, backend_, {}, std::chrono::seconds(1)};
  RecordRoutes routes_{{.loop = loop_, .settings = settings_, .backend = backend_, .schemas = schemas_, .response_memory = memory_}};
  int64_t stored_ = 0;
  int64_t scanned_ = 0;

 private:
  Task<void> Serve(RecordsExchange& exchange) {
    const Target target = *ParseTarget(exchange.request.target);
    Context context{.request = exchange.request, .target = target, .caller = exchange.caller, .writer = exchange};
    const client::Error error = co_await routes_.Handle(context);
    if (error.ok()) co_return;
    const Task<bool> send = exchange.Send(ErrorResponse(error));
    co_await send;
  }

  std::deque<RecordsExchange> exchanges_;
  std::vector<Task<void>> queued_;
};

// --- Produce

TEST_F(HttpRecordsTest, ConcurrentRequestsShareCallsAndOneRefusedBatchFailsNoOther) {
  backend_.errors[0] = {
      {}, {}, {}, RecordsBackend::ErrorOf(client::ErrorCode::kInvalidArgument, v1::ERROR_REASON_RECORD_TOO_LARGE, v1::RETRY_NEVER)};
  std::vector<const RecordsExchange*> posts(50);
  for (size_t i = 0; i < posts.size(); ++i) posts[i] = &Queue("POST", "records", std::to_string(i));
  RunAll();
  EXPECT_EQ(backend_.describes, 1);
  EXPECT_EQ(backend_.produces.size(), 3U);
  for (size_t i = 0; i < posts.size(); ++i) {
    ASSERT_EQ(posts[i]->status, i == 3 ? 413 : 200);
    if (i == 3) continue;
    EXPECT_EQ(backend_.logs[0].batches.at(posts[i]->Numbers("offset").at(0)).records(0).value(), std::to_string(i));
  }
}

TEST_F(HttpRecordsTest, UsersCredentialsAndAddressesShareNoCall) {
  for (int i = 0; i < 10; ++i) Queue("POST", "records").caller.address = "127.0.0.1:" + std::to_string(i);
  Queue("POST", "records").caller.user = "bob";
  Queue("POST", "records").caller.credential_id = "other";
  Queue("POST", "records").caller.address = "127.0.0.2:1";
  RunAll();
  EXPECT_EQ(backend_.produces.size(), 3U + 3U);
  EXPECT_EQ(std::count_if(backend_.produces.begin(), backend_.produces.end(), [](const auto& call) { return call.user == "bob"; }), 1);
}

TEST_F(HttpRecordsTest, ADisconnectOfTheFirstCallerCancelsNoSharedCall) {
  Queue("POST", "records").disconnect.request_stop();
  const RecordsExchange& other = Completed(Queue("POST", "records"));
  EXPECT_EQ(other.status, 200);
  EXPECT_EQ(backend_.logs[0].end, 1);
}

TEST_F(HttpRecordsTest, RetriesKeepTheOrderOfARequest) {
  backend_.config["batch_bytes_max"] = "1";
  backend_.errors[0] = {NoLeader(), {}, NoLeader()};
  EXPECT_THAT(PostLines("records?format=values", "a\nb\nc").Numbers("offset"), ElementsAre(0, 1, 2));
}

TEST_F(HttpRecordsTest, AnUnknownOutcomeIsNotRetriedAndTheResponseListsEveryLine) {
  backend_.logs.resize(2);
  backend_.config["batch_bytes_max"] = "1";
  backend_.errors[1] = {Unknown()};
  const RecordsExchange& post = PostLines("records?partition=1", "{\"partition\":0}\n\n{}\n{}\n");
  EXPECT_EQ(post.status, 503);
  EXPECT_THAT(post.body, HasSubstr(R"("acknowledged":1,"records":[{"partition":0,"offset":0},)"
                                   R"({"line":3,"reason":"OUTCOME_UNKNOWN","retry":"if_idempotent"},)"
                                   R"({"line":4,"reason":"NOT_WRITTEN","retry":"safe"}])"));
  EXPECT_EQ(backend_.logs[1].end, 0);
}

TEST_F(HttpRecordsTest, APartlyWrittenRequestIsNotSafeToRetry) {
  settings_.request_timeout = std::chrono::seconds(1);  // too short for the gateway's own retry
  backend_.logs.resize(2);
  backend_.errors[1] = {NoLeader(), NoLeader()};
  EXPECT_THAT(PostLines("records?partition=1", "{}").body, HasSubstr(R"("retry":"safe","metadata")"));
  EXPECT_THAT(PostLines("records?partition=1", "{}\n{\"partition\":0}").body,
              testing::AllOf(HasSubstr(R"("retry":"if_idempotent","metadata")"), HasSubstr(R"("reason":"NO_LEADER","retry":"safe"})")));
}

TEST_F(HttpRecordsTest, ANewPartitionIsWritableDespiteCachedMetadata) {
  EXPECT_EQ(Completed(Queue("POST", "records?partition=1")).status, 404);
  backend_.logs.resize(2);
  EXPECT_EQ(Completed(Queue("POST", "records?partition=1")).status, 200);
}

TEST_F(HttpRecordsTest, NothingIsSentIfALineIsBad) {
  EXPECT_THAT(PostLines("records", "{}\n\n{\"temperature\":1}").body, testing::AllOf(HasSubstr("line 3"), HasSubstr("format=values")));
  EXPECT_EQ(PostLines("records", "\r\n \n").status, 400);
  EXPECT_EQ(PostLines("records?key=" + std::string(20'000, 'k'), std::string(1'000, '\n') + "{}").status, 413);
  EXPECT_TRUE(backend_.produces.empty());
}

TEST_F(HttpRecordsTest, ADeeplyNestedObjectInPlaceOfANumberIsRefused) {
  const std::string nested = std::string(200'000, '[') + std::string(200'000, ']');
  EXPECT_THAT(PostLines("records", R"({"partition":{"a":)" + nested + R"(,"b":1}})").body, HasSubstr("is not a whole number"));
}

TEST_F(HttpRecordsTest, ALineWithFarTooManyHeadersIsRefusedBeforeTheyAreBuilt) {
  std::string headers = R"("":0)";
  for (int i = 0; i < 10'000; ++i) headers += R"(,"":0)";
  EXPECT_THAT(PostLines("records", R"({"headers":{)" + headers + "}}").body, HasSubstr("too many headers: 10001"));
}

TEST_F(HttpRecordsTest, EveryCommonMediaTypeOfJsonLinesWritesOneRecordPerLine) {
  const std::string lines = "{\"value\":1}\n{\"value\":2}\n";
  for (const std::string type : {"x-ndjson", "ndjson", "jsonl", "x-jsonl", "jsonlines", "x-jsonlines"}) {
    EXPECT_EQ(Completed(Queue("POST", "records", lines, {{"content-type", "application/" + type}})).Numbers("offset").size(), 2U) << type;
  }
  EXPECT_EQ(Completed(Queue("POST", "records", lines, {{"content-type", "application/json"}})).Numbers("offset").size(), 1U);
}

TEST_F(HttpRecordsTest, LinesThatCurlJoinedNameTheOptionThatKeepsThem) {
  EXPECT_THAT(PostLines("records", R"({"value":1}{"value":2})").body, HasSubstr("use --data-binary"));
  EXPECT_THAT(PostLines("records", R"({"value":1,})").body, testing::Not(HasSubstr("--data-binary")));
  EXPECT_TRUE(backend_.produces.empty());
}

TEST_F(HttpRecordsTest, RelativeTimeNeedsAUnit) {
  EXPECT_THAT(Get("records?from=-10").body, HasSubstr("use order=newest with limit"));
  EXPECT_EQ(Completed(Queue("POST", "records?timestamp=-1", "v")).status, 400);
  EXPECT_EQ(Completed(Queue("POST", "records?timestamp=-1s", "v")).status, 200);
}

// --- Pages

TEST_F(HttpRecordsTest, PagesReturnEveryRecordOnceAndInOrderWhateverTheGaps) {
  std::mt19937_64 random(7);  // NOLINT(bugprone-random-generator-seed): the same logs in every run
  for (int round = 0; round < 12; ++round) {
    backend_.logs.assign(1 + random() % 4, {});
    stored_ = 0;
    std::vector<int64_t> all;
    std::vector<int64_t> needles;
    for (int batch = 0; batch < 30; ++batch) {
      const auto partition = static_cast<int32_t>(random() % backend_.logs.size());
      const bool is_needle = random() % 5 == 0;
      const auto records = static_cast<int>(1 + random() % 12);
      for (int i = 0; i < records; ++i) all.push_back(stored_ + i);
      for (int i = 0; is_needle && i < records; ++i) needles.push_back(stored_ + i);
      Store(partition, records, is_needle ? "a NeedLe" : std::string(random() % 6 == 0 ? 5'000 : 10, 'x'));
      if (random() % 3 == 0) backend_.LogOf(partition).end += int64_t{1} << (random() % 50);
    }
    const std::string limit = "truncate=16&limit=" + std::to_string(2 + random() % 40);
    for (const char* order : {"&order=oldest", "&order=newest"}) {
      SCOPED_TRACE(testing::Message() << "round " << round << order);
      ASSERT_EQ(ReadAllPages(limit + order), all);
      ASSERT_EQ(ReadAllPages(limit + order + "&search=nEEdle"), needles);
      ASSERT_EQ(scanned_, stored_);
      std::reverse(all.begin(), all.end());
      std::reverse(needles.begin(), needles.end());
    }
  }
}

TEST_F(HttpRecordsTest, NewestFirstCrossesAHugeGapInFewFetches) {
  for (int i = 0; i < 500; ++i) Store(0, 1, std::string(1'000, 'x'));
  backend_.logs[0].end = int64_t{1} << 60;
  Store(0, 1);
  EXPECT_THAT(ReadAllPages("order=newest&limit=3&key=none"), ElementsAre());
  EXPECT_EQ(scanned_, 501);
  backend_.fetches = 0;
  EXPECT_THAT(Get("records?order=newest&limit=3").Numbers("offset"), ElementsAre(int64_t{1} << 60, 499, 498));
  EXPECT_LT(backend_.fetches, 100);
}

TEST_F(HttpRecordsTest, LargeRecordsOfManyPartitionsStayInOrderAndEndThePage) {
  backend_.logs.resize(6);
  for (int32_t partition = 0; partition < 6; ++partition) Store(partition, 1, std::string(size_t{1} << 20, 'x'));
  EXPECT_THAT(ReadAllPages("order=newest"), ElementsAre(5, 4, 3, 2, 1, 0));
  EXPECT_LE(Get("records").body.size(), size_t{4} << 20);
}

TEST_F(HttpRecordsTest, PositionsAreClampedAndAMissingPartitionIsAtItsStart) {
  backend_.logs.resize(2);
  Store(0, 3);
  Store(1, 3);
  backend_.logs[0].start = 1;
  EXPECT_THAT(Get("records?cursor=1:99").Numbers("timestamp_ms"), ElementsAre(1, 2));
  EXPECT_THAT(Get("records?cursor=1:2&order=newest").Numbers("timestamp_ms"), ElementsAre(4, 3));
  EXPECT_THAT(Get("records?partition=1&offset=1&order=newest").Numbers("offset"), ElementsAre(1, 0));
  EXPECT_THAT(Get("records?partition=0&offset=9223372036854775807&order=newest").Numbers("offset"), ElementsAre(2, 1));
  const RecordsExchange& page = Get("records?from=earliest&limit=1&search=%56");
  EXPECT_EQ(page.Header("Link"), "<?limit=1&search=V&cursor=0:2,1:0>; rel=\"next\"");
  EXPECT_EQ(page.Header("Flotilla-Remaining"), "4");
}

TEST_F(HttpRecordsTest, RetentionDuringAReadIsSkipped) {
  Store(0, 5);
  backend_.before_fetch = [this] { backend_.logs[0].start = 1; };
  EXPECT_THAT(Get("records").Numbers("offset"), ElementsAre(1, 2, 3, 4));
  backend_.before_fetch = [this] { backend_.logs[0].start = 3; };
  EXPECT_THAT(Get("records?order=newest").Numbers("offset"), ElementsAre(4, 3));
}

TEST_F(HttpRecordsTest, AFailedPartitionOrATimeoutIsAnErrorAndNeverAnEmptyPage) {
  backend_.logs.resize(2);
  Store(0, 1);
  Store(1, 1);
  backend_.errors[1] = {NoLeader()};
  EXPECT_EQ(Get("records").status, 503);
  settings_.request_timeout = std::chrono::milliseconds(30);
  backend_.errors[1].assign(100, RecordsBackend::ErrorOf(client::ErrorCode::kCancelled, v1::ERROR_REASON_UNSPECIFIED, v1::RETRY_SAFE));
  EXPECT_EQ(Get("records").status, 504);
  const MemoryBudget::Reservation all = memory_.Take(settings_.response_memory_bytes);
  EXPECT_THAT(Get("records").body, HasSubstr("http.response_memory"));
}

TEST_F(HttpRecordsTest, TruncatedTextStaysTextAndBytesStayBase64) {
  Store(0, 1, "123456789012345\xC3\xA9");
  Store(0, 1, "1234567890123456\xFF");
  Store(0, 1, "1234567890123456");
  EXPECT_THAT(Get("records?truncate=16").body,
              testing::AllOf(HasSubstr(R"("value":"123456789012345","truncated":true,"value_size":17})"),
                             HasSubstr(R"("value":{"base64":"MTIzNDU2Nzg5MDEyMzQ1Ng=="},"truncated":true,"value_size":17})"),
                             HasSubstr(R"("value":"1234567890123456"})")));
}

TEST_F(HttpRecordsTest, MistakesAreRefused) {
  backend_.logs.resize(2);
  for (const char* path : {"records?limt=1",
                           "records?limit=1&limit=2",
                           "records?limit=0",
                           "records?limit=10001",
                           "records?order=up",
                           "records?from=soon",
                           "records?from=earliest&cursor=0:0",
                           "records?offset=1",
                           "records?cursor=",
                           "records?cursor=0",
                           "records?cursor=0:1,0:2",
                           "records?cursor=0:-1",
                           "records?partition=0,",
                           "records?in=topic",
                           "records?truncate=15",
                           "keys",
                           "keys/a?key=b",
                           "keys?key_base64=*",
                           "partitions/x/records/0",
                           "partitions/0/records/-1"}) {
    EXPECT_EQ(Get(path).status, 400) << path;
  }
  for (const char* path :
       {"records?header=a", "records?header=%FF:a", "records?tombstone=true", "records?format=values", "records?timestamp=x"}) {
    EXPECT_EQ(Completed(Queue("POST", path, "v")).status, 400) << path;
  }
  for (const char* path : {"", "record", "records/0", "records?partition=2", "records?cursor=2:0", "partitions/0/records/0/key"}) {
    EXPECT_EQ(Get(path).status, 404) << path;
  }
  EXPECT_EQ(Completed(Queue("POST", "keys/a")).Header("Allow"), "GET");
  backend_.logs.resize(1'001);
  EXPECT_EQ(Get("records").status, 400);
}

// --- Single records

TEST_F(HttpRecordsTest, AnOffsetInAGapHasNoRecord) {
  backend_.logs[0].end = 5;
  Store(0, 1, "five");
  EXPECT_EQ(Get("partitions/0/records/5/value").body, "five");
  for (const char* offset : {"4", "6", "7"})
    EXPECT_THAT(Get(std::string("partitions/0/records/") + offset).body, HasSubstr("RECORD_NOT_FOUND"));
}

TEST_F(HttpRecordsTest, WithFreePlacementTheNewestRecordWinsAndEveryPartitionMustAnswer) {
  backend_.config["key_placement"] = "free";
  backend_.logs.resize(20);
  Store(19, 1, "oldest");
  Store(0, 1, "old");
  Store(11, 1, "new");
  EXPECT_EQ(Get("keys/k?raw=true").body, "new");
  EXPECT_EQ(Get("keys?key_base64=aw&raw=true&partition=0").body, "old");
  backend_.errors[5] = {NoLeader()};
  EXPECT_EQ(Get("keys/k").status, 503);
}

// --- Event streams

TEST_F(HttpRecordsTest, AStreamResumesAfterItsLastEventAndWaitsOutAnElection) {
  Store(0, 2);
  backend_.logs[0].end = 10;
  Store(0, 2);
  backend_.errors[0] = {NoLeader()};
  EXPECT_EQ(Stream("records?from=earliest&limit=1", "0:2").body,
            "event: position\nid: 0:2\ndata: {\"cursor\":\"0:2\"}\n\n"
            "id: 0:11\ndata: {\"topic\":\"t\",\"partition\":0,\"offset\":10,\"timestamp_ms\":2,\"key\":\"k\",\"value\":\"v\"}\n\n");
}

TEST_F(HttpRecordsTest, WithManyPartitionsOnlyTheLastEventOfAWriteHasAnId) {
  backend_.logs.resize(17);
  Store(0, 4);
  const std::string& body = Stream("records?from=earliest&limit=3").body;
  EXPECT_THAT(body, testing::AllOf(HasSubstr("\n\nid: 0:3,1:0,"), HasSubstr("16:0\ndata: {\"topic\":\"t\",\"partition\":0,\"offset\":2,")));
  EXPECT_THAT(body, testing::Not(HasSubstr("id: 0:1,")));
}

TEST_F(HttpRecordsTest, APermanentErrorEndsAStreamWithAFailureEvent) {
  backend_.errors[0] = {RecordsBackend::ErrorOf(client::ErrorCode::kNotFound, v1::ERROR_REASON_TOPIC_NOT_FOUND, v1::RETRY_NEVER)};
  EXPECT_THAT(Stream("records").body, HasSubstr("\n\nevent: failure\ndata: {\"code\":\"not_found\""));
}

TEST_F(HttpRecordsTest, StreamsAreLimitedAndAnEndedOneFreesItsSlot) {
  settings_.streams_max = 1;
  backend_.before_fetch = [this] { Store(0, 1); };
  const RecordsExchange& first = Queue("GET", "records?limit=1", "", {{"accept", "text/event-stream"}});
  EXPECT_THAT(Stream("records?limit=1").body, HasSubstr("http.max_streams"));
  EXPECT_EQ(first.status, 200);
  EXPECT_EQ(Stream("records?limit=1").status, 200);
}

}  // namespace
}  // namespace flotilla::gateway::web
