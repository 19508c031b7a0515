// Sources and sinks that are running clusters.
#pragma once

#include <map>
#include <memory>
#include <string>

#include "client/copy/sink.h"
#include "client/copy/source.h"
#include "client/cpp/client.h"

namespace flotilla::copy {

// `client` outlives the result.
std::unique_ptr<Source> NewFlotillaSource(client::Client& client);
std::unique_ptr<Sink> NewFlotillaSink(client::Client& client);

struct KafkaOptions {
  std::string bootstrap_servers;
  // Properties of librdkafka, for TLS and SASL. Those that would change what is read, such as isolation.level, are rejected.
  std::map<std::string, std::string> properties = {};
  Duration timeout = std::chrono::seconds(30);
  // ListGroupOffsets fails while a transaction has pending offsets. Only for a promotion: a busy group nearly always has some.
  bool require_stable_offsets = false;
};

// Parses "name=value" lines, with "#" comments. INVALID_ARGUMENT names the line, and never shows a value.
Result<std::map<std::string, std::string>> ParseKafkaProperties(const std::string& text);
// Connects with the first call. `clock` outlives the result. INVALID_ARGUMENT: a property is rejected.
Result<std::unique_ptr<Source>> NewKafkaSource(const KafkaOptions& options, const Clock& clock);

}  // namespace flotilla::copy
