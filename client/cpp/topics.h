// Creating topics.
//
//   Result<bool> created = CreateTopic(client, {.name = "prices", .partitions = 6, .compacted = true});
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>

#include "client/cpp/client.h"
#include "client/cpp/error.h"

namespace flotilla::client {

struct TopicOptions {
  std::string name;
  // Absent: the cluster's default.
  std::optional<int32_t> partitions = {};
  std::optional<int32_t> replication_factor = {};
  // Sets `cleanup` to `compact`.
  bool compacted = false;
  std::map<std::string, std::string> config = {};
};

// True if it was created, false if it already exists; its settings are not compared then.
Result<bool> CreateTopic(Client& client, const TopicOptions& options);

}  // namespace flotilla::client
