#include "client/gateway/shard.h"

#include <pthread.h>

#include <algorithm>
#include <utility>

#include "client/gateway/kafka/handlers.h"

namespace flotilla::gateway {
namespace {

// Ends before the request timeout of a Kafka client whose records wait for their validation.
constexpr Duration kSchemaTimeoutMax = std::chrono::seconds(20);

}  // namespace

Shard::Shard(EventLoop& own_loop, const GatewayConfig& settings, std::shared_ptr<client::Client> shared_client,
             kafka::SharedState& kafka_state)
    : loop(own_loop),
      client(std::move(shared_client)),
      nodes(loop, *client, settings.rack),
      cluster(loop, nodes),
      metadata(loop, cluster),
      backend(loop, cluster, metadata),
      schemas(loop, backend, settings.schemas, std::min(settings.http.request_timeout, kSchemaTimeoutMax)),
      kafka_server(
          {.loop = loop, .settings = settings.kafka, .cluster = cluster, .metadata = metadata, .gateways = gateways, .schemas = schemas},
          kafka_state, kafka::AllHandlers()) {}

Task<void> Shard::Maintain(std::stop_token stop, bool is_primary) {
  TaskGroup tasks(loop);
  tasks.Spawn(nodes.Monitor(stop, is_primary));
  tasks.Spawn(metadata.lagging_replicas().Maintain(stop));
  co_await tasks.Join();
}

void Shard::ReplaceClient(const std::shared_ptr<client::Client>& fresh) {
  nodes.ReplaceClient(*fresh);
  client = fresh;
}

void ShardThread::Start() {
  thread_ = std::jthread([this] {
    ::pthread_setname_np(::pthread_self(), "event_loop");
    RunUntilDone(loop_, Run());
  });
}

Task<void> ShardThread::Run() {
  const std::stop_token stop = stop_.get_token();
  co_await shard_.Maintain(stop, /*is_primary=*/false);
  co_await shard_.schemas.Drain();
}

}  // namespace flotilla::gateway
