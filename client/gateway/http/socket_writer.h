// Writes one response to a socket. Event loop thread only.
#pragma once

#include <stop_token>
#include <string>
#include <vector>

#include "client/gateway/http/request_parser.h"
#include "client/gateway/net/memory_budget.h"
#include "client/gateway/net/socket.h"

namespace flotilla::gateway::web {

// The status line and the response's headers, without the framing headers and the empty line.
std::string ResponseHead(const Response& response);

class SocketWriter final : public ResponseWriter {
 public:
  struct Options {
    // Of the request.
    Framing framing;
    bool head_only = false;
    Duration stall_timeout = Duration::zero();
    // A large write that has taken longer than `contended_timeout` fails as soon as a request waits for this budget. Null: no such limit.
    const MemoryBudget* response_memory = nullptr;
    Duration contended_timeout = Duration::zero();
    // Cancels a write that waits.
    std::stop_token stop;
    // Once it is requested, a response announces the end of the connection.
    std::stop_token server_stop;
  };

  // `loop`, `socket` and the budget outlive the writer.
  SocketWriter(EventLoop& loop, Socket& socket, Options options) : loop_(loop), socket_(socket), options_(std::move(options)) {}

  Task<bool> Send(Response response) override;
  Task<bool> Begin(Response response) override;
  Task<bool> Write(Bytes bytes) override;
  // Ends a response that Begin started. True: the connection can take another request.
  Task<bool> Finish();

  bool started() const { return started_; }
  bool streaming() const { return streaming_; }

 private:
  std::string StartHead(const Response& response);
  Task<bool> WritePieces(std::vector<Bytes> pieces);
  Task<IoStatus> WriteUnlessContended(std::vector<Bytes> pieces);
  Task<void> CancelWhenContended(std::stop_source& cancel);

  EventLoop& loop_;
  Socket& socket_;
  Options options_;
  bool started_ = false;
  bool streaming_ = false;
  bool failed_ = false;
};

}  // namespace flotilla::gateway::web
