#include "client/gateway/config.h"

#include <algorithm>
#include <cerrno>
#include <fstream>
#include <map>
#include <system_error>
#include <utility>

#include "client/gateway/config_schema.h"
#include "client/gateway/net/logging.h"
#include "client/text/text.h"
#include "deploy/service/text_form.h"
#include "deploy/service/values.h"
#include "deploy/service/yaml_document.h"

namespace flotilla::gateway {
namespace {

using YamlKind = config::YamlNode::Kind;

std::string_view WithoutByteOrderMark(std::string_view text) {
  constexpr std::string_view kMark = "\xEF\xBB\xBF";
  return text.starts_with(kMark) ? text.substr(kMark.size()) : text;
}

class ConfigLoader {
 public:
  explicit ConfigLoader(const ConfigSources& sources) : sources_(sources), settings_(SettingsOf(config_)) {}

  Result<GatewayConfig> Load() {
    ReadFile();
    for (const Override& one : sources_.overrides) Set(one.flag, one.name, one.value);
    if (problems_.empty()) {
      CheckKafkaListener();
      CheckPorts();
      CheckSecurity();
      CheckRelations();
      CheckHttp();
      CheckSchemas();
    }
    if (!problems_.empty()) return Status(Reason::kInvalidArgument, problems_);
    return config_;
  }

 private:
  void ReadFile() {
    const config::PlainText plain = config::ToPlainText(sources_.file_text);
    for (const config::YamlError& error : plain.errors) Report(Where(error.place), error.text);
    if (!plain.errors.empty()) return;
    const config::YamlDocument document = config::ParseYaml(plain.text);
    for (const config::YamlError& error : document.errors) Report(Where(error.place), error.text);
    if (!IsMap(document.root, "the file")) return;
    for (const config::YamlEntry& section : document.root.entries) {
      if (NamesWithPrefix(section.key + ".").empty()) {
        Report(Where(section.place), "unknown section " + Escaped(section.key) + "; --help lists the settings");
      } else if (IsFirstUse(section.key, section.place) && IsMap(section.value, section.key)) {
        for (const config::YamlEntry& entry : section.value.entries) ReadEntry(section.key + "." + entry.key, entry);
      }
    }
  }

  void ReadEntry(const std::string& name, const config::YamlEntry& entry) {
    const std::string where = Where(entry.place);
    const Setting* setting = Find(where, name);
    if (setting == nullptr || !IsFirstUse(name, entry.place) || entry.value.kind == YamlKind::kRefused) return;
    if (entry.value.kind == YamlKind::kText) return Set(where, name, entry.value.text);
    if (entry.value.kind == YamlKind::kNull) return Report(where, name + " has no value; give one or remove the line");
    if (entry.value.kind != YamlKind::kList || !setting->field.takes_list) return Report(where, name + " takes a single value");
    std::string joined;
    for (const config::YamlNode& item : entry.value.items) {
      if (item.kind != YamlKind::kText) return Report(Where(item.place), name + " takes a list of single values");
      joined.append(joined.empty() ? "" : ",").append(item.text);
    }
    Set(where, name, joined);
  }

  void Set(const std::string& where, const std::string& name, const std::string& value) {
    const Setting* setting = Find(where, name);
    if (setting == nullptr) return;
    origins_[name] = where;
    const Status status = setting->field.set(value);
    if (!status.ok()) Report(where, name + " is " + Escaped(value) + "; " + std::string(status.message()));
  }

  void CheckKafkaListener() {
    if (config_.http_listen && !origins_.contains("kafka.listen") && !origins_.contains("kafka.advertise")) config_.listen.reset();
    if (!config_.listen) return;
    if (!config_.advertise) config_.advertise = config_.listen;
    if (config::IsWildcard(config_.advertise->host)) {
      Reject(origins_.contains("kafka.advertise") ? "kafka.advertise" : "kafka.listen",
             "is a wildcard address, which clients cannot connect to; set kafka.advertise (--advertise) to an address that they reach");
    }
  }

