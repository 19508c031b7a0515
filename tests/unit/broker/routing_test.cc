// The retry rule, the CallBoard and the CoordinatorRouter, on two nodes whose network the test drives.
#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <memory>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "flotilla/v1/coordination.pb.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "raft/node/raft_host.h"
#include "server/broker/coordinators/coordinator_router.h"
#include "server/broker/routing/retry.h"
#include "server/security/gate.h"
#include "storage/memory/memory_store.h"
#include "tests/raft_node/host_cluster.h"
#include "tests/unit/broker/scripted_node.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::broker {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using testing::IsEmpty;
using testing::SizeIs;

TEST(RetryTest, ARequestThatNoLeaderTookIsAlwaysRetried) {
  for (const Reason reason : {Reason::kNoLeader, Reason::kNotLeader, Reason::kTransferring, Reason::kShuttingDown}) {
    EXPECT_TRUE(MayRetry(Status(reason, "refused"), Idempotence::kNone)) << ReasonName(reason);
  }
}

TEST(RetryTest, AnUnknownOutcomeIsRetriedOnlyIfThatIsHarmless) {
  const Status unknown(Reason::kOutcomeUnknown, "lost");
  EXPECT_FALSE(MayRetry(unknown, Idempotence::kNone));
  EXPECT_TRUE(MayRetry(unknown, Idempotence::kIdempotent));
  EXPECT_TRUE(MayRetry(unknown, Idempotence::kReadOnly));
}

TEST(RetryTest, OnlyReadsAreRetriedAfterAReplicaStopped) {
  for (const Reason reason : {Reason::kCancelled, Reason::kStorageFailed, Reason::kReplicaFaulted}) {
    EXPECT_FALSE(MayRetry(Status(reason, "stopped"), Idempotence::kIdempotent)) << ReasonName(reason);
    EXPECT_TRUE(MayRetry(Status(reason, "stopped"), Idempotence::kReadOnly)) << ReasonName(reason);
  }
}

TEST(RetryTest, ARefusalIsFinal) { EXPECT_FALSE(MayRetry(Refuse(Refusal::kFenced, "fenced"), Idempotence::kReadOnly)); }

// Node 1 is the one that the client calls. Node 2 leads the metadata and the coordinator.
class RoutingTest : public testing::Test, private raft::GroupSink {
 protected:
  template <typename Request>
  using CallOf = broker::Call<Request, v1::HeartbeatResponse>;

  static constexpr GroupId kCoordinator{77};
  // Idempotent only with a token. The protos do not declare the other methods under these names, so those always are.
  static constexpr const char* kForceUnlock = "CoordinationService/ForceUnlock";
  static constexpr CoordinatorService kService{
      .client_prefix = "/flotilla.v1.", .peer_prefix = "/peer/", .attempt_timeout = seconds(2), .attempt_timeout_max = seconds(3)};

  struct Node {
    Node(RoutingTest& test, uint64_t id)
        : waits(test.executor_, test.time_),
          authorizer(metadata, test.gate_, test.clock_),
          board({.self = NodeId{id},
                 .executor = test.executor_,
                 .time = test.time_,
                 .metadata = metadata,
                 .leaders = leaders,
                 .waits = waits,
                 .network = network,
                 .host = test.host_,
                 .authorizer = authorizer}),
          router(kService, board, metadata, test.time_) {}

    metadata::MetadataMachine metadata{metadata::kSupportedFeatures};
    LeaderTable leaders;
    LeaderWaits waits;
    ScriptedNetwork network;
    Authorizer authorizer;
    CallBoard board;
    CoordinatorRouter router;
    std::vector<PendingCall> served;  // calls that reached a handler
    SharedRequest last_request;
  };

