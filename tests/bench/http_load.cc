// The load of http_bench.py: every request writes one record of 100 bytes. Prints one JSON object.
//
//   http_load paced TOPIC SECONDS CONNECTIONS PORT       each connection posts once a second
//   http_load closed TOPIC SECONDS CALLERS PORT          each caller posts as soon as it has its response
//   http_load grpc TOPIC SECONDS CALLERS PORT            the same with unary Produce calls, to partition 0
//
// All ports are on 127.0.0.1. HTTP takes one thread with epoll, so that the load leaves the cores to the gateway and the nodes.
#include <netinet/in.h>
#include <netinet/tcp.h>
#include <sys/epoll.h>
#include <sys/socket.h>
#include <unistd.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <chrono>
#include <condition_variable>
#include <cstdio>
#include <cstdlib>
#include <mutex>
#include <string>
#include <vector>

#include "client/cpp/connection.h"

namespace flotilla {
namespace {

constexpr size_t kValueBytes = 100;
// Not measured.
constexpr Duration kWarmUp = std::chrono::seconds(1);
constexpr Duration kResponseTimeout = std::chrono::seconds(60);

MonotonicTime Now() { return SystemClock().Now(); }

void Require(bool holds, const char* what) {
  if (holds) return;
  std::perror(what);
  std::_Exit(1);
}

struct Load {
  std::string topic;
  Duration duration;
  size_t callers = 0;
  uint16_t port = 0;
};

// Counts the requests that began after the warm-up.
class Measurement {
 public:
  explicit Measurement(Duration duration) : begin_(Now() + kWarmUp), end_(begin_ + duration) {}

  MonotonicTime end() const { return end_; }
  void Add(MonotonicTime began, bool ok) {
    if (!ok) ++errors_;
    if (ok && began >= begin_) latencies_ms_.push_back(std::chrono::duration<double, std::milli>(Now() - began).count());
  }
  void Print() {
    std::sort(latencies_ms_.begin(), latencies_ms_.end());
    const auto percentile = [this](size_t percent) {
      return latencies_ms_.empty() ? 0 : latencies_ms_[latencies_ms_.size() * percent / 100];
    };
    const double seconds = std::chrono::duration<double>(std::max(Now(), end_) - begin_).count();
    std::printf("{\"requests_per_s\":%.0f,\"p50_ms\":%.2f,\"p99_ms\":%.2f,\"errors\":%zu}\n",
                static_cast<double>(latencies_ms_.size()) / seconds, percentile(50), percentile(99), errors_);
  }

 private:
  const MonotonicTime begin_;
  const MonotonicTime end_;
  std::vector<double> latencies_ms_;
  size_t errors_ = 0;
};

class HttpLoad {
 public:
  HttpLoad(const Load& load, bool paced)
      : paced_(paced),
        request_("POST /topics/" + load.topic + "/records HTTP/1.1\r\nHost: localhost\r\nContent-Length: " + std::to_string(kValueBytes) +
                 "\r\n\r\n" + std::string(kValueBytes, 'x')),
        epoll_(epoll_create1(0)),
        callers_(load.callers) {
    for (Caller& caller : callers_) Connect(caller, load.port);
  }

  // A paced request counts from when it was due, also if its connection was still busy then.
  void Run(Measurement& measurement) {
    const Duration spacing = paced_ ? Duration(std::chrono::seconds(1)) / static_cast<int64_t>(callers_.size()) : Duration::zero();
    MonotonicTime due = Now();
    size_t scheduled = 0;
    const auto has_more = [&] { return paced_ ? due < measurement.end() : scheduled < callers_.size(); };
    while (has_more() || in_flight_ > 0) {
      for (; has_more() && due <= Now(); due += spacing) {
        Caller& caller = callers_[scheduled++ % callers_.size()];
        if (caller.outstanding++ == 0) Send(caller, due);
      }
      std::array<epoll_event, 256> events{};
      const int count = epoll_wait(epoll_, events.data(), events.size(), 1);
      for (int i = 0; i < count; ++i) Receive(*static_cast<Caller*>(events[static_cast<size_t>(i)].data.ptr), measurement);
      errno = ETIMEDOUT;
      Require(Now() < measurement.end() + kResponseTimeout, "the last responses");
    }
  }

 private:
  struct Caller {
    int socket = -1;
    // The request in flight, and those that are overdue.
    size_t outstanding = 0;
    MonotonicTime due;
    std::string response;
  };

