#include "server/broker/groups/backlogs.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "storage/base/random.h"

namespace flotilla::broker {
namespace {

using testing::IsEmpty;
using testing::SizeIs;

class BacklogsTest : public testing::Test {
 protected:
  struct Log {
    int32_t partition = 0;
    uint32_t batches = 0;  // that were fetched, from offset 0
    uint32_t batch_records = 10;
    uint64_t end = 100'000;
  };
  // Records have 100 bytes.
  FetchAnswer Answer(const std::vector<Log>& logs) const {
    FetchAnswer answer;
    for (const Log& log : logs) {
      FetchedPartition& fetched = answer.partitions.emplace_back();
      fetched.topic.set_topic_id(topic_.ToString());
      fetched.partition = log.partition;
      fetched.high_watermark = Offset{log.end};
      for (uint32_t i = 0; i < log.batches; ++i) {
        partition::FetchedBatch& batch = fetched.batches.emplace_back();
        batch.base_offset = fetched.next_offset;
        batch.record_count = log.batch_records;
        batch.records = Bytes(std::string(size_t{100} * log.batch_records, 'x'));
        fetched.next_offset = fetched.next_offset + log.batch_records;
      }
    }
    return answer;
  }
  PollRead At(uint32_t partition, uint64_t next) const { return {.partition = {topic_, partition}, .next = Offset{next}}; }

  Random random_{1};
  const Uuid topic_ = Uuid::Random(random_);
  Backlogs backlogs_;
};

TEST_F(BacklogsTest, RecordsBehindAnOpenTransactionAreNoBacklog) {
  FetchAnswer answer = Answer({{.partition = 0, .batches = 1}});
  answer.partitions[0].last_stable_offset = Offset{10};
  backlogs_.Learn(answer, 100);
  EXPECT_THAT(backlogs_.Narrow({At(0, 10), At(1, 0)}, 100), IsEmpty());
  EXPECT_FALSE(Suffices({At(0, 0)}, answer, 100));
}

TEST_F(BacklogsTest, AFullPartitionIsReadAloneAndOnlyAsFarAsNeeded) {
  EXPECT_THAT(backlogs_.Narrow({At(0, 0), At(1, 0)}, 100), IsEmpty());
  backlogs_.Learn(Answer({{.partition = 0, .batches = 1000}, {.partition = 1}}), 100);
  const std::vector<PollRead> few = backlogs_.Narrow({At(0, 100), At(1, 0)}, 100);
  ASSERT_THAT(few, SizeIs(1));
  EXPECT_GT(few[0].bytes_max, 10'000U);
  EXPECT_LT(few[0].bytes_max, 20'000U);
  EXPECT_TRUE(Suffices(few, Answer({{.batches = 10}}), 100));
  EXPECT_FALSE(Suffices(few, Answer({{.batches = 9}}), 100)) << "the records have grown";
}

TEST_F(BacklogsTest, QuietPartitionsKeepTheirTurn) {
  backlogs_.Learn(Answer({{.partition = 0, .end = 0}, {.partition = 1, .batches = 10, .end = 150}}), 100);
  EXPECT_THAT(backlogs_.Narrow({At(0, 0), At(1, 0), At(2, 0)}, 100), SizeIs(2));
  EXPECT_THAT(backlogs_.Narrow({At(0, 0), At(1, 100), At(2, 0)}, 100), IsEmpty()) << "near the end everything is asked";
}

TEST_F(BacklogsTest, WithinALargeBatchNoOtherIsRead) {
  backlogs_.Learn(Answer({{.batches = 4, .batch_records = 2000}}), 100);
  EXPECT_EQ(backlogs_.Narrow({At(0, 1900)}, 100).at(0).bytes_max, 1U);
  EXPECT_GT(backlogs_.Narrow({At(0, 1901)}, 100).at(0).bytes_max, 400'000U);
}

TEST_F(BacklogsTest, APartitionThatFailedIsNotCountedOn) {
  FetchAnswer failed = Answer({{.partition = 0}});
  failed.partitions[0].status = Status(Reason::kNoLeader, "no leader");
  backlogs_.Learn(failed, 100);
  EXPECT_FALSE(Suffices({At(0, 0)}, failed, 100));
  EXPECT_THAT(backlogs_.Narrow({At(0, 0), At(1, 0)}, 100), IsEmpty());
}

}  // namespace
}  // namespace flotilla::broker
