#include "client/copy/kafka/kafka_client.h"

#include <algorithm>
#include <array>
#include <map>
#include <sstream>
#include <string_view>
#include <utility>

namespace flotilla::copy {
namespace {

using KafkaConf = KafkaPointer<rd_kafka_conf_t, rd_kafka_conf_destroy>;
using KafkaErrorText = std::array<char, 512>;

// 2.6.1. Earlier versions repeat the client's nonce in the final message of SCRAM.
constexpr int kKafkaScramFixedVersion = 0x02060100;

// Properties of connections and buffers. No other is accepted, so none can change which records are read.
constexpr std::string_view kKafkaPropertyPrefixes[] = {"security.",
                                                       "ssl.",
                                                       "sasl.",
                                                       "enable.ssl.",
                                                       "enable.sasl.",
                                                       "client.id",
                                                       "socket.",
                                                       "connections.",
                                                       "reconnect.",
                                                       "broker.address.",
                                                       "fetch.",
                                                       "queued.",
                                                       "max.partition.fetch.bytes",
                                                       "receive.message.max.bytes"};

Error InvalidKafkaOption(std::string message) {
  return Error(client::ErrorCode::kInvalidArgument, client::reasons::kInvalidArgument, client::Retry::kNever, std::move(message));
}

std::string WithoutOuterBlanks(const std::string& text) {
  const size_t first = text.find_first_not_of(" \t\r");
  return first == std::string::npos ? "" : text.substr(first, text.find_last_not_of(" \t\r") + 1 - first);
}

// librdkafka's own message would show the value.
Error SetKafkaProperty(rd_kafka_conf_t* conf, const std::string& name, const std::string& value) {
  KafkaErrorText ignored{};
  switch (rd_kafka_conf_set(conf, name.c_str(), value.c_str(), ignored.data(), ignored.size())) {
    case RD_KAFKA_CONF_OK: return {};
    case RD_KAFKA_CONF_UNKNOWN:
      return InvalidKafkaOption("librdkafka has no property " + name + "; its names differ from those of Kafka's Java client");
    default: return InvalidKafkaOption("librdkafka rejects the value of the property " + name + "; see its documentation of the property");
  }
}

Result<KafkaConf> NewKafkaConf(const KafkaOptions& options, KafkaIsolation isolation) {
  if (options.bootstrap_servers.empty()) return InvalidKafkaOption("no Kafka broker is given; write kafka://HOST:PORT");
  const std::map<std::string, std::string> properties = {
      {"bootstrap.servers", options.bootstrap_servers},
      {"isolation.level", isolation == KafkaIsolation::kReadCommitted ? "read_committed" : "read_uncommitted"},
      {"auto.offset.reset", "error"},
      {"enable.auto.commit", "false"},
      {"enable.auto.offset.store", "false"},
      {"auto.commit.enable", "false"},
      {"enable.partition.eof", "true"},
      {"allow.auto.create.topics", "false"},
      {"check.crcs", "true"},
      {"log.connection.close", "false"},
      // The rest may be overridden.
      {"client.id", "flotilla-mirror"},
      {"fetch.wait.max.ms", "100"},
      {"fetch.max.bytes", "16777216"},
      {"max.partition.fetch.bytes", "8388608"},
      {"queued.min.messages", "300000"},
      {"reconnect.backoff.max.ms", "1000"},
      {"socket.keepalive.enable", "true"}};
  KafkaConf conf(rd_kafka_conf_new());
  // Before version 2.2 this property is unknown, and a full queue pauses fetching for up to a second.
  KafkaErrorText ignored{};
  rd_kafka_conf_set(conf.get(), "fetch.queue.backoff.ms", "10", ignored.data(), ignored.size());
  for (const auto& [name, value] : properties) {
    if (Error error = SetKafkaProperty(conf.get(), name, value); !error.ok()) return error;
  }
  for (const auto& property : options.properties) {
    const std::string& name = property.first;
    if (name == "sasl.jaas.config")
      return InvalidKafkaOption("sasl.jaas.config is a property of Java clients; set sasl.username and sasl.password");
    const auto is_prefix = [&name](std::string_view prefix) { return name.starts_with(prefix); };
    if (std::none_of(std::begin(kKafkaPropertyPrefixes), std::end(kKafkaPropertyPrefixes), is_prefix)) {
      return InvalidKafkaOption("the Kafka property " + name +
                                " cannot be set; only properties of TLS, SASL, connections and fetch sizes can, so remove it");
    }
    if (Error error = SetKafkaProperty(conf.get(), name, property.second); !error.ok()) return error;
  }
  return Result<KafkaConf>(std::move(conf));
}

}  // namespace

Result<std::map<std::string, std::string>> ParseKafkaProperties(const std::string& text) {
  std::map<std::string, std::string> properties;
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  std::istringstream lines(text.substr(text.starts_with(kByteOrderMark) ? kByteOrderMark.size() : 0));
  std::string line;
  for (int number = 1; std::getline(lines, line); ++number) {
    line = WithoutOuterBlanks(line);
    if (line.empty() || line.front() == '#') continue;
    const size_t equals = line.find('=');
    const std::string name = WithoutOuterBlanks(line.substr(0, equals));
    const bool is_name = !name.empty() && name.find_first_not_of("abcdefghijklmnopqrstuvwxyz0123456789._") == std::string::npos;
    if (equals == std::string::npos || !is_name)
      return InvalidKafkaOption("line " + std::to_string(number) + " is not of the form name=value");
    if (!properties.emplace(name, WithoutOuterBlanks(line.substr(equals + 1))).second) {
      return InvalidKafkaOption("line " + std::to_string(number) + " sets " + name + " a second time");
    }
  }
  return properties;
}

Error CheckKafkaOptions(const KafkaOptions& options) { return NewKafkaConf(options, KafkaIsolation::kReadCommitted).error(); }

Error KafkaError(rd_kafka_resp_err_t code, const std::string& message) {
  using client::ErrorCode;
  using client::Retry;
  const std::string text = "Kafka: " + message;
  switch (code) {
    case RD_KAFKA_RESP_ERR_TOPIC_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_GROUP_AUTHORIZATION_FAILED:
    case RD_KAFKA_RESP_ERR_CLUSTER_AUTHORIZATION_FAILED:
      return Error(ErrorCode::kPermissionDenied, "PERMISSION_DENIED", Retry::kNever, text);
    case RD_KAFKA_RESP_ERR__AUTHENTICATION:
    case RD_KAFKA_RESP_ERR_SASL_AUTHENTICATION_FAILED: return Error(ErrorCode::kUnauthenticated, "UNAUTHENTICATED", Retry::kNever, text);
    case RD_KAFKA_RESP_ERR__UNKNOWN_TOPIC:
    case RD_KAFKA_RESP_ERR_UNKNOWN_TOPIC_OR_PART: return Error(ErrorCode::kNotFound, client::reasons::kTopicNotFound, Retry::kSafe, text);
    case RD_KAFKA_RESP_ERR__BAD_MSG:
    case RD_KAFKA_RESP_ERR__BAD_COMPRESSION:
    case RD_KAFKA_RESP_ERR_INVALID_MSG: return Error(ErrorCode::kDataLoss, client::reasons::kCorruptMessage, Retry::kNever, text);
    case RD_KAFKA_RESP_ERR__NOT_IMPLEMENTED:
    case RD_KAFKA_RESP_ERR__UNSUPPORTED_FEATURE:
    case RD_KAFKA_RESP_ERR_UNSUPPORTED_VERSION: return Error(ErrorCode::kUnimplemented, "UNSUPPORTED", Retry::kNever, text);
    case RD_KAFKA_RESP_ERR__TRANSPORT:
    case RD_KAFKA_RESP_ERR__RESOLVE:
    case RD_KAFKA_RESP_ERR__SSL:
    case RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN: return Error(ErrorCode::kUnavailable, client::reasons::kUnreachable, Retry::kSafe, text);
    case RD_KAFKA_RESP_ERR__TIMED_OUT:
    case RD_KAFKA_RESP_ERR__TIMED_OUT_QUEUE:
      return Error(ErrorCode::kDeadlineExceeded, client::reasons::kDeadlineExceeded, Retry::kSafe, text);
    default: return Error(ErrorCode::kUnavailable, rd_kafka_err2name(code), Retry::kSafe, text);
  }
}

Result<std::unique_ptr<KafkaClient>> KafkaClient::Create(const KafkaOptions& options, KafkaIsolation isolation) {
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(KafkaConf conf, NewKafkaConf(options, isolation));
  std::unique_ptr<KafkaClient> created(new KafkaClient());
  created->timeout_ms_ = static_cast<int>(std::clamp<int64_t>(options.timeout / std::chrono::milliseconds(1), 1, 3'600'000));
  created->has_scram_defect_ =
      rd_kafka_version() < kKafkaScramFixedVersion &&
      std::ranges::any_of(
          options.properties,
          [](const auto& property) { return property.first.starts_with("sasl.mechanism") && property.second.starts_with("SCRAM"); });
  rd_kafka_conf_set_log_cb(conf.get(), nullptr);
  rd_kafka_conf_set_error_cb(conf.get(), &KafkaClient::OnError);
  rd_kafka_conf_set_opaque(conf.get(), created.get());
  KafkaErrorText why{};
  created->handle_.reset(rd_kafka_new(RD_KAFKA_CONSUMER, conf.get(), why.data(), why.size()));
  if (created->handle_ == nullptr) return InvalidKafkaOption(std::string("the Kafka properties cannot be used: ") + why.data());
  [[maybe_unused]] const rd_kafka_conf_t* const owned_by_handle = conf.release();
  return Result<std::unique_ptr<KafkaClient>>(std::move(created));
}

// Called by rd_kafka_poll.
void KafkaClient::OnError(rd_kafka_t* /*handle*/, int code, const char* reason, void* client) {
  KafkaClient& self = *static_cast<KafkaClient*>(client);
  const bool all_down = code == RD_KAFKA_RESP_ERR__ALL_BROKERS_DOWN;
  std::string message = reason;
  if (code == RD_KAFKA_RESP_ERR__AUTHENTICATION && self.has_scram_defect_) {
    message += std::string("; Kafka 4.0 and later reject SCRAM from librdkafka before 2.6.1 even with the right password, and this is ") +
               rd_kafka_version_str() + ": run the mirror on Debian 13, or use PLAIN over TLS or a client certificate";
  }
  if (!all_down || self.connection_error_.ok()) self.connection_error_ = KafkaError(static_cast<rd_kafka_resp_err_t>(code), message);
  if (all_down || !self.outage_.ok()) self.outage_ = self.connection_error_;
}

Error KafkaClient::Explain(rd_kafka_resp_err_t code, const std::string& what) {
  rd_kafka_poll(handle(), 0);
  const Error error = KafkaError(code, what + ": " + rd_kafka_err2str(code));
  const bool no_response = error.reason() == client::reasons::kUnreachable || error.reason() == client::reasons::kDeadlineExceeded;
  return no_response && !connection_error_.ok() ? connection_error_.Prefixed(what) : error;
}

Error KafkaClient::TakeOutage() {
  rd_kafka_poll(handle(), 0);
  return std::exchange(outage_, Error());
}

// Not at the start of a request: librdkafka reports a repeated error only every 30 seconds.
void KafkaClient::ClearConnectionError() {
  rd_kafka_poll(handle(), 0);
  connection_error_ = Error();
}

Result<std::vector<int64_t>> KafkaClient::ListOffsets(const std::string& topic, const std::vector<int32_t>& partitions, int64_t point,
                                                      int timeout_ms) {
  const KafkaPointer<rd_kafka_topic_partition_list_t, rd_kafka_topic_partition_list_destroy> list(
      rd_kafka_topic_partition_list_new(static_cast<int>(partitions.size())));
  // In Kafka's protocol, the two ends of a log are the timestamps that equal these logical offsets.
  for (const int32_t partition : partitions) rd_kafka_topic_partition_list_add(list.get(), topic.c_str(), partition)->offset = point;
  const std::string what = "listing the offsets of " + topic;
  if (const rd_kafka_resp_err_t code = rd_kafka_offsets_for_times(handle(), list.get(), timeout_ms)) return Explain(code, what);
  std::vector<int64_t> offsets;
  for (const int32_t partition : partitions) {
    const rd_kafka_topic_partition_t& result = list->elems[offsets.size()];
    const bool found = result.err == RD_KAFKA_RESP_ERR_NO_ERROR && result.partition == partition && result.offset >= 0;
    if (!found)
      return Explain(result.err != 0 ? result.err : RD_KAFKA_RESP_ERR_LEADER_NOT_AVAILABLE, what + "/" + std::to_string(partition));
    offsets.push_back(result.offset);
  }
  ClearConnectionError();
  return offsets;
}

}  // namespace flotilla::copy
