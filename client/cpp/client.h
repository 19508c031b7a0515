// The way into a cluster: knows some of its brokers, finds the others, and survives dead ones.
//
//   Client client({.brokers = {"a:9650", "b:9650"}});
//   v1::GetHealthResponse health;
//   Error error = client.Call(v1::GetHealthRequest(), &health);
//
// It owns the connections, the view of the cluster with its refresh (discovery.h), the failure detector (node_monitor.h) and the retry
// loop. Producers and consumers are made on a client and share its connections, one per node. Any thread. Outlives them.
#pragma once

#include <atomic>
#include <condition_variable>
#include <deque>
#include <functional>
#include <map>
#include <memory>
#include <mutex>
#include <optional>
#include <string>
#include <string_view>
#include <thread>
#include <vector>

#include "client/cpp/cluster_view.h"
#include "client/cpp/connection.h"
#include "client/cpp/error.h"
#include "client/cpp/retry.h"
#include "client/cpp/tls.h"
#include "client/cpp/transactional_ids.h"
#include "storage/base/clock.h"

namespace google::protobuf {
class Message;
class MessageLite;
}  // namespace google::protobuf

namespace flotilla::client {

class Discovery;
class NodeMonitor;

inline constexpr int kDefaultPort = 9650;

struct ClientOptions {
  // Bootstrap addresses: "host:port" or "host", or lists of them as ParseBrokers reads them; at least one. The other brokers are
  // discovered. If one is invalid, every call returns that error.
  std::vector<std::string> brokers;
  // Of calls that name none.
  Duration call_timeout = std::chrono::seconds(30);
  // After so long another broker is asked the same, as long as the call's own timeout allows.
  Duration attempt_timeout = kAttemptTimeoutDefault;
  ConnectionOptions connection;
  // Default: plain text. If the options are invalid, every call returns that error.
  TlsOptions tls = {};
  // Credentials, unless a client certificate identifies the user: an API key, or a user and password. Only with TLS. With a password the
  // client logs in automatically and renews its token before it expires, so streams stay open.
  std::string api_key = {};
  std::string user = {};
  std::string password = {};
  // Instead of those: the JWT of an identity provider, from a file or a callback. It is read anew for each renewal. The callback runs on a
  // thread of the client, and must not use the client.
  std::string token_file = {};
  std::function<Result<std::string>()> token_callback = {};
  // This process's rack or availability zone, as in node.rack. Consumers read from a replica there, and the brokers count what crosses
  // racks. Default: none, and consumers read from the leaders.
  std::string rack = {};
};

// INVALID_ARGUMENT: no node can have this rack. Every call returns the same error.
Error CheckRack(std::string_view rack);
// The gRPC metadata that names a client's rack. Empty without one.
Metadata RackMetadata(std::string_view rack);

// Returns the JWT of token_file or token_callback, without surrounding white space.
Result<std::string> ReadProviderToken(const ClientOptions& options);
// Validates the credentials: INVALID_ARGUMENT. Every call returns the same error.
Error CheckIdentity(const ClientOptions& options);

struct CallOptions {
  // Default: ClientOptions.call_timeout.
  std::optional<Duration> timeout = {};
  // A second time does no harm: the call only reads, or has a request_id. When not, only what was certainly not applied is
  // repeated.
  bool idempotent = true;
  // Only this node, and only once. Default: any.
  std::string address = {};
  // Told why before each pause between attempts. On the caller's thread.
  std::function<void(const Error& error)> on_retry = {};
  // Polled on the caller's thread while the call waits. Once it returns true, the call ends with INTERRUPTED.
  std::function<bool()> should_cancel = {};
};

// Parses an address list such as "a:9650, b", separated by any number of commas, semicolons or spaces. Adds the default port where it is
// missing. INVALID_ARGUMENT names the invalid address and the expected form.
Result<std::vector<std::string>> ParseBrokers(const std::vector<std::string>& lists);

class Client {
 public:
  // Connects to nothing yet.
  explicit Client(ClientOptions options);
  ~Client();
  Client(const Client&) = delete;
  Client& operator=(const Client&) = delete;

  // Waits for the answer. Goes on to the next broker while an error allows it and time is left; UNREACHABLE, with all that
  // were tried, as soon as none of them can be connected to.
  // The request's type selects the method, whose proto says whether the call is idempotent. A request that can have a request_id gets one.
  Error Call(const google::protobuf::Message& request, google::protobuf::Message* response, const CallOptions& options = {});
  // The same for "/flotilla.v1.AdminService/CreateTopic". Only `options` says whether the call is idempotent.
  Error Call(const std::string& method, const google::protobuf::MessageLite& request, google::protobuf::MessageLite* response,
             const CallOptions& options = {});
  // The retry loop of Call, for an `attempt` whose errors are not those of one call. The calls of a retry end by this loop's deadline.
  Error WithRetries(const std::function<Error()>& attempt, const CallOptions& options = {});

  // Number of partitions, asked for when it is not known. TOPIC_NOT_FOUND.
  Result<int32_t> PartitionCount(const std::string& topic, std::optional<Duration> timeout = {});
  // Asks for the topic's leaders anew.
  Error RefreshTopic(const std::string& topic, std::optional<Duration> timeout = {});

  const ClientOptions& options() const { return options_; }
  // Whether it replaces a token that the brokers reject.
  bool logs_in() const;

  // --- for producers and consumers
  ClusterView& view() { return view_; }
  Discovery& discovery() { return *discovery_; }
  NodeMonitor& monitor() { return *monitor_; }
  TransactionalIds& transactional_ids() { return transactional_ids_; }
  const Clock& clock() const { return clock_; }
  std::shared_ptr<Connection> ConnectionTo(const std::string& address);
  // A connection that is not shared, for callers with more calls in flight than a broker allows on one. The client outlives it.
  std::shared_ptr<Connection> NewConnection(const std::string& address) const;
  // Runs it on the client's own thread, after what was posted before; there it may wait.
  void Post(std::function<void()> task);

 private:
  void RunTasks();
  MonotonicTime DeadlineOf(const CallOptions& options) const;
  // One attempt, at the first node that can be connected to.
  Result<std::string> CallOnce(const std::string& method, const std::string& request, const CallOptions& options, MonotonicTime deadline);

  const ClientOptions options_;
  const Result<std::shared_ptr<const TlsKeys>> tls_keys_;
  const Result<std::vector<std::string>> brokers_;
  const SystemClock clock_;
  ClusterView view_;
  const std::shared_ptr<Identity> identity_;  // null: no secret
  const std::shared_ptr<Discovery> discovery_;
  TransactionalIds transactional_ids_;

  std::mutex mutex_;
  std::map<std::string, std::shared_ptr<Connection>> connections_;  // guarded by mutex_
  std::deque<std::function<void()>> tasks_;                         // guarded by mutex_
  std::atomic<bool> stopping_ = false;                              // written with mutex_
  std::condition_variable wakeup_;
  const std::shared_ptr<NodeMonitor> monitor_;  // its thread uses the members above
  std::thread worker_;
};

// 32 random characters, for request_id.
std::string NewRequestId();
// A copy with a new request_id. Null: the request has one already, or cannot have one.
std::unique_ptr<google::protobuf::Message> WithRequestId(const google::protobuf::Message& request);

}  // namespace flotilla::client
