// What `lock run`, `elect` and `queue run` share about the command that they start.
#pragma once

#include <algorithm>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "client/cli/session.h"

namespace flotilla::cli {

// Changes to a command's environment. A variable without a value is removed.
using EnvironmentChanges = std::map<std::string, std::optional<std::string>>;

// Makes a nested CLI call use the profile of this one.
inline EnvironmentChanges ProfileEnvironment(const Session& session) {
  EnvironmentChanges environment;
  if (session.options.profile.empty()) return environment;
  environment["FLOTILLA_PROFILE"] = session.options.profile;
  // --profile turns these variables off, and FLOTILLA_PROFILE does not.
  if (!session.ignores_environment) return environment;
  for (const char* name : {"BROKERS", "CA", "CERT", "KEY", "TLS_NAME", "API_KEY", "USER", "PASSWORD", "TOKEN_FILE"}) {
    environment[std::string("FLOTILLA_") + name] = std::nullopt;
  }
  return environment;
}

// The raw arguments after "--", because CLI11 reads "[a,b]" as a list. Empty: `parsed`, which has a word, did not begin there.
inline std::vector<std::string> CommandAfterDashes(const Session& session, const std::vector<std::string>& parsed) {
  const auto dashes = std::find(session.arguments.begin(), session.arguments.end(), "--");
  if (session.arguments.end() - dashes < 2 || parsed.front() != dashes[1]) return {};
  return {dashes + 1, session.arguments.end()};
}

}  // namespace flotilla::cli
