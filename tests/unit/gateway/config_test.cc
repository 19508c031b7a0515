#include "client/gateway/config.h"

#include <gmock/gmock.h>
#include <gtest/gtest.h>

#include <string>
#include <utility>
#include <vector>

namespace flotilla::gateway {
namespace {

using testing::EndsWith;
using testing::HasSubstr;

Result<GatewayConfig> LoadYaml(std::string yaml, std::vector<Override> overrides = {}) {
  return LoadConfig({.file_name = "g.yaml", .file_text = std::move(yaml), .overrides = std::move(overrides)});
}

std::string ProblemsOf(std::string yaml) { return std::string(LoadYaml(std::move(yaml)).status().message()); }

TEST(GatewayConfigTest, DefaultsServeAnonymousClientsOnLoopback) {
  const Result<GatewayConfig> loaded = LoadYaml("");
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ(config::ToString(*loaded->advertise), "127.0.0.1:9092");
  EXPECT_TRUE(loaded->kafka.allow_anonymous);
}

TEST(GatewayConfigTest, ReadsAFileWithAByteOrderMarkAndCrlf) {
  const Result<GatewayConfig> loaded = LoadYaml(
      "\xEF\xBB\xBF"
      "cluster:\r\n  brokers: [\"a:1\", \"b:2\"]\r\ntopics:\r\n  auto_create: false\r\nlimits:\r\n  max_request_size: 2MiB\r\n");
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ(loaded->brokers, "a:1,b:2");
  EXPECT_FALSE(loaded->kafka.auto_create_topics);
  EXPECT_EQ(loaded->kafka.request_bytes_max, size_t{2} << 20);
}

TEST(GatewayConfigTest, FlagsOverrideTheFile) {
  const Result<GatewayConfig> loaded = LoadYaml("kafka:\n  listen: 127.0.0.1:1\n", {{"--kafka", "kafka.listen", "127.0.0.1:2"}});
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_EQ(loaded->listen->port, 2);
}

TEST(GatewayConfigTest, WithHttpKafkaIsServedOnlyWhenItIsConfigured) {
  EXPECT_FALSE(LoadYaml("http:\n  listen: 127.0.0.1:9653\n")->listen.has_value());
  EXPECT_TRUE(LoadYaml("http:\n  listen: 127.0.0.1:9653\nkafka:\n  advertise: a:9092\n")->listen.has_value());
}

TEST(GatewayConfigTest, ReadOnlyFlagIsRefusedWhereKafkaClientsCouldStillWrite) {
  const std::string both = "http:\n  listen: 127.0.0.1:9653\nkafka:\n  listen: 127.0.0.1:9092\n";
  EXPECT_FALSE(LoadYaml(both, {{"--read-only", "http.read_only", "true"}}).ok());
  EXPECT_TRUE(LoadYaml(both, {{"--set", "http.read_only", "true"}}).ok());
}

TEST(GatewayConfigTest, HttpListsAreStoredAsBrowsersSendThem) {
  const Result<GatewayConfig> loaded =
      LoadYaml("http:\n  cors_origins: [\"https://App.example:443\"]\n  trusted_proxies: [\"0::1\"]\n  base_path: /flotilla/\n");
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_THAT(loaded->http.cors_origins, testing::ElementsAre("https://app.example"));
  EXPECT_THAT(loaded->http.trusted_proxies, testing::ElementsAre("::1"));
  EXPECT_EQ(loaded->http.base_path, "/flotilla");
}

TEST(GatewayConfigTest, RefusesHttpSettingsThatAreUnsafeOrCouldNeverMatch) {
  for (const std::string line :
       {"listen: 0.0.0.0:9653", "cors_origins: \"*\"", "cors_origins: https://a.example/", "hosts: a.example:80",
        "trusted_proxies: 192.0.2.0/24", "base_path: flotilla", "base_path: /topics", "allow_anonymous: false", "max_body_size: 1GiB"}) {
    EXPECT_THAT(ProblemsOf("http:\n  " + line), HasSubstr("g.yaml:2: http." + line.substr(0, line.find(':')) + " "));
  }
}

TEST(GatewayConfigTest, EveryProblemNamesItsLine) {
  const std::string problems = ProblemsOf("topics:\n  partition: 3\n  partitions: 0\n  partitions: 2\n  auto_create:\nkafak:\n");
  EXPECT_THAT(problems, HasSubstr("g.yaml:2: unknown setting \"topics.partition\""));
  EXPECT_THAT(problems, HasSubstr("g.yaml:3: topics.partitions is \"0\"; use a value from 1 to 1000"));
  EXPECT_THAT(problems, HasSubstr("g.yaml:4: topics.partitions is already set on line 3"));
  EXPECT_THAT(problems, HasSubstr("g.yaml:5: topics.auto_create has no value"));
  EXPECT_THAT(problems, HasSubstr("g.yaml:6: unknown section \"kafak\""));
}

TEST(GatewayConfigTest, PlainTextBeyondLoopbackNeedsConsent) {
  EXPECT_THAT(ProblemsOf("kafka:\n  listen: 192.0.2.1:9092\n"), HasSubstr("g.yaml:2: kafka.listen is beyond loopback"));
  EXPECT_EQ(ProblemsOf("kafka:\n  listen: 192.0.2.1:9092\ntls:\n  insecure: true\n"), "");
}

TEST(GatewayConfigTest, WildcardIsNeverAdvertised) {
  const std::string wildcard = "tls:\n  insecure: true\nkafka:\n  listen: 0.0.0.0:9092\n";
  EXPECT_THAT(ProblemsOf(wildcard), HasSubstr("kafka.listen is a wildcard address"));
  EXPECT_THAT(ProblemsOf(wildcard + "  advertise: 0.0.0.0:9092\n"), HasSubstr("g.yaml:5: kafka.advertise is a wildcard address"));
  EXPECT_EQ(ProblemsOf(wildcard + "  advertise: gateway.example.org:9092\n"), "");
}

TEST(GatewayConfigTest, ExampleAddressHasThePortOfItsListener) {
  for (const std::string address : {"localhost", "localhost:x", "http://localhost:1", "\"::1:1\"", "\"[a]:1\""}) {
    EXPECT_THAT(ProblemsOf("kafka:\n  listen: " + address), EndsWith(":9092"));
    EXPECT_THAT(ProblemsOf("kafka:\n  advertise: " + address), EndsWith(":9092"));
    EXPECT_THAT(ProblemsOf("metrics:\n  listen: " + address), EndsWith(":9654"));
  }
}

TEST(GatewayConfigTest, MetricsNeedAPortOfTheirOwn) {
  for (const std::string host : {"127.0.0.1", "localhost", "0.0.0.0"}) {
    EXPECT_EQ(ProblemsOf("metrics:\n  listen: " + host + ":9092\n"),
              "g.yaml:2: metrics.listen uses the same port as kafka.listen, 127.0.0.1:9092; use another port");
  }
  EXPECT_EQ(ProblemsOf("metrics:\n  listen: 192.0.2.1:9092\n"), "");
  EXPECT_EQ(ProblemsOf("kafka:\n  listen: 127.0.0.1:0\nmetrics:\n  listen: 127.0.0.1:0\n"), "");
}

TEST(GatewayConfigTest, RequestMemoryProblemNamesTheSettingThatWasChanged) {
  EXPECT_EQ(
      ProblemsOf("limits:\n  request_memory: 8MiB\n"),
      "g.yaml:2: limits.request_memory is 8MiB, too little for the largest request; use at least 32MiB, or lower limits.max_request_size");
  EXPECT_EQ(ProblemsOf("limits:\n  max_request_size: 100MiB\n"),
            "g.yaml:2: limits.max_request_size is 100MiB, more than the memory for all requests; use at most 64MiB, or raise "
            "limits.request_memory");
  EXPECT_EQ(ProblemsOf("limits:\n  request_memory: 32MiB\n"), "");
}

TEST(GatewayConfigTest, TlsKeyWithoutACertificateIsRejected) {
  EXPECT_EQ(ProblemsOf("tls:\n  key: a.key\n"), "g.yaml:2: tls.key needs tls.cert");
}

TEST(GatewayConfigTest, CredentialsForTheClusterMakeClientsAuthenticate) {
  const Result<GatewayConfig> loaded = LoadYaml("cluster:\n  ca: ca.crt\n  api_key_file: key\n");
  ASSERT_TRUE(loaded.ok()) << loaded.status();
  EXPECT_FALSE(loaded->kafka.allow_anonymous);
}

}  // namespace
}  // namespace flotilla::gateway
