// How to reach a schema registry by HTTP. registry_client.h calls it.
#pragma once

#include <string>

#include "client/cpp/error.h"

namespace flotilla::schemas {

struct RemoteRegistry {
  // INVALID_ARGUMENT unless it is HTTP or HTTPS. No message has the URL's password.
  client::Error Check() const;

  std::string url;
  std::string ca_certificates = {};  // PEM; empty: the system's
  std::string authorization = {};
  Duration timeout = std::chrono::seconds(5);
};

}  // namespace flotilla::schemas
