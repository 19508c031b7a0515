// The tokens that `flotilla login` keeps in a profile.
#pragma once

#include <string>

#include "client/cpp/error.h"

namespace flotilla::cli {

// The profile's JWT. After half of its lifetime it is refreshed at the provider, and saved. Fails once the profile has the login of another
// user than that of `first_token`, so that a running command keeps its identity. Any thread.
client::Result<std::string> CurrentLoginToken(const std::string& directory, const std::string& profile, const std::string& first_token);

}  // namespace flotilla::cli
