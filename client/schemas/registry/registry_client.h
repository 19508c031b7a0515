// Gets schemas from any registry with Confluent's REST API. The calls block. Any thread.
#pragma once

#include <functional>
#include <string>

#include "client/schemas/registry/registry_api.h"
#include "client/schemas/registry/remote_registry.h"

namespace flotilla::schemas {

// Returns the body of a successful response.
using Endpoint = std::function<client::Result<std::string>(const ApiRequest&)>;

Endpoint EndpointOf(RemoteRegistry registry, std::function<bool()> cancelled);
// With every right, and for requests that change nothing. `registry` outlives it.
Endpoint EndpointOf(const Registry& registry);

client::Result<Json> CallForJson(const Endpoint& endpoint, const ApiRequest& request);

// One of: an id, a GUID, or a subject with a version or "latest".
struct SchemaName {
  auto operator<=>(const SchemaName&) const = default;

  int32_t id = 0;
  std::string guid = {};
  std::string subject = {};
  std::string version = {};
};

// The result of a lookup.
struct FoundSchema {
  client::Error error;
  SchemaPointer schema = {};
  int32_t id = 0;
  // Where it is registered, and where that includes soft-deleted versions.
  std::vector<SubjectVersion> live_versions = {};
  std::vector<SubjectVersion> all_versions = {};
};
using FoundPointer = std::shared_ptr<const FoundSchema>;

// Never null.
FoundPointer FetchSchema(const Endpoint& endpoint, const SchemaName& name);
client::Result<Source> FetchSource(const Endpoint& endpoint, const Reference& reference);

}  // namespace flotilla::schemas
