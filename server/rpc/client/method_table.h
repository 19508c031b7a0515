// The methods of the client port, from the descriptors of their services: a method that is added to a .proto is served without a line
// here. Included by files that know gRPC.
//
// No method is registered with gRPC, because gRPC 1.51 copies its table of registered methods into every connection. Unary or not, each
// call is a stream of bytes: one_request.h says why.
#pragma once

#include <google/protobuf/descriptor.h>
#include <grpcpp/generic/async_generic_service.h>

#include <deque>
#include <functional>
#include <string_view>
#include <unordered_map>
#include <vector>

#include "server/rpc/client/edge.h"
#include "server/rpc/client/reactors.h"

namespace flotilla::rpc::client {

class MethodTable {
 public:
  // `edge` outlives the server.
  explicit MethodTable(Edge& edge) : edge_(edge) {}

  // Before the server starts. CHECKs that there is code for each streaming method.
  void Add(const google::protobuf::ServiceDescriptor& service);

  // Null if there is no such method.
  BytesStream* Start(grpc::GenericCallbackServerContext* context) const;

  void ReadCounters(std::vector<ClientCounters::Method>* methods) const;

 private:
  Edge& edge_;
  std::deque<MethodCounters> counters_;  // also owns the keys of `by_path_`
  std::unordered_map<std::string_view, std::function<BytesStream*(grpc::CallbackServerContext*)>> by_path_;
};

}  // namespace flotilla::rpc::client
