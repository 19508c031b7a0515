#include "client/copy/account.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include "client/copy/holes.h"

namespace flotilla::copy {
namespace {

using testing::ElementsAre;
using testing::IsEmpty;

class AccountTest : public testing::Test {
 protected:
  AccountTest() { account_.Declare("orders", 0, {.first = 100, .end = 500}); }
  void Deliver(int64_t first, int64_t end) { account_.Deliver("orders", 0, {.first = first, .end = end}); }

  Account account_;
};

TEST_F(AccountTest, RangesMayBeDeliveredInAnyOrderAndTwice) {
  Deliver(300, 600);
  Deliver(0, 200);
  Deliver(150, 300);
  EXPECT_THAT(account_.Holes(), IsEmpty());
}

TEST_F(AccountTest, WhatIsNeitherDeliveredNorExplainedIsMissing) {
  Deliver(101, 300);
  account_.Deliver("orders", 1, {.first = 0, .end = 500});
  account_.AddHole("orders", MakeHole(v1::COPY_HOLE_KIND_DAMAGED, 0, 300, 400), "a.log");
  EXPECT_THAT(account_.Losses(), ElementsAre("topic orders, partition 0: offsets 300 to 399 were in a damaged file: a.log",
                                             "topic orders, partition 0: offset 100 was in no file",
                                             "topic orders, partition 0: offsets 400 to 499 were in no file"));
}

TEST_F(AccountTest, ATrimAndAnAcceptedLossAreHolesButNoLosses) {
  v1::CopyHole accepted = MakeHole(v1::COPY_HOLE_KIND_MISSING, 0, 200, 500);
  accepted.set_accepted(true);
  account_.AddHole("orders", MakeHole(v1::COPY_HOLE_KIND_TRIMMED, 0, 100, 200));
  account_.AddHole("orders", accepted);
  EXPECT_EQ(account_.Holes().size(), 2U);
  EXPECT_THAT(account_.Losses(), IsEmpty());
}

TEST_F(AccountTest, AMergedHoleExplainsNoOffset) {
  v1::CopyHole merged = MakeHole(v1::COPY_HOLE_KIND_TRIMMED, 0, 100, 500);
  merged.set_offset_count(7);
  account_.AddHole("orders", merged);
  EXPECT_THAT(account_.Losses(), ElementsAre("topic orders, partition 0: offsets 100 to 499 were in no file"));
}

}  // namespace
}  // namespace flotilla::copy
