#include "client/gateway/schemas/local_registry.h"

#include <utility>

#include "client/gateway/schemas/schema_service.h"

namespace flotilla::gateway {
namespace {

class RegistryOnLoop {
 public:
  RegistryOnLoop(client::Client& client, std::string topic, Duration timeout)
      : nodes_(loop_, client),
        cluster_(loop_, nodes_),
        metadata_(loop_, cluster_),
        backend_(loop_, cluster_, metadata_),
        service_(loop_, backend_, {.topic = std::move(topic)}, timeout) {}

  client::Result<std::string> Call(const schemas::ApiRequest& request) {
    RunUntilDone(loop_, Serve(request));
    return std::move(result_);
  }

 private:
  Task<void> Serve(const schemas::ApiRequest& request) {
    Caller caller;
    client::Result<std::string> result = co_await service_.Call(caller, request, /*read_only=*/false);
    result_ = std::move(result);
  }

  EventLoop loop_;
  NodePool nodes_;
  Cluster cluster_;
  MetadataCache metadata_;
  ClusterBackend backend_;
  SchemaService service_;
  client::Result<std::string> result_ = std::string();
};

}  // namespace

schemas::Endpoint LocalRegistry(client::Client& client, std::string topic, Duration timeout) {
  return std::bind_front(&RegistryOnLoop::Call, std::make_shared<RegistryOnLoop>(client, std::move(topic), timeout));
}

}  // namespace flotilla::gateway
