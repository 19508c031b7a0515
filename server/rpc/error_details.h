// Encodes an error for the trailers of a failed call (proto/flotilla/v1/errors.proto). No gRPC.
#pragma once

#include <string>

#include "flotilla/v1/errors.pb.h"
#include "storage/base/status.h"

namespace flotilla::rpc {

// `status` is not OK. What is too long for HTTP/2 headers is cut: a text of more than 1 KiB, and details beyond 1 KiB together.
v1::Error ErrorForHeaders(const Status& status);
// grpc-status-details-bin: a serialized google.rpc.Status with ErrorInfo, plus the other detail messages that apply to the reason.
std::string ErrorDetails(const v1::Error& error);

}  // namespace flotilla::rpc
