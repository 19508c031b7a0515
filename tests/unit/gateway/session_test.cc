// A session over a socket pair, with handlers that end when the test says so. No node is called.
#include <gmock/gmock.h>
#include <gtest/gtest.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <memory>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/gateway/kafka/limits.h"
#include "client/gateway/kafka/server.h"
#include "client/gateway/kafka/wire/messages.h"
#include "client/gateway/schemas/schema_service.h"

namespace flotilla::gateway::kafka {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

// What the handlers did, by correlation id.
struct HandlerScript {
  explicit HandlerScript(EventLoop& loop) : changed(loop) {}

  std::vector<int32_t> started;
  std::vector<int32_t> cancelled;
  std::set<int32_t> may_end;
  std::string last_user;
  Condition changed;
};

// Handlers are plain functions, so they find the current test's script here.
HandlerScript* current_script = nullptr;

Task<void> FollowScript(Context& context) {
  HandlerScript& script = *current_script;
  const int32_t id = context.header().correlation_id;
  const std::stop_token stop = context.caller().stop;
  script.started.push_back(id);
  script.last_user = context.caller().user;
  script.changed.NotifyAll();
  while (!script.may_end.contains(id) && !stop.stop_requested()) {
    co_await script.changed.Wait(stop, kNoDeadline);
  }
  if (stop.stop_requested()) script.cancelled.push_back(id);
}

Task<void> AwaitFirstStart(HandlerScript& script, MonotonicTime deadline) {
  const std::stop_token never;
  while (script.started.empty()) {
    const bool in_time = co_await script.changed.Wait(never, deadline);
    if (!in_time) co_return;
  }
}

Task<wire::ProduceResponse> ScriptedProduce(Context& context, const wire::ProduceRequest& request) {
  if (request.acks == 0) context.SuppressResponse();
  context.AllowNextProduce();
  co_await FollowScript(context);
  wire::ProduceResponse response;
  co_return response;
}

Task<wire::HeartbeatResponse> ScriptedHeartbeat(Context& context, const wire::HeartbeatRequest& /*request*/) {
  co_await FollowScript(context);
  wire::HeartbeatResponse response;
  co_return response;
}

Task<wire::SaslAuthenticateResponse> AcceptAlice(Context& context, const wire::SaslAuthenticateRequest& /*request*/) {
  context.connection().principal.emplace().user = "alice";
  wire::SaslAuthenticateResponse response;
  co_return response;
}

Task<void> ServeAndClose(EventLoop& loop, Server& server, int fd, std::stop_token stop) {
  config::Address peer;
  peer.host = "127.0.0.1";
  Socket socket(loop, fd, peer);
  co_await server.Serve(socket, stop);
}

class SessionTest : public testing::Test {
 protected:
  void SetUp() override {
    current_script = &script_;
    DispatchTable table;
    table.Add(&ScriptedProduce);
    table.Add(&ScriptedHeartbeat);
    table.Add(&AcceptAlice);
    const Services services{
        .loop = loop_, .settings = settings_, .cluster = cluster_, .metadata = metadata_, .gateways = gateways_, .schemas = schemas_};
    server_ = std::make_unique<Server>(services, shared_, std::move(table));
  }

  void TearDown() override {
    ::close(fd_);
    stop_.request_stop();
    RunUntilDone(loop_, sessions_.Join());
  }