  RoutingTest() {
    // Metadata syncs need a group 0 with a leader. The images come from the scene.
    const ReplicaId self{.node = NodeId{1}, .incarnation = 0};
    raft::NewGroup group;
    group.group = metadata::kMetadataGroup;
    group.identity.self = self;
    group.configuration.voters = {self};
    group.campaign = true;
    CHECK(host_.CreateGroup(group, unused_machine_, *this).ok());
    for (Node* node : {&first_, &second_}) {
      RegisterRoutes(*node);
      node->leaders.Learn(metadata::kMetadataGroup, {.node = NodeId{2}, .epoch = Term{1}});
      node->leaders.Learn(kCoordinator, {.node = NodeId{2}, .epoch = Term{1}});
    }
    Pass(milliseconds(250));
  }
  ~RoutingTest() override {
    host_.CloseGroup(metadata::kMetadataGroup);
    Settle();
    store_.reset();
  }

  void RegisterRoutes(Node& node) {
    const auto group = [](const auto&) { return kCoordinator; };
    const auto serve = [&node](const auto& call) {
      node.served.push_back(call);
      node.last_request = call.parsed();
    };
    const auto check = [](const v1::HeartbeatRequest& request) {
      return request.member() == "?" ? Status(Reason::kInvalidArgument, "invalid member") : Status();
    };
    node.router.Register<CallOf<v1::HeartbeatRequest>>("Heartbeat", {.group = group, .serve = serve, .check = check});
    node.router.Register<CallOf<v1::ForceUnlockRequest>>(kForceUnlock, {.group = group, .serve = serve});
    node.router.Register<CallOf<v1::PollRequest>>("Poll",
                                                  {.group = group, .serve = serve, .wait = [](const auto&) { return seconds(20); }});
    node.router.Register<CallOf<v1::GetOffsetsRequest>>("Newer", {.group = group, .serve = serve, .level = [](const auto&) { return 4U; }});
    node.router.Register<CallOf<v1::InitTransactionsRequest>>(
        "Init", {.group = group, .serve = serve, .wait = [](const auto&) { return seconds(20); }});
    const auto make = [this](const auto& call) {
      CreateCoordinators();
      call.RespondBytes(std::string());
    };
    node.board.RegisterCall<CallOf<v1::GetGroupRequest>>(make, {.name = kMakeCoordinators, .place = Place::kMetadataLeader});
  }

  void Found(uint32_t level) {
    std::vector<metadata::FounderAnswer> founders;
    for (const uint64_t node : {1U, 2U, 3U}) founders.push_back({.description = metadata::NodeCalled(node), .cluster = {}});
    metadata::Founding plan = *metadata::PlanFounding(metadata::UuidOf(1000), founders);
    plan.feature_level = level;
    CHECK(scene_.Do(metadata::DecideFounding(plan, scene_.image(), scene_.Draw())).ok());
    CatchUp(first_);
    CatchUp(second_);
  }
  void CreateCoordinators() {
    const metadata::CreateTopic topic{.topic = {.name = std::string(metadata::kCoordinatorsTopic)}, .system = true};
    CHECK(scene_.Do(metadata::DecideTopicCreation(topic, scene_.image(), scene_.Draw())).ok());
    CatchUp(first_);
    CatchUp(second_);
  }
  void Start(uint32_t level = 4) {
    Found(level);
    CreateCoordinators();
  }
  void CatchUp(Node& node) {
    for (const auto& [index, batch] : scene_.log()) {
      if (index <= node.metadata.applied()) continue;
      storage::Entry entry;
      entry.header.index = index;
      entry.header.kind = storage::EntryKind::kControl;
      entry.payload = metadata::EncodeBatch(batch);
      node.metadata.Apply(std::span(&entry, 1), nullptr);
    }
  }

  void Settle() {
    while (executor_.RunOne() || readers_.RunOne() || store_->SyncOnce()) {
    }
  }
  void Pass(Duration duration) {
    for (raft::Tick left = time_.Ticks(duration); left > 0; --left) {
      clock_.now += time_.tick();
      host_.Tick();
      time_.Advance(host_.now());
      for (Node* node : {&first_, &second_}) {
        node->waits.Tick();
        node->board.Tick();
        node->router.Tick();
      }
      Settle();
    }
  }

