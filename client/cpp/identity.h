// The secret that a client sends with every call: an API key, or a token that it gets for a password or a provider's token, and renews
// at half of its lifetime. Any thread.
#pragma once

#include <condition_variable>
#include <functional>
#include <mutex>
#include <string>
#include <string_view>
#include <thread>

#include "client/cpp/error.h"
#include "storage/base/clock.h"

namespace flotilla::client {

// The calls that go without a secret.
inline constexpr char kLoginMethod[] = "/flotilla.v1.LoginService/Login";
inline constexpr char kHealthCheckMethod[] = "/grpc.health.v1.Health/Check";

class Identity {
 public:
  struct Token {
    std::string text;
    Duration lifetime{};
  };
  // Blocks until a broker answers. `renew`: the current token, or "".
  using Login = std::function<Result<Token>(const std::string& renew)>;

  explicit Identity(std::string api_key);
  // Logs in on a thread of its own, from when the secret is first asked for. `rotates`: the credential changes, so a refused login is
  // soon tried again.
  explicit Identity(Login login, bool rotates = false);
  ~Identity() { Stop(); }

  // Waits at most `timeout` for a login. Otherwise returns the login error, which is transient unless it is Retry::kNever.
  Result<std::string> Secret(Duration timeout = {});
  // The error to report for a call that carried `secret` and failed with `error`. A rejected token is replaced and the call may be retried:
  // the next login decides whether the credentials are still valid.
  Error Ended(const std::string& secret, const Error& error);
  // The Login is not called after this.
  void Stop();

 private:
  void Run();
  // With the mutex held.
  void Take(const Result<Token>& token, MonotonicTime asked_at);

  const Login login_;  // null: the secret is an API key
  const bool rotates_ = false;
  const SystemClock clock_;

  std::mutex mutex_;  // guards all below
  std::condition_variable changed_;
  std::string secret_;
  MonotonicTime good_until_;
  MonotonicTime next_login_;  // not before
  Error failure_;             // of the last login
  bool wanted_ = false;
  bool stopping_ = false;
  std::thread thread_;
};

// Whether it can be sent as metadata: gRPC aborts the program on anything else.
bool IsSendable(std::string_view secret);

}  // namespace flotilla::client
