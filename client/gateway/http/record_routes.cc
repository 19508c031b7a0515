#include "client/gateway/http/record_routes.h"

namespace flotilla::gateway::web {

struct RecordRoutes::State {};

RecordRoutes::RecordRoutes(const Services& /*services*/) : state_(std::make_unique<State>()) {}
RecordRoutes::~RecordRoutes() = default;

Task<client::Error> RecordRoutes::Handle(Context& /*context*/) {
  co_return client::Error(client::ErrorCode::kNotFound, "ROUTE_NOT_FOUND", client::Retry::kNever, "there is no such route");
}

Task<void> RecordRoutes::Drain() { co_return; }
void RecordRoutes::Collect(http::MetricWriter& /*writer*/) const {}
std::string_view RecordRoutes::OpenApiPaths() { return "{}"; }

}  // namespace flotilla::gateway::web
