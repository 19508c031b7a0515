// The registry's API for the CLI, on the cluster's topic and without a gateway. One thread.
#pragma once

#include <string>

#include "client/cpp/client.h"
#include "client/schemas/registry/registry_client.h"

namespace flotilla::gateway {

// `client` outlives the endpoint. Its user needs the grants on `topic` that a gateway's does.
schemas::Endpoint LocalRegistry(client::Client& client, std::string topic, Duration timeout);

}  // namespace flotilla::gateway
