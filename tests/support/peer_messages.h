// A bare flotilla.internal.v1.PeerMessage, through the codec of the channel that carries it.
#pragma once

#include <string>
#include <string_view>
#include <utility>
#include <variant>

#include "server/rpc/peer_codec.h"
#include "storage/base/varint.h"
#include "tests/support/flatten.h"

namespace flotilla::rpc {

inline std::string EncodePeerMessage(const raft::PeerMessage& message) {
  const std::string framed = Flatten(EncodeChannelMessage(message));
  size_t last_of_length = 1;
  while ((framed.at(last_of_length) & 0x80) != 0) ++last_of_length;
  return framed.substr(last_of_length + 1);
}

inline Result<raft::PeerMessage> DecodeFramedMessage(const Bytes& framed) {
  Result<ChannelContent> content = DecodeChannelContent(framed);
  if (!content.ok()) return content.status();
  return std::get<raft::PeerMessage>(*std::move(content));
}

inline Result<raft::PeerMessage> DecodePeerMessage(std::string_view bytes) {
  std::string framed = "\x12";  // OpenChannelRequest.message
  AppendVarint(bytes.size(), &framed);
  return DecodeFramedMessage(Bytes(std::move(framed.append(bytes))));
}

}  // namespace flotilla::rpc
