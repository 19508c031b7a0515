#include "client/gateway/http/records/record_routes.h"

#include "client/gateway/http/errors.h"
#include "client/gateway/http/records/event_stream.h"
#include "client/gateway/http/records/produce_route.h"
#include "client/gateway/http/records/read_page.h"
#include "client/gateway/http/records/read_record.h"
#include "client/text/text.h"

namespace flotilla::gateway::web {
namespace {

constexpr std::string_view kTopicRoutesAdvice =
    "records are at /topics/TOPIC/records; to list, describe or create topics, call /flotilla.v1.AdminService/ListTopics, GetTopic or "
    "CreateTopic";

enum class RecordRoute : uint8_t { kNone, kRecords, kRecordAtOffset, kKey };

RecordRoute RecordRouteOf(const std::vector<std::string>& path) {
  if (path.size() < 3 || path[1].empty()) return RecordRoute::kNone;
  if (path.size() == 3 && path[2] == "records") return RecordRoute::kRecords;
  if (path[2] == "keys") return RecordRoute::kKey;
  const bool names_offset = path.size() == 6 || (path.size() == 7 && path[6] == "value");
  return names_offset && path[2] == "partitions" && path[4] == "records" ? RecordRoute::kRecordAtOffset : RecordRoute::kNone;
}

}  // namespace

struct RecordRoutes::State {
  explicit State(const Services& shared) : services(shared), queues(services) {}

  Task<client::Error> Read(Context& context, const std::string& topic) {
    const client::Result<ReadQuery> query = ParseReadQuery(topic, context.request, context.target, services.loop.clock().WallMillis());
    if (!query.ok()) co_return query.error();
    if (query->is_stream && streams >= services.settings.streams_max) {
      co_return Overloaded("too many event streams are open", "http.max_streams", services.settings.streams_max);
    }
    const size_t opened = query->is_stream ? 1 : 0;
    const Task<client::Error> serve = (query->is_stream ? ServeEventStream : ServeRecordPage)(services, context, *query);
    streams += opened;
    const client::Error error = co_await serve;
    streams -= opened;
    co_return error;
  }

  const Services services;
  ProduceQueues queues;
  size_t streams = 0;
};

RecordRoutes::RecordRoutes(const Services& services) : state_(std::make_unique<State>(services)) {}
RecordRoutes::~RecordRoutes() = default;

Task<client::Error> RecordRoutes::Handle(Context& context) {
  const RecordRoute route = RecordRouteOf(context.target.segments);
  if (route == RecordRoute::kNone) co_return RouteNotFound(context.request, kTopicRoutesAdvice);
  const bool produces = route == RecordRoute::kRecords && context.request.method == "POST";
  if (!produces && context.request.method != "GET") {
    co_return MethodNotAllowed(context.request, route == RecordRoute::kRecords ? "GET, POST" : "GET");
  }
  const std::string& topic = context.target.segments[1];
  if (!IsUtf8(topic)) co_return BadRequest("the topic name " + cli::WrongUtf8(topic));

  State& state = *state_;
  if (produces) co_return co_await ServeProduce(state.services, state.queues, context, topic);
  if (route == RecordRoute::kRecords) co_return co_await state.Read(context, topic);
  if (route == RecordRoute::kKey) co_return co_await ServeKeyLookup(state.services, context, topic);
  co_return co_await ServeRecordAtOffset(state.services, context, topic);
}

Task<void> RecordRoutes::Drain() { return state_->queues.Drain(); }

void RecordRoutes::Collect(http::MetricWriter& writer) const {
  const ProduceCounters& produced = state_->queues.counters();
  writer.Counter("flotilla_gateway_http_produce_calls_total", "Produce calls made for HTTP requests.", {},
                 static_cast<double>(produced.calls));
  writer.Counter("flotilla_gateway_http_produce_batches_total", "Batches in those calls, retries included.", {},
                 static_cast<double>(produced.batches));
  writer.Gauge("flotilla_gateway_http_streams", "Open event streams.", {}, static_cast<double>(state_->streams));
}

}  // namespace flotilla::gateway::web
