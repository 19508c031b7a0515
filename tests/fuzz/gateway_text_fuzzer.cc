// Arbitrary bytes as each text that the gateway parses: its configuration file, another gateway's registration, a topic id, and a client's
// text in a log line.
#include <algorithm>
#include <optional>
#include <string>

#include "client/gateway/cluster/gateway_registry.h"
#include "client/gateway/config.h"
#include "client/gateway/kafka/ids.h"
#include "client/gateway/net/logging.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;
using namespace flotilla::gateway;

FLOTILLA_FUZZ(input) {
  const std::string text(input);

  const Result<GatewayConfig> loaded = LoadConfig({.file_name = "gateway.yaml", .file_text = text, .overrides = {}});
  if (loaded.ok()) CHECK(loaded->listen ? loaded->advertise.has_value() : loaded->http_listen.has_value());

  if (const std::optional<GatewayInfo> registered = ParseRegistration(1, text)) {
    CHECK(ParseRegistration(1, config::ToString(registered->address) + " " + registered->rack) == registered);
  }

  const wire::Uuid id = kafka::ToKafkaUuid(text);
  CHECK(kafka::ToKafkaUuid(kafka::FromKafkaUuid(id)) == id);

  const std::string escaped = Escaped(text);
  CHECK(std::all_of(escaped.begin(), escaped.end(), [](char letter) { return letter >= ' ' && letter <= '~'; }));
}
