#include "client/cpp/client.h"

#include <google/protobuf/message_lite.h>

#include <algorithm>
#include <array>
#include <cerrno>
#include <cstdio>
#include <random>
#include <system_error>

#include "client/cpp/discovery.h"
#include "client/cpp/identity.h"
#include "client/cpp/node_monitor.h"
#include "flotilla/v1/security.pb.h"
#include "proto/methods.h"
#include "storage/base/text.h"
#include "storage/base/utf8.h"

namespace flotilla::client {
namespace {

// Of the retry loop that runs on this thread, once it retries.
thread_local MonotonicTime enclosing_deadline = MonotonicTime::max();

// What gRPC itself knows how to look up, such as "dns:///a:9650" and "unix:/run/flotilla.sock": taken as it is.
constexpr std::array<std::string_view, 7> kTargetKinds = {"dns:", "unix:", "unix-abstract:", "ipv4:", "ipv6:", "vsock:", "xds:"};

Error NoBroker(const std::string& broker, const std::string& why) {
  return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever,
               "'" + broker + "' is not a valid broker address: " + why);
}

Result<std::string> ParseBroker(const std::string& broker) {
  for (const std::string_view kind : kTargetKinds) {
    if (broker.starts_with(kind)) return broker;
  }
  const std::string port = ":" + std::to_string(kDefaultPort);
  if (const size_t slash = broker.find('/'); slash != std::string::npos) {
    const size_t scheme = broker.find("://");
    const size_t host = scheme == std::string::npos ? 0 : scheme + 3;
    const std::string address = broker.substr(host, broker.find('/', host) - host);
    return NoBroker(broker, std::string(scheme == std::string::npos ? "there is no path" : "it is no URL") + "; write " +
                                (address.empty() ? "HOST:PORT" : address));
  }
  const bool bare_ipv6 = std::count(broker.begin(), broker.end(), ':') > 1 && broker.front() != '[';
  if (bare_ipv6) {
    const bool may_be = broker.substr(0, broker.find('%')).find_first_not_of("0123456789abcdefABCDEF:.") == std::string::npos;
    if (!may_be) return NoBroker(broker, "it has more than one colon; write HOST:PORT");
    return "[" + broker + "]" + port;
  }
  if (!broker.starts_with('0') && broker.size() <= 5 && broker.find_first_not_of("0123456789") == std::string::npos) {
    return NoBroker(broker, "the host is missing; write HOST:" + broker);
  }
  const size_t colon = broker.rfind(':');
  if (colon == std::string::npos || broker.back() == ']') return broker + port;
  const std::string number = broker.substr(colon + 1);
  const bool is_number = number.find_first_not_of("0123456789") == std::string::npos;
  const bool is_port = !number.empty() && (!is_number || (number.size() <= 5 && std::stoi(number) >= 1 && std::stoi(number) <= 65535));
  if (!is_port || colon == 0) return NoBroker(broker, "write HOST:PORT, with a port from 1 to 65535");
  return broker;
}

// The last attempt was cut off by the end of the time, which says nothing; what a broker said before does.
Error WithWhatWasSaid(const Error& cut_off, const Error& said) {
  if (said.ok() || cut_off.reason() != reasons::kDeadlineExceeded) return cut_off;
  return Error(cut_off.code(), cut_off.reason(), cut_off.retry(),
               std::string(cut_off.message()) + "; before, the answer was: " + std::string(said.message()));
}

bool UsesProvider(const ClientOptions& options) { return !options.token_file.empty() || options.token_callback; }

Error TokenSourceError(const std::string& text) {
  return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever, text);
}

Result<std::string> ReadTokenFile(const std::string& path) {
  constexpr size_t kFileBytesMax = size_t{64} << 10;  // above the brokers' limit, which they explain
  const std::unique_ptr<FILE, int (*)(FILE*)> file(std::fopen(path.c_str(), "re"), std::fclose);
  std::string text(kFileBytesMax + 1, ' ');
  if (file != nullptr) text.resize(std::fread(text.data(), 1, text.size(), file.get()));
  if (file == nullptr || std::ferror(file.get()) != 0) {
    return TokenSourceError("the token file " + path + " cannot be read: " + std::generic_category().message(errno));
  }
  if (text.size() > kFileBytesMax) return TokenSourceError("the token file " + path + " is too large; a token has at most 16 KiB");
  return text;
}

