// Helpers for SecurityService calls, shared by the user, ACL, quota and audit commands and used by a few others.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "client/cli/command_line.h"
#include "client/cli/exit_codes.h"
#include "client/cli/session.h"
#include "flotilla/v1/security.pb.h"

namespace flotilla::cli {

// Adds the warnings of the response, if it has any, to `warnings`.
template <typename Response, typename Request>
client::Error ChangeSecurity(Session& session, const Request& request, std::vector<std::string>* warnings = nullptr) {
  Response response;
  client::Error error = session.Call(request, &response);
  if constexpr (requires { response.warnings(); }) {
    if (warnings != nullptr) warnings->insert(warnings->end(), response.warnings().begin(), response.warnings().end());
  }
  return error;
}
// Prints `done` and the warnings, or the error. Returns the exit code.
int ReportChange(Session& session, const client::Error& error, const std::string& done, const std::vector<std::string>& warnings = {});
// Adds a subcommand of `noun` that runs `action` once the whole command line is parsed.
Command AddVerb(Command noun, const std::string& name, const std::string& help, Session& session, const std::function<int()>& action);

// Creates the administrator "admin", and returns its API key.
client::Result<std::string> MakeFirstAdministrator(Session& session);
// The topic's producers and consumers. Empty if the cluster does not record them, or the caller lacks the permission.
v1::GetTopicUsageResponse GetTopicUsage(Session& session, const std::string& topic);
void PrintTopicUsage(Session& session, const v1::GetTopicUsageResponse& usage);

// Whether responses may omit topics, because the caller lacks the permission to describe all topics.
bool TopicsMayBeHidden(Session& session);

}  // namespace flotilla::cli
