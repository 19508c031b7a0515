// What a call brings with it, and what produce calls of both kinds do with a request. Included by files that know gRPC.
#pragma once

#include <grpcpp/server_context.h>
#include <grpcpp/support/byte_buffer.h>
#include <grpcpp/support/server_callback.h>

#include <memory>

#include "server/rpc/client/edge.h"
#include "server/rpc/client/produce_codec.h"

namespace google::protobuf {
class MessageLite;
}  // namespace google::protobuf

namespace flotilla::rpc::client {

// Who makes the call, by its connection and its metadata.
std::unique_ptr<security::CallContext> NewCallContext(const Edge& edge, const MethodCounters& counters,
                                                      const grpc::CallbackServerContext& context);
// Before the call ends: the trailer that says for how long a quota has slowed it, if one has.
void ReportThrottleTime(const security::CallContext& call_context, grpc::CallbackServerContext* context);

// The deadline is the call's own, or `options.default_deadline` from now.
broker::Caller CallerOf(const Edge& edge, grpc::CallbackServerContext& context, const security::CallContext& call_context);

// LIMIT_EXCEEDED, CORRUPT_MESSAGE.
Status Parse(Edge& edge, const grpc::ByteBuffer& received, google::protobuf::MessageLite* request);

Result<RawProduce> ReadProduce(Edge& edge, const grpc::ByteBuffer& received);
Result<RawStreamRequest> ReadStreamRequest(Edge& edge, const grpc::ByteBuffer& received);
// Before anything is looked up for it, so that a refusal does not tell whether the topic exists. As CallContext::AuthorizeTopic.
Status AuthorizeProduce(Edge& edge, const RawProduce& request, security::CallContext& call_context);
// Whether to wait for newer metadata (ClientApi::SyncMetadata) before it is prepared.
bool NeedsNewerMetadata(const Edge& edge, const RawProduce& request);
// Checks and splits it. NOT_INITIALIZED, and what ProduceSplitter says. This thread's work per record.
Result<broker::ProduceCommand> Prepare(Edge& edge, RawProduce request);

}  // namespace flotilla::rpc::client
