#include "client/text/text.h"

#include <gtest/gtest.h>

#include <sstream>

#include "client/cli/retention_text.h"
#include "client/cli/table.h"
#include "client/text/record_text.h"

namespace flotilla::cli {
namespace {

TEST(TextTest, Base64GoesBothWays) {
  for (const std::string text : {"", "f", "fo", "foo", "foob"}) EXPECT_EQ(FromBase64(ToBase64(text)), text);
  EXPECT_EQ(ToBase64("fo"), "Zm8=");
  EXPECT_EQ(FromBase64("!"), std::nullopt);
}

TEST(TextTest, Utf8IsToldFromBytes) {
  EXPECT_TRUE(IsUtf8("caf\xc3\xa9"));
  EXPECT_FALSE(IsUtf8("\xff"));
  EXPECT_FALSE(IsUtf8("\xc3"));
  EXPECT_FALSE(IsUtf8("\xc0\x80")) << "longer than need be";
  EXPECT_FALSE(IsUtf8("\xed\xa0\x80")) << "half a surrogate pair";
}

TEST(TextTest, TimesAreReadInAllTheirForms) {
  EXPECT_EQ(ParseTime("1700000000123", 0), 1'700'000'000'123);
  EXPECT_EQ(ParseTime("2023-11-14T22:13:20Z", 0), 1'700'000'000'000);
  EXPECT_EQ(ParseTime("2023-11-14T22:13:20.5Z", 0), 1'700'000'000'500);
  EXPECT_EQ(ParseTime("-10m", 1'000'000), 400'000);
  EXPECT_EQ(ParseTime("yesterday", 0), std::nullopt);
  EXPECT_EQ(TimeText(1'700'000'000'123), "2023-11-14T22:13:20.123Z");
  EXPECT_EQ(TimeText(-1500), "1969-12-31T23:59:58.500Z");
}

TEST(TextTest, HowLongRecordsAreKeptIsSaidWithUnits) {
  const auto settings = [](const RetentionOptions& options) {
    std::vector<std::string> list;
    const client::Error error = PutRetention(options, "topic.", &list);
    return error.ok() ? list : std::vector<std::string>{"refused"};
  };
  const std::vector<std::string> both = {"topic.retention_ms=604800000", "topic.retention_bytes=10737418240"};
  EXPECT_EQ(settings({.time = "7d", .bytes = "10GiB"}), both);
  EXPECT_EQ(settings({.time = "1w", .bytes = "0.01TiB"}).front(), both.front());
  for (const std::string forever : {"forever", "none", "unlimited"}) {
    EXPECT_EQ(settings({.time = forever}).front(), "topic.retention_ms=-1");
    EXPECT_EQ(settings({.bytes = forever}).front(), "topic.retention_bytes=-1");
  }
  // 7 days, or 7 ms? What goes does not come back.
  for (const std::string wrong : {"7", "0", "0d", "-7d", "soon"}) EXPECT_EQ(settings({.time = wrong}).front(), "refused") << wrong;
  EXPECT_EQ(PlainValue("topic.retention_ms", "2h"), "7200000");
  EXPECT_EQ(PlainValue("retention_ms", "1500"), "1500");
  EXPECT_EQ(PlainValue("timestamp_type", "7d"), "7d");
  EXPECT_EQ(ReadableValue("retention_ms", "604800000"), "604800000 (7d00h)");
  EXPECT_EQ(ReadableValue("retention_bytes", "-1"), "-1 (no limit)");
}

TEST(TextTest, DurationsAndSizesHaveUnits) {
  EXPECT_EQ(ParseDuration("500ms"), std::chrono::milliseconds(500));
  EXPECT_EQ(ParseDuration("2m"), std::chrono::minutes(2));
  EXPECT_EQ(ParseDuration("2x"), std::nullopt);
  EXPECT_EQ(ParseBytes("64KiB"), 65536);
  EXPECT_EQ(ParseBytes("-1"), std::nullopt);
}

TEST(TableTest, ColumnsStandUnderTheirNames) {
  Table table({"A", "LONG"});
  table.Add({"caf\xc3\xa9", ""});
  std::ostringstream out;
  table.Print(out);
  EXPECT_EQ(out.str(), "A     LONG\ncaf\xc3\xa9  -\n");
}

TEST(RecordTextTest, AnUnknownVerbIsRefused) {
  EXPECT_FALSE(RecordFormat::Parse("%x").ok());
  EXPECT_FALSE(RecordFormat::Parse("%").ok());
}

TEST(RecordTextTest, JsonKeepsBytesAndAbsence) {
  const auto record = ParseRecordJson(R"({"key":{"base64":"AP8="},"value":null,"headers":{"a":"1"},"timestamp_ms":5})");
  ASSERT_TRUE(record.ok()) << record.error();
  EXPECT_EQ(record->key, std::string("\0\xff", 2));
  EXPECT_EQ(record->value, std::nullopt);
  EXPECT_EQ(record->headers.at(0).second, "1");
  EXPECT_EQ(record->timestamp_ms, 5);
  EXPECT_FALSE(ParseRecordJson(R"({"valeu":"typo"})").ok());
}

TEST(RecordTextTest, AnEmbeddedValueIsKeptAsItsText) {
  const auto value = [](const std::string& text) {
    const auto record = ParseRecordJson("{ \"key\" : \"k\", \"value\" : " + text + " , \"headers\":{\"h\":" + text + "} }");
    EXPECT_TRUE(record.ok()) << record.error();
    EXPECT_EQ(record->key, "k");
    EXPECT_EQ(record->headers.at(0).second, record->value);
    return *record->value;
  };
  for (const char* text :
       {R"({"amount":123456789012345678901234567890,"price":10.10})", "10.10", "1e300", "-0.0", "true", R"([1, 2.0 , "a]\"}"])",
        R"({"b":"\\", "a":{"base64":"x"}, "a":2})", R"({"base64":1})", R"({ "caf\u00e9" : "}" })", "{}"}) {
    EXPECT_EQ(value(text), text);
  }
  EXPECT_EQ(value(R"("caf\u00e9 \"q\"")"), "caf\xc3\xa9 \"q\"");
  EXPECT_EQ(value(R"({ "base64" : "AP8=" })"), std::string("\0\xff", 2));
}

