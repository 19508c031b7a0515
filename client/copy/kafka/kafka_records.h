// Translates Kafka's records and topic configs. Pure, and without librdkafka.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "client/copy/chunk.h"
#include "client/cpp/record.h"

namespace flotilla::copy {

// A committed record, as views.
struct KafkaRecord {
  int64_t offset = 0;
  std::optional<std::string_view> key = {};
  std::optional<std::string_view> value = {};
  std::vector<client::HeaderView> headers = {};
  std::optional<int64_t> timestamp_ms = {};
  bool log_append_time = false;  // the timestamp is the broker's
};

struct AppendTimeRange {
  int64_t min_ms = 0;  // wins over `now_ms`, so that append times never fall
  int64_t now_ms = 0;
  int64_t age_ms_max = 0;  // as ReadFrom::append_age_ms_max
};

// The chunk from `first_offset` to the last of `records`, which are ascending, not before `first_offset`, and at least one. A batch is a
// run of consecutive offsets. Its append time is its latest timestamp, held within `range` and not below the previous batch's.
Chunk ChunkOfKafkaRecords(int64_t first_offset, const std::vector<KafkaRecord>& records, AppendTimeRange range);

struct KafkaConfig {
  std::string name;
  std::string value;
  bool set_on_topic = false;  // else it is inherited from the broker
};

// The settings of a copy of a topic with these configs, by the gateway's table. Configs that the gateway refuses are left out.
std::map<std::string, std::string> SettingsOfKafkaTopic(const std::vector<KafkaConfig>& configs);

}  // namespace flotilla::copy
