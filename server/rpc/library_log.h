// Where gRPC's own log goes.
#pragma once

namespace flotilla::rpc {

// Redirects gRPC's log to the node's log. Failed handshakes are usually the remote side's fault and anyone can cause thousands, so they are
// limited to one line per ten seconds.
void TakeLibraryLog();

}  // namespace flotilla::rpc