TEST(RecordTextTest, WhatNoLibraryReadsIsRefused) {
  EXPECT_FALSE(ParseRecordJson(R"({"value":1e400})").ok());
  EXPECT_FALSE(ParseRecordJson(R"({"value":NaN})").ok());
  EXPECT_FALSE(ParseRecordJson(R"({"value":"\ud800"})").ok());
}

TEST(RecordTextTest, OnlyValidJsonIsAccepted) {
  const auto accepts = [](const std::string& value) { return ParseRecordJson(R"({"value":)" + value + "}").ok(); };
  for (const char* valid : {"0", "-1.5E+3", "1e-400", " [ ] ", "[[],{},[{}]]", R"({"a":[1,{"b":null}],"":false})", R"("\/\b\u0000")"}) {
    EXPECT_TRUE(accepts(valid)) << valid;
  }
  for (const char* invalid : {"",         "01",          "-",      "1.",      ".5",          "1e",          "+1",
                              "tru",      "[1,]",        "[,1]",   "[1 2]",   "[1}",         "{]",          "{1:2}",
                              R"({"a"})", R"({"a":1,})", "\"\t\"", R"("\x")", R"("\u12g4")", R"("\udc00")", R"("\ud800\u0041")",
                              "\"",       "1}{"}) {
    EXPECT_FALSE(accepts(invalid)) << invalid;
  }
  EXPECT_EQ(ParseRecordJson(R"({"value":"\ud83d\udea2\n"})")->value, "\xf0\x9f\x9a\xa2\n");
}

TEST(RecordTextTest, SecondsAreNoTimestampUnlessTheLineIsACopy) {
  EXPECT_FALSE(ParseRecordJson(R"({"timestamp_ms":1700000000})").ok());
  EXPECT_EQ(ParseRecordJson(R"({"timestamp_ms":1700000000,"offset":7})")->timestamp_ms, 1'700'000'000);
  EXPECT_EQ(ParseRecordJson(R"({"timestamp_ms":1700000000000})")->timestamp_ms, 1'700'000'000'000);
}

TEST(RecordTextTest, NumbersThatDoNotFitAreRefusedInsteadOfCut) {
  EXPECT_EQ(ParseRecordJson(R"({"partition":2147483647})")->partition, 2147483647);
  EXPECT_FALSE(ParseRecordJson(R"({"partition":4294967296})").ok());
  EXPECT_FALSE(ParseRecordJson(R"({"partition":-1})").ok());
  EXPECT_EQ(ParseRecordJson(R"({"timestamp_ms":-1})")->timestamp_ms, -1);
  EXPECT_FALSE(ParseRecordJson(R"({"timestamp_ms":9223372036854775808})").ok());
}

}  // namespace
}  // namespace flotilla::cli
