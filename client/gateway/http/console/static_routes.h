// The console's files and /openapi.json, which need no credentials. One thread.
#pragma once

#include <map>
#include <string>

#include "client/gateway/http/message.h"

namespace flotilla::gateway::web {

class StaticRoutes {
 public:
  // Whether `target` names a file of the console.
  static bool IsConsoleFile(const Target& target);
  static bool IsOpenApi(const Target& target);

  // `target` is one of the two.
  client::Result<Response> Serve(const Request& request, const Target& target);

 private:
  // By file name. Each is made at its first request.
  std::map<std::string, Response> responses_;
};

}  // namespace flotilla::gateway::web