Result<Identity::Token> LogIn(Client& client, const std::string& renew) {
  constexpr int64_t kLifetimeMsMax = int64_t{365} * 24 * 3600 * 1000;
  const ClientOptions& options = client.options();
  v1::LoginRequest request;
  request.set_user(options.user);
  request.set_password(options.password);
  request.set_renew(renew);
  if (UsesProvider(options)) {
    FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::string jwt, ReadProviderToken(options));
    request.set_provider_token(std::move(jwt));
  }
  v1::LoginResponse response;
  const Error error = client.Call(request, &response, {.timeout = std::min(options.call_timeout, options.attempt_timeout)});
  if (!error.ok()) return error.Prefixed(UsesProvider(options) ? "login" : "login of " + options.user);
  if (!IsSendable(response.token()) || response.lifetime_ms() <= 0) {
    return Error(ErrorCode::kInternal, reasons::kCorruptMessage, Retry::kNever, "the login gave no token; is that a Flotilla broker?");
  }
  return Identity::Token{.text = response.token(), .lifetime = std::chrono::milliseconds(std::min(response.lifetime_ms(), kLifetimeMsMax))};
}

std::shared_ptr<Identity> IdentityOf(Client& client) {
  if (!client.options().api_key.empty()) return std::make_shared<Identity>(client.options().api_key);
  if (!client.logs_in()) return nullptr;
  return std::make_shared<Identity>([&client](const std::string& renew) { return LogIn(client, renew); }, UsesProvider(client.options()));
}

Result<std::vector<std::string>> BrokersOf(const ClientOptions& options, const Error& tls_error) {
  if (!tls_error.ok()) return tls_error;
  if (Error error = CheckIdentity(options); !error.ok()) return error;
  if (Error error = CheckRack(options.rack); !error.ok()) return error;
  return ParseBrokers(options.brokers);
}

constexpr size_t kRackBytesMax = 249;

}  // namespace

Error CheckRack(std::string_view rack) {
  if (rack.size() <= kRackBytesMax && PercentEncoded(rack, "._-") == rack) return {};
  return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever,
               "\"" + EscapeBytes(rack.substr(0, kRackBytesMax)) + "\" is not a rack; use at most 249 letters, digits, '.', '_' and '-'");
}

// A group member's rack, and Kafka's client.rack, may have characters that gRPC does not allow.
Metadata RackMetadata(std::string_view rack) {
  return rack.empty() ? Metadata() : Metadata{{"flotilla-rack", PercentEncoded(rack.substr(0, kRackBytesMax))}};
}

std::unique_ptr<google::protobuf::Message> WithRequestId(const google::protobuf::Message& request) {
  const google::protobuf::FieldDescriptor* field = request.GetDescriptor()->FindFieldByName("request_id");
  if (field == nullptr || request.GetReflection()->HasField(request, field)) return nullptr;
  std::unique_ptr<google::protobuf::Message> copy(request.New());
  copy->CopyFrom(request);
  copy->GetReflection()->SetString(copy.get(), field, NewRequestId());
  return copy;
}

bool WorthAnotherAttempt(const Error& error, bool idempotent) {
  if (error.reason() == reasons::kNotInitialized) return false;  // somebody has to act first
  switch (error.retry()) {
    case Retry::kSafe: return true;
    case Retry::kIfIdempotent:
      return idempotent && (error.code() == ErrorCode::kUnavailable || error.code() == ErrorCode::kDeadlineExceeded ||
                            error.reason() == reasons::kOutcomeUnknown);
    case Retry::kNever: return false;
  }
  return false;
}

Result<std::string> ReadProviderToken(const ClientOptions& options) {
  constexpr std::string_view kByteOrderMark = "\xEF\xBB\xBF";
  constexpr char kSpace[] = " \t\r\n";
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(std::string text, options.token_callback ? options.token_callback() : ReadTokenFile(options.token_file));
  if (text.starts_with(kByteOrderMark)) text.erase(0, kByteOrderMark.size());
  text.erase(text.find_last_not_of(kSpace) + 1);
  text.erase(0, text.find_first_not_of(kSpace));
  const std::string source = options.token_callback ? "the token" : "the token file " + options.token_file;
  if (text.empty()) return TokenSourceError(source + " is empty");
  if (text.find('\0') != std::string::npos || !IsUtf8(text)) return TokenSourceError(source + " is UTF-16 or binary; save it as UTF-8");
  return text;
}

Error CheckIdentity(const ClientOptions& options) {
  const auto refuse = [](const char* text) { return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever, text); };
  const bool has_key = !options.api_key.empty();
  const bool has_user = !options.user.empty();
  if (has_key && has_user) return refuse("an API key and a user are given; a key names its user, so give one of them");
  if (UsesProvider(options) && (has_key || has_user || (options.token_callback && !options.token_file.empty()))) {
    return refuse("a provider's token and other credentials are given; give one of them");
  }
  if (options.token_file.find("eyJ") != std::string::npos && options.token_file.find('/') == std::string::npos &&
      std::ranges::count(options.token_file, '.') == 2) {
    return refuse("the name of the token file is a JWT; save the token in a file, and give its name");
  }
  if (UsesProvider(options) && options.tls.ca_file.empty()) {
    return refuse("tokens are sent only over TLS; name the certificate of the cluster's authority (--ca)");
  }
  if (!has_user && !options.password.empty()) return refuse("a password is given, and no user; name the user, too (--user)");
  if ((has_key || has_user) && options.tls.ca_file.empty()) {
    return refuse("API keys and passwords are sent only over TLS; name the certificate of the cluster's authority (--ca)");
  }
  if (has_key && !IsSendable(options.api_key)) {
    return refuse("the API key is too long, or has a space, a line end or a character beyond ASCII; give it as it was shown");
  }
  if (!IsUtf8(options.user) || !IsUtf8(options.password)) return refuse("the user or the password is not UTF-8; save it in that encoding");
  return {};
}

