#include "client/cpp/identity.h"

#include <algorithm>
#include <utility>

namespace flotilla::client {
namespace {

// The minimum interval between logins.
constexpr Duration kLoginPause = std::chrono::milliseconds(250);
// A password that was refused stays wrong for a while, and brokers count such attempts against the address.
constexpr Duration kRefusedPause = std::chrono::seconds(10);
constexpr Duration kRotatingPause = std::chrono::milliseconds(500);
// Half of what brokers take as metadata.
constexpr size_t kSecretBytesMax = 4096;

// As in Client::Call: waiting does not help.
bool EndsACall(const Error& error) {
  return error.retry() == Retry::kNever || error.reason() == reasons::kUnreachable || error.reason() == reasons::kNotInitialized;
}

}  // namespace

bool IsSendable(std::string_view secret) {
  return !secret.empty() && secret.size() <= kSecretBytesMax &&
         std::all_of(secret.begin(), secret.end(), [](char c) { return c > ' ' && c <= '~'; });
}

Identity::Identity(std::string api_key) : secret_(std::move(api_key)) {}

Identity::Identity(Login login, bool rotates) : login_(std::move(login)), rotates_(rotates), thread_([this] { Run(); }) {}

void Identity::Stop() {
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
  }
  changed_.notify_all();
  if (thread_.joinable()) thread_.join();
}

Result<std::string> Identity::Secret(Duration timeout) {
  const MonotonicTime deadline = clock_.Now() + timeout;
  std::unique_lock lock(mutex_);
  while (true) {
    const MonotonicTime now = clock_.Now();
    if (login_ == nullptr || now < good_until_) return secret_;
    if (EndsACall(failure_) && now < next_login_) return failure_;
    if (!std::exchange(wanted_, true)) changed_.notify_all();
    if (now >= deadline || stopping_) break;
    changed_.wait_for(lock, deadline - now);
  }
  const std::string waits = rotates_ ? "; it waits for the identity provider or the cluster's controller" : "";
  const std::string why = failure_.ok() ? waits : "; the last attempt: " + std::string(failure_.message());
  return Error(ErrorCode::kDeadlineExceeded, reasons::kDeadlineExceeded, Retry::kSafe, "the login is not done yet" + why);
}

Error Identity::Ended(const std::string& secret, const Error& error) {
  if (login_ == nullptr || error.code() != ErrorCode::kUnauthenticated) return error;
  const std::lock_guard lock(mutex_);
  const MonotonicTime now = clock_.Now();
  if (secret == secret_ && now < good_until_) {
    good_until_ = now;
    next_login_ = std::min(next_login_, now + kLoginPause);
    changed_.notify_all();
  }
  return Error(ErrorCode::kUnavailable, error.reason(), Retry::kIfIdempotent, std::string(error.message()));
}

void Identity::Run() {
  std::unique_lock lock(mutex_);
  while (!stopping_) {
    const MonotonicTime now = clock_.Now();
    if (!wanted_) {
      changed_.wait(lock);
    } else if (now < next_login_) {
      changed_.wait_for(lock, next_login_ - now);
    } else {
      const std::string renew = now < good_until_ ? secret_ : "";
      lock.unlock();
      const Result<Token> token = login_(renew);
      lock.lock();
      Take(token, now);
      changed_.notify_all();
    }
  }
}

void Identity::Take(const Result<Token>& token, MonotonicTime asked_at) {
  const MonotonicTime now = clock_.Now();
  failure_ = token.error();
  if (token.ok()) {
    secret_ = token->text;
    good_until_ = asked_at + token->lifetime;
    next_login_ = std::max(asked_at + token->lifetime / 2, now + kLoginPause);
    return;
  }
  const bool refused = failure_.retry() == Retry::kNever;
  const Duration refused_pause = rotates_ ? kRotatingPause : kRefusedPause;
  next_login_ = now + (refused ? refused_pause : std::max(kLoginPause, failure_.retry_after()));
  wanted_ = (!refused || rotates_) && now < good_until_;  // else the next call asks
}

}  // namespace flotilla::client
