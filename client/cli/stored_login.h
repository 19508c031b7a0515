// The tokens that `flotilla login` keeps in a profile.
#pragma once

#include <string>

#include "client/cli/profiles.h"

namespace flotilla::cli {

// Sets the user and the roles, which only the cluster knows how to read from the token. Returns why it refuses the token, or "".
client::Result<std::string> IdentifyLogin(client::ClientOptions cluster, StoredLogin& login);

// A token callback. Any thread.
struct LoginToken {
  // The profile's JWT. After half of its lifetime it is refreshed at the provider, and saved if the cluster accepts it as the same user.
  // Fails once the profile has the login of another user than `first`, so that a running command keeps its identity.
  client::Result<std::string> operator()() const;

  std::string directory;
  std::string profile;
  StoredLogin first;
  client::ClientOptions cluster;  // without credentials
};

}  // namespace flotilla::cli
