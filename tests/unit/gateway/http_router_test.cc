#include <gmock/gmock.h>
#include <google/protobuf/descriptor.h>
#include <gtest/gtest.h>

#include <array>
#include <map>
#include <memory>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/http/api_methods.h"
#include "client/gateway/http/cluster_authenticator.h"
#include "client/gateway/http/console/link_authenticator.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/router.h"
#include "flotilla/v1/errors.pb.h"
#include "flotilla/v1/security.pb.h"

namespace flotilla::gateway::web {
namespace {

using testing::HasSubstr;

// Knows the token "good", and any password. Every other call gets `response`.
class RouterBackend final : public Backend {
 public:
  struct SeenCall {
    Caller caller;
    CallOptions options;
    bool idempotent = false;
  };

  explicit RouterBackend(EventLoop& loop) : loop_(loop) {}

  Task<client::Result<Bytes>> CallRaw(Caller& caller, const RawRequest& request, const CallOptions& options) override {
    co_await Yield(loop_);
    if (!request.method.ends_with("/Authenticate")) {
      calls.push_back({caller, options, request.idempotent});
      co_return response;
    }
    ++logins;
    if (!login_error.ok()) co_return login_error;
    if (caller.stop.stop_requested()) co_return CancelledError();
    v1::AuthenticateRequest credential;
    CHECK(credential.ParseFromString(std::string(request.pieces.front().view())));
    if (credential.bearer_token() != "good" && credential.user().empty()) co_return Unauthenticated("wrong");
    v1::AuthenticateResponse login;
    login.set_user("ann");
    login.set_credential_id("c1");
    login.set_lifetime_ms(lifetime_ms);
    co_return Bytes(login.SerializeAsString());
  }
  Task<client::Result<TopicPointer>> Describe(Caller& /*caller*/, std::string /*topic*/) override { co_return BadRequest("no topics"); }
  Task<void> Read(Caller& /*caller*/, std::span<PartitionRead> /*reads*/, LongPoll /*poll*/) override { co_return; }
  std::string LeaderOf(std::string_view /*topic*/, int32_t /*partition*/) const override { return ""; }

  client::Result<Bytes> response = Bytes();
  client::Error login_error;
  int64_t lifetime_ms = 0;
  int logins = 0;
  std::vector<SeenCall> calls;

 private:
  EventLoop& loop_;
};

struct KeptResponse final : ResponseWriter {
  Task<bool> Send(Response sent) override {
    response = std::move(sent);
    co_return true;
  }
  Task<bool> Begin(Response sent) override { return Send(std::move(sent)); }
  Task<bool> Write(Bytes /*bytes*/) override { co_return true; }

  Response response{.status = 0};
};

Task<void> AdmitInto(Router& router, const Request& head, client::Error& refusal) {
  const std::stop_token never;
  const client::Error error = co_await router.Admit(head, never);
  refusal = error;
}

class HttpRouterTest : public testing::Test {
 protected:
  static Request Post(const std::string& method, std::vector<Field> headers = {}, const std::string& body = "") {
    headers.push_back({"host", "localhost:9653"});
    headers.push_back({"content-type", "application/json"});
    return {.method = "POST", .target = "/flotilla.v1." + method, .headers = headers, .body = Bytes(body), .peer = {"127.0.0.1", 5}};
  }
  static Request Health(std::vector<Field> headers = {}) { return Post("ClusterService/GetHealth", std::move(headers)); }

  Response Serve(const Request& request) {
    Router router(services_, authenticator_);
    KeptResponse writer;
    RunUntilDone(loop_, router.Handle(request, writer, {}));
    return writer.response;
  }
  int StatusWith(std::vector<Field> headers) { return Serve(Health(std::move(headers))).status; }
  std::string BodyOf(const Request& request) { return std::string(Serve(request).body.view()); }

