// What the commands for users, grants, quotas and the audit log share, and what other commands want of them.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "client/cli/exit_codes.h"
#include "client/cli/session.h"
#include "flotilla/v1/security.pb.h"

namespace CLI {
class App;
}

namespace flotilla::cli {

inline std::string SecurityMethod(const std::string& name) { return "/flotilla.v1.SecurityService/" + name; }

// A change whose response is empty.
template <typename Request>
client::Error ChangeSecurity(Session& session, const std::string& method, Request request) {
  request.set_request_id(client::NewRequestId());
  v1::UpdateAuthResponse empty;
  return session.Call(SecurityMethod(method), request, &empty);
}
// A change whose response has warnings, which are added to `warnings`.
template <typename Response, typename Request>
client::Error ChangeSecurity(Session& session, const std::string& method, Request request, std::vector<std::string>* warnings) {
  request.set_request_id(client::NewRequestId());
  Response response;
  client::Error error = session.Call(SecurityMethod(method), request, &response);
  warnings->insert(warnings->end(), response.warnings().begin(), response.warnings().end());
  return error;
}
// Says `done` and the warnings, or the error; returns the exit code.
int ReportChange(Session& session, const client::Error& error, const std::string& done, const std::vector<std::string>& warnings = {});
// A verb of `noun` that does `action` once the whole command line is parsed.
CLI::App& AddVerb(CLI::App& noun, const std::string& name, const std::string& help, Session& session, const std::function<int()>& action);

// Makes the user "admin", who may do everything; its API key.
client::Result<std::string> MakeFirstAdministrator(Session& session);
// Who uses the topic. Empty where the cluster does not know it, or the caller may not.
v1::GetTopicUsageResponse GetTopicUsage(Session& session, const std::string& topic);
void PrintTopicUsage(Session& session, const v1::GetTopicUsageResponse& usage);

}  // namespace flotilla::cli