Result<std::vector<std::string>> ParseBrokers(const std::vector<std::string>& lists) {
  constexpr std::string_view kSeparators = ",; \t\r\n";
  std::vector<std::string> brokers;
  for (const std::string& list : lists) {
    size_t end = 0;
    for (size_t at = list.find_first_not_of(kSeparators); at != std::string::npos; at = list.find_first_not_of(kSeparators, end)) {
      end = std::min(list.find_first_of(kSeparators, at), list.size());
      Result<std::string> broker = ParseBroker(list.substr(at, end - at));
      if (!broker.ok()) return broker.error();
      brokers.push_back(*std::move(broker));
    }
  }
  return brokers;
}

Client::Client(ClientOptions options)
    : options_(std::move(options)),
      tls_keys_(ReadTlsKeys(options_.tls)),
      brokers_(BrokersOf(options_, tls_keys_.error())),
      view_(clock_, brokers_.ok() ? *brokers_ : std::vector<std::string>(), options_.rack),
      identity_(brokers_.ok() ? IdentityOf(*this) : nullptr),
      discovery_(std::make_shared<Discovery>(*this)),
      monitor_(std::make_shared<NodeMonitor>(*this, identity_)),
      worker_([this] { RunTasks(); }) {}

bool Client::logs_in() const { return !options_.user.empty() || UsesProvider(options_); }

Client::~Client() {
  std::map<std::string, std::shared_ptr<Connection>> connections;
  {
    const std::lock_guard lock(mutex_);
    stopping_ = true;
    connections = connections_;
  }
  wakeup_.notify_all();
  // Background calls would hold up the end until their timeouts.
  for (const auto& [address, connection] : connections) connection->CancelCalls();
  if (identity_ != nullptr) identity_->Stop();
  worker_.join();
}

std::shared_ptr<Connection> Client::ConnectionTo(const std::string& address) {
  const std::lock_guard lock(mutex_);
  std::shared_ptr<Connection>& connection = connections_[address];
  if (connection) return connection;
  connection = NewConnection(address);
  if (stopping_) connection->CancelCalls();
  return connection;
}

std::shared_ptr<Connection> Client::NewConnection(const std::string& address) const {
  ConnectionOptions options = options_.connection;
  if (std::string name = discovery_->AuthorityOf(address); !name.empty()) options.authority = std::move(name);
  auto connection = std::make_shared<Connection>(address, options, tls_keys_.ok() ? *tls_keys_ : nullptr, identity_);
  monitor_->Watch(*connection);
  return connection;
}

void Client::Post(std::function<void()> task) {
  {
    const std::lock_guard lock(mutex_);
    if (stopping_) return;
    tasks_.push_back(std::move(task));
  }
  wakeup_.notify_one();
}

void Client::RunTasks() {
  std::unique_lock lock(mutex_);
  while (true) {
    const auto has_work = [this] { return stopping_ || !tasks_.empty(); };
    const MonotonicTime refresh_at = discovery_->refresh_at();
    if (refresh_at == MonotonicTime::max()) {
      wakeup_.wait(lock, has_work);
    } else if (!wakeup_.wait_until(lock, refresh_at, has_work)) {
      tasks_.emplace_back([this] { discovery_->Refresh(); });
    }
    if (stopping_) return;
    const std::function<void()> task = std::move(tasks_.front());
    tasks_.pop_front();
    lock.unlock();
    task();
    lock.lock();
  }
}

Error Client::Call(const google::protobuf::Message& request, google::protobuf::Message* response, const CallOptions& options) {
  const ApiMethod* method = ApiMethodOf(request);
  if (method == nullptr || method->output_type() != response->GetDescriptor() || method->client_streaming() || method->server_streaming()) {
    return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever,
                 "no unary method takes " + request.GetTypeName() + " and returns " + response->GetTypeName());
  }
  const std::unique_ptr<google::protobuf::Message> identified = WithRequestId(request);
  const google::protobuf::Message& sent = identified == nullptr ? request : *identified;
  CallOptions declared = options;
  declared.idempotent = options.idempotent && IsIdempotent(*method, sent);
  return Call(PathOf(*method), sent, response, declared);
}

