#include "client/gateway/kafka/ids.h"

#include <algorithm>
#include <cstddef>
#include <cstdint>

#include "storage/base/base64.h"

namespace flotilla::gateway::kafka {
namespace {

constexpr std::string_view kUuidDigits = "0123456789abcdef";

}  // namespace

wire::Uuid ToKafkaUuid(std::string_view text) {
  wire::Uuid uuid{};
  size_t digits = 0;
  for (const char character : text) {
    if (character == '-') continue;
    const size_t value = kUuidDigits.find(character);
    if (value == std::string_view::npos || digits == 2 * uuid.size()) return {};
    uuid[digits / 2] = static_cast<uint8_t>(size_t{uuid[digits / 2]} << 4 | value);
    ++digits;
  }
  return digits == 2 * uuid.size() ? uuid : wire::Uuid{};
}

std::string FromKafkaUuid(const wire::Uuid& uuid) {
  std::string text;
  for (size_t i = 0; i < uuid.size(); ++i) {
    if (i == 4 || i == 6 || i == 8 || i == 10) text += '-';
    text += kUuidDigits[uuid[i] >> 4];
    text += kUuidDigits[uuid[i] & 15];
  }
  return text;
}

std::string ToKafkaClusterId(std::string_view cluster_id) {
  const wire::Uuid uuid = ToKafkaUuid(cluster_id);
  std::string text = ToBase64(std::string(uuid.begin(), uuid.end()));
  std::replace(text.begin(), text.end(), '+', '-');
  std::replace(text.begin(), text.end(), '/', '_');
  std::erase(text, '=');
  return text;
}

}  // namespace flotilla::gateway::kafka
