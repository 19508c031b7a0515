// The plain routes under /topics/: produce, read, search, event streams and key lookup. Event loop thread only.
#pragma once

#include <memory>
#include <string_view>

#include "client/gateway/http/context.h"
#include "deploy/service/metrics.h"

namespace flotilla::gateway::web {

class RecordRoutes {
 public:
  explicit RecordRoutes(const Services& services);
  ~RecordRoutes();

  // Serves every request whose first segment is "topics", which includes refusing an unknown path or method. The router has already
  // refused all but GET in read-only mode.
  Task<client::Error> Handle(Context& context);
  // Waits for the batches in flight. Call it after the last request has ended, before the destructor.
  Task<void> Drain();
  void Collect(http::MetricWriter& writer) const;

  // The members of OpenAPI's `paths` for these routes, as a JSON object. Errors refer to #/components/schemas/Error.
  static std::string_view OpenApiPaths();

 private:
  struct State;
  const std::unique_ptr<State> state_;
};

}  // namespace flotilla::gateway::web
