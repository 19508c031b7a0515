#include "client/gateway/config_schema.h"

#include <algorithm>
#include <limits>
#include <utility>

#include "client/cpp/client.h"
#include "client/gateway/http/origin.h"
#include "client/text/text.h"
#include "client/text/topic_name.h"
#include "deploy/service/values.h"

namespace flotilla::gateway {
namespace {

using std::chrono::hours;
using std::chrono::milliseconds;
using std::chrono::minutes;
using std::chrono::seconds;

constexpr size_t kKibibyte = size_t{1} << 10;
constexpr size_t kMebibyte = size_t{1} << 20;
// For the examples in messages.
constexpr uint16_t kUsualKafkaPort = 9092;
constexpr uint16_t kUsualHttpPort = 9653;
constexpr uint16_t kUsualMetricsPort = 9654;

Status BadValue(std::string advice) { return Status(Reason::kInvalidArgument, std::move(advice)); }

std::string CountText(uint64_t count) { return std::to_string(count); }

SettingField TextField(std::string* field) {
  const auto set = [field](std::string_view text) {
    *field = text;
    return Status();
  };
  return {.text = *field, .set = set};
}

SettingField BrokersField(std::string* field) {
  const auto set = [field](std::string_view text) {
    const client::Result<std::vector<std::string>> brokers = client::ParseBrokers({std::string(text)});
    if (!brokers.ok()) return BadValue(std::string(brokers.error().message()));
    if (brokers->empty()) return BadValue("name at least one node as HOST:PORT");
    *field = text;
    return Status();
  };
  return {.text = *field, .set = set, .takes_list = true};
}

// `parse` returns a Result of `Field`, or of its value if `Field` is optional.
template <typename Field, typename Parse>
SettingField ParsedField(Field* field, const std::string& shown, Parse parse) {
  const auto set = [field, parse](std::string_view text) -> Status {
    const auto value = parse(text);
    if (value.ok()) *field = *value;
    return value.status();
  };
  return {.text = shown, .set = set};
}

SettingField BoolField(bool* field) { return ParsedField(field, *field ? "true" : "false", &config::ParseBool); }

SettingField AddressField(std::optional<config::Address>* field, uint16_t example_port) {
  const auto parse = [example_port](std::string_view text) { return config::ParseAddress(text, example_port); };
  return ParsedField(field, field->has_value() ? config::ToString(**field) : std::string(), parse);
}

template <typename Field, typename Value>
SettingField RangeField(Field* field, Value min, Value max, Result<Value> (*parse)(std::string_view), std::string (*format)(Value)) {
  const auto set = [field, min, max, parse, format](std::string_view text) -> Status {
    FLOTILLA_ASSIGN_OR_RETURN(const Value value, parse(text));
    if (value < min || value > max) return BadValue("use a value from " + format(min) + " to " + format(max));
    *field = static_cast<Field>(value);
    return {};
  };
  return {.text = format(static_cast<Value>(*field)), .set = set};
}

SettingField CountField(int32_t* field, uint64_t min, uint64_t max) { return RangeField(field, min, max, &config::ParseCount, &CountText); }

SettingField SizeField(size_t* field, uint64_t min, uint64_t max) {
  return RangeField(field, min, max, &config::ParseSize, &config::FormatSize);
}

SettingField DurationField(Duration* field, Duration min, Duration max) {
  return RangeField(field, min, max, &config::ParseDuration, &config::FormatDuration);
}

// `names` are in the order of the enum.
template <typename Enum>
SettingField ChoiceField(Enum* field, const std::vector<std::string>& names) {
  std::string advice = "use one of:";
  for (const std::string& name : names) advice.append(" ").append(name);
  const auto set = [field, names, advice](std::string_view text) {
    const auto found = std::find(names.begin(), names.end(), text);
    if (found == names.end()) return BadValue(advice);
    *field = static_cast<Enum>(found - names.begin());
    return Status();
  };
  return {.text = names[static_cast<size_t>(*field)], .set = set};
}

// `parse` checks an item, and returns it as requests are compared with it.
SettingField ListField(std::vector<std::string>* field, Result<std::string> (*parse)(const std::string&)) {
  const auto set = [field, parse](std::string_view text) -> Status {
    field->clear();
    for (const std::string& item : config::SplitList(text)) {
      FLOTILLA_ASSIGN_OR_RETURN(const std::string parsed, parse(cli::LowerCase(item)));
      field->push_back(parsed);
    }
    return {};
  };
  return {.text = cli::JoinText(*field), .set = set, .takes_list = true};
}

bool IsMadeOf(std::string_view text, std::string_view punctuation) {
  const std::string allowed = "abcdefghijklmnopqrstuvwxyz0123456789" + std::string(punctuation);
  return !text.empty() && cli::LowerCase(std::string(text)).find_first_not_of(allowed) == std::string::npos;
}

Result<std::string> ParseHostName(const std::string& text) {
  if (!IsMadeOf(text, ".-_")) return BadValue("write host names without scheme, port or wildcard, such as flotilla.example.org");
  return text;
}

Result<std::string> ParseListenerName(std::string_view text) {
  constexpr size_t kBytesMax = 64;
  if (text.size() > kBytesMax || !(text.empty() || IsMadeOf(text, "-_"))) return BadValue("write at most 64 letters, digits, - and _");
  return cli::LowerCase(std::string(text));
}

Result<std::string> ParseSchemasTopic(std::string_view text) {
  if (!IsLegalTopicName(text)) return BadValue("write a topic name of letters, digits and . _ -");
  return std::string(text);
}

Result<std::string> ParseOrigin(const std::string& text) {
  const size_t scheme_end = text.find("://");
  if (scheme_end == std::string::npos || !IsMadeOf(text.substr(0, scheme_end), "+-.") || !IsMadeOf(text.substr(scheme_end + 3), ".-_:[]")) {
    return BadValue("write origins without path, last slash or wildcard, such as https://app.example.org");
  }
  // Browsers omit the default port.
  const bool default_port = (text.starts_with("http:") && text.ends_with(":80")) || (text.starts_with("https:") && text.ends_with(":443"));
  return default_port ? text.substr(0, text.rfind(':')) : text;
}

Result<std::string> ParseProxyAddress(const std::string& text) {
  const std::optional<std::string> ip = web::CanonicalIp(text);
  if (!ip) return BadValue("write IP addresses without port or prefix length, such as 10.0.0.7");
  return *ip;
}

Result<std::string> ParseBasePath(std::string_view text) {
  if (text.ends_with('/')) text.remove_suffix(1);
  const std::string path(text);
  if (path.empty()) return path;
  if (!path.starts_with('/') || !IsMadeOf(path, "/.-_~") || (path + "/").contains("//")) {
    return BadValue("write a path such as /flotilla, of letters, digits and . - _ ~");
  }
  if (path == "/topics" || path == "/api" || path.starts_with("/topics/")) return BadValue("the API has routes there; use another path");
  return path;
}

}  // namespace

std::vector<Setting> SettingsOf(GatewayConfig& target) {
  kafka::Settings& own = target.kafka;
  web::Settings& http = target.http;
  return {
      {"cluster.brokers", BrokersField(&target.brokers), "Client addresses of some nodes; the others are discovered."},
      {"cluster.ca", TextField(&target.cluster_tls.ca_file), "The CA certificate of the nodes. Without it the gateway uses plain text."},
      {"cluster.cert", TextField(&target.cluster_tls.cert_file), "The gateway's client certificate for the nodes."},
      {"cluster.key", TextField(&target.cluster_tls.key_file), "The private key of cluster.cert."},
      {"cluster.server_name", TextField(&target.cluster_tls.server_name), "The name that a node's certificate must carry."},
      {"cluster.api_key_file", TextField(&target.api_key_file), "A file with the API key of the gateway's user."},

      {"kafka.listen", AddressField(&target.listen, kUsualKafkaPort), "The address of the Kafka listener. Port 0 takes a free port."},
      {"kafka.advertise", AddressField(&target.advertise, kUsualKafkaPort),
       "The address at which clients reach this gateway. Default: kafka.listen."},
      {"kafka.broker_id", CountField(&target.broker_id, 0, std::numeric_limits<int32_t>::max()),
       "The broker id that clients see. 0: the cluster assigns one to the advertised address."},
      {"kafka.rack", TextField(&target.rack),
       "The rack of this gateway. Clients are sent to a gateway in the rack of a partition's preferred leader, and consumers to one in "
       "their client.rack."},
      {"kafka.own_rack_only", BoolField(&own.own_rack_only),
       "Whether clients that bootstrap here see only the gateways in kafka.rack, and read from a replica there without client.rack."},
      {"kafka.listener_name", ParsedField(&target.listener_name, target.listener_name, &ParseListenerName),
       "Clients see only the gateways with the same name, such as external. Use one name for each network of clients."},
      {"kafka.allow_anonymous", ParsedField(&target.allow_anonymous, "", &config::ParseBool),
       "Whether clients may skip authentication. Default: only without cluster.cert and cluster.api_key_file."},
      {"kafka.fetch_compression", ChoiceField(&own.fetch_compression, {"none", "lz4", "producer"}),
       "The compression of fetched batches: producer (the topic's compression.type, or else the producer's codec), none or lz4."},
      {"kafka.threads", CountField(&target.threads, 0, 64),
       "The event loops that serve Kafka's connections, up to 64. 0: one per core, but at most 8."},

      {"http.listen", AddressField(&target.http_listen, kUsualHttpPort),
       "The address of the HTTP API and the console. Default: none. With it, Kafka is served only if kafka.listen or kafka.advertise is "
       "set."},
      {"http.read_only", BoolField(&http.read_only), "Whether HTTP requests that could change something are refused."},
      {"http.allow_anonymous", ParsedField(&target.http_allow_anonymous, "", &config::ParseBool),
       "Whether requests may omit credentials. Default: as kafka.allow_anonymous."},
      {"http.hosts", ListField(&http.hosts, &ParseHostName), "Host names that requests may use, besides localhost and IP addresses."},
      {"http.cors_origins", ListField(&http.cors_origins, &ParseOrigin), "Origins whose pages may call the API."},
      {"http.trusted_proxies", ListField(&http.trusted_proxies, &ParseProxyAddress),
       "IP addresses of proxies whose X-Forwarded-For names the client."},
      {"http.base_path", ParsedField(&http.base_path, http.base_path, &ParseBasePath), "A path prefix that a proxy does not remove."},
      {"http.max_connections", CountField(&target.http_connections_max, 1, 1'000'000), "The maximum number of HTTP connections."},
      {"http.max_streams", RangeField(&http.streams_max, uint64_t{0}, uint64_t{1'000'000}, &config::ParseCount, &CountText),
       "The maximum number of open event streams."},
      {"http.max_header_size", SizeField(&http.header_bytes_max, kKibibyte, kMebibyte), "The maximum size of a request's URL and headers."},
      {"http.max_body_size", SizeField(&http.body_bytes_max, kKibibyte, 1'024 * kMebibyte), "The maximum size of a request's body."},
      {"http.request_memory", SizeField(&http.request_memory_bytes, kMebibyte, 65'536 * kMebibyte),
       "The memory for requests with a body above 16 KiB, over all connections."},
      {"http.response_memory", SizeField(&http.response_memory_bytes, kMebibyte, 65'536 * kMebibyte),
       "The memory for responses that clients have not read yet."},
      {"http.request_timeout", DurationField(&http.request_timeout, milliseconds(100), minutes(10)),
       "The timeout for receiving a request, for a call to the nodes, and for a client that stops reading."},

      {"tls.cert", TextField(&target.tls.files.certificate), "The listeners' certificate; enables TLS. The files reload on change."},
      {"tls.key", TextField(&target.tls.files.key), "The private key of tls.cert."},
      {"tls.ca", TextField(&target.tls.files.authorities), "The CA certificate that signs client certificates."},
      {"tls.crl", TextField(&target.tls.crl_file), "The certificate revocation list."},
      {"tls.client_auth", ChoiceField(&target.tls.client_auth, {"none", "optional", "required"}),
       "Whether clients present a certificate: none, optional or required."},
      {"tls.insecure", BoolField(&target.insecure), "Whether the listeners may use plain text beyond loopback."},

      {"topics.auto_create", BoolField(&own.auto_create_topics), "Whether Metadata requests create missing topics, for users who may."},
      {"topics.partitions", CountField(&own.default_partitions, 1, 1'000), "The partition count when a client gives none."},
      {"topics.replication_factor", CountField(&own.default_replication_factor, 0, 5),
       "The replication factor when a client gives none: 1, 3 or 5. 0: the cluster's default."},
      {"topics.delete_immediately", BoolField(&own.delete_topics_immediately),
       "Whether DeleteTopics purges a topic at once, so that it cannot be restored."},

      {"schemas.topic", ParsedField(&target.schemas.topic, target.schemas.topic, &ParseSchemasTopic), "The topic of the schema registry."},
      {"schemas.registry_url", TextField(&target.schemas.remote.url),
       "Another registry to decode and validate with; the gateway then serves none. It may have USER:PASSWORD@. Default: none."},
      {"schemas.registry_ca", TextField(&target.registry_ca_file), "The CA certificate of schemas.registry_url. Default: the system's."},

      {"groups.initial_rebalance_delay", DurationField(&own.initial_rebalance_delay, seconds(0), minutes(1)),
       "How long an empty classic group waits for more members."},
      {"groups.consumer_session_timeout", DurationField(&own.consumer_session_timeout, seconds(6), minutes(5)),
       "The session timeout with group.protocol=consumer."},
      {"groups.consumer_heartbeat_interval", DurationField(&own.consumer_heartbeat_interval, milliseconds(100), minutes(1)),
       "The heartbeat interval with group.protocol=consumer."},

      {"limits.max_connections", CountField(&target.connections_max, 1, 1'000'000), "The maximum number of Kafka connections."},
      {"limits.max_request_size", SizeField(&own.request_bytes_max, kMebibyte, 1'024 * kMebibyte), "The maximum size of a request."},
      {"limits.request_memory", SizeField(&own.request_memory_bytes, kMebibyte, 65'536 * kMebibyte),
       "The memory for requests in flight, over all connections."},
      {"limits.response_memory", SizeField(&own.response_memory_bytes, kMebibyte, 65'536 * kMebibyte),
       "The memory for responses that clients have not read yet. Fetch responses get smaller as it fills."},
      {"limits.idle_timeout", DurationField(&own.idle_timeout, seconds(1), hours(24)), "How long an idle connection stays open."},

      {"metrics.listen", AddressField(&target.metrics_listen, kUsualMetricsPort),
       "The address for /metrics, /healthz and /readyz. Default: none."},
  };
}

}  // namespace flotilla::gateway
