#include "client/gateway/net/task.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <optional>
#include <stop_token>
#include <thread>
#include <utility>
#include <vector>

#include "client/gateway/net/memory_budget.h"
#include "client/gateway/net/wait.h"

namespace flotilla::gateway {
namespace {

using testing::ElementsAre;

template <typename T>
Task<void> StoreResult(Task<T> task, std::optional<T>* result) {
  T value = co_await task;
  result->emplace(std::move(value));
}

Task<int> ReturnOne() { co_return 1; }

Task<int> AddOnes(int count) {
  int sum = 0;
  for (int i = 0; i < count; ++i) {
    const int one = co_await ReturnOne();
    sum += one;
  }
  co_return sum;
}

Task<int> EndAfterYields(EventLoop& loop, int yields, std::vector<int>* ended) {
  for (int i = 0; i < yields; ++i) {
    co_await Yield(loop);
  }
  ended->push_back(yields);
  co_return yields;
}

class TaskTest : public testing::Test {
 protected:
  template <typename T>
  T Await(Task<T> task) {
    std::optional<T> result;
    RunUntilDone(loop_, StoreResult(std::move(task), &result));
    return std::move(result).value();
  }

  EventLoop loop_;
  std::stop_source stop_;
};

TEST_F(TaskTest, TasksThatNeverSuspendDoNotGrowTheStack) { EXPECT_EQ(Await(AddOnes(200'000)), 200'000); }

TEST_F(TaskTest, MapRunsTasksConcurrentlyAndKeepsTheirOrder) {
  std::vector<int> ended;
  const std::vector<int> yields = {9, 0, 4};
  EXPECT_EQ(Await(MapConcurrently<int>(3, 3, [&](size_t i) { return EndAfterYields(loop_, yields[i], &ended); })), yields);
  EXPECT_THAT(ended, ElementsAre(0, 4, 9));
}

TEST_F(TaskTest, TaskIsMadeOnlyWhenItMayStart) {
  size_t made = 0;
  Task<void> all = ForEachConcurrently(1'000, 8, [&](size_t /*index*/) {
    ++made;
    return Yield(loop_);
  });
  all.Start();
  EXPECT_EQ(made, 8U);
  RunUntilDone(loop_, std::move(all));
  EXPECT_EQ(made, 1'000U);
}

TEST_F(TaskTest, WhenAllLimitsHowManyTasksRunAtATime) {
  std::vector<int> ended;
  std::vector<std::optional<int>> results(3);
  std::vector<Task<void>> tasks;
  for (const int yields : {9, 4, 0}) tasks.push_back(StoreResult(EndAfterYields(loop_, yields, &ended), &results[tasks.size()]));
  RunUntilDone(loop_, WhenAll(std::move(tasks), 2));
  EXPECT_THAT(ended, ElementsAre(4, 9, 0));
}

TEST_F(TaskTest, TakenMemoryMayExceedTheBudget) {
  MemoryBudget budget(100);
  MemoryBudget::Reservation taken = budget.Take(130);
  EXPECT_EQ(budget.free_bytes(), 0U);
  taken.ShrinkTo(30);
  EXPECT_EQ(budget.free_bytes(), 70U);
}

TEST_F(TaskTest, CancellationEndsASleep) {
  Task<bool> sleeping = Sleep(loop_, std::chrono::hours(1), stop_.get_token());
  sleeping.Start();
  stop_.request_stop();
  EXPECT_FALSE(Await(std::move(sleeping)));
}

TEST_F(TaskTest, WaitTimesOutWithoutANotification) {
  Condition condition(loop_);
  EXPECT_FALSE(Await(condition.Wait(stop_.get_token(), loop_.Now() + std::chrono::milliseconds(1))));
}

TEST_F(TaskTest, TwoNotificationsResumeAWaiterOnce) {
  Condition condition(loop_);
  Task<bool> waiting = condition.Wait(stop_.get_token(), kNoDeadline);
  waiting.Start();
  condition.NotifyAll();
  condition.NotifyAll();
  EXPECT_TRUE(Await(std::move(waiting)));
}

TEST_F(TaskTest, SmallReservationDoesNotOvertakeALargeOne) {
  MemoryBudget budget(100);
  auto held = Await(budget.Reserve(loop_, 60, stop_.get_token()));
  auto large = budget.Reserve(loop_, 80, stop_.get_token());
  auto small = budget.Reserve(loop_, 10, stop_.get_token());
  large.Start();
  small.Start();
  EXPECT_EQ(budget.used_bytes(), 60U);

  held.reset();
  const auto granted_small = Await(std::move(small));
  const auto granted_large = Await(std::move(large));
  EXPECT_EQ(budget.used_bytes(), 90U);
}

Task<void> ReserveRepeatedly(EventLoop& loop, MemoryBudget& budget) {
  const std::stop_token never;
  for (int i = 0; i < 2'000; ++i) {
    const std::optional<MemoryBudget::Reservation> held = co_await budget.Reserve(loop, 60, never);
    co_await Yield(loop);
    EXPECT_EQ(budget.used_bytes(), 60U);
  }
}

TEST_F(TaskTest, LoopsShareABudget) {
  MemoryBudget budget(100);
  EventLoop other_loop;
  const std::jthread other([&] { RunUntilDone(other_loop, ReserveRepeatedly(other_loop, budget)); });
  RunUntilDone(loop_, ReserveRepeatedly(loop_, budget));
}

TEST_F(TaskTest, CancelledReservationUnblocksTheNextOne) {
  MemoryBudget budget(100);
  const auto held = Await(budget.Reserve(loop_, 60, std::stop_token()));
  auto large = budget.Reserve(loop_, 80, stop_.get_token());
  auto small = budget.Reserve(loop_, 10, std::stop_token());
  large.Start();
  small.Start();
  stop_.request_stop();
  EXPECT_FALSE(Await(std::move(large)).has_value());
  EXPECT_TRUE(Await(std::move(small)).has_value());
}

}  // namespace
}  // namespace flotilla::gateway