  void Call(const std::string& name, Duration timeout = seconds(60), const std::string& request = "") {
    first_.board.Begin(kTicket, "/flotilla.v1." + name, request,
                       {.principal = "alice", .address = "client", .deadline = clock_.now + timeout},
                       [this](Result<std::string> result) { result_ = std::move(result); });
    Settle();
  }
  std::string Outcome() const { return result_ ? metadata::ReasonOf(*result_) : "pending"; }
  std::vector<ScriptedNetwork::Waiting>& sent() { return first_.network.calls; }
  internal::v1::ForwardCallRequest LastSent() { return *Decoded<internal::v1::ForwardCallRequest>(sent().back().request); }
  void Deliver() {
    const ScriptedNetwork::Waiting last = sent().back();
    second_.board.BeginForwarded(last.request, last.done);
    Settle();
  }
  void FailLast(const Status& why) {
    const PeerDone done = sent().back().done;
    done(why);
    Settle();
  }
  void BreakConnection() { FailLast(Status(Reason::kOutcomeUnknown, "the connection broke")); }

  static constexpr uint64_t kTicket = 1;
  ManualClock clock_;
  TickClock time_{clock_, milliseconds(50)};
  raft::ManualExecutor executor_;
  raft::ManualExecutor readers_;
  storage::MemoryDisk disk_;
  std::unique_ptr<storage::MemoryStore> store_ = *storage::MemoryStore::Open(disk_);
  ScriptedNetwork raft_network_;
  metadata::MetadataMachine unused_machine_{metadata::kSupportedFeatures};
  raft::RaftHost host_{OptionsOfHost(), executor_, readers_, *store_, raft_network_, Random(1)};
  metadata::Scene scene_;
  security::Gate gate_{{.image = [this] { return scene_.shared(); }}, clock_};
  Node first_{*this, 1};
  Node second_{*this, 2};
  std::optional<Result<std::string>> result_;

 private:
  static raft::HostOptions OptionsOfHost() {
    raft::HostOptions options;
    options.node = NodeId{1};
    options.boot = 1;
    return options;
  }
  void OnGroup(GroupId /*group*/, const Status& status) override { CHECK(status.ok()) << status; }
};

TEST_F(RoutingTest, ACallReachesTheCoordinatorWithTheClientsIdentity) {
  Start();
  Call("Heartbeat");
  ASSERT_THAT(sent(), SizeIs(1));
  EXPECT_EQ(sent()[0].address, "n2:9651");
  EXPECT_EQ(sent()[0].method, "/flotilla.internal.v1.ForwardService/ForwardCall");
  EXPECT_EQ(LastSent().method(), "/peer/Heartbeat");
  Deliver();
  ASSERT_THAT(second_.served, SizeIs(1));
  EXPECT_EQ(second_.served[0].caller()->principal, "alice");
  EXPECT_EQ(second_.served[0].caller()->address, "client");
  second_.served[0].RespondBytes(std::string("response"));
  ASSERT_EQ(Outcome(), "OK");
  EXPECT_EQ(**result_, "response");
}

TEST_F(RoutingTest, TheCoordinatorServesItsOwnClientsWithoutTheNetwork) {
  Start();
  first_.leaders.Learn(kCoordinator, {.node = NodeId{1}, .epoch = Term{2}});
  Call("Heartbeat");
  EXPECT_THAT(first_.served, SizeIs(1));
  EXPECT_THAT(sent(), IsEmpty());
}

TEST_F(RoutingTest, AnInvalidRequestIsNotSent) {
  Start();
  v1::HeartbeatRequest request;
  request.set_member("?");
  Call("Heartbeat", seconds(60), request.SerializeAsString());
  EXPECT_EQ(Outcome(), "INVALID_ARGUMENT");
  EXPECT_THAT(sent(), IsEmpty());
}

TEST_F(RoutingTest, TheFirstCallCreatesTheCoordinators) {
  Found(4);
  Call("Heartbeat");
  EXPECT_EQ(LastSent().method(), kMakeCoordinators);
  Deliver();
  EXPECT_EQ(LastSent().method(), "/peer/Heartbeat");
}

TEST_F(RoutingTest, AClusterWithoutCoordinatorsRefusesAllCalls) {
  Found(1);
  Call("Heartbeat");
  EXPECT_EQ(Outcome(), "COORDINATORS_MISSING");
  EXPECT_THAT(sent(), IsEmpty());
}

