#include "client/cpp/coordination.h"

#include <unistd.h>

#include <algorithm>
#include <array>
#include <limits>
#include <utility>

#include "client/cpp/broker_round.h"
#include "flotilla/v1/coordination.pb.h"

namespace flotilla::client {
namespace {

constexpr Duration kTurn = std::chrono::seconds(1);
// The timeout for a response, on top of the wait that the call asks for.
constexpr Duration kAnswerWithin = std::chrono::seconds(2);
constexpr Duration kPauseAfterFailure = std::chrono::milliseconds(50);
// The interval and timeout of renewals: the shortest TTL then outlasts a frozen broker and an election.
constexpr int kRenewalsPerTtl = 6;

// The last tenth is for clocks that run at different rates.
Duration TrustedPartOf(Duration ttl) { return ttl - ttl / 10; }

// At least 1, because 0 asks for the default.
int32_t FieldMillis(Duration time) {
  const int64_t millis = std::chrono::ceil<std::chrono::milliseconds>(time).count();
  return static_cast<int32_t>(std::clamp<int64_t>(millis, 1, std::numeric_limits<int32_t>::max()));
}

std::string ThisProcess() {
  std::array<char, 128> host{};
  gethostname(host.data(), host.size() - 1);
  return std::string(host.data()) + ":" + std::to_string(getpid());
}

bool IsWorthWaiting(const Error& error) {
  return error.retry() != Retry::kNever || error.reason() == reasons::kLockHeld || error.reason() == reasons::kLockLost ||
         error.reason() == reasons::kSessionNotFound;
}

}  // namespace

std::string AsPath(const std::string& name) { return name.starts_with('/') ? name : "/" + name; }

Lock::Lock(Client& client, const LockOptions& options) : client_(client), options_(options), name_(AsPath(options.name)) {}

Result<std::unique_ptr<Lock>> Lock::Acquire(Client& client, const LockOptions& options) { return Take(client, options, nullptr); }

Result<std::unique_ptr<Lock>> Lock::Elect(Client& client, const LockOptions& options, const std::string& value) {
  if (!options.shared && options.permits == 0) return Take(client, options, &value);
  return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever,
               "an election has one leader; leave out shared and permits");
}

Result<std::unique_ptr<Lock>> Lock::Take(Client& client, const LockOptions& options, const std::string* value) {
  const MonotonicTime begin = client.clock().Now();
  const auto left = [&] { return options.wait.value_or(Duration::max()) - (client.clock().Now() - begin); };
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(const std::string first, MeetBrokers(client));
  std::unique_ptr<Lock> lock;
  while (true) {
    // A session that was lost in the queue has protected nothing: a new one queues again.
    if (lock == nullptr || !lock->held()) {
      lock.reset(new Lock(client, options));
      lock->address_ = first;
    }
    Error error = lock->AskTurn(value, std::min(left(), kTurn));
    if (error.ok()) return lock;
    // Even a caller that does not wait needs time to learn whether the lock is free.
    const bool refused = error.reason() == reasons::kLockHeld;
    const bool over = left() <= Duration::zero() && (refused || client.clock().Now() - begin >= client.options().call_timeout);
    if (over || !IsWorthWaiting(error) || (options.on_waiting && !options.on_waiting(error))) return error;
    if (!refused) std::this_thread::sleep_for(kPauseAfterFailure);
  }
}

Error Lock::OpenSession() {
  v1::OpenSessionRequest request;
  request.set_path(name_);
  request.set_ttl_ms(FieldMillis(options_.ttl));
  request.set_owner(options_.owner.empty() ? ThisProcess() : options_.owner);
  v1::OpenSessionResponse response;
  const MonotonicTime sent = client_.clock().Now();
  if (Error error = Attempt(request, &response, kAnswerWithin); !error.ok()) return error;
  session_ = response.session();
  valid_until_ = sent + TrustedPartOf(options_.ttl);
  renewer_ = std::thread([this] { KeepRenewing(); });
  return {};
}

