// A profile is a named set of brokers, TLS files and credentials. All are stored in profiles.json, which only its owner can read.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/cli/session.h"

namespace flotilla::cli {

// The name that selects no profile.
inline constexpr char kNoProfile[] = "none";

struct Profile {
  std::vector<std::string> brokers;
  client::TlsOptions tls;
  std::string api_key;
  std::string user;
  std::string password;
};

struct Profiles {
  std::string current;  // "": none is in use
  std::map<std::string, Profile> by_name;

  // A NOT_FOUND error lists the existing profiles.
  client::Result<Profile> Find(const std::string& name) const;
};

// None if there is no file, or `directory` is "".
client::Result<Profiles> LoadProfiles(const std::string& directory);
client::Error SaveProfiles(const std::string& directory, const Profiles& profiles);

// Which profile a command without options uses in this environment.
struct ProfileInUse {
  std::string name;  // "": none
  // By profile: the environment variables that replace the profile of `profile use`, or values of the profile in use.
  std::map<std::string, std::vector<std::string>> overrides;
  std::string missing = {};  // the value of FLOTILLA_PROFILE, if there is no such profile
};
ProfileInUse FindProfileInUse(const Profiles& profiles);

// Reads --api-key-file and --password-file into the session's options.
client::Error ReadSecrets(Session& session);
// Before a command talks to a cluster: reads the secrets, takes from the profile what was not given, and asks for a missing password.
client::Error CompleteOptions(Session& session);

}  // namespace flotilla::cli
