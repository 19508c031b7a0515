// The memory of a full queue. Distinct keys and random times are the worst case.
#include <malloc.h>

#include "tests/unit/queues/scene.h"

namespace flotilla::queues {
namespace {

class QueueMemoryTest : public QueueScene {};

TEST_F(QueueMemoryTest, AMillionWaitingJobsTakeLessThan100MegabytesAndThenTheQueueIsFull) {
  const size_t before = ::mallinfo2().uordblks;
  if (before == 0) GTEST_SKIP() << "this build's allocator does not count";
  OrderByKey();
  Queue& mailer = queue();
  Random random(1);
  uint64_t offset = 0;
  const auto read_until = [&](uint64_t end) {
    while (offset < end && !mailer.full()) {
      for (size_t allowed = mailer.ReadAllowance(); allowed > 0 && offset < end; --allowed, ++offset) {
        const int64_t time_ms = now_.wall_ms + static_cast<int64_t>(random.Between(1, 86'400'000));
        mailer.Admit(0, {.offset = Offset{offset}, .key_hash = random.Next() | 1, .not_before_ms = time_ms}, now_);
      }
      coordinator::RecordWriter discarded(table().tag(), {});
      table().TakeRecords(discarded);
    }
  };
  read_until(1'000'000);
  EXPECT_EQ(Count(JobState::kWaitingForTime), 1'000'000u);
  const size_t bytes = ::mallinfo2().uordblks - before;
  RecordProperty("bytes", std::to_string(bytes));
  EXPECT_LT(bytes, 100'000'000u);

  read_until(2'000'000);
  EXPECT_EQ(Unfinished(), limits::kJobsMax);
  EXPECT_EQ(mailer.ReadAllowance(), 0u);
}

}  // namespace
}  // namespace flotilla::queues
