#include "server/rpc/client/described_service.h"

#include <grpcpp/impl/codegen/server_callback_handlers.h>
#include <grpcpp/impl/rpc_service_method.h>

#include <string>
#include <utility>

#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "proto/methods.h"
#include "server/rpc/client/standard_calls.h"
#include "server/rpc/guard/intake.h"

namespace flotilla::rpc::client {
namespace {

using grpc::ByteBuffer;
using grpc::CallbackServerContext;
using grpc::internal::RpcMethod;
using grpc::internal::RpcServiceMethod;
using Start = BytesStream* (*)(Edge&, MethodCounters&, CallbackServerContext*);

// What serves a method. Those of the broker that are hot or streams, and gRPC's own; all other unary ones are served by name.
Start StartOf(const google::protobuf::MethodDescriptor& descriptor, const std::string& method) {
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

DescribedService::DescribedService(const google::protobuf::ServiceDescriptor& service, Edge& edge) {
  for (int i = 0; i < service.method_count(); ++i) {
    const google::protobuf::MethodDescriptor& method = *service.method(i);
    MethodCounters& counters = NewCounters("/" + service.full_name() + "/" + method.name());
    if (counters.method() != PathOf<v1::ProduceStreamRequest>()) {
      const Start start = StartOf(method, counters.method());
      Add(edge, counters, [start, &edge, &counters](CallbackServerContext* context) { return start(edge, counters, context); });
      continue;
    }
    MethodCounters& requests = NewCounters(counters.method() + "/request");
    Add(edge, counters,
        [&edge, &counters, &requests](CallbackServerContext* context) { return StartProduceStream(edge, counters, requests, context); });
  }
}

void DescribedService::ReadCounters(std::vector<ClientCounters::Method>* methods) const {
  for (const auto& counters : counters_) methods->push_back(counters->Read());
}

MethodCounters& DescribedService::NewCounters(std::string method) {
  return *counters_.emplace_back(std::make_unique<MethodCounters>(std::move(method)));
}

void DescribedService::Add(Edge& edge, const MethodCounters& counters, std::function<BytesStream*(CallbackServerContext*)> start) {
  // Unary or not, all are streams of bytes to gRPC: one_request.h says why.
  AddMethod(new RpcServiceMethod(counters.method().c_str(), RpcMethod::BIDI_STREAMING, nullptr));
  MarkMethodRawCallback(methods_++,
                        new grpc::internal::CallbackBidiHandler<ByteBuffer, ByteBuffer>([&edge, start = std::move(start)](auto* context) {
                          edge.ready.Take();
                          Intake::Took(context);
                          return start(context);
                        }));
}

}  // namespace flotilla::rpc::client
