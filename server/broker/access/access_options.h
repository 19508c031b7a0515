// The settings of access control on a node.
#pragma once

#include <functional>
#include <string>

#include "storage/oidc/oauth.h"
#include "storage/tls/digests.h"

namespace flotilla::broker {

struct AccessOptions {
  // As in security::Gate::Options.
  bool encrypts = false;
  bool demands_identity = false;
  // Bytes that nobody can guess.
  std::function<std::string(size_t count)> secrets = tls::SecretBytes;
  // Reaches identity providers.
  oidc::Http provider_http = [](const http_client::Request&) { return Status(Reason::kInvalidArgument, "this node has no HTTP client"); };
  // What `flotillad reset-admin` left: a serialized AdminReset, or nothing. And whom to tell when the cluster has it.
  std::string admin_reset = {};
  std::function<void()> on_admin_reset = [] {};
};

}  // namespace flotilla::broker
