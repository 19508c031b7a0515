#include "client/gateway/http/connection.h"

#include <glog/logging.h>

#include <algorithm>
#include <array>
#include <optional>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/http/charset.h"
#include "client/gateway/http/errors.h"
#include "client/gateway/http/socket_writer.h"
#include "deploy/service/values.h"

namespace flotilla::gateway::web {
namespace {

// All that an idle connection holds. A small request arrives in one read.
constexpr size_t kFirstReadBytes = 512;
constexpr size_t kHeadReadBytes = size_t{4} << 10;
constexpr size_t kBodyReadBytes = size_t{64} << 10;
// A body up to this size does not wait for http.request_memory, so that large uploads cannot block small requests.
constexpr size_t kUnbudgetedBodyBytesMax = size_t{16} << 10;
// Parsing a body takes up to this many times http.max_body_size, besides the body.
constexpr size_t kParseCopiesMax = 4;
// A client that sends nothing for this long loses its request memory to a request that waits for it.
constexpr Duration kBodyStallTimeout = std::chrono::seconds(5);
// For the requests in flight when the server stops.
constexpr Duration kShutdownGrace = std::chrono::seconds(3);
// How long a refused client may go on sending. Closing earlier would reset the connection before the client has read the error.
constexpr Duration kLingerTimeout = std::chrono::seconds(2);

client::Error ShuttingDown(client::Retry retry) {
  return client::Error(client::ErrorCode::kUnavailable, client::reasons::kShuttingDown, retry, "the gateway is stopping");
}

// A request holds its body and the message for the nodes until they respond.
size_t MemoryOfRequest(const Request& head, size_t body_bytes, const Settings& settings) {
  return body_bytes + std::min(MayNeedConversion(head) ? body_bytes * kCharsetGrowthMax : body_bytes, settings.body_bytes_max);
}

// Cancels a request in flight when the server stops.
struct CancelAtShutdown {
  void operator()() const {
    if (writer->streaming()) cancel->request_stop();
    else grace->emplace(*loop, loop->Now() + kShutdownGrace, RequestStop{cancel});
  }
  EventLoop* loop;
  const SocketWriter* writer;
  std::stop_source* cancel;
  std::optional<Timer>* grace;
};

class HttpConnection {
 public:
  HttpConnection(const ConnectionServices& services, Socket& socket, std::stop_token stop)
      : services_(services), loop_(services.loop), settings_(services.settings), socket_(socket), stop_(std::move(stop)) {}

  Task<void> Run() {
    bool reusable = true;
    while (reusable && !closed_ && !stop_.stop_requested()) {
      if (input_.empty()) {
        input_.shrink_to_fit();
        const MonotonicTime deadline = loop_.Now() + settings_.idle_timeout;
        const IoStatus status = co_await ReadFirstBytes(stop_, deadline);
        if (status != IoStatus::kOk) co_return;
      }
      // Skipped here, so that an empty line after a body does not start the request timeout.
      input_.erase(0, input_.find_first_not_of("\r\n"));
      if (!input_.empty()) {
        const bool served = co_await ServeRequest();
        reusable = served;
      }
      // A client that always has the next request ready must not keep the loop to itself.
      co_await Yield(loop_);
    }
  }

 private:
  // True: the connection can take another request.
  Task<bool> ServeRequest() {
    RequestParser parser(settings_);
    Request& request = parser.request();
    request.peer = socket_.peer();
    request.certificate_names = socket_.peer_names();
    MemoryBudget::Reservation memory;
    const client::Error error = co_await ReadRequest(parser, memory);
    if (error.ok()) co_return co_await Respond(parser);
    memory.ShrinkTo(0);
    if (closed_) co_return false;
    SocketWriter writer(loop_, socket_, {.head_only = request.method == "HEAD", .stall_timeout = kLingerTimeout, .stop = stop_});
    co_await services_.router.Refuse(request, writer, error);
    co_await Linger();
    co_return false;
  }