  void Connect() {
    std::array<int, 2> fds{};
    ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds.data()), 0);
    fd_ = fds[0];
    sessions_.Spawn(ServeAndClose(loop_, *server_, fds[1], stop_.get_token()));
  }

  // Runs the loop until nothing more can happen. A socket pair delivers at once, so this counts turns and not time.
  void Settle() {
    for (int turn = 0; turn < 200; ++turn) RunUntilDone(loop_, Yield(loop_));
  }

  void SendBytes(std::string_view bytes) {
    ASSERT_EQ(::send(fd_, bytes.data(), bytes.size(), MSG_NOSIGNAL), static_cast<ssize_t>(bytes.size()));
    Settle();
  }

  template <typename Request>
  static std::string FrameOf(int32_t id, const Request& request) {
    const wire::Api& api = wire::MessageTraits<Request>::kApi;
    const wire::RequestHeader header{.api_key = api.key, .api_version = api.min_version, .correlation_id = id, .client_id = "test"};
    return std::string(wire::Concatenate(wire::EncodeRequest(header, request)).view());
  }

  void SendProduce(int32_t id, int16_t acks = -1) { SendBytes(FrameOf(id, wire::ProduceRequest{.acks = acks})); }
  void SendHeartbeat(int32_t id) { SendBytes(FrameOf(id, wire::HeartbeatRequest())); }

  void End(const std::vector<int32_t>& ids) {
    script_.may_end.insert(ids.begin(), ids.end());
    script_.changed.NotifyAll();
    Settle();
  }

  // The responses that arrived since the last call. They are small, and have no tagged fields in their headers.
  std::vector<wire::ResponseFrame> Responses() const {
    std::array<char, 4096> buffer{};
    const ssize_t received = ::recv(fd_, buffer.data(), buffer.size(), 0);
    std::string_view rest(buffer.data(), received < 0 ? 0 : static_cast<size_t>(received));
    std::vector<wire::ResponseFrame> frames;
    while (!rest.empty()) {
      const size_t size = size_t{static_cast<uint8_t>(rest[2])} << 8 | static_cast<uint8_t>(rest[3]);
      frames.push_back(*wire::DecodeResponseFrame(Bytes::Copy(rest.substr(4, size)), wire::RequestHeader()));
      rest.remove_prefix(4 + size);
    }
    return frames;
  }

  std::vector<int32_t> Answered() const {
    std::vector<int32_t> ids;
    for (const wire::ResponseFrame& frame : Responses()) ids.push_back(frame.correlation_id);
    return ids;
  }

  wire::ApiVersionsResponse ApiVersionsV0() const { return *wire::Decode<wire::ApiVersionsResponse>(Responses().at(0).body, 0); }
  bool Closed() const { return sessions_.size() == 0; }

  EventLoop loop_;
  Settings settings_;
  client::Client client_{client::ClientOptions()};
  NodePool nodes_{loop_, client_};
  Cluster cluster_{loop_, nodes_};
  MetadataCache metadata_{loop_, cluster_};
  ClusterBackend backend_{loop_, cluster_, metadata_};
  SchemaService schemas_{loop_, backend_, {}, std::chrono::seconds(1)};
  LiveGateways gateways_;
  SharedState shared_{settings_, loop_.clock()};
  HandlerScript script_{loop_};
  std::unique_ptr<Server> server_;
  std::stop_source stop_;
  TaskGroup sessions_{loop_};
  int fd_ = -1;
};

TEST_F(SessionTest, ApiVersionsListsTheRegisteredHandlers) {
  Connect();
  SendBytes(FrameOf(1, wire::ApiVersionsRequest()));
  const wire::ApiVersionsResponse response = ApiVersionsV0();
  std::vector<int> keys;
  keys.reserve(response.api_keys.size());
  for (const wire::ApiVersionsResponseApiKey& api : response.api_keys) keys.push_back(api.api_key);
  EXPECT_THAT(keys, ElementsAre(0, 12, 18, 36));
}

TEST_F(SessionTest, NewerApiVersionsRequestGetsAVersionZeroError) {
  Connect();
  std::string frame = FrameOf(1, wire::ApiVersionsRequest());
  frame[7] = 99;  // the low byte of the version
  SendBytes(frame);
  EXPECT_EQ(ApiVersionsV0().error_code, wire::ErrorCode::kUnsupportedVersion);
  EXPECT_FALSE(Closed());
}

TEST_F(SessionTest, ProduceRequestsOverlapAndAreAnsweredInOrder) {
  Connect();
  for (const int32_t id : {1, 2, 3, 4, 5}) SendProduce(id);
  EXPECT_THAT(script_.started, ElementsAre(1, 2, 3, 4, 5));
  End({2, 3, 4, 5});
  EXPECT_THAT(Answered(), IsEmpty());
  End({1});
  EXPECT_THAT(Answered(), ElementsAre(1, 2, 3, 4, 5));
}

TEST_F(SessionTest, AClientThatReadsNoResponsesIsNotReadFurther) {
  constexpr int32_t kRequests = 50'000;  // their responses exceed the socket's buffer
  Connect();
  SendProduce(0);
  std::string unsent;
  for (int32_t id = 1; id <= kRequests; ++id) {
    script_.may_end.insert(id);
    unsent += FrameOf(id, wire::ProduceRequest{.acks = -1});
  }
  size_t started = 0;
  do {
    started = script_.started.size();
    unsent.erase(0, static_cast<size_t>(std::max<ssize_t>(::send(fd_, unsent.data(), unsent.size(), MSG_NOSIGNAL), 0)));
    End({0});
  } while (script_.started.size() > started);
  EXPECT_LT(started, size_t{kRequests});
}

TEST_F(SessionTest, ResponsesAreWrittenWhileFurtherRequestsAreReady) {
  constexpr int32_t kRequests = 2'000;  // they fit into the socket's buffer
  Connect();
  std::string requests;
  for (int32_t id = 1; id <= kRequests; ++id) {
    script_.may_end.insert(id);
    requests += FrameOf(id, wire::ProduceRequest{.acks = -1});
  }
  SendProduce(0);
  SendBytes(requests);
  script_.may_end.insert(0);
  script_.changed.NotifyAll();
  char byte = 0;
  while (::recv(fd_, &byte, 1, 0) < 0 && script_.started.size() < kRequests) RunUntilDone(loop_, Yield(loop_));
  EXPECT_LT(script_.started.size(), kRequests / 2);
}