TEST_F(RoutingTest, ACallOfAHigherFeatureLevelIsNotSent) {
  Start(3);
  Call("Newer");
  EXPECT_EQ(Outcome(), "UNSUPPORTED");
  EXPECT_THAT(sent(), IsEmpty());
}

TEST_F(RoutingTest, TheCoordinatorChecksTheFeatureLevelToo) {
  Start(3);
  ASSERT_TRUE(scene_.Do(metadata::DecideFeatureLevel({.level = 4}, scene_.image())).ok());
  CatchUp(first_);
  Call("Newer");
  ASSERT_THAT(sent(), SizeIs(1));
  Deliver();
  EXPECT_EQ(Outcome(), "UNSUPPORTED");
  EXPECT_THAT(second_.served, IsEmpty());
}

TEST_F(RoutingTest, AForwardedCallIsNotForwardedAgain) {
  Start();
  second_.leaders.Learn(kCoordinator, {.node = NodeId{3}, .epoch = Term{2}});
  Call(kForceUnlock);
  Deliver();
  EXPECT_THAT(second_.network.calls, IsEmpty());
  first_.leaders.Learn(kCoordinator, {.node = NodeId{3}, .epoch = Term{2}});
  Pass(milliseconds(250));
  EXPECT_EQ(sent().back().address, "n3:9651");
}

TEST_F(RoutingTest, AFrozenLeaderCostsOneAttemptAndLaterAttemptsAreLonger) {
  Start();
  Call("Heartbeat");
  EXPECT_EQ(LastSent().context().timeout_ms(), 2000);
  first_.leaders.Learn(kCoordinator, {.node = NodeId{3}, .epoch = Term{2}});
  Pass(milliseconds(2200));
  ASSERT_THAT(sent(), SizeIs(2));
  EXPECT_EQ(sent().back().address, "n3:9651");
  EXPECT_EQ(LastSent().context().timeout_ms(), 3000);
  Pass(milliseconds(3200));
  ASSERT_THAT(sent(), SizeIs(3));
  EXPECT_EQ(LastSent().context().timeout_ms(), 3000);
}

