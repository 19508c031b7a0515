// Backpressure for incoming calls: they are read no faster than they are dispatched. Included by files that know gRPC.
//
// gRPC 1.51 reads calls from a connection on whichever thread finds it readable, for as long as there is data. Undispatched calls wait in
// memory without a limit, about 20 KiB each. A client that keeps starting and resetting calls keeps that thread reading, so it dispatches
// nothing. gRPC allocates each call's context here, on the reading thread, which lets us count calls. While many wait, reads are deferred
// (ReadListener::IsBehind). If that is not enough:
//
// - if a dispatching thread reads more than `burst_calls_max` calls without dispatching one, it is reading from such a client, and the
// connection is closed;
// - any other thread is slowed down.
#pragma once

#include <grpcpp/generic/async_generic_service.h>
#include <grpcpp/server_builder.h>
#include <grpcpp/server_context.h>

#include <functional>
#include <utility>

#include "server/rpc/guard/connections.h"

namespace flotilla::rpc {

class Intake final : public grpc::ContextAllocator, private grpc::CallbackGenericService {
 public:
  // Makes a call's reactor. If it returns null, the call ends with UNIMPLEMENTED.
  using Handler = std::function<grpc::ServerGenericBidiReactor*(grpc::GenericCallbackServerContext*)>;

  // Gives the server an intake, which passes all calls to `handler`: register no service. A connection may begin `burst_calls_max` calls
  // at once. `connections` outlives the server.
  static void Guard(Connections& connections, size_t burst_calls_max, grpc::ServerBuilder* builder, Handler handler);

  // Whether the deadline of a call of a guarded server passed after it arrived, so that an overloaded node may be the cause.
  static bool ExpiredHere(const grpc::CallbackServerContext& context);

 private:
  Intake(Connections& connections, size_t burst_calls_max, Handler handler)
      : connections_(connections), burst_calls_max_(burst_calls_max), handler_(std::move(handler)) {}

  // gRPC has read a call from a connection, on this thread.
  void Arrive();

  grpc::GenericCallbackServerContext* NewGenericCallbackServerContext() override;
  void Release(grpc::CallbackServerContext* context) override;
  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* context) override;

  Connections& connections_;
  const size_t burst_calls_max_;
  const Handler handler_;
};

}  // namespace flotilla::rpc
