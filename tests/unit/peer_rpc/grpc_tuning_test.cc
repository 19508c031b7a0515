#include "storage/service/grpc_tuning.h"

#include <grpc/support/time.h>
#include <gtest/gtest.h>
#include <netinet/in.h>
#include <pthread.h>
#include <sys/socket.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "server/rpc/socket_traffic.h"
#include "tests/unit/peer_rpc/bundles.h"

#ifdef FLOTILLA_SHARED_GRPC_1_51

namespace flotilla::rpc {
namespace {

// What all TCP connections of this process to that port have received.
uint64_t BytesReceivedFrom(int port) {
  uint64_t bytes = 0;
  for (const auto& file : std::filesystem::directory_iterator("/proc/self/fd")) {
    const int fd = std::stoi(file.path().filename());
    sockaddr_in6 peer{};  // the port is at the same place in an IPv4 address
    socklen_t size = sizeof peer;
    if (::getpeername(fd, reinterpret_cast<sockaddr*>(&peer), &size) != 0 || ntohs(peer.sin6_port) != port) continue;
    bytes += TrafficOf(fd).value_or(SocketTraffic{}).received;
  }
  return bytes;
}

TEST(GrpcTuning, SmallMessagesShareTheirWindowUpdates) {
  constexpr size_t kWindowUpdateBytes = 13;
  constexpr size_t kMessages = 3000;  // more bytes than gRPC's window
  TuneGrpc();
  TestNode one(NodeId{1});
  TestNode two(NodeId{2});
  one.Meet({two.AsPeer()});
  ASSERT_TRUE(AllConnected(one, two));
  const uint64_t before = BytesReceivedFrom(two.server().port());
  ASSERT_GT(before, 0U);
  const raft::PeerMessage bundle = Append(one.id(), two.id(), std::string(2000, 'x'));
  for (size_t i = 0; i < kMessages; ++i) {
    two.Note([&] { two.received.clear(); });
    one.Send(raft::Channel::kData, bundle);
    ASSERT_TRUE(two.Await([&] { return Entries(two) == 1; }));
  }
  EXPECT_LT(BytesReceivedFrom(two.server().port()) - before, kMessages * kWindowUpdateBytes / 2);
}

// Whether a thread of that name sleeps as long as it asks to.
bool SleepsInFull(const std::string& thread_name, int64_t millis) {
  const gpr_timespec until = gpr_time_add(gpr_now(GPR_CLOCK_MONOTONIC), gpr_time_from_millis(millis, GPR_TIMESPAN));
  std::thread([&] {
    ::pthread_setname_np(::pthread_self(), thread_name.c_str());
    gpr_sleep_until(until);
  }).join();
  return gpr_time_cmp(gpr_now(GPR_CLOCK_MONOTONIC), until) >= 0;
}

TEST(GrpcTuning, OnlyTheCallbackThreadsSkipTheirSleep) {
  TestNode one(NodeId{1});
  TestNode two(NodeId{2});
  one.Meet({two.AsPeer()});
  ASSERT_TRUE(AllConnected(one, two));
  std::string callback_thread;
  for (const auto& task : std::filesystem::directory_iterator("/proc/self/task")) {
    std::string name;
    std::ifstream(task.path() / "comm") >> name;
    if (name.starts_with("nexting")) callback_thread = name;
  }
  EXPECT_FALSE(SleepsInFull(callback_thread, 20'000));
  EXPECT_TRUE(SleepsInFull("another", 20));
}

}  // namespace
}  // namespace flotilla::rpc

#endif
