// Profiles: how a cluster is reached and who we are there, under a name. All are in one file, profiles.json, which only its owner may
// read.
#pragma once

#include <map>
#include <string>
#include <vector>

#include "client/cli/session.h"

namespace flotilla::cli {

// Stands for no profile.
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

  // NOT_FOUND names those that there are.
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

// Puts the secrets that options name by their files into the options.
client::Error ReadSecrets(Session& session);
// Before a command talks to a cluster: reads the secrets, takes from the profile what was not given, and asks for a missing password.
client::Error CompleteOptions(Session& session);

}  // namespace flotilla::cli