TEST_F(SessionTest, OtherRequestsRunAlone) {
  Connect();
  SendProduce(1);
  SendHeartbeat(2);
  SendProduce(3);
  EXPECT_THAT(script_.started, ElementsAre(1));
  End({1});
  EXPECT_THAT(script_.started, ElementsAre(1, 2));
  End({2, 3});
  EXPECT_THAT(Answered(), ElementsAre(1, 2, 3));
}

TEST_F(SessionTest, RequestsInFlightAreLimited) {
  Connect();
  std::vector<int32_t> ids;
  for (int32_t id = 0; id < 20; ++id) SendProduce(ids.emplace_back(id));
  EXPECT_EQ(script_.started.size(), kInFlightRequestsMax);
  End(ids);
  EXPECT_EQ(Answered(), ids);
}

TEST_F(SessionTest, AcksZeroGetsNoResponse) {
  Connect();
  End({1, 2});
  SendProduce(1, /*acks=*/0);
  SendHeartbeat(2);
  EXPECT_THAT(Answered(), ElementsAre(2));
}

TEST_F(SessionTest, DisconnectCancelsAWaitingRequestButNotProduce) {
  Connect();
  SendHeartbeat(1);
  SendProduce(2, /*acks=*/0);
  ::shutdown(fd_, SHUT_WR);
  Settle();
  End({2});
  EXPECT_THAT(script_.started, ElementsAre(1, 2));
  EXPECT_THAT(script_.cancelled, ElementsAre(1));
  EXPECT_TRUE(Closed());
}

TEST_F(SessionTest, ShutdownAnswersAProduceRequestThatHasStarted) {
  Connect();
  SendProduce(1);
  stop_.request_stop();
  Settle();
  End({1});
  EXPECT_THAT(Answered(), ElementsAre(1));
  EXPECT_TRUE(Closed());
}

TEST_F(SessionTest, OversizedRequestClosesTheConnection) {
  Connect();
  SendBytes("\x7f\xff\xff\xff");
  EXPECT_TRUE(Closed());
}

TEST_F(SessionTest, StalledRequestGivesItsMemoryToAWaitingOne) {
  Connect();
  const int stalled = fd_;
  SendBytes(std::string_view("\2\0\0\0", 4));  // 32 MiB, which is half of the request memory
  Connect();
  const int also_stalled = fd_;
  SendBytes(std::string_view("\2\0\0\0", 4));
  Connect();
  End({1});
  SendBytes(FrameOf(1, wire::HeartbeatRequest{.group_id = std::string(2 * kUnbudgetedRequestBytesMax, 'g')}));
  const MonotonicTime deadline = loop_.Now() + kRequestReadTimeout / 2;
  RunUntilDone(loop_, AwaitFirstStart(script_, deadline));
  EXPECT_THAT(script_.started, ElementsAre(1));
  ::close(stalled);
  ::close(also_stalled);
}

TEST_F(SessionTest, MalformedRequestClosesTheConnectionAfterEarlierResponses) {
  Connect();
  SendProduce(1);
  std::string truncated = FrameOf(2, wire::ProduceRequest());
  truncated.pop_back();
  --truncated[3];  // the low byte of the size
  SendBytes(truncated);
  SendProduce(3);
  End({1, 3});
  EXPECT_THAT(script_.started, ElementsAre(1));
  EXPECT_THAT(Answered(), ElementsAre(1));
  EXPECT_TRUE(Closed());
}

TEST_F(SessionTest, ApiWithoutAHandlerClosesTheConnection) {
  Connect();
  SendBytes(FrameOf(1, wire::FetchRequest()));
  EXPECT_TRUE(Closed());
}

TEST_F(SessionTest, RequestBeforeAuthenticationClosesTheConnection) {
  settings_.allow_anonymous = false;
  Connect();
  SendHeartbeat(1);
  EXPECT_THAT(script_.started, IsEmpty());
  EXPECT_TRUE(Closed());
}

TEST_F(SessionTest, SizeLimitIsSmallBeforeAuthentication) {
  settings_.allow_anonymous = false;
  Connect();
  SendBytes(std::string_view("\0\1\0\0", 4));  // 64 KiB
  EXPECT_TRUE(Closed());
}

TEST_F(SessionTest, RequestAfterAuthenticationRunsAsTheUser) {
  settings_.allow_anonymous = false;
  Connect();
  End({2});
  SendBytes(FrameOf(1, wire::SaslAuthenticateRequest()) + FrameOf(2, wire::HeartbeatRequest{.group_id = std::string(30'000, 'g')}));
  EXPECT_THAT(Answered(), ElementsAre(1, 2));
  EXPECT_EQ(script_.last_user, "alice");
}

TEST_F(SessionTest, IdleConnectionIsClosed) {
  settings_.idle_timeout = std::chrono::milliseconds(1);
  Connect();
  RunUntilDone(loop_, sessions_.Join());
  char byte = 0;
  EXPECT_EQ(::recv(fd_, &byte, 1, 0), 0);
}

}  // namespace
}  // namespace flotilla::gateway::kafka
