// Requests to identity providers and schema registries, with libcurl.
#pragma once

#include <functional>

#include "storage/oidc/oauth.h"

namespace flotilla::oidc {

// A request ends after its timeout, or within a second once `cancelled` returns true.
Http CurlHttp(std::function<bool()> cancelled);

}  // namespace flotilla::oidc
