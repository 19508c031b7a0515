#include "flotilla/v1/group.pb.h"
#include "server/security/limits.h"
#include "tests/unit/security/scene.h"

namespace flotilla::security {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;

class QuotaTest : public SecurityScene {
 protected:
  QuotaTest() {
    v1::SetQuotaRequest request;
    request.set_user("*");
    request.mutable_quota()->set_in_bytes_per_second(1000);
    request.mutable_quota()->set_out_bytes_per_second(1000);
    request.mutable_quota()->set_connections(2);
    Do(ChangeOf(request));
  }

  // For 100 seconds ann offers so many bytes a second to two nodes; what each takes a second.
  std::array<int, 2> Offer(const std::array<int, 2>& offered) {
    std::array<Quotas, 2> nodes{Quotas(clock_), Quotas(clock_)};
    std::array<int, 2> taken{};
    const UserQuota ann = UserQuotaOf(image(), "ann");
    for (int step = 1; step <= 10'000; ++step, clock_.passed += milliseconds(10)) {
      for (size_t i = 0; i < 2; ++i) {
        if (step % 100 == 0) nodes.at(1 - i).OnReport(NodeId{i + 1}, nodes.at(i).Report(image()));
        if (nodes.at(i).Wait(ann, kBytesIn) > Duration::zero()) continue;
        nodes.at(i).Take(ann, kBytesIn, static_cast<uint64_t>(offered.at(i) / 100));
        taken.at(i) += offered.at(i) / 100;
      }
    }
    return {taken[0] / 100, taken[1] / 100};
  }
};

TEST_F(QuotaTest, AUserIsThrottledFirstAndThenRejected) {
  const std::unique_ptr<CallContext> call_context = gate_.Begin(Ann("ProduceService/ProduceStream"));
  EXPECT_EQ(*call_context->Throttle(4000), seconds(0));
  EXPECT_EQ(*call_context->Throttle(4000), seconds(3));
  const Status refused = call_context->Throttle(4000).status();
  EXPECT_EQ(ReasonOf(refused), "QUOTA_EXCEEDED");
  EXPECT_EQ(refused.Detail("retry_after_ms"), "2000");
  clock_.passed += seconds(2);
  EXPECT_EQ(*call_context->Throttle(1), seconds(5));
}

TEST_F(QuotaTest, NodesShareARateByDemand) {
  EXPECT_NEAR(Offer({10'000, 0})[0], 1000, 30);
  EXPECT_NEAR(Offer({10'000, 10'000})[0], 500, 30);
  const std::array<int, 2> uneven = Offer({10'000, 200});
  EXPECT_NEAR(uneven[0], 800, 30);
  EXPECT_EQ(uneven[1], 200);
}

TEST_F(QuotaTest, AMemberFarOverItsQuotaKeepsItsSession) {
  gate_.Begin(Ann("GroupService/Poll"))->Sent(1'000'000);
  std::string request;
  EXPECT_EQ(*gate_.Begin(Ann("GroupService/Poll"))->ThrottleCall(&request), seconds(0));
  v1::PollRequest poll;
  EXPECT_TRUE(poll.ParseFromString(request) && poll.paused());
  EXPECT_EQ(*gate_.Begin(Ann("GroupService/Heartbeat"))->Throttle(1), seconds(0));
  EXPECT_EQ(ReasonOf(gate_.Begin(Ann("ConsumeService/Fetch"))->Throttle(1)), "QUOTA_EXCEEDED");
}

TEST_F(QuotaTest, ConnectionsAreCountedOverAllNodesThatStillReport) {
  gate_.quotas().OnReport(NodeId{2}, {{"ann", {.connections = 1}}});
  const std::unique_ptr<CallContext> open = gate_.Begin(Ann("ConsumeService/Fetch", "a"));
  EXPECT_EQ(ReasonOf(open->Admit()), "OK");
  EXPECT_EQ(ReasonOf(gate_.Begin(Ann("ConsumeService/Fetch", "a"))->Admit()), "OK");
  EXPECT_EQ(ReasonOf(gate_.Begin(Ann("ConsumeService/Fetch", "b"))->Admit()), "QUOTA_EXCEEDED");
  clock_.passed += seconds(4);
  gate_.quotas().Report(image());
  EXPECT_EQ(ReasonOf(gate_.Begin(Ann("ConsumeService/Fetch", "b"))->Admit()), "OK");
}

TEST_F(QuotaTest, MetricsNameOnlySoManyUsers) {
  for (int i = 0; i < 150; ++i) gate_.quotas().Take({.user = std::to_string(i)}, kCalls, 1);
  EXPECT_EQ(gate_.quotas().totals().size(), limits::kUsersInMetricsMax + 1);
  EXPECT_EQ(gate_.quotas().totals().at("(others)").taken[kCalls], 50U);
}

}  // namespace
}  // namespace flotilla::security