TEST_F(RoutingTest, ALongPollGetsItsWaitOnTopOfTheAttemptTimeout) {
  Start();
  Call("Poll");
  EXPECT_EQ(LastSent().context().timeout_ms(), 22'000);
  Pass(seconds(21));
  EXPECT_THAT(sent(), SizeIs(1));
  Pass(milliseconds(1200));
  EXPECT_THAT(sent(), SizeIs(2));
}

TEST_F(RoutingTest, ACallThatIsNotRepeatableIsSentOnceWithItsWholeDeadline) {
  Start();
  Call(kForceUnlock);
  EXPECT_EQ(LastSent().context().timeout_ms(), 60'000);
  BreakConnection();
  EXPECT_EQ(Outcome(), "OUTCOME_UNKNOWN");
  EXPECT_THAT(sent(), SizeIs(1));
}

TEST_F(RoutingTest, OnlyAnIdempotentRequestMayUseTheSharedStream) {
  Start();
  v1::ForceUnlockRequest request;
  Call(kForceUnlock, seconds(60), request.SerializeAsString());
  EXPECT_EQ(first_.network.idempotent_forwards, 0);
  request.set_token(7);
  Call(kForceUnlock, seconds(60), request.SerializeAsString());
  EXPECT_EQ(first_.network.idempotent_forwards, 1);
  EXPECT_THAT(sent(), SizeIs(2));
}

TEST_F(RoutingTest, ARequestIdDoesNotShortenAnAttempt) {
  Start();
  v1::InitTransactionsRequest request;
  request.set_request_id("once");
  first_.router.SendWithin(seconds(60), ShareRequest(request), [](const Result<std::string>&) {});
  BreakConnection();
  Pass(milliseconds(200));
  ASSERT_THAT(sent(), SizeIs(2));
  EXPECT_EQ(LastSent().context().timeout_ms(), 23'000);
}

TEST_F(RoutingTest, TheCoordinatorOnTheCalledNodeGetsTheRequestWithoutACopy) {
  Start();
  first_.leaders.Learn(kCoordinator, {.node = NodeId{1}, .epoch = Term{2}});
  const SharedRequest request = ShareRequest(v1::HeartbeatRequest());
  first_.board.Begin("/flotilla.v1.Heartbeat", request, {.principal = "", .address = "", .deadline = clock_.now + seconds(1)}, false,
                     [](const Result<std::string>&) {});
  EXPECT_EQ(first_.last_request, request);
}

TEST_F(RoutingTest, ACallThatNoLeaderTookEndsWithNoLeader) {
  Start();
  first_.leaders.Lost(kCoordinator, Term{1});
  first_.router.SendWithin(seconds(1), ShareRequest(v1::ForceUnlockRequest()),
                           [this](Result<std::string> result) { result_ = std::move(result); });
  Pass(milliseconds(950));
  EXPECT_EQ(Outcome(), "pending");
  Pass(milliseconds(50));
  EXPECT_EQ(Outcome(), "NO_LEADER");
  EXPECT_THAT(sent(), IsEmpty());
}

TEST_F(RoutingTest, ACallThatALostLeaderMayHaveAppliedEndsWithOutcomeUnknown) {
  Start();
  first_.router.SendWithin(seconds(1), ShareRequest(v1::HeartbeatRequest()),
                           [this](Result<std::string> result) { result_ = std::move(result); });
  first_.leaders.Lost(kCoordinator, Term{1});
  BreakConnection();
  Pass(seconds(1));
  EXPECT_EQ(Outcome(), "OUTCOME_UNKNOWN");
}

TEST_F(RoutingTest, ALaterAttemptWithoutALeaderDoesNotHideAnUnknownOutcome) {
  Start();
  v1::ForceUnlockRequest with_token;
  with_token.set_token(7);
  first_.router.SendWithin(seconds(1), ShareRequest(with_token), [this](Result<std::string> result) { result_ = std::move(result); });
  first_.leaders.Lost(kCoordinator, Term{1});
  BreakConnection();
  Pass(seconds(1));
  EXPECT_EQ(Outcome(), "OUTCOME_UNKNOWN");
}

TEST_F(RoutingTest, AnUnknownOutcomeAtTheDeadlineIsNotReportedAsNoLeader) {
  Start();
  first_.router.SendWithin(seconds(1), ShareRequest(v1::HeartbeatRequest()),
                           [this](Result<std::string> result) { result_ = std::move(result); });
  Pass(milliseconds(950));
  clock_.now += time_.tick();
  time_.Advance(time_.now() + 1);  // the deadline, before the board's tick
  BreakConnection();
  EXPECT_EQ(Outcome(), "OUTCOME_UNKNOWN");
}

TEST_F(RoutingTest, ACancelledCallIsNotRetried) {
  Start();
  Call("Poll");
  BreakConnection();
  first_.board.Cancel(kTicket);
  Pass(seconds(1));
  EXPECT_THAT(sent(), SizeIs(1));
  EXPECT_EQ(first_.board.size(), 0U);
}

TEST_F(RoutingTest, AnotherNodeAtTheAddressCountsAsNoLeaderButAHandlersMismatchStays) {
  Start();
  std::optional<NodeResponse> response;
  const auto call_second = [&] {
    first_.board.CallNode(*scene_.image().FindNode(NodeId{2}), {.method = "/peer/Heartbeat", .timeout = seconds(1)},
                          [&response](NodeResponse got) { response = std::move(got); });
  };
  call_second();
  FailLast(Refuse(Refusal::kNodeMismatch, "this is node 9"));
  EXPECT_EQ(metadata::ReasonOf(response.value().bytes), "NO_LEADER");
  EXPECT_TRUE(response.value().replaced);
  call_second();
  Deliver();
  second_.served.at(0).Fail(Refuse(Refusal::kNodeMismatch, "the request names another node"));
  EXPECT_EQ(metadata::ReasonOf(response.value().bytes), "NODE_MISMATCH");
  EXPECT_FALSE(response.value().replaced);
}

}  // namespace
}  // namespace flotilla::broker
