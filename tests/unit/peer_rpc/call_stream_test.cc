#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <string>
#include <thread>

#include "flotilla/internal/v1/forward.pb.h"
#include "tests/unit/peer_rpc/scene.h"

namespace flotilla::rpc {
namespace {

using std::chrono::milliseconds;
using std::chrono::seconds;
using ::testing::HasSubstr;

class StreamedCallTest : public ::testing::Test {
 protected:
  static std::string Forwarded(const std::string& method, const std::string& request) {
    internal::v1::ForwardCallRequest call;
    call.set_method("/flotilla.internal.v1.QueueService/" + method);
    call.set_request(request);
    return call.SerializeAsString();
  }
  Result<std::string> Call(const TestNode& to, const std::string& request, Duration timeout = seconds(15)) {
    return one_.Call(to.address(), std::string(broker::kForwardCall), request, timeout, /*idempotent=*/true);
  }
  // Only the error of a streamed call has this text.
  static bool WasStreamed(const Status& error) { return error.message().starts_with("a call forwarded to"); }
  void OpenStream(TestNode& to) {
    to.Note([&] { to.silent = true; });
    bool open = false;
    for (int attempt = 0; attempt < 1000 && !open; ++attempt)
      open = WasStreamed(Call(to, Forwarded("Take", ""), milliseconds(20)).status());
    ASSERT_TRUE(open);
    to.Note([&] { to.silent = false; });
    ASSERT_TRUE(Call(to, Forwarded("Take", "")).ok());
  }

  TestNode one_{NodeId{1}};
  TestNode two_{NodeId{2}};
};

TEST_F(StreamedCallTest, ResponsesAndErrorsReachTheirCalls) {
  OpenStream(two_);
  const std::string settle = Forwarded("Settle", "outcomes");
  EXPECT_EQ(*Call(two_, settle), "re: " + settle);
  const std::string large(32 * limits::kMiB + 1000, 'x');
  two_.Note([&] { two_.answer_call = [&](std::string_view, const std::string&) { return std::string(large); }; });
  EXPECT_TRUE(*Call(two_, settle) == large);
  const Status refusal = Refuse(Refusal::kNodeMismatch, "another node").With("ours", 2);
  two_.Note([&] { two_.answer_call = [&](std::string_view, const std::string&) { return Status(refusal); }; });
  EXPECT_EQ(Call(two_, settle).status().ToString(), refusal.ToString());
}

TEST_F(StreamedCallTest, ACallThatIsNotSafeToRepeatStaysUnary) {
  OpenStream(two_);
  two_.Note([&] { two_.silent = true; });
  EXPECT_FALSE(
      WasStreamed(one_.Call(two_.address(), std::string(broker::kForwardCall), Forwarded("CreateQueue", ""), milliseconds(20)).status()));
  const Status take = Call(two_, Forwarded("Take", ""), milliseconds(20)).status();
  EXPECT_TRUE(WasStreamed(take));
  EXPECT_EQ(take.reason(), Reason::kOutcomeUnknown);
}

TEST_F(StreamedCallTest, ABrokenStreamFailsItsCallsAndLaterOnesAreUnary) {
  OpenStream(two_);
  two_.Note([&] {
    two_.silent = true;
    two_.calls.clear();
  });
  std::thread stopper([&] {
    EXPECT_TRUE(two_.Await([&] { return !two_.calls.empty(); }));
    two_.server().Stop();
  });
  const Status broken = Call(two_, Forwarded("Take", ""), std::chrono::hours(1)).status();
  stopper.join();
  EXPECT_EQ(broken.reason(), Reason::kOutcomeUnknown);
  EXPECT_THAT(broken.ToString(), HasSubstr("the stream ended"));
  EXPECT_EQ(Call(two_, Forwarded("Take", "")).status().reason(), Reason::kNoLeader);
}

}  // namespace
}  // namespace flotilla::rpc
