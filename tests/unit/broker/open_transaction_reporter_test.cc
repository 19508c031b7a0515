#include "server/broker/data/open_transaction_reporter.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <chrono>
#include <vector>

namespace flotilla::broker {
namespace {

using ::testing::ElementsAre;
using ::testing::IsEmpty;

class OpenTransactionReporterTest : public ::testing::Test {
 protected:
  std::vector<uint64_t> DueAt(raft::Tick second, const std::vector<uint64_t>& open_ids) {
    time_.Advance(second);
    std::vector<OpenTransactionReporter::Open> open;
    open.reserve(open_ids.size());
    for (const uint64_t id : open_ids) open.push_back({.group = GroupId{1}, .id = TransactionId{id}});
    std::vector<uint64_t> due;
    for (const OpenTransactionReporter::Open& transaction : reporter_.Due(open)) due.push_back(transaction.id.value());
    return due;
  }

  SystemClock unused_clock_;
  TickClock time_{unused_clock_, std::chrono::seconds(1)};
  OpenTransactionReporter reporter_{time_};
};

TEST_F(OpenTransactionReporterTest, ReportsEachTransactionEveryTwoSeconds) {
  EXPECT_THAT(DueAt(10, {7}), IsEmpty());
  EXPECT_THAT(DueAt(11, {7, 8}), IsEmpty());
  EXPECT_THAT(DueAt(12, {7, 8}), ElementsAre(7));
  EXPECT_THAT(DueAt(13, {7, 8}), ElementsAre(8));
  EXPECT_THAT(DueAt(14, {7, 8}), ElementsAre(7));
}

TEST_F(OpenTransactionReporterTest, ForgetsATransactionThatHasEnded) {
  EXPECT_THAT(DueAt(10, {7}), IsEmpty());
  EXPECT_THAT(DueAt(11, {}), IsEmpty());
  EXPECT_THAT(DueAt(12, {7}), IsEmpty());
  EXPECT_THAT(DueAt(14, {7}), ElementsAre(7));
}

}  // namespace
}  // namespace flotilla::broker
