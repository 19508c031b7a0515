#include "server/rpc/byte_buffer.h"

#include <grpcpp/support/byte_buffer.h>
#include <gtest/gtest.h>

#include <string>

namespace flotilla::rpc {
namespace {

// Whether ToBytes keeps a read buffer alive that has a message of this size.
bool PinsReadBuffer(size_t message_bytes) {
  const std::string content(8192, 'x');
  const grpc::Slice message = grpc::Slice(content).sub(0, message_bytes);
  const Bytes bytes = ToBytes(grpc::ByteBuffer(&message, 1));
  EXPECT_EQ(bytes.view(), content.substr(0, message_bytes));
  return static_cast<const void*>(bytes.data()) == message.begin();
}

TEST(ByteBufferTest, ASmallMessageDoesNotPinItsReadBuffer) { EXPECT_FALSE(PinsReadBuffer(300)); }

TEST(ByteBufferTest, ALargeMessageIsNotCopied) { EXPECT_TRUE(PinsReadBuffer(6000)); }

}  // namespace
}  // namespace flotilla::rpc
