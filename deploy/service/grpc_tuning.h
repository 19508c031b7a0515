// Process-wide settings of gRPC for our programs. The client library leaves them to the application that links it.
#pragma once

namespace flotilla {

// Call it before the first use of gRPC.
void TuneGrpc();

// Linking this library replaces gpr_sleep_until of gRPC 1.51 (server/README.md, "Replaced library functions").
// Returns whether gRPC calls the replacement, and logs one line.
bool CheckAndLogGrpcSleep();

}  // namespace flotilla