Error Client::Call(const std::string& method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite* response,
                   const CallOptions& options) {
  if (!brokers_.ok()) return brokers_.error();
  const MonotonicTime deadline = DeadlineOf(options);
  const std::string bytes = request.SerializeAsString();
  const auto attempt = [&] {
    const Result<std::string> answer = CallOnce(method, bytes, options, deadline);
    if (!answer.ok() || response->ParseFromString(*answer)) return answer.error();
    return Error(ErrorCode::kInternal, reasons::kCorruptMessage, Retry::kIfIdempotent,
                 "the answer to " + method + " does not decode; is that a Flotilla broker?");
  };
  return WithRetries(attempt, options);
}

MonotonicTime Client::DeadlineOf(const CallOptions& options) const {
  return std::min(enclosing_deadline, clock_.Now() + options.timeout.value_or(options_.call_timeout));
}

Error Client::WithRetries(const std::function<Error()>& attempt, const CallOptions& options) {
  const MonotonicTime deadline = DeadlineOf(options);
  Backoff backoff;
  Error said;  // by a broker, lately
  for (Error error = attempt(); !error.ok();) {
    if (options.should_cancel && options.should_cancel()) {
      return Error(ErrorCode::kCancelled, "INTERRUPTED", Retry::kIfIdempotent, "interrupted; a request in flight may still be applied");
    }
    const std::optional<Duration> pause = backoff.BeforeRetry(error, options.idempotent, deadline - clock_.Now());
    if (!pause || error.reason() == reasons::kUnreachable || !options.address.empty() || stopping_) return WithWhatWasSaid(error, said);
    if (error.reason() != reasons::kDeadlineExceeded) said = error;
    if (options.on_retry) options.on_retry(error);
    std::this_thread::sleep_for(*pause);
    const MonotonicTime outer = std::exchange(enclosing_deadline, deadline);
    error = attempt();
    enclosing_deadline = outer;
  }
  return {};
}

Result<std::string> Client::CallOnce(const std::string& method, const std::string& request, const CallOptions& options,
                                     MonotonicTime deadline) {
  const bool any_node = options.address.empty();
  std::string unreachable;
  for (const std::string& address : any_node ? view_.Addresses() : std::vector{options.address}) {
    if (identity_ != nullptr && method != kLoginMethod) {
      if (const auto secret = identity_->Secret(deadline - clock_.Now()); !secret.ok()) return secret.error();
    }
    const Duration left = deadline - clock_.Now();
    if (left <= Duration::zero()) {
      return Error(ErrorCode::kDeadlineExceeded, reasons::kDeadlineExceeded, Retry::kSafe,
                   "the deadline expired before the call was sent" + unreachable);
    }
    const Duration timeout = options.idempotent && any_node ? std::min(left, options_.attempt_timeout) : left;
    const CallMode mode = options.idempotent ? CallMode::kRepeatable : CallMode::kOnce;
    Result<std::string> answer = ConnectionTo(address)->Call(method, request, timeout, {}, options.should_cancel, mode);
    if (any_node) view_.NoteOutcome(address, answer.error());
    if (!any_node || answer.error().reason() != reasons::kUnreachable) return answer;
    unreachable += "\n  " + std::string(answer.error().message());
  }
  if (unreachable.empty()) {
    return Error(ErrorCode::kInvalidArgument, reasons::kInvalidArgument, Retry::kNever,
                 "no broker is given; name at least one as HOST:PORT");
  }
  return Error(ErrorCode::kUnavailable, reasons::kUnreachable, Retry::kSafe, "no broker can be reached:" + unreachable);
}

Result<int32_t> Client::PartitionCount(const std::string& topic, std::optional<Duration> timeout) {
  if (const auto known = view_.PartitionCount(topic)) return *known;
  if (Error error = RefreshTopic(topic, timeout); !error.ok()) return error;
  if (const auto known = view_.PartitionCount(topic)) return *known;
  return Error(ErrorCode::kNotFound, reasons::kTopicNotFound, Retry::kNever, "topic \"" + topic + "\" does not exist; create it first");
}

Error Client::RefreshTopic(const std::string& topic, std::optional<Duration> timeout) {
  Error error = discovery_->Fetch(topic, timeout);
  if (error.reason() == reasons::kTopicNotFound) view_.Forget(topic);
  return error;
}

std::string NewRequestId() {
  static thread_local std::mt19937_64 random{std::random_device{}()};
  constexpr std::string_view kDigits = "0123456789abcdef";
  std::string id;
  for (int i = 0; i < 32; ++i) id += kDigits[random() % kDigits.size()];
  return id;
}

}  // namespace flotilla::client
