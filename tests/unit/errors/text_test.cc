#include "storage/base/text.h"

#include <gtest/gtest.h>

#include <cstdint>

namespace flotilla {
namespace {

TEST(TextTest, ANumberIsTheWholeTextAndFitsItsType) {
  EXPECT_EQ(ParseNumber<int32_t>("-17"), -17);
  EXPECT_EQ(ParseNumber<uint16_t>("ffff", 16), 65535);
  for (const char* text : {"", " 1", "1 ", "+1", "-1", "1x", "65536"}) EXPECT_FALSE(ParseNumber<uint16_t>(text)) << text;
}

TEST(TextTest, HexHasTwoDigitsForEachByte) {
  const std::string bytes("\0a\xff", 3);
  EXPECT_EQ(ToHex(bytes), "0061ff");
  EXPECT_EQ(FromHex("0061FF"), bytes);
  for (const char* text : {"0", "0g", "-1"}) EXPECT_FALSE(FromHex(text)) << text;
}

TEST(TextTest, OnlyPrintableAsciiStaysUnescaped) { EXPECT_EQ(EscapeBytes("a \"\n\x7f\xc3", "\""), R"(a \x22\x0a\x7f\xc3)"); }

TEST(TextTest, TheEditDistanceCountsInsertionsDeletionsAndSubstitutions) {
  EXPECT_EQ(EditDistance("kitten", "sitting"), 3U);
  EXPECT_EQ(EditDistance("topic", ""), 5U);
  EXPECT_EQ(EditDistance("", "topic"), 5U);
}

}  // namespace
}  // namespace flotilla
