// gRPC's buffers and ours, without copies where memory allows it.
#pragma once

#include <cstddef>

#include "server/rpc/wire_writer.h"
#include "storage/base/bytes.h"

namespace grpc {
class ByteBuffer;
}  // namespace grpc

namespace flotilla::rpc {

// One slice per piece; gRPC holds on to the pieces' memory until they are written.
grpc::ByteBuffer ToByteBuffer(EncodedMessage message);
grpc::ByteBuffer ToByteBuffer(const Bytes& bytes);
// All of it in one piece. A single slice of 4 KiB or more is shared. Anything else is copied once.
Bytes ToBytes(const grpc::ByteBuffer& buffer);

}  // namespace flotilla::rpc
