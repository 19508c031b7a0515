// A profile is a named set of brokers, TLS files and credentials. All are stored in profiles.json, which only its owner can read.
#pragma once

#include <functional>
#include <map>
#include <string>
#include <vector>

#include "client/cli/session.h"

namespace flotilla::cli {

// The name that selects no profile.
inline constexpr char kNoProfile[] = "none";

// What `flotilla login` got from an identity provider, and what a refresh needs.
struct StoredLogin {
  std::string token;  // empty: there is no login
  std::string refresh_token;
  std::string token_endpoint;
  std::string client_id;
  std::string ca_certificates;
  std::string client_secret = {};
  std::string user = {};         // empty in a login of 1.0.0
  std::string roles = {};        // as ExplainToken lists them
  std::string retry_at_ms = {};  // after a transient error, no command asks the provider before this time
};

struct Profile {
  std::vector<std::string> brokers;
  client::TlsOptions tls;
  std::string api_key;
  std::string user;
  std::string password;
  std::string token_file = {};
  // Takes precedence over the other credentials.
  StoredLogin login = {};
};

struct Profiles {
  std::string current;  // "": none is in use
  std::map<std::string, Profile> by_name;

  // A NOT_FOUND error lists the existing profiles.
  client::Result<Profile> Find(const std::string& name) const;
};

client::Error ProfileUsageError(const std::string& text);
// None if there is no file, or `directory` is "".
client::Result<Profiles> LoadProfiles(const std::string& directory);
// Loads, changes and saves them, while no other process does.
client::Error ChangeProfiles(const std::string& directory, const std::function<client::Error(Profiles&)>& change);
// The brokers and TLS files of the session, with absolute paths, and its credentials.
client::Result<Profile> ProfileOf(const GlobalOptions& options);
// Takes from the profile what `options` lack. Returns its name, or "" if none applies.
client::Result<std::string> ApplyProfile(const std::string& directory, GlobalOptions& options);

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