  Task<client::Error> ReadRequest(RequestParser& parser, MemoryBudget::Reservation& memory) {
    const MonotonicTime deadline = loop_.Now() + settings_.request_timeout;
    client::Error error = parser.Feed(input_);
    while (error.ok() && !parser.has_head()) {
      const IoStatus status = co_await ReadMore(kHeadReadBytes, deadline);
      error = status == IoStatus::kOk ? parser.Feed(input_) : ReadFailure(status);
    }
    if (!error.ok()) co_return error;
    const Status certificate = socket_.CheckPeerCertificate();
    if (!certificate.ok()) co_return Unauthenticated("the client certificate is no longer valid: " + std::string(certificate.message()));
    if (parser.done()) co_return error;
    co_return co_await ReadBody(parser, memory, deadline);
  }

  Task<client::Error> ReadBody(RequestParser& parser, MemoryBudget::Reservation& memory, MonotonicTime deadline) {
    const std::optional<uint64_t> length = parser.framing().body_bytes;
    bool owes_continue = parser.framing().expects_continue;
    bool budgeted = false;
    while (true) {
      const client::Error error = parser.Feed(input_);
      if (!error.ok()) co_return error;
      if (parser.done()) break;
      if (!budgeted && length.value_or(parser.received_body_bytes()) > kUnbudgetedBodyBytesMax) {
        const client::Error refusal = co_await ReserveBody(parser, memory, deadline);
        if (!refusal.ok()) co_return refusal;
        budgeted = true;
      }
      if (std::exchange(owes_continue, false)) {
        const std::vector<Bytes> interim(1, Bytes::Static("HTTP/1.1 100 Continue\r\n\r\n"));
        const IoStatus written = co_await socket_.Write(interim, stop_, kLingerTimeout);
        if (written != IoStatus::kOk) co_return ReadFailure(IoStatus::kClosed);
      }
      const size_t bytes_max = budgeted ? kBodyReadBytes : kHeadReadBytes;
      const MonotonicTime wait_end = std::min(deadline, loop_.Now() + kBodyStallTimeout);
      const IoStatus status = co_await ReadMore(bytes_max, wait_end);
      const bool may_wait = loop_.Now() < deadline && !(budgeted && services_.request_memory.has_waiters());
      const bool continues = status == IoStatus::kOk || (status == IoStatus::kTimedOut && may_wait);
      if (!continues) co_return ReadFailure(status);
    }
    memory.ShrinkTo(MemoryOfRequest(parser.request(), parser.received_body_bytes(), settings_));
    co_return client::Error();
  }

  // Only a request that the router would serve gets memory. A chunked body reserves the most that it may have.
  Task<client::Error> ReserveBody(RequestParser& parser, MemoryBudget::Reservation& memory, MonotonicTime deadline) {
    const Request& head = parser.request();
    const client::Error refusal = co_await services_.router.Admit(head, stop_);
    if (!refusal.ok()) co_return stop_.stop_requested() ? ShuttingDown(client::Retry::kSafe) : refusal;
    const size_t bytes = MemoryOfRequest(head, parser.framing().body_bytes.value_or(settings_.body_bytes_max), settings_);
    std::optional<MemoryBudget::Reservation> reservation =
        co_await services_.request_memory.Reserve(services_.loop, bytes, stop_, deadline);
    if (stop_.stop_requested()) co_return ShuttingDown(client::Retry::kSafe);
    if (!reservation) co_return Overloaded("other requests use all request memory", "http.request_memory", settings_.request_memory_bytes);
    memory = std::move(*reservation);
    co_return client::Error();
  }

  Task<bool> Respond(RequestParser& parser) {
    const Request& request = parser.request();
    if (input_.empty()) input_.shrink_to_fit();
    std::stop_source cancel;
    const std::stop_token cancelled = cancel.get_token();
    SocketWriter writer(loop_, socket_,
                        {.framing = parser.framing(),
                         .head_only = request.method == "HEAD",
                         .stall_timeout = settings_.request_timeout,
                         .response_memory = &services_.response_memory,
                         // Well before the requests that wait for the memory time out.
                         .contended_timeout = settings_.request_timeout / 3,
                         .stop = cancelled,
                         .server_stop = stop_});
    std::optional<Timer> grace;
    const std::stop_callback<CancelAtShutdown> on_stop(stop_, CancelAtShutdown{&loop_, &writer, &cancel, &grace});
    std::stop_source responded;
    const Task<void> watch = WatchForDisconnect(cancel, responded.get_token());
    const Task<void> handle = services_.router.Handle(request, writer, cancelled);
    handle.Start();
    watch.Start();
    co_await handle;
    if (!writer.started() && !closed_) {
      const client::Error error = ShuttingDown(client::Retry::kIfIdempotent);
      co_await services_.router.Refuse(request, writer, error);
    }
    const bool reusable = co_await writer.Finish();
    responded.request_stop();
    co_await watch;
    co_return reusable;
  }

