// The settings of the HTTP listener. ../config_schema.cc has their names, ranges and descriptions.
#pragma once

#include <cstddef>
#include <string>
#include <vector>

#include "deploy/service/pages.h"
#include "storage/base/clock.h"

// Not `http`, which would hide flotilla::http, the metrics pages.
namespace flotilla::gateway::web {

struct Settings {
  // Refuses every request that could change something.
  bool read_only = false;
  // False: a request needs credentials or a client certificate.
  bool allow_anonymous = true;
  // False: the nodes cannot authenticate callers, so a request with credentials is refused.
  bool cluster_uses_tls = false;

  // Not null: the listener serves /metrics, /healthz and /readyz to anybody, and nothing else. The pages outlive it.
  const http::Pages* status_pages = nullptr;

  // Host names that a request may use, besides "localhost" and IP addresses.
  std::vector<std::string> hosts;
  // Origins whose pages may call, as "https://app.example.org".
  std::vector<std::string> cors_origins;
  // IP addresses of proxies whose X-Forwarded-For is believed.
  std::vector<std::string> trusted_proxies;
  // A prefix that is removed from paths that have it, as "/flotilla". Empty: none.
  std::string base_path;

  size_t header_bytes_max = size_t{32} << 10;
  size_t body_bytes_max = size_t{16} << 20;
  size_t request_memory_bytes = size_t{192} << 20;
  size_t response_memory_bytes = size_t{64} << 20;
  // Open event streams.
  size_t streams_max = 1'000;
  // For receiving a request, for the calls to the nodes, and for a client that reads nothing; each by itself.
  Duration request_timeout = std::chrono::seconds(30);
  Duration idle_timeout = std::chrono::minutes(10);
};

}  // namespace flotilla::gateway::web
