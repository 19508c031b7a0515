#include "client/copy/patterns.h"

#include <gtest/gtest.h>

namespace flotilla::copy {
namespace {

TEST(Patterns, APatternMatchesTheWholeName) {
  EXPECT_TRUE(MatchesAny({"logs", "orders*"}, "orders.eu"));
  EXPECT_FALSE(MatchesAny({"logs", "orders*"}, "logs2"));
}

TEST(Patterns, AnEmptyListMatchesEveryName) { EXPECT_TRUE(MatchesAny({}, "orders")); }

}  // namespace
}  // namespace flotilla::copy
