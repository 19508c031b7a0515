// Describes every route in OpenAPI 3.0. Pure.
#pragma once

#include <string>

namespace flotilla::gateway::web {

// The calls and their messages come from the descriptors.
std::string OpenApiDocument();

}  // namespace flotilla::gateway::web