  void Connect(Caller& caller, uint16_t port) const {
    caller.socket = socket(AF_INET, SOCK_STREAM, 0);
    Require(caller.socket >= 0, "socket");
    const int on = 1;
    setsockopt(caller.socket, IPPROTO_TCP, TCP_NODELAY, &on, sizeof on);
    const sockaddr_in address{.sin_family = AF_INET, .sin_port = htons(port), .sin_addr = {htonl(INADDR_LOOPBACK)}};
    Require(connect(caller.socket, reinterpret_cast<const sockaddr*>(&address), sizeof address) == 0, "connect");
    epoll_event event{.events = EPOLLIN, .data = {.ptr = &caller}};
    Require(epoll_ctl(epoll_, EPOLL_CTL_ADD, caller.socket, &event) == 0, "epoll_ctl");
  }

  void Send(Caller& caller, MonotonicTime due) {
    caller.due = due;
    ++in_flight_;
    Require(send(caller.socket, request_.data(), request_.size(), MSG_NOSIGNAL) == static_cast<ssize_t>(request_.size()), "send");
  }

  void Receive(Caller& caller, Measurement& measurement) {
    const ssize_t size = read(caller.socket, buffer_.data(), buffer_.size());
    if (size == 0) errno = ECONNRESET;
    Require(size > 0, "read");
    caller.response.append(buffer_.data(), static_cast<size_t>(size));
    if (!caller.response.ends_with("}\n")) return;  // every body is one line of JSON
    measurement.Add(caller.due, caller.response.starts_with("HTTP/1.1 200"));
    caller.response.clear();
    --in_flight_;
    if (paced_ && --caller.outstanding > 0) Send(caller, caller.due + std::chrono::seconds(1));
    if (!paced_ && Now() < measurement.end()) Send(caller, Now());
  }

  const bool paced_;
  const std::string request_;
  const int epoll_;
  std::vector<Caller> callers_;
  size_t in_flight_ = 0;
  std::array<char, 4096> buffer_{};
};

// A length-delimited protobuf field of less than 128 bytes. Generated code would triple the time to compile this file.
std::string Field(int number, const std::string& content) {
  return std::string{static_cast<char>(number << 3 | 2), static_cast<char>(content.size())} + content;
}

class GrpcLoad {
 public:
  explicit GrpcLoad(const Load& load) : connection_("127.0.0.1:" + std::to_string(load.port), {}), running_(load.callers) {
    const std::string partition_0("\x08\x00", 2);
    const std::string batch = Field(15, Field(1, Field(2, std::string(kValueBytes, 'x'))));
    request_.emplace_back(Field(1, Field(1, load.topic)) + Field(2, partition_0 + Field(2, batch)));
  }

  void Run(Measurement& measurement) {
    for (size_t callers = running_; callers > 0; --callers) Call(measurement);
    std::unique_lock lock(mutex_);
    ended_.wait(lock, [this] { return running_ == 0; });
  }

 private:
  // ProduceResponse.results comes first, and its first field is `placements` unless it has an error.
  static bool IsAcknowledged(const client::Result<Bytes>& response) {
    return response.ok() && response->size() > 2 && response->view()[1] > 0 && response->view()[2] == (2 << 3 | 2);
  }

  void Call(Measurement& measurement) {
    const auto done = [this, &measurement, began = Now()](const client::Result<Bytes>& response) {
      std::unique_lock lock(mutex_);
      measurement.Add(began, IsAcknowledged(response));
      if (Now() < measurement.end()) {
        lock.unlock();
        Call(measurement);
      } else if (--running_ == 0) {
        ended_.notify_one();
      }
    };
    connection_.StartCall("/flotilla.v1.ProduceService/Produce", request_, kResponseTimeout, {}, done);
  }

  client::Connection connection_;
  std::vector<Bytes> request_;
  std::mutex mutex_;
  std::condition_variable ended_;
  size_t running_;  // guarded by mutex_, as is the measurement
};

int Run(const std::vector<std::string>& arguments) {
  const auto number = [&](size_t i) { return std::strtol(arguments[i].c_str(), nullptr, 10); };
  const std::string mode = arguments.size() == 5 ? arguments[0] : "";
  if ((mode != "paced" && mode != "closed" && mode != "grpc") || arguments[1].size() > 100 || number(2) < 1 || number(3) < 1) {
    std::fputs("usage: http_load paced|closed|grpc TOPIC SECONDS CALLERS PORT\n", stderr);
    return 2;
  }
  const Load load{.topic = arguments[1],
                  .duration = std::chrono::seconds(number(2)),
                  .callers = static_cast<size_t>(number(3)),
                  .port = static_cast<uint16_t>(number(4))};
  const auto measure = [&load](auto&& callers) {
    Measurement measurement(load.duration);
    callers.Run(measurement);
    measurement.Print();
  };
  if (mode == "grpc") measure(GrpcLoad(load));
  else measure(HttpLoad(load, mode == "paced"));
  return 0;
}

}  // namespace
}  // namespace flotilla

int main(int argc, char** argv) { return flotilla::Run({argv + 1, argv + argc}); }  // NOLINT(bugprone-exception-escape)