  EventLoop loop_;
  Settings settings_{.cluster_uses_tls = true};
  RouterBackend backend_{loop_};
  MemoryBudget memory_{settings_.response_memory_bytes};
  ClusterAuthenticator authenticator_{loop_, settings_, backend_};
  SchemaService schemas_{loop_, backend_, {}, std::chrono::seconds(1)};
  const Services services_{.loop = loop_, .settings = settings_, .backend = backend_, .schemas = schemas_, .response_memory = memory_};
  const Field good_{"authorization", "Bearer good"};
};

TEST_F(HttpRouterTest, HostMustBeLocalhostAnAddressOrConfigured) {
  settings_.hosts = {"flotilla.example"};
  for (const char* host : {"LOCALHOST", "192.0.2.1:80", "[::1]:9653", "[::1]", "Flotilla.Example:8443"}) {
    EXPECT_EQ(StatusWith({{"host", host}}), 200) << host;
  }
  for (const char* host : {"other.example", "localhost.other.example", "127.0.0.1.other.example", "localhost:1@other.example", ""}) {
    EXPECT_EQ(StatusWith({{"host", host}}), 403) << host;
  }
}

TEST_F(HttpRouterTest, PagesOfOtherOriginsReachNoNode) {
  for (const char* origin : {"http://other.example", "http://localhost:3000", "null"}) EXPECT_EQ(StatusWith({{"origin", origin}}), 403);
  for (const char* site : {"cross-site", "same-site"}) EXPECT_EQ(StatusWith({{"sec-fetch-site", site}}), 403);
  EXPECT_TRUE(backend_.calls.empty());
  EXPECT_EQ(StatusWith({{"origin", "http://localhost:9653"}}), 200);
  EXPECT_EQ(StatusWith({{"origin", "https://proxy.example"}, {"sec-fetch-site", "same-origin"}}), 200);
  EXPECT_EQ(Serve({.method = "GET", .target = "/", .headers = {{"sec-fetch-site", "cross-site"}}}).status, 200);
  EXPECT_EQ(Serve({.method = "GET", .target = "/api/session", .headers = {{"sec-fetch-site", "cross-site"}}}).status, 403);
}

TEST_F(HttpRouterTest, OnlyListedOriginsGetCorsHeaders) {
  settings_.cors_origins = {"https://app.example"};
  settings_.allow_anonymous = false;
  Request request = Health({{"origin", "https://app.example"}, {"sec-fetch-site", "cross-site"}});
  const Response refused = Serve(request);
  EXPECT_EQ(refused.status, 401);
  EXPECT_EQ(FindField(refused.headers, "Access-Control-Allow-Origin"), "https://app.example");
  request.method = "OPTIONS";
  EXPECT_EQ(Serve(request).status, 204);
  EXPECT_EQ(FindField(Serve(Health({{"origin", "http://localhost:9653"}})).headers, "Access-Control-Allow-Origin"), std::nullopt);
}

TEST_F(HttpRouterTest, CallsNeverRunAsTheGatewayOrAsAUserFromAHeader) {
  EXPECT_EQ(StatusWith({{"flotilla-for-user", "root"}, {"flotilla-for-address", "192.0.2.1:1"}, {"x-forwarded-for", "192.0.2.1"}}), 200);
  const client::Metadata anonymous = {{"flotilla-for-address", "127.0.0.1:5"}, {"flotilla-for-user", "(nobody)"}};
  EXPECT_EQ(backend_.calls.at(0).caller.ToMetadata(), anonymous);
  EXPECT_EQ(Serve(Post("LoginService/Login", {good_})).status, 200);
  EXPECT_EQ(backend_.calls.at(1).caller.ToMetadata(), anonymous);
  for (const char* wrong : {"", "Bearer", "Bearer bad", "Basic !", "Basic Og==", "Digest x"}) {
    EXPECT_EQ(StatusWith({{"authorization", wrong}}), 401) << wrong;
  }
  EXPECT_EQ(Serve(Post("LoginService/Authenticate")).status, 501);
  EXPECT_EQ(backend_.calls.size(), 2U);
}

TEST_F(HttpRouterTest, TrustedProxyNamesTheClientInItsLastEntry) {
  settings_.trusted_proxies = {"127.0.0.1"};
  Serve(Health({{"x-forwarded-for", "192.0.2.1"}, {"x-forwarded-for", "192.0.2.2, 2001:DB8::1"}}));
  Serve(Health({{"x-forwarded-for", "unknown"}}));
  EXPECT_EQ(backend_.calls.at(0).caller.address, "[2001:db8::1]:0");
  EXPECT_EQ(backend_.calls.at(1).caller.address, "127.0.0.1:5");
}

TEST_F(HttpRouterTest, CredentialIsCachedUntilTheNodesRejectIt) {
  Serve(Health({good_}));
  Serve(Health({good_}));
  EXPECT_EQ(backend_.logins, 1);
  EXPECT_EQ(backend_.calls.at(1).caller.credential_id, "c1");
  backend_.response = Unauthenticated("revoked");
  EXPECT_EQ(StatusWith({good_}), 401);
  Serve(Health({good_}));
  EXPECT_EQ(backend_.logins, 2);
}

TEST_F(HttpRouterTest, TokenIsNotCachedBeyondItsLifetime) {
  backend_.lifetime_ms = 1;
  Serve(Health({good_}));
  for (const MonotonicTime expiry = loop_.Now() + std::chrono::milliseconds(1); loop_.Now() < expiry;) RunUntilDone(loop_, Yield(loop_));
  Serve(Health({good_}));
  EXPECT_EQ(backend_.logins, 2);
}

TEST_F(HttpRouterTest, PasswordIsVerifiedForEachClientAddress) {
  Request request = Health({{"authorization", "Basic YW5uOnB3"}});
  Serve(request);
  request.peer.port = 6;
  Serve(request);
  EXPECT_EQ(backend_.logins, 1);
  request.peer.host = "192.0.2.1";
  Serve(request);
  EXPECT_EQ(backend_.logins, 2);
}

TEST_F(HttpRouterTest, ConcurrentRequestsShareALoginAndSurviveTheFirstOnesDisconnect) {
  Router router(services_, authenticator_);
  const Request request = Health({good_});
  std::stop_source disconnected;
  disconnected.request_stop();
  std::array<KeptResponse, 4> writers;
  std::vector<Task<void>> tasks;
  tasks.reserve(writers.size());
  for (KeptResponse& writer : writers) {
    tasks.push_back(router.Handle(request, writer, tasks.empty() ? disconnected.get_token() : std::stop_token()));
  }
  RunUntilDone(loop_, WhenAll(std::move(tasks)));
  EXPECT_EQ(backend_.logins, 2);
  for (size_t i = 1; i < writers.size(); ++i) EXPECT_EQ(writers[i].response.status, 200);
}

TEST_F(HttpRouterTest, ReadOnlyModeServesExactlyTheseMethods) {
  settings_.read_only = true;
  std::map<int, std::string> methods;
  for (const ApiMethod* method : ApiMethods()) {
    methods[Serve(Post(method->service()->name() + "/" + method->name())).status] += method->name() + " ";
  }
  EXPECT_EQ(methods[200],
            "GetTopic ListTopics ListPartitions ListMoves GetConfig GetServerInfo ListNodes GetNode CheckSafeToStop GetBalance GetHealth "
            "GetRackTraffic GetQuorum GetMetadata Fetch ListOffsets Lookup Scan DescribeLock ListLocks Get Range ListRoots GetOffsets "
            "GetGroup ListGroups Login ListSignInProviders ExplainToken GetIdentity GetAuth ListUsers ListGrants CheckAccess ListQuotas "
            "ListAuditEvents GetTopicUsage GetTransaction ListTransactions DescribeProducers GetQueue ListQueues ExportQueue ");
  EXPECT_EQ(methods[501], "WatchMetadata Subscribe KeepAliveStream ObserveLeader Watch Consume ProduceStream Authenticate LoginScram ");
  EXPECT_THAT(methods[403], HasSubstr(" Poll "));
  EXPECT_THAT(methods[403], HasSubstr(" Take Settle "));
  EXPECT_EQ(methods.size(), 3U);
  EXPECT_EQ(Serve(Post("AdminService/DeleteTopic", {}, R"({"validateOnly":true})")).status, 200);
  EXPECT_EQ(Serve(Post("AdminService/DeleteTopic", {}, R"({"validateOnly":false,"requestId":"r"})")).status, 403);
  EXPECT_EQ(Serve({.method = "POST", .target = "/topics/t/records", .peer = {"127.0.0.1", 5}}).status, 403);
}

TEST_F(HttpRouterTest, OnlyReadsAndCallsWithARequestIdAreRetriedAfterAnUnknownOutcome) {
  Serve(Health());
  Serve(Post("AdminService/DeleteTopic"));
  Serve(Post("AdminService/DeleteTopic", {}, R"({"request_id":"r"})"));
  EXPECT_TRUE(backend_.calls.at(0).idempotent);
  EXPECT_FALSE(backend_.calls.at(1).idempotent);
  EXPECT_TRUE(backend_.calls.at(2).idempotent);
}

TEST_F(HttpRouterTest, LongPollExtendsTheDefaultTimeoutButNotTheCallers) {
  Serve(Post("ConsumeService/Fetch", {}, R"({"maxWaitMs":50000})"));
  Serve(Post("ConsumeService/Fetch", {{"connect-timeout-ms", "2000"}}, R"({"maxWaitMs":50000})"));
  EXPECT_EQ(backend_.calls.at(0).options.wait + backend_.calls.at(0).options.timeout, std::chrono::seconds(80));
  EXPECT_EQ(backend_.calls.at(1).options.wait + backend_.calls.at(1).options.timeout, std::chrono::seconds(2));
  for (const char* bad : {"", "0", "-1", "2s", "99999999999999999999"}) EXPECT_EQ(StatusWith({{"connect-timeout-ms", bad}}), 400) << bad;
}

TEST_F(HttpRouterTest, FullResponseMemoryRefusesLargeReadsOnly) {
  settings_.request_timeout = std::chrono::milliseconds(1);
  const MemoryBudget::Reservation all = memory_.Take(settings_.response_memory_bytes);
  const Response refused = Serve(Post("ConsumeService/Fetch"));
  EXPECT_EQ(refused.status, 503);
  EXPECT_THAT(std::string(refused.body.view()), HasSubstr("http.response_memory is 64MiB"));
  EXPECT_EQ(StatusWith({}), 200);
}

TEST_F(HttpRouterTest, ACallWithTooManyFieldsIsRefusedBeforeItIsParsed) {
  std::string json_items;
  std::string proto_items;
  for (int i = 0; i <= 250'000; ++i) {
    json_items += "{},";
    proto_items += std::string{static_cast<char>(v1::AddGrantsRequest::kGrantsFieldNumber * 8 + 2), 0};
  }
  EXPECT_EQ(Serve(Post("SecurityService/AddGrants", {}, R"({"grants":[)" + json_items + "{}]}")).status, 413);
  EXPECT_EQ(Serve(Post("SecurityService/AddGrants", {{"content-type", "application/proto"}}, proto_items)).status, 413);
  EXPECT_EQ(Serve(Post("SecurityService/AddGrants", {{"content-type", "application/proto"}}, proto_items.substr(0, 20))).status, 200);
  EXPECT_EQ(Serve(Post("SecurityService/AddGrants", {}, R"({"requestId":"\")" + json_items + "\"}")).status, 200);
}

TEST_F(HttpRouterTest, NodeWithoutBearerTokensIsReportedAsTooOld) {
  v1::Error empty_request;
  empty_request.set_code(static_cast<int32_t>(client::ErrorCode::kInvalidArgument));
  empty_request.set_reason(v1::ERROR_REASON_INVALID_ARGUMENT);
  (*empty_request.mutable_metadata())["field"] = "user";
  backend_.login_error = client::Error::From(empty_request);
  EXPECT_EQ(StatusWith({good_}), 501);
  EXPECT_THAT(BodyOf(Health({good_})), HasSubstr("too old to verify bearer tokens"));
  EXPECT_EQ(StatusWith({{"authorization", "Basic YW5uOnB3"}}), 400);
  backend_.login_error = BadRequest("another cause");
  EXPECT_EQ(StatusWith({good_}), 400);
  backend_.login_error = client::Error();
  EXPECT_EQ(StatusWith({good_}), 200);
}

TEST_F(HttpRouterTest, LocalConsoleAsksForItsLinkAndNotForAnApiKey) {
  LinkAuthenticator links([](size_t bytes) { return std::string(bytes, 'x'); });
  const client::Error error = links.RedeemLink("wrong").error();
  EXPECT_EQ(StatusOf(error), 401);
  EXPECT_THAT(ErrorJson(error), HasSubstr(R"("hint":"Open the link)"));
}

TEST_F(HttpRouterTest, ConnectStreamIsRefusedInAnEndOfStreamMessage) {
  const Response response = Serve(Post("ConsumeService/Subscribe", {{"content-type", "application/connect+proto"}}));
  EXPECT_EQ(response.status, 200);
  EXPECT_EQ(response.content_type, "application/connect+proto");
  const std::string body(response.body.view());
  ASSERT_GT(body.size(), 5U);
  const size_t length = body.size() - 5;
  EXPECT_EQ(body.substr(0, 5), (std::string{2, 0, 0, static_cast<char>(length / 256), static_cast<char>(length % 256)}));
  EXPECT_THAT(body.substr(5), testing::StartsWith(R"({"error":{"code":"unimplemented","message":"Subscribe is a streaming method)"));
  EXPECT_EQ(StatusWith({{"content-type", "application/connect+proto"}}), 415);
  EXPECT_TRUE(backend_.calls.empty());
}

TEST_F(HttpRouterTest, MistakenRequestsNameTheCorrection) {
  for (const char* method : {"AdminService/listTopics", "ClusterService/ListTopics"}) {
    EXPECT_THAT(BodyOf(Post(method)), HasSubstr("did you mean /flotilla.v1.AdminService/ListTopics?")) << method;
  }
  EXPECT_THAT(BodyOf(Post("AdminService/Nothing")), HasSubstr("there is no route /flotilla.v1.AdminService/Nothing\""));
  EXPECT_THAT(BodyOf({.method = "GET", .target = "/topics/t", .peer = {"127.0.0.1", 5}}), HasSubstr("/topics/TOPIC/records"));
  EXPECT_THAT(BodyOf(Health({{"content-type", ""}})), HasSubstr("the request has no Content-Type"));
}

TEST_F(HttpRouterTest, OnlyAPostGetsRequestMemory) {
  Router router(services_, authenticator_);
  Request head = Health();
  client::Error refusal;
  RunUntilDone(loop_, AdmitInto(router, head, refusal));
  EXPECT_TRUE(refusal.ok()) << refusal;
  head.method = "GET";
  RunUntilDone(loop_, AdmitInto(router, head, refusal));
  EXPECT_EQ(StatusOf(refusal), 400);
}

TEST_F(HttpRouterTest, BasePathIsOptionalAndMatchesWholeSegments) {
  settings_.base_path = "/tools/flotilla";
  const auto get = [this](const char* target) { return Serve({.method = "GET", .target = target, .peer = {"127.0.0.1", 5}}).status; };
  for (const char* target : {"/", "/tools/flotilla", "/tools/flotilla/", "/tools/flotilla/console.js", "//api/session"}) {
    EXPECT_EQ(get(target), 200) << target;
  }
  for (const char* target : {"/tools", "/tools/flotillas/", "/tools/console.js"}) EXPECT_EQ(get(target), 404) << target;
}

TEST_F(HttpRouterTest, SessionReportsAnUnreachableClusterAsAnError) {
  backend_.response = client::Error(client::ErrorCode::kUnavailable, client::reasons::kUnreachable, client::Retry::kSafe, "down");
  EXPECT_EQ(Serve({.method = "GET", .target = "/api/session", .peer = {"127.0.0.1", 5}}).status, 503);
}

}  // namespace
}  // namespace flotilla::gateway::web
