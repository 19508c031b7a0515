// The configuration of flotilla-gateway: a YAML file, and flags that override it.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/cpp/tls.h"
#include "client/gateway/http/settings.h"
#include "client/gateway/kafka/settings.h"
#include "client/gateway/net/tls_context.h"
#include "client/gateway/schemas/schema_settings.h"
#include "deploy/service/address.h"
#include "storage/base/status.h"

namespace flotilla::gateway {

struct GatewayConfig {
  std::string brokers = "127.0.0.1:9650";
  client::TlsOptions cluster_tls;
  std::string api_key_file;

  // `listen` and `advertise` are both set, unless the gateway serves only HTTP. Port 0 in `advertise` means the bound port.
  std::optional<config::Address> listen = config::Address{.host = "127.0.0.1", .port = 9092};
  std::optional<config::Address> advertise;
  int32_t broker_id = 0;
  std::string rack;
  std::string listener_name;
  int32_t threads = 0;  // 0: by the number of cores
  int32_t connections_max = 10'000;
  TlsSettings tls;
  bool insecure = false;
  // As it was written. LoadConfig derives kafka.allow_anonymous from it.
  std::optional<bool> allow_anonymous;
  kafka::Settings kafka;

  // Nothing: no HTTP listener.
  std::optional<config::Address> http_listen;
  int32_t http_connections_max = 16'384;
  // As it was written. LoadConfig derives http.allow_anonymous from it.
  std::optional<bool> http_allow_anonymous;
  web::Settings http;

  SchemaSettings schemas;
  std::string registry_ca_file;

  std::optional<config::Address> metrics_listen;
};

// A setting from the command line.
struct Override {
  std::string flag;  // for messages
  std::string name;  // "kafka.listen"
  std::string value;
};

struct ConfigSources {
  std::string file_name;  // for messages
  std::string file_text;
  std::vector<Override> overrides;
};

// Reads no file. INVALID_ARGUMENT lists every problem on a line of its own, with its place: "gateway.yaml:3: ...".
Result<GatewayConfig> LoadConfig(const ConfigSources& sources);

// Every setting with its default and description, for --help.
std::string DescribeSettings();

// The content of a file of at most 1 MiB, without a byte order mark.
Result<std::string> ReadTextFile(const std::string& path);

}  // namespace flotilla::gateway