  // Keeps the bytes of pipelined requests. Behind more of them than a head may have, a disconnect shows only in the next write.
  Task<void> WatchForDisconnect(std::stop_source& cancel, std::stop_token until) {
    while (input_.size() < settings_.header_bytes_max) {
      const IoStatus status = co_await ReadFirstBytes(until, kNoDeadline);
      if (status == IoStatus::kClosed) cancel.request_stop();
      if (status != IoStatus::kOk) co_return;
    }
  }

  Task<void> Linger() {
    socket_.EndWriting();
    const MonotonicTime deadline = loop_.Now() + kLingerTimeout;
    while (loop_.Now() < deadline && !stop_.stop_requested()) {
      input_.clear();
      const IoStatus status = co_await ReadMore(kHeadReadBytes, deadline);
      if (status != IoStatus::kOk) co_return;
    }
  }

  Task<IoStatus> ReadFirstBytes(std::stop_token stop, MonotonicTime deadline) {
    std::array<char, kFirstReadBytes> bytes{};
    const std::span<char> buffer(bytes);
    const ReadResult result = co_await socket_.ReadSome(buffer, stop, deadline);
    input_.append(bytes.data(), result.bytes);
    closed_ = result.status == IoStatus::kClosed;
    co_return result.status;
  }

  Task<IoStatus> ReadMore(size_t bytes_max, MonotonicTime deadline) {
    // A client that never lets a read wait must not keep the loop to itself, or pass the deadline.
    co_await Yield(loop_);
    const bool late = loop_.Now() >= deadline + kBodyStallTimeout;
    if (late) co_return IoStatus::kTimedOut;
    const size_t size = input_.size();
    input_.resize(size + bytes_max);
    const std::span<char> buffer(input_.data() + size, bytes_max);
    const ReadResult result = co_await socket_.ReadSome(buffer, stop_, deadline);
    input_.resize(size + result.bytes);
    closed_ = result.status == IoStatus::kClosed;
    co_return result.status;
  }

  client::Error ReadFailure(IoStatus status) {
    if (status == IoStatus::kClosed) closed_ = true;
    if (status != IoStatus::kTimedOut) return ShuttingDown(client::Retry::kSafe);
    return client::Error(client::ErrorCode::kDeadlineExceeded, "REQUEST_TIMEOUT", client::Retry::kSafe,
                         "the request arrived too slowly; http.request_timeout is " + config::FormatDuration(settings_.request_timeout));
  }

  const ConnectionServices& services_;
  EventLoop& loop_;
  const Settings& settings_;
  Socket& socket_;
  const std::stop_token stop_;
  std::string input_;    // received and not parsed yet
  bool closed_ = false;  // by the client
};

}  // namespace

size_t SharedRequestMemory(const Settings& settings) {
  const size_t parse_bytes = kParseCopiesMax * settings.body_bytes_max;
  const size_t needed_bytes = parse_bytes + settings.body_bytes_max;
  LOG_IF(WARNING, settings.request_memory_bytes < needed_bytes)
      << "event=http_request_memory_too_small configured_bytes=" << settings.request_memory_bytes << " effective_bytes=" << needed_bytes
      << " advice=\"one request of http.max_body_size needs this much; raise http.request_memory or lower http.max_body_size\"";
  return std::max(settings.request_memory_bytes, needed_bytes) - parse_bytes;
}

Task<void> ServeConnection(const ConnectionServices& services, Socket& socket, std::stop_token stop) {
  HttpConnection connection(services, socket, stop);
  co_await connection.Run();
}

}  // namespace flotilla::gateway::web
