// Maps API keys to handlers. The ApiVersions response lists exactly the APIs that have a handler.
//
//   Task<wire::HeartbeatResponse> HandleHeartbeat(Context& context, const wire::HeartbeatRequest& request) { ... }
//   table.Add(&HandleHeartbeat);
//
// `context` and `request` outlive the handler's task.
#pragma once

#include <functional>
#include <map>
#include <utility>

#include "client/gateway/kafka/context.h"
#include "client/gateway/kafka/wire/codec.h"

namespace flotilla::gateway::kafka {

class DispatchTable {
 public:
  template <typename Request, typename Response>
  using Handler = Task<Response> (*)(Context&, const Request&);

  // The request's type selects the API. The handler serves every version that wire/api.h lists.
  template <typename Request, typename Response>
  void Add(Handler<Request, Response> handler) {
    static_assert(wire::MessageTraits<Request>::kApi.key == wire::MessageTraits<Response>::kApi.key, "the response is of another API");
    const auto route = [handler](Context& context, const Bytes& body) { return Run<Request, Response>(handler, context, body); };
    const bool added = routes_.emplace(wire::MessageTraits<Request>::kApi.key, route).second;
    CHECK(added) << wire::MessageTraits<Request>::kApi.name << " has two handlers";
  }

  // Decodes `body`, runs its handler, and returns the response frame. An error means that the request is malformed or not supported;
  // the protocol has no response for that. `context` outlives the task.
  Task<Result<wire::Buffers>> Dispatch(Context& context, Bytes body) const;

 private:
  using Route = std::function<Task<Result<wire::Buffers>>(Context&, const Bytes&)>;

  template <typename Request, typename Response>
  static Task<Result<wire::Buffers>> Run(Handler<Request, Response> handler, Context& context, Bytes body) {
    const Result<Request> decoded = wire::Decode<Request>(body, context.version());
    if (!decoded.ok()) co_return decoded.status();
    const Request& request = *decoded;
    const Response response = co_await handler(context, request);
    co_return wire::EncodeResponse(context.header(), response);
  }

  Result<wire::Buffers> AnswerApiVersions(Context& context, const Bytes& body) const;

  std::map<wire::ApiKey, Route> routes_;
};

}  // namespace flotilla::gateway::kafka
