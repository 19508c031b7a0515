#include "server/rpc/handshakes.h"

#include <gtest/gtest.h>

namespace flotilla::rpc {
namespace {

class HandshakesTest : public testing::Test {
 protected:
  HandshakesTest() {
    handshakes_.Begin("first", At(0));
    handshakes_.Begin("second", At(1));
  }
  static MonotonicTime At(int second) { return MonotonicTime() + std::chrono::seconds(second); }
  std::string RoomAt(int second) {
    const Handshakes::Room room = handshakes_.MakeRoom(At(second));
    return room.found ? room.displaced.value_or("free") : "none";
  }

  Handshakes handshakes_{{.count_max = 2, .turn = std::chrono::seconds(2), .time_max = std::chrono::seconds(10)}};
};

TEST_F(HandshakesTest, TheOldestGivesWayAfterItsTurn) {
  EXPECT_EQ(RoomAt(1), "none");
  EXPECT_EQ(RoomAt(2), "first");
}

TEST_F(HandshakesTest, ACallMakesRoom) {
  handshakes_.End("second");
  EXPECT_EQ(RoomAt(1), "free");
}

TEST_F(HandshakesTest, AnIdleConnectionThatOutlivedTheTimeForHandshakesStays) { EXPECT_EQ(RoomAt(10), "free"); }

}  // namespace
}  // namespace flotilla::rpc