  void CheckPorts() {
    RequireTlsBeyondLoopback("kafka.listen", config_.listen);
    RequireTlsBeyondLoopback("http.listen", config_.http_listen);
    RequireOtherPort("http.listen", config_.http_listen, "kafka.listen", config_.listen);
    RequireOtherPort("metrics.listen", config_.metrics_listen, "kafka.listen", config_.listen);
    RequireOtherPort("metrics.listen", config_.metrics_listen, "http.listen", config_.http_listen);
  }

  void RequireTlsBeyondLoopback(const std::string& name, const std::optional<config::Address>& address) {
    if (!address || config::IsLoopback(address->host) || config_.tls.enabled() || config_.insecure) return;
    Reject(name, "is beyond loopback and TLS is off; set tls.cert, tls.key and tls.ca, or allow plain text with --insecure");
  }

  void RequireOtherPort(const std::string& name, const std::optional<config::Address>& address, const std::string& other_name,
                        const std::optional<config::Address>& other) {
    if (!address || !other || !config::ListenersConflict(*other, *address)) return;
    Reject(name, "uses the same port as " + other_name + ", " + config::ToString(*other) + "; use another port");
  }

  void CheckSecurity() {
    for (const char* name : {"tls.key", "tls.ca", "tls.crl", "tls.client_auth"}) Require(name, "tls.cert");
    for (const char* name : {"tls.key", "tls.ca"}) Require("tls.cert", name);
    for (const char* name : {"cluster.cert", "cluster.api_key_file"}) Require(name, "cluster.ca");
    Require("cluster.cert", "cluster.key");
    Require("cluster.key", "cluster.cert");
    if (config_.kafka.own_rack_only && config_.rack.empty())
      Reject("kafka.own_rack_only", "is true, but the gateway has no rack; set kafka.rack");
    const bool has_credentials = !config_.cluster_tls.cert_file.empty() || !config_.api_key_file.empty();
    config_.kafka.allow_anonymous = config_.allow_anonymous.value_or(!has_credentials);
    config_.kafka.cluster_uses_tls = !config_.cluster_tls.ca_file.empty();
    config_.kafka.listener_uses_tls = config_.tls.enabled();
    if (!config_.kafka.allow_anonymous && !config_.kafka.cluster_uses_tls) {
      Reject("kafka.allow_anonymous", "is false, but the nodes authenticate users only over TLS; set cluster.ca");
    }
  }

  void CheckRelations() {
    const kafka::Settings& own = config_.kafka;
    if (own.default_replication_factor == 2 || own.default_replication_factor == 4) {
      Reject("topics.replication_factor", "is even; use 1, 3 or 5");
    }
    if (own.consumer_heartbeat_interval >= own.consumer_session_timeout) {
      Reject("groups.consumer_heartbeat_interval", "must be shorter than groups.consumer_session_timeout");
    }
    if (own.request_bytes_max <= own.request_memory_bytes) return;
    const std::string request = config::FormatSize(own.request_bytes_max);
    const std::string memory = config::FormatSize(own.request_memory_bytes);
    if (origins_.contains("limits.request_memory")) {
      Reject("limits.request_memory",
             "is " + memory + ", too little for the largest request; use at least " + request + ", or lower limits.max_request_size");
    } else {
      Reject("limits.max_request_size",
             "is " + request + ", more than the memory for all requests; use at most " + memory + ", or raise limits.request_memory");
    }
  }

  // After CheckSecurity.
  void CheckHttp() {
    web::Settings& own = config_.http;
    own.allow_anonymous = config_.http_allow_anonymous.value_or(config_.kafka.allow_anonymous);
    own.cluster_uses_tls = config_.kafka.cluster_uses_tls;
    own.idle_timeout = config_.kafka.idle_timeout;
    if (config_.http_listen) own.hosts.push_back(cli::LowerCase(config_.http_listen->host));
    if (config_.http_allow_anonymous == false && !own.cluster_uses_tls) {
      Reject("http.allow_anonymous", "is false, but the nodes authenticate users only over TLS; set cluster.ca");
    }
    if (own.read_only && config_.listen && origins_["http.read_only"] == "--read-only") {
      Reject("http.read_only", "does not restrict Kafka clients; use --http without a Kafka listener, or --set http.read_only=true");
    }
    if (own.body_bytes_max > own.request_memory_bytes) {
      Reject(origins_.contains("http.request_memory") ? "http.request_memory" : "http.max_body_size",
             "does not fit: http.max_body_size (" + config::FormatSize(own.body_bytes_max) + ") must not exceed http.request_memory (" +
                 config::FormatSize(own.request_memory_bytes) + ")");
    }
  }

