// The ledger of copies detects each kind of violation.
#include "tests/sim/broker/copy_ledger.h"

#include <gtest/gtest.h>

namespace flotilla::sim::broker {
namespace {

class CopyLedgerTest : public ::testing::Test {
 protected:
  CopyLedgerTest() {
    Random random(1);
    while (ledger_.generation(0).source.size() < 5) ledger_.GrowSource(0, random);
    copy_ = ledger_.generation(0).source;
    end_ = ledger_.generation(0).source_end;
  }
  bool Accepts() {
    ledger_.Fetched(0, end_, copy_, end_);
    return verdict_.ok();
  }

  Verdict verdict_;
  CopyLedger ledger_{verdict_, false};
  CopyLedger::Records copy_;
  int64_t end_ = 0;
};

TEST_F(CopyLedgerTest, AnEqualCopyPasses) { EXPECT_TRUE(Accepts()); }

TEST_F(CopyLedgerTest, ALostRecordIsNotAGap) {
  copy_.erase(copy_.begin());
  EXPECT_FALSE(Accepts());
}

TEST_F(CopyLedgerTest, AnotherAppendTimeFails) {
  ++copy_.begin()->second.append_ms;
  EXPECT_FALSE(Accepts());
}

TEST_F(CopyLedgerTest, ACopyAppendAfterTheBarrierFails) {
  ledger_.EndGeneration(end_ - 1);
  ledger_.Copied(0, end_);
  EXPECT_FALSE(verdict_.ok());
}

TEST_F(CopyLedgerTest, AnOrdinaryWriteInACopyFails) {
  ledger_.Written(ledger_.NewWrite(), end_);
  EXPECT_FALSE(verdict_.ok());
}

}  // namespace
}  // namespace flotilla::sim::broker
