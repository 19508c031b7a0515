#include <gtest/gtest.h>
#include <sys/socket.h>

#include <array>
#include <optional>
#include <string>

#include "client/gateway/http/socket_writer.h"

namespace flotilla::gateway::web {
namespace {

constexpr size_t kUnreadResponseBytes = size_t{8} << 20;

Task<void> SendHoldingMemory(SocketWriter& writer, MemoryBudget& memory) {
  const MemoryBudget::Reservation held = memory.Take(kUnreadResponseBytes);
  const Task<bool> send = writer.Send({.body = Bytes(std::string(kUnreadResponseBytes, 'x'))});
  const bool sent = co_await send;
  EXPECT_FALSE(sent);
}

Task<void> ReserveAfterAPause(EventLoop& loop, MemoryBudget& memory, std::stop_source& end) {
  const std::stop_token never;
  const Duration pause = std::chrono::milliseconds(20);
  co_await Sleep(loop, pause, never);
  EXPECT_EQ(memory.free_bytes(), 0U) << "the write was cancelled although no request waited";
  const MonotonicTime deadline = loop.Now() + std::chrono::seconds(30);
  const std::optional<MemoryBudget::Reservation> reservation = co_await memory.Reserve(loop, 1, never, deadline);
  EXPECT_TRUE(reservation.has_value());
  end.request_stop();
}

TEST(HttpWriterTest, ASlowClientLosesItsResponseMemoryOnlyToARequestThatWaits) {
  EventLoop loop;
  std::array<int, 2> fds{};
  ASSERT_EQ(::socketpair(AF_UNIX, SOCK_STREAM | SOCK_NONBLOCK, 0, fds.data()), 0);
  Socket socket(loop, fds[0], {});
  const Socket slow_client(loop, fds[1], {});
  MemoryBudget memory(kUnreadResponseBytes);
  std::stop_source end;
  SocketWriter writer(loop, socket,
                      {.stall_timeout = std::chrono::hours(1),
                       .response_memory = &memory,
                       .contended_timeout = std::chrono::milliseconds(1),
                       .stop = end.get_token()});
  std::vector<Task<void>> tasks;
  tasks.push_back(SendHoldingMemory(writer, memory));
  tasks.push_back(ReserveAfterAPause(loop, memory, end));
  RunUntilDone(loop, WhenAll(std::move(tasks)));
}

}  // namespace
}  // namespace flotilla::gateway::web
