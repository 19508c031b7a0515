#include "client/gateway/http/console/local_console.h"

#include <utility>

#include "client/gateway/http/console/link_authenticator.h"
#include "client/gateway/http/server.h"
#include "storage/tls/digests.h"

namespace flotilla::gateway::web {
namespace {

// Enough for many tabs, and below the usual limit of 1,024 file descriptors.
constexpr size_t kLocalConnectionsMax = 512;
constexpr Duration kStopPollInterval = std::chrono::milliseconds(100);

Settings LocalSettingsOf(const LocalConsoleOptions& options) {
  Settings settings;
  settings.read_only = options.read_only;
  settings.allow_anonymous = false;
  settings.cluster_uses_tls = options.cluster_uses_tls;
  settings.request_timeout = options.request_timeout;
  return settings;
}

}  // namespace

class LocalConsole::State {
 public:
  State(client::Client& client, LocalConsoleOptions options)
      : options_(std::move(options)),
        settings_(LocalSettingsOf(options_)),
        nodes_(loop_, client),
        cluster_(loop_, nodes_),
        metadata_(loop_, cluster_),
        backend_(loop_, cluster_, metadata_),
        authenticator_(tls::SecretBytes),
        schemas_(loop_, backend_, options_.schemas, options_.request_timeout),
        server_(loop_, settings_, backend_, schemas_, authenticator_) {}

  Status Listen() {
    FLOTILLA_ASSIGN_OR_RETURN(
        std::unique_ptr<Listener> listener,
        Listener::Open(loop_, {.address = {.host = "127.0.0.1", .port = options_.port}, .connections_max = kLocalConnectionsMax}));
    listener_ = std::move(listener);
    return {};
  }

  void Run() { RunUntilDone(loop_, Serve()); }

  void RequestLink() {
    loop_.Post([this] { IssueLink(); });
  }

 private:
  Task<void> Serve() {
    const std::stop_source source;
    const std::stop_token stop = source.get_token();
    TaskGroup background(loop_);
    background.Spawn(nodes_.Monitor(stop, /*is_primary=*/true));
    background.Spawn(PollForStop(source));
    IssueLink();
    Listener& listener = *listener_;
    co_await listener.Run(server_, stop);
    co_await server_.Drain();
    co_await schemas_.Drain();
    co_await background.Join();
  }

  Task<void> PollForStop(std::stop_source source) {
    const std::stop_token stop = source.get_token();
    while (!options_.should_stop()) {
      co_await Sleep(loop_, kStopPollInterval, stop);
    }
    source.request_stop();
  }

  // The code is in the fragment, which browsers send to no server.
  void IssueLink() { options_.on_link("http://" + config::ToString(listener_->address()) + "/#link=" + authenticator_.NewCode()); }

  const LocalConsoleOptions options_;
  const Settings settings_;
  EventLoop loop_;
  NodePool nodes_;
  Cluster cluster_;
  MetadataCache metadata_;
  ClusterBackend backend_;
  LinkAuthenticator authenticator_;
  SchemaService schemas_;
  Server server_;
  std::unique_ptr<Listener> listener_;
};

client::Result<std::unique_ptr<LocalConsole>> LocalConsole::Open(client::Client& client, LocalConsoleOptions options) {
  auto state = std::make_unique<State>(client, std::move(options));
  if (const Status listening = state->Listen(); !listening.ok()) {
    return client::Error(client::ErrorCode::kInvalidArgument, "INVALID_ARGUMENT", client::Retry::kNever, std::string(listening.message()));
  }
  return std::unique_ptr<LocalConsole>(new LocalConsole(std::move(state)));
}

LocalConsole::LocalConsole(std::unique_ptr<State> state) : state_(std::move(state)) {}

LocalConsole::~LocalConsole() = default;

void LocalConsole::Run() { state_->Run(); }

void LocalConsole::RequestLink() { state_->RequestLink(); }

}  // namespace flotilla::gateway::web
