#pragma once

#include <string>

#include "server/rpc/wire_writer.h"

namespace flotilla::rpc {

// The bytes that the receiver gets.
inline std::string Flatten(const EncodedMessage& message) {
  std::string flat;
  for (const Bytes& piece : message.pieces) flat += piece.view();
  return flat;
}

}  // namespace flotilla::rpc
