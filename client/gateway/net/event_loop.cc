#include "client/gateway/net/event_loop.h"

#include <unistd.h>

#include <array>
#include <csignal>
#include <optional>
#include <utility>

// clang-format off
// Boost 1.74 uses std::exchange without including <utility>, so these follow the standard headers.
#include <boost/asio/dispatch.hpp>
#include <boost/asio/executor_work_guard.hpp>
#include <boost/asio/io_context.hpp>
#include <boost/asio/ip/tcp.hpp>
#include <boost/asio/posix/stream_descriptor.hpp>
#include <boost/asio/post.hpp>
#include <boost/asio/signal_set.hpp>
#include <boost/asio/steady_timer.hpp>
// clang-format on

namespace flotilla::gateway {

struct EventLoop::State {
  boost::asio::io_context io{1};  // the number of threads that run it
  std::optional<boost::asio::signal_set> signals;
};

EventLoop::EventLoop() : state_(std::make_unique<State>()) {}
EventLoop::~EventLoop() = default;

void EventLoop::Run() {
  const auto keep_running = boost::asio::make_work_guard(state_->io);
  state_->io.restart();
  state_->io.run();
}

void EventLoop::Stop() { state_->io.stop(); }

void EventLoop::Post(std::function<void()> callback) { boost::asio::post(state_->io, std::move(callback)); }

void EventLoop::Dispatch(std::function<void()> callback) { boost::asio::dispatch(state_->io, std::move(callback)); }

void EventLoop::OnTerminationSignal(std::function<void()> callback) {
  state_->signals.emplace(state_->io, SIGTERM, SIGINT);
  state_->signals->async_wait([this, on_signal = std::move(callback)](const boost::system::error_code& error, int /*signal*/) {
    if (error) return;
    state_->signals->clear();
    on_signal();
  });
}

struct Timer::State {
  State(boost::asio::io_context& io, std::function<void()> on_expiry) : timer(io), callback(std::move(on_expiry)) {}

  boost::asio::steady_timer timer;
  const std::function<void()> callback;
};

Timer::Timer(EventLoop& loop, MonotonicTime deadline, std::function<void()> callback)
    : state_(std::make_shared<State>(loop.state_->io, std::move(callback))) {
  state_->timer.expires_at(deadline);
  state_->timer.async_wait([weak = std::weak_ptr<State>(state_)](const boost::system::error_code& /*cancelled*/) {
    if (const std::shared_ptr<State> state = weak.lock()) state->callback();
  });
}

struct HostLookup::State {
  using Resolver = boost::asio::ip::tcp::resolver;

  State(boost::asio::io_context& io, std::function<void(const std::string&)> on_result) : resolver(io), callback(std::move(on_result)) {}

  void Finish(const Resolver::results_type& results) const {
    for (const auto& result : results) {
      if (result.endpoint().address().is_v4()) return callback(result.endpoint().address().to_string());
    }
    callback(results.empty() ? std::string() : results.begin()->endpoint().address().to_string());
  }

  Resolver resolver;
  const std::function<void(const std::string&)> callback;
};

HostLookup::HostLookup(EventLoop& loop, const std::string& host, std::function<void(const std::string&)> callback)
    : state_(std::make_shared<State>(loop.state_->io, std::move(callback))) {
  state_->resolver.async_resolve(
      host, "0",
      [weak = std::weak_ptr<State>(state_)](const boost::system::error_code& /*error*/, const State::Resolver::results_type& results) {
        if (const std::shared_ptr<State> state = weak.lock()) state->Finish(results);
      });
}

struct Descriptor::State {
  State(boost::asio::io_context& io, std::function<void()> callback) : descriptor(io), on_ready(std::move(callback)) {}

  boost::asio::posix::stream_descriptor descriptor;
  const std::function<void()> on_ready;
  std::array<bool, 2> armed = {};  // by Direction
};

Descriptor::Descriptor(EventLoop& loop, int fd, std::function<void()> on_ready)
    : fd_(fd), state_(std::make_shared<State>(loop.state_->io, std::move(on_ready))) {
  boost::system::error_code error;
  if (state_->descriptor.assign(fd, error).failed()) ::close(std::exchange(fd_, -1));
}

bool Descriptor::Arm(Direction direction) {
  using Base = boost::asio::posix::descriptor_base;
  if (!state_->descriptor.is_open()) return false;
  const auto index = static_cast<size_t>(direction);
  if (std::exchange(state_->armed[index], true)) return true;
  const Base::wait_type type = direction == Direction::kRead ? Base::wait_read : Base::wait_write;
  state_->descriptor.async_wait(type, [weak = std::weak_ptr<State>(state_), index](const boost::system::error_code& /*error*/) {
    const std::shared_ptr<State> state = weak.lock();
    if (state == nullptr) return;
    state->armed[index] = false;
    state->on_ready();
  });
  return true;
}

}  // namespace flotilla::gateway
