#include "deploy/service/grpc_tuning.h"

#include <grpc/support/time.h>
#include <gtest/gtest.h>
#include <pthread.h>

#include <filesystem>
#include <fstream>
#include <string>
#include <thread>

#include "tests/unit/peer_rpc/bundles.h"

#ifdef FLOTILLA_SHARED_GRPC_1_51

namespace flotilla::rpc {
namespace {

TEST(GrpcTuning, TheStartupCheckFindsTheReplacement) { EXPECT_TRUE(CheckAndLogGrpcSleep()); }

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
