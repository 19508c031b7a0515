// Where the gateway finds schemas. ../config_schema.cc has the names and descriptions.
#pragma once

#include <string>

#include "client/schemas/registry/remote_registry.h"

namespace flotilla::gateway {

struct SchemaSettings {
  std::string topic = "_schemas";
  // With a URL, that registry is used, and the topic is not.
  schemas::RemoteRegistry remote;
};

}  // namespace flotilla::gateway
