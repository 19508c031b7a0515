#include <gmock/gmock.h>

#include "client/copy/clusters.h"
#include "client/copy/kafka/kafka_records.h"
#include "flotilla/v1/records.pb.h"
#include "tests/unit/copy/batches.h"

namespace flotilla::copy {
namespace {

// "BASE+RECORDS@APPEND_TIME" for each batch, with "!" if that time is the records' timestamp.
std::vector<std::string> KafkaBatchesOf(const std::vector<KafkaRecord>& records) {
  std::vector<std::string> batches;
  for (const Batch& batch : ChunkOfKafkaRecords(0, records, {.min_ms = 100, .now_ms = 900}).batches) {
    batches.push_back(std::to_string(batch.base_offset) + "+" + std::to_string(batch.record_count) + "@" +
                      std::to_string(batch.append_timestamp_ms) + (batch.append_time ? "!" : ""));
  }
  return batches;
}

TEST(KafkaRecords, ARecordWithoutATimestampIsMarked) {
  const Chunk chunk = ChunkOfKafkaRecords(0, {{.offset = 0}, {.offset = 1, .timestamp_ms = 200}}, {.min_ms = 100, .now_ms = 900});
  v1::RecordSet parsed;
  ASSERT_TRUE(parsed.ParseFromString(std::string(chunk.batches.at(0).content.view())));
  EXPECT_TRUE(parsed.records(0).no_timestamp());
  EXPECT_FALSE(parsed.records(1).no_timestamp());
  EXPECT_EQ(parsed.records(1).timestamp_ms(), 200);
}

TEST(KafkaRecords, AppendTimesNeitherFallNorLieAhead) {
  EXPECT_THAT(KafkaBatchesOf({{.offset = 1, .timestamp_ms = 50},
                              {.offset = 3, .timestamp_ms = 500},
                              {.offset = 4, .timestamp_ms = 200},
                              {.offset = 6, .timestamp_ms = 300},
                              {.offset = 8, .timestamp_ms = 5000}}),
              ::testing::ElementsAre("1+1@100", "3+2@500", "6+1@500", "8+1@900"));
}

TEST(KafkaRecords, LogAppendTimesAreKept) {
  EXPECT_THAT(KafkaBatchesOf({{.offset = 0, .timestamp_ms = 200, .log_append_time = true},
                              {.offset = 1, .timestamp_ms = 200, .log_append_time = true},
                              {.offset = 2, .timestamp_ms = 300, .log_append_time = true},
                              {.offset = 3, .timestamp_ms = 250, .log_append_time = true}}),
              ::testing::ElementsAre("0+2@200!", "2+1@300!", "3+1@300"));
}

TEST(KafkaRecords, ALongRunIsSeveralBatches) {
  const std::string value(100'000, 'v');
  EXPECT_THAT(KafkaBatchesOf({{.offset = 0, .value = value}, {.offset = 1, .value = value}, {.offset = 2, .value = value}}),
              ::testing::ElementsAre("0+2@900", "2+1@900"));
}

TEST(KafkaRecords, NullDiffersFromEmpty) {
  const std::vector<KafkaRecord> records = {{.offset = 0, .key = "", .headers = {{.key = "h", .value = "", .value_is_null = true}}},
                                            {.offset = 1, .value = ""}};
  const v1::RecordSet set = RecordSetOfBatch(ChunkOfKafkaRecords(0, records, {}).batches.at(0));
  EXPECT_TRUE(set.records(0).has_key());
  EXPECT_FALSE(set.records(0).has_value());
  EXPECT_TRUE(set.records(0).headers(0).value_is_null());
  EXPECT_FALSE(set.records(1).has_key());
  EXPECT_TRUE(set.records(1).has_value());
}

TEST(KafkaSettings, InheritedConfigsCountOnlyIfTheyHaveAnEffect) {
  const std::map<std::string, std::string> expected = {
      {"cleanup", "delete"},         {"compaction_lag_ms_min", "5"},   {"kafka.segment.ms", "5"},
      {"key_placement", "free"},     {"record_bytes_max", "33554432"}, {"retention_bytes", "-1"},
      {"retention_ms", "604800000"}, {"transactions", "true"}};
  EXPECT_EQ(SettingsOfKafkaTopic({{.name = "retention.ms", .value = "604800000"},
                                  {.name = "segment.bytes", .value = "1000"},
                                  {.name = "segment.ms", .value = "5", .set_on_topic = true},
                                  {.name = "max.message.bytes", .value = "100000000"},
                                  {.name = "min.compaction.lag.ms", .value = "5", .set_on_topic = true},
                                  {.name = "max.compaction.lag.ms", .value = "9223372036854775807"},
                                  {.name = "vendor.config", .value = "x", .set_on_topic = true}}),
            expected);
}

TEST(KafkaSettings, RetentionDoesNotApplyToACompactedTopic) {
  EXPECT_EQ(
      SettingsOfKafkaTopic({{.name = "retention.ms", .value = "5000"}, {.name = "cleanup.policy", .value = "compact"}}).at("retention_ms"),
      "-1");
}

TEST(KafkaSettings, ACleanupPolicyWithoutAnEquivalentDeletesNothing) {
  EXPECT_EQ(SettingsOfKafkaTopic({{.name = "retention.ms", .value = "5000"}, {.name = "cleanup.policy", .value = ""}}).at("retention_ms"),
            "-1");
}

TEST(KafkaProperties, AValueMayHoldAnyCharacter) {
  EXPECT_THAT(*ParseKafkaProperties("# comment\r\n\n sasl.password = a=b #c\r\n"),
              ::testing::ElementsAre(::testing::Pair("sasl.password", "a=b #c")));
}

TEST(KafkaProperties, AByteOrderMarkIsDropped) {
  const auto properties = ParseKafkaProperties("\xEF\xBB\xBFsasl.username=mirror\r\n");
  ASSERT_TRUE(properties.ok());
  EXPECT_THAT(*properties, ::testing::ElementsAre(::testing::Pair("sasl.username", "mirror")));
}

TEST(KafkaProperties, AnErrorNamesTheLineAndNoValue) {
  EXPECT_EQ(ParseKafkaProperties("a=b\nsasl.password secret=\n").error().message(), "line 2 is not of the form name=value");
  EXPECT_EQ(ParseKafkaProperties("a=b\na=secret\n").error().message(), "line 2 sets a a second time");
}

TEST(KafkaProperties, RejectedPropertiesAreNamedWithoutTheirValues) {
  const SystemClock clock{};
  for (const std::string name :
       {"isolation.level", "auto.offset.reset", "group.id", "sasl.jaas.config", "ssl.truststore.location", "security.protocol"}) {
    // No call is made, so nothing connects.
    const Error error = NewKafkaSource({.bootstrap_servers = "unused", .properties = {{name, "secret"}}}, clock).error();
    EXPECT_EQ(error.reason(), "INVALID_ARGUMENT");
    EXPECT_THAT(error.ToString(), ::testing::AllOf(::testing::HasSubstr(name), ::testing::Not(::testing::HasSubstr("secret"))));
  }
}

}  // namespace
}  // namespace flotilla::copy
