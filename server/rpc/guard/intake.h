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

#include "server/rpc/guard/connections.h"

namespace flotilla::rpc {

class Intake final : public grpc::ContextAllocator, private grpc::CallbackGenericService {
 public:
  // Gives the server an intake. A connection may begin `burst_calls_max` calls at once. `by_name` gets the calls that no registered
  // service has; null: they end with UNIMPLEMENTED. `connections` and `by_name` outlive the server.
  static void Guard(Connections& connections, size_t burst_calls_max, grpc::ServerBuilder* builder,
                    grpc::CallbackGenericService* by_name = nullptr);

  // For registered services: reports that this thread has dispatched the context's call. A call whose deadline has passed counts as
  // waiting until it is destroyed: gRPC cancels such calls more slowly than it reads them, and each holds about 30 KiB until then.
  static void Took(grpc::CallbackServerContext* context);
  // For registered services: whether the call's deadline passed after it arrived, so that an overloaded node may be the cause.
  static bool ExpiredHere(const grpc::CallbackServerContext& context);

 private:
  class Context;

  Intake(Connections& connections, size_t burst_calls_max, grpc::CallbackGenericService* by_name)
      : connections_(connections), burst_calls_max_(burst_calls_max), by_name_(by_name) {}

  // gRPC has read a call from a connection, on this thread.
  void Arrive();

  grpc::CallbackServerContext* NewCallbackServerContext() override;
  grpc::GenericCallbackServerContext* NewGenericCallbackServerContext() override;
  void Release(grpc::CallbackServerContext* context) override;
  grpc::ServerGenericBidiReactor* CreateReactor(grpc::GenericCallbackServerContext* context) override;

  Connections& connections_;
  const size_t burst_calls_max_;
  grpc::CallbackGenericService* const by_name_;
};

}  // namespace flotilla::rpc