Error Lock::AskTurn(const std::string* value, Duration wait) {
  if (Error error = session_.empty() ? OpenSession() : Error(); !error.ok()) return error;
  const auto ask = [&](auto request, auto response) {
    request.set_name(name_);
    request.set_session(session_);
    request.set_try_once(wait <= Duration::zero());
    request.set_keep_place(wait > Duration::zero());
    request.set_max_wait_ms(FieldMillis(wait));
    Error error = Attempt(request, &response, kTurn + kAnswerWithin);
    token_ = response.token();
    return error;
  };
  v1::LockRequest lock;
  if (options_.shared) lock.set_mode(v1::LOCK_MODE_SHARED);
  lock.set_permits(options_.permits);
  v1::CampaignRequest campaign;
  if (value != nullptr) campaign.set_value(*value);
  Error error = value == nullptr ? ask(lock, v1::LockResponse()) : ask(campaign, v1::CampaignResponse());
  const std::lock_guard guard(mutex_);
  if (error.ok()) error = LostLocked();
  granted_ = error.ok();
  return error;
}

// NOLINTNEXTLINE(bugprone-exception-escape): Client::ConnectionTo dereferences its Result only after ok()
Lock::~Lock() {
  if (session_.empty()) return;
  {
    const std::lock_guard guard(mutex_);
    releasing_ = true;
  }
  changed_.notify_all();
  renewer_.join();
  v1::CloseSessionRequest request;
  request.set_path(name_);
  request.set_session(session_);
  v1::CloseSessionResponse response;
  const MonotonicTime give_up = std::min(valid_until_, client_.clock().Now() + 2 * kAnswerWithin);
  while (!Attempt(request, &response, kTurn).ok() && client_.clock().Now() < give_up) {
    std::this_thread::sleep_for(kPauseAfterFailure);
  }
}

void Lock::KeepRenewing() {
  v1::KeepAliveRequest request;
  request.set_path(name_);
  request.set_session(session_);
  const Duration interval = options_.ttl / kRenewalsPerTtl;
  std::unique_lock guard(mutex_);
  MonotonicTime next = valid_until_ - TrustedPartOf(options_.ttl) + interval;
  while (LostLocked().ok()) {
    if (changed_.wait_until(guard, std::min(next, valid_until_), [this] { return releasing_; })) return;
    const MonotonicTime sent = client_.clock().Now();
    const Duration timeout = std::min(interval, valid_until_ - sent);
    if (timeout <= Duration::zero()) break;
    guard.unlock();
    v1::KeepAliveResponse response;
    const Error error = Attempt(request, &response, timeout);
    guard.lock();
    refusal_ = error;
    if (error.ok() && LostLocked().ok()) valid_until_ = sent + TrustedPartOf(options_.ttl);
    next = sent + (error.ok() ? interval : kPauseAfterFailure);
  }
  const Error why = LostLocked();
  const bool tell = granted_ && !releasing_ && options_.on_lost;
  guard.unlock();
  changed_.notify_all();
  if (tell) options_.on_lost(why);
}

Error Lock::LostLocked() const {
  const bool denied = refusal_.code() == ErrorCode::kPermissionDenied || refusal_.code() == ErrorCode::kUnauthenticated;
  const bool ended = denied || refusal_.reason() == reasons::kSessionNotFound;
  if (!ended && client_.clock().Now() < valid_until_) return {};
  std::string message = "lock " + name_ + (ended ? " is lost" : " was not renewed in time");
  if (!refusal_.ok()) message += ": " + std::string(refusal_.message());
  return Error(ErrorCode::kFailedPrecondition, reasons::kLockLost, Retry::kNever, std::move(message));
}

Error Lock::WaitUntilLost(Duration timeout) const {
  const MonotonicTime now = client_.clock().Now();
  const MonotonicTime until = now + std::min(timeout, MonotonicTime::max() - now);
  std::unique_lock guard(mutex_);
  while (LostLocked().ok() && client_.clock().Now() < until) changed_.wait_until(guard, MonotonicTime(std::min(until, valid_until_)));
  return LostLocked();
}

MonotonicTime Lock::valid_until() const {
  const std::lock_guard guard(mutex_);
  return valid_until_;
}

Error Lock::RaiseFence(const std::string& topic) const {
  v1::RaiseFenceRequest request;
  request.set_name(name_);
  request.set_token(token_);
  request.mutable_topic()->set_name(topic);
  v1::RaiseFenceResponse response;
  return client_.Call(request, &response);
}

Error Lock::Attempt(const google::protobuf::Message& request, google::protobuf::Message* response, Duration timeout) {
  std::unique_lock guard(mutex_);
  const std::string address = address_;
  guard.unlock();
  Error error = client_.Call(request, response, {.timeout = timeout, .address = address});
  guard.lock();
  if (!error.ok() && error.retry() != Retry::kNever && address_ == address) address_ = BrokerAfter(client_, address);
  return error;
}

}  // namespace flotilla::client
