// Process-wide settings of gRPC for our programs. The client library leaves them to the application that links it.
#pragma once

namespace flotilla {

// Call it before the first use of gRPC. Linking it also replaces three functions of gRPC 1.51; see grpc_tuning.cc.
void TuneGrpc();

}  // namespace flotilla
