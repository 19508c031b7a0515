// A port monitor against a real listener on loopback.
#include "client/gateway/net/port_monitor.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <memory>
#include <stop_token>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/net/listener.h"

namespace flotilla::gateway {
namespace {

using testing::ElementsAre;

class CountingProtocol final : public Protocol {
 public:
  Task<void> Serve(Socket& /*socket*/, std::stop_token /*stop*/) override {
    ++served;
    co_return;
  }

  int served = 0;
};

Task<void> AwaitPortChanges(Condition& changed, const std::vector<PortState>& states, size_t count, MonotonicTime deadline) {
  const std::stop_token never;
  while (states.size() < count) {
    const bool in_time = co_await changed.Wait(never, deadline);
    if (!in_time) co_return;
  }
}

class PortMonitorTest : public testing::Test {
 protected:
  void TearDown() override {
    stop_monitor_.request_stop();
    RunUntilDone(loop_, monitors_.Join());
    ClosePort();
  }

  // Takes a free port the first time, and the same port afterwards.
  void OpenPort() {
    Result<std::unique_ptr<Listener>> opened =
        Listener::Open(loop_, {.address = {.host = "127.0.0.1", .port = port_}, .connections_max = 8});
    ASSERT_TRUE(opened.ok()) << opened.status().message();
    listener_ = *std::move(opened);
    port_ = listener_->address().port;
    stop_listener_ = std::stop_source();
    listeners_.Spawn(listener_->Run(protocol_, stop_listener_.get_token()));
  }

  void ClosePort() {
    stop_listener_.request_stop();
    RunUntilDone(loop_, listeners_.Join());
  }

  void StartMonitor(const std::string& host, Duration closed_timeout) {
    const auto record = [this](PortState state) {
      states_.push_back(state);
      changed_.NotifyAll();
    };
    const PortMonitorOptions options{.address = {.host = host, .port = port_}, .closed_timeout = closed_timeout, .on_change = record};
    monitors_.Spawn(MonitorPort(loop_, options, stop_monitor_.get_token()));
  }

  void AwaitChanges(size_t count) {
    RunUntilDone(loop_, AwaitPortChanges(changed_, states_, count, loop_.Now() + std::chrono::seconds(30)));
  }

  EventLoop loop_;
  CountingProtocol protocol_;
  uint16_t port_ = 0;
  std::unique_ptr<Listener> listener_;
  std::stop_source stop_listener_;
  std::stop_source stop_monitor_;
  TaskGroup listeners_{loop_};
  TaskGroup monitors_{loop_};
  Condition changed_{loop_};
  std::vector<PortState> states_;
};

TEST_F(PortMonitorTest, ReportsThatAPortClosesAndOpensAgain) {
  OpenPort();
  StartMonitor("localhost", std::chrono::hours(1));
  AwaitChanges(1);
  ClosePort();
  AwaitChanges(2);
  OpenPort();
  AwaitChanges(3);
  EXPECT_THAT(states_, ElementsAre(PortState::kOpen, PortState::kClosed, PortState::kOpen));
}

TEST_F(PortMonitorTest, APortThatStaysClosedBecomesUnknown) {
  OpenPort();
  StartMonitor("127.0.0.1", std::chrono::milliseconds(1));
  AwaitChanges(1);
  ClosePort();
  AwaitChanges(3);
  EXPECT_THAT(states_, ElementsAre(PortState::kOpen, PortState::kClosed, PortState::kUnknown));
}

TEST_F(PortMonitorTest, TheListenerNeitherCountsNorServesTheMonitor) {
  OpenPort();
  StartMonitor("127.0.0.1", std::chrono::hours(1));
  AwaitChanges(1);
  RunUntilDone(loop_, Yield(loop_));
  ClosePort();
  EXPECT_EQ(listener_->counters().accepted, uint64_t{0});
  EXPECT_EQ(protocol_.served, 0);
}

}  // namespace
}  // namespace flotilla::gateway
