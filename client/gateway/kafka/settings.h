// The settings of the Kafka listener. ../config_schema.cc has their names, ranges and descriptions.
#pragma once

#include <cstddef>
#include <cstdint>

#include "storage/base/clock.h"

namespace flotilla::gateway::kafka {

enum class FetchCompression : uint8_t { kNone, kLz4, kProducer };

struct Settings {
  // False: a client has to authenticate, with SASL or a certificate.
  bool allow_anonymous = true;
  // False: the nodes cannot authenticate clients, so all clients are anonymous.
  bool cluster_uses_tls = false;
  bool listener_uses_tls = false;
  FetchCompression fetch_compression = FetchCompression::kProducer;
  // Clients see only the gateways in this one's rack, and are taken to be there too.
  bool own_rack_only = false;

  bool auto_create_topics = true;
  int32_t default_partitions = 1;
  // 0: the cluster's default.
  int32_t default_replication_factor = 0;
  bool delete_topics_immediately = false;

  Duration initial_rebalance_delay = std::chrono::seconds(3);
  Duration consumer_session_timeout = std::chrono::seconds(45);
  Duration consumer_heartbeat_interval = std::chrono::seconds(5);

  size_t request_bytes_max = size_t{32} << 20;
  size_t request_memory_bytes = size_t{64} << 20;
  size_t response_memory_bytes = size_t{64} << 20;
  Duration idle_timeout = std::chrono::minutes(10);
};

}  // namespace flotilla::gateway::kafka
