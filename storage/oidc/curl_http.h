// Requests to providers, with libcurl.
#pragma once

#include <functional>

#include "storage/oidc/oauth.h"

namespace flotilla::oidc {

// A request ends after 5 seconds, or within a second once `cancelled` returns true.
Http CurlHttp(std::function<bool()> cancelled);

}  // namespace flotilla::oidc
