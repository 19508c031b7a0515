// gRPC's own services on the clients' port: grpc.health.v1, and server reflection (v1 and v1alpha). Included by files that know gRPC.
//
// gRPC has both, too, but its reflection holds a thread for each stream that is open, and its health service has no metrics and lets open
// Watch calls block shutdown.
//
// As in reactors.h, each function makes a reactor that lives until its call is over.
#pragma once

#include "server/rpc/client/reactors.h"

namespace flotilla::rpc::client {

BytesStream* StartHealthCheck(Edge& edge, MethodCounters& counters, grpc::CallbackServerContext* context);
BytesStream* StartHealthWatch(Edge& edge, MethodCounters& counters, grpc::CallbackServerContext* context);
BytesStream* StartReflection(Edge& edge, MethodCounters& counters, grpc::CallbackServerContext* context);

}  // namespace flotilla::rpc::client
