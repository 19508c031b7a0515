#include "server/rpc/client/method_table.h"

#include <string>

#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "proto/methods.h"
#include "server/rpc/client/standard_calls.h"

namespace flotilla::rpc::client {
namespace {

using grpc::CallbackServerContext;
using Starter = BytesStream* (*)(Edge&, MethodCounters&, CallbackServerContext*);

// What serves a method. Those of the broker that are hot or streams, and gRPC's own; all other unary ones are served by name.
Starter StarterOf(const google::protobuf::MethodDescriptor& descriptor, const std::string& method) {
  if (method == PathOf<v1::ProduceRequest>()) return StartProduce;
  if (method == PathOf<v1::CommitRequest>()) return StartCommit;
  if (method == PathOf<v1::FetchRequest>()) return StartFetch;
  if (method == PathOf<v1::SubscribeRequest>()) return StartSubscribe;
  if (method == PathOf<v1::ConsumeRequest>()) return StartConsume;
  if (method == PathOf<v1::WatchMetadataRequest>()) return StartWatchMetadata;
  if (descriptor.service()->name() == "CoordinationService" && descriptor.server_streaming()) {
    return descriptor.client_streaming() ? StartPlainExchange : StartPlainStream;
  }
  if (method == "/grpc.health.v1.Health/Check") return StartHealthCheck;
  if (method == "/grpc.health.v1.Health/Watch") return StartHealthWatch;
  if (method == "/grpc.reflection.v1.ServerReflection/ServerReflectionInfo") return StartReflection;
  if (method == "/grpc.reflection.v1alpha.ServerReflection/ServerReflectionInfo") return StartReflection;
  CHECK(!descriptor.server_streaming() && !descriptor.client_streaming()) << "a stream that nobody serves: " << method;
  return StartPlainCall;
}

}  // namespace

void MethodTable::Add(const google::protobuf::ServiceDescriptor& service) {
  for (int i = 0; i < service.method_count(); ++i) {
    const google::protobuf::MethodDescriptor& method = *service.method(i);
    MethodCounters& counters = counters_.emplace_back("/" + service.full_name() + "/" + method.name());
    if (counters.method() == PathOf<v1::ProduceStreamRequest>()) {
      MethodCounters& requests = counters_.emplace_back(counters.method() + "/request");
      by_path_[counters.method()] = [this, &counters, &requests](CallbackServerContext* context) {
        return StartProduceStream(edge_, counters, requests, context);
      };
    } else {
      by_path_[counters.method()] = [this, &counters, start = StarterOf(method, counters.method())](CallbackServerContext* context) {
        return start(edge_, counters, context);
      };
    }
  }
}

BytesStream* MethodTable::Start(grpc::GenericCallbackServerContext* context) const {
  edge_.ready.Take();
  const auto found = by_path_.find(context->method());
  return found == by_path_.end() ? nullptr : found->second(context);
}

void MethodTable::ReadCounters(std::vector<ClientCounters::Method>* methods) const {
  for (const MethodCounters& counters : counters_) methods->push_back(counters.Read());
}

}  // namespace flotilla::rpc::client
