#include "client/gateway/http/socket_writer.h"

#include <array>
#include <charconv>
#include <string_view>
#include <utility>

#include "client/gateway/net/http_syntax.h"

namespace flotilla::gateway::web {
namespace {

// Up to this size the pieces of a write are joined, so that TLS sends one record.
constexpr size_t kJoinedWriteBytesMax = size_t{16} << 10;
constexpr Duration kContentionCheckInterval = std::chrono::milliseconds(250);

std::string_view ReasonPhrase(int status) {
  switch (status) {
    case 200: return "OK";
    case 204: return "No Content";
    case 304: return "Not Modified";
    case 400: return "Bad Request";
    case 401: return "Unauthorized";
    case 403: return "Forbidden";
    case 404: return "Not Found";
    case 405: return "Method Not Allowed";
    case 408: return "Request Timeout";
    case 409: return "Conflict";
    case 413: return "Content Too Large";
    case 415: return "Unsupported Media Type";
    case 429: return "Too Many Requests";
    case 431: return "Request Header Fields Too Large";
    case 501: return "Not Implemented";
    case 503: return "Service Unavailable";
    case 504: return "Gateway Timeout";
    default: return "Error";
  }
}

void AppendHeader(std::string& head, std::string_view name, std::string_view value) {
  head.append(name).append(": ");
  // A line end in a value would let a request's text start another header.
  for (const char c : value) head += c == '\r' || c == '\n' || c == '\0' ? ' ' : c;
  head += "\r\n";
}

}  // namespace

std::string ResponseHead(const Response& response) {
  std::string head = "HTTP/1.1 " + std::to_string(response.status) + " ";
  head.append(ReasonPhrase(response.status)).append("\r\n");
  if (!response.content_type.empty()) AppendHeader(head, "Content-Type", response.content_type);
  for (const Field& header : response.headers) AppendHeader(head, header.name, header.value);
  return head;
}

Task<bool> SocketWriter::Send(Response response) {
  std::string head = StartHead(response);
  const bool has_body = response.status != 204 && response.status != 304;
  if (has_body) AppendHeader(head, "Content-Length", std::to_string(response.body.size()));
  std::vector<Bytes> pieces;
  pieces.emplace_back(std::move(head) + "\r\n");
  if (has_body && !options_.head_only) pieces.push_back(std::move(response.body));
  return WritePieces(std::move(pieces));
}

Task<bool> SocketWriter::Begin(Response response) {
  // HTTP/1.0 has no chunks: the end of the connection ends the body.
  if (options_.framing.http_1_0) options_.framing.keep_alive = false;
  streaming_ = true;
  std::string head = StartHead(response);
  if (!options_.framing.http_1_0) AppendHeader(head, "Transfer-Encoding", "chunked");
  std::vector<Bytes> pieces;
  pieces.emplace_back(std::move(head) + "\r\n");
  const Task<bool> head_write = WritePieces(std::move(pieces));
  co_await head_write;
  const Task<bool> body_write = Write(std::move(response.body));
  co_return co_await body_write;
}

Task<bool> SocketWriter::Write(Bytes bytes) {
  CHECK(streaming_);
  // An empty chunk would end the response.
  if (bytes.empty() || options_.head_only) return WritePieces({});
  if (options_.framing.http_1_0) return WritePieces({std::move(bytes)});
  std::array<char, 16> digits{};
  char* end = std::to_chars(digits.data(), digits.data() + digits.size(), bytes.size(), 16).ptr;
  return WritePieces({Bytes(std::string(digits.data(), end) + "\r\n"), std::move(bytes), Bytes::Static("\r\n")});
}

Task<bool> SocketWriter::Finish() {
  if (streaming_ && !options_.framing.http_1_0 && !options_.head_only) {
    const std::vector<Bytes> last_chunk(1, Bytes::Static("0\r\n\r\n"));
    co_await WritePieces(last_chunk);
  }
  co_return started_ && !failed_ && options_.framing.keep_alive;
}

std::string SocketWriter::StartHead(const Response& response) {
  CHECK(!started_) << "a request got a second response";
  started_ = true;
  if (options_.server_stop.stop_requested()) options_.framing.keep_alive = false;
  std::string head = ResponseHead(response);
  AppendHeader(head, "Date", HttpDate(loop_.clock().WallMillis()));
  if (!options_.framing.keep_alive) AppendHeader(head, "Connection", "close");
  else if (options_.framing.http_1_0) AppendHeader(head, "Connection", "keep-alive");
  return head;
}

Task<bool> SocketWriter::WritePieces(std::vector<Bytes> pieces) {
  if (failed_) co_return false;
  size_t size = 0;
  for (const Bytes& piece : pieces) size += piece.size();
  if (pieces.size() > 1 && size <= kJoinedWriteBytesMax) {
    std::string joined;
    joined.reserve(size);
    for (const Bytes& piece : pieces) joined += piece.view();
    pieces.assign(1, Bytes(std::move(joined)));
  }
  const bool holds_memory = options_.response_memory != nullptr && size > kJoinedWriteBytesMax;
  const Task<IoStatus> write =
      holds_memory ? WriteUnlessContended(std::move(pieces)) : socket_.Write(std::move(pieces), options_.stop, options_.stall_timeout);
  const IoStatus status = co_await write;
  failed_ = status != IoStatus::kOk;
  co_return !failed_;
}

// The stall timeout restarts with every byte, so by itself it would let a few slow clients hold all response memory indefinitely.
Task<IoStatus> SocketWriter::WriteUnlessContended(std::vector<Bytes> pieces) {
  std::stop_source cancel;
  const std::stop_callback<RequestStop> on_stop(options_.stop, RequestStop{&cancel});
  const Task<void> watch = CancelWhenContended(cancel);
  const Task<IoStatus> write = socket_.Write(std::move(pieces), cancel.get_token(), options_.stall_timeout);
  watch.Start();
  const IoStatus status = co_await write;
  cancel.request_stop();
  co_await watch;
  co_return status;
}

Task<void> SocketWriter::CancelWhenContended(std::stop_source& cancel) {
  const std::stop_token stop = cancel.get_token();
  for (Duration pause = options_.contended_timeout; !stop.stop_requested(); pause = kContentionCheckInterval) {
    co_await Sleep(loop_, pause, stop);
    if (options_.response_memory->has_waiters()) cancel.request_stop();
  }
}

}  // namespace flotilla::gateway::web