  // Here, because the message for an invalid value would show the URL's password.
  void CheckSchemas() {
    Require("schemas.registry_ca", "schemas.registry_url");
    const client::Error error = config_.schemas.remote.Check();
    if (IsSet("schemas.registry_url") && !error.ok()) Reject("schemas.registry_url", "is invalid: " + std::string(error.message()));
  }

  void Require(const std::string& name, const std::string& needed) {
    if (IsSet(name) && !IsSet(needed)) Reject(name, "needs " + needed);
  }

  bool IsSet(const std::string& name) {
    const std::vector<Setting> current = SettingsOf(config_);
    return origins_.contains(name) &&
           std::any_of(current.begin(), current.end(), [&name](const Setting& one) { return one.name == name && !one.field.text.empty(); });
  }

  // Null: unknown, and reported.
  const Setting* Find(const std::string& where, const std::string& name) {
    for (const Setting& setting : settings_) {
      if (setting.name == name) return &setting;
    }
    const std::string known = NamesWithPrefix(name.substr(0, name.find('.')) + ".");
    Report(where, "unknown setting " + Escaped(name) + (known.empty() ? "; --help lists the settings" : "; the section has " + known));
    return nullptr;
  }

  std::string NamesWithPrefix(const std::string& prefix) const {
    std::string names;
    for (const Setting& setting : settings_) {
      if (setting.name.starts_with(prefix)) names.append(names.empty() ? "" : ", ").append(setting.name.substr(prefix.size()));
    }
    return names;
  }

  bool IsMap(const config::YamlNode& node, const std::string& what) {
    if (node.kind == YamlKind::kText || node.kind == YamlKind::kList)
      Report(Where(node.place), what + " must consist of `key: value` lines");
    return node.kind == YamlKind::kMap;
  }

  bool IsFirstUse(const std::string& name, config::YamlPlace place) {
    const auto [first, inserted] = lines_.emplace(name, place.line);
    if (!inserted) Report(Where(place), name + " is already set on line " + std::to_string(first->second));
    return inserted;
  }

  std::string Where(config::YamlPlace place) const {
    return place.line == 0 ? sources_.file_name : sources_.file_name + ":" + std::to_string(place.line);
  }

  void Reject(const std::string& name, const std::string& problem) {
    const auto origin = origins_.find(name);
    Report(origin != origins_.end() ? origin->second : "the default", name + " " + problem);
  }

  void Report(const std::string& where, const std::string& problem) {
    problems_.append(problems_.empty() ? "" : "\n").append(where).append(": ").append(problem);
  }

  const ConfigSources& sources_;
  GatewayConfig config_;
  const std::vector<Setting> settings_;
  std::map<std::string, int> lines_;            // of the file's sections and settings
  std::map<std::string, std::string> origins_;  // where each setting was last set
  std::string problems_;
};

}  // namespace

Result<GatewayConfig> LoadConfig(const ConfigSources& sources) { return ConfigLoader(sources).Load(); }

std::string DescribeSettings() {
  GatewayConfig defaults;
  std::string text;
  for (const Setting& setting : SettingsOf(defaults)) {
    text.append("  ").append(setting.name);
    if (!setting.field.text.empty()) text.append(" [").append(setting.field.text).append("]");
    text.append("\n      ").append(setting.help).append("\n");
  }
  return text;
}

Result<std::string> ReadTextFile(const std::string& path) {
  std::string text(config::kYamlBytesMax + 1, '\0');
  std::ifstream file(path, std::ios::binary);
  file.read(text.data(), static_cast<std::streamsize>(text.size()));
  const int error = errno;
  if (!file.is_open() || file.bad()) {
    return Status(Reason::kInvalidArgument, "cannot read " + path + ": " + std::generic_category().message(error));
  }
  text.resize(static_cast<size_t>(file.gcount()));
  if (text.size() > config::kYamlBytesMax) return Status(Reason::kInvalidArgument, path + " is larger than 1 MiB");
  return std::string(WithoutByteOrderMark(text));
}

}  // namespace flotilla::gateway
