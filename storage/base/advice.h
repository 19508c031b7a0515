// Advice that several errors share.
#pragma once

namespace flotilla {

// For a node that cannot continue with its data. No message advises deleting that data, because it may be the last copy.
inline constexpr char kRejoinAdvice[] = "run `flotillad set-aside DATA_DIR`, which keeps the data, and start the node as a new one";

}  // namespace flotilla
