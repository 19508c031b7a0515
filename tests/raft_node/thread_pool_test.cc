#include "raft/node/thread_pool.h"

#include <gtest/gtest.h>

#include <latch>
#include <set>

namespace flotilla::raft {
namespace {

TEST(ThreadPoolTest, BlockedWorkStartsThreadsUpToTheLimit) {
  constexpr ptrdiff_t kThreadsMax = 3;
  constexpr ptrdiff_t kPieces = 20;
  std::latch all_threads_blocked(kThreadsMax);
  std::latch done(kPieces);
  std::vector<std::thread::id> ran_on(kPieces);
  ThreadPool pool("test", 0, kThreadsMax);
  for (ptrdiff_t i = 0; i < kPieces; ++i) {
    pool.Post([&, i] {
      if (i < kThreadsMax) all_threads_blocked.arrive_and_wait();
      ran_on[static_cast<size_t>(i)] = std::this_thread::get_id();
      done.count_down();
    });
  }
  done.wait();
  pool.Stop();
  EXPECT_EQ(std::set(ran_on.begin(), ran_on.end()).size(), size_t{kThreadsMax});
}

}  // namespace
}  // namespace flotilla::raft
