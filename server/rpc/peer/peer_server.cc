#include "server/rpc/peer/peer_server.h"

#include <glog/logging.h>
#include <grpcpp/resource_quota.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>

#include <chrono>
#include <string_view>
#include <thread>
#include <utility>
#include <vector>

#include "server/errors/refusal.h"
#include "server/rpc/guard/intake.h"
#include "server/rpc/peer/call_stream.h"
#include "server/rpc/peer/client_stream.h"
#include "server/rpc/peer/inbound_calls.h"
#include "server/rpc/peer/sink_post.h"
#include "server/rpc/server_port.h"
#include "storage/base/hand_over.h"
#include "storage/tls/certificate.h"

namespace flotilla::rpc {
namespace {

enum class Kind : uint8_t { kUnary, kHandshake, kChannel, kForward, kCalls };
struct Route {
  std::string_view method;
  Kind kind;
};
// All that is served here.
constexpr Route kRoutes[] = {
    {"/flotilla.internal.v1.PeerService/OpenChannel", Kind::kChannel},
    {"/flotilla.internal.v1.PeerService/Handshake", Kind::kHandshake},
    {"/flotilla.internal.v1.ForwardService/ForwardStream", Kind::kForward},
    {broker::kForwardCall, Kind::kUnary},
    {kStreamCallsMethod, Kind::kCalls},
    {"/flotilla.internal.v1.MembershipService/Bootstrap", Kind::kUnary},
    {"/flotilla.internal.v1.MembershipService/Join", Kind::kUnary},
    {"/flotilla.internal.v1.MembershipService/Report", Kind::kUnary},
    {"/flotilla.internal.v1.MembershipService/DescribeGroups", Kind::kUnary},
    {"/flotilla.internal.v1.MembershipService/InspectReplicas", Kind::kUnary},
    {"/flotilla.internal.v1.MembershipService/CompareLogs", Kind::kUnary},
    {"/flotilla.internal.v1.MembershipService/TellDiskRoom", Kind::kUnary},
    {"/flotilla.internal.v1.MembershipService/ReserveProducerIds", Kind::kUnary},
    {"/flotilla.internal.v1.MembershipService/SettleReplicas", Kind::kUnary},
};

const Route* Find(std::string_view method) {
  for (const Route& route : kRoutes) {
    if (route.method == method) return &route;
  }
  return nullptr;
}

Status NotServed(const std::string& method, const internal::v1::NodeIdentity& self) {
  const std::string port = "this is the peer port of node " + std::to_string(self.node_id()) + ", for nodes only";
  const bool for_clients = method.rfind("/flotilla.v1.", 0) == 0 || method.rfind("/grpc.", 0) == 0;
  if (!for_clients) return Refuse(Refusal::kUnsupported, "no such method " + Quoted(method) + "; " + port);
  const std::string there = self.client_address().empty() ? "its client port" : self.client_address();
  return Refuse(Refusal::kUnsupported, Quoted(method) + " is for clients and " + port + "; call " + there);
}

// Streams of forwarded parts begin without a hello; the caller says in its metadata who it is and whom it
// wants.
Status CheckHandshake(const grpc::CallbackServerContext& context, const broker::PeerApi& api) {
  const auto found = context.client_metadata().find(kHandshakeMetadata);
  if (found == context.client_metadata().end()) return {};
  internal::v1::HandshakeRequest request;
  if (!request.ParseFromArray(found->second.data(), static_cast<int>(found->second.size()))) {
    return Status(Reason::kCorruptMessage, std::string(kHandshakeMetadata) + ": not a HandshakeRequest");
  }
  return api.Greet(request).status();
}

// Whom the authorities have signed a certificate for comes as far as this. Nodes are known by the name that theirs carry.
Status CheckCertificate(const grpc::CallbackServerContext& context) {
  const std::shared_ptr<const grpc::AuthContext> caller = context.auth_context();
  if (caller == nullptr) return {};
  const std::vector<grpc::string_ref> security = caller->FindPropertyValues(GRPC_TRANSPORT_SECURITY_TYPE_PROPERTY_NAME);
  if (security.empty() || security.front() != GRPC_SSL_TRANSPORT_SECURITY_TYPE) return {};
  for (const grpc::string_ref& host : caller->FindPropertyValues(GRPC_PEER_DNS_PROPERTY_NAME)) {
    if (std::string_view(host.data(), host.size()) == tls::kNodeName) return {};
  }
  const std::vector<grpc::string_ref> names = caller->FindPropertyValues(GRPC_X509_CN_PROPERTY_NAME);
  const std::string name = names.empty() ? "" : std::string(names.front().data(), names.front().size());
  return Refuse(Refusal::kPermissionDenied, "the certificate of " + Quoted(name) +
                                                " is not a node certificate, and this port is for nodes only; " +
                                                "flotilla cert node makes one that carries the name " + std::string(tls::kNodeName))
      .With("principal", name);
}

class PeerService {
 public:
  PeerService(broker::PeerApi& api, const PeerLimits& bounds, PeerGuard& guard)
      : api_(api), guard_(guard), limits_(bounds), live_(std::make_shared<LiveStreams>()) {}

  LiveStreams& live() { return *live_; }
  // The server starts now: gRPC promises that what was made before is there for all calls.
  void BeforeStart() { ready_.Give(); }

  grpc::ServerGenericBidiReactor* Start(grpc::GenericCallbackServerContext* context) {
    ready_.Take();
    if (const Status certificate = CheckCertificate(*context); !certificate.ok()) {
      return ServerStream::Begin(std::make_shared<RefusedCall>(*context), certificate, *live_, guard_);
    }
    const Route* route = Find(context->method());
    if (route == nullptr) {
      return ServerStream::Begin(std::make_shared<RefusedCall>(*context), NotServed(context->method(), api_.Identity()), *live_, guard_);
    }
    const Status greeted = route->kind == Kind::kForward ? CheckHandshake(*context, api_) : Status();
    return ServerStream::Begin(Make(*route, *context), greeted, *live_, guard_);
  }

 private:
  std::shared_ptr<ServerStream> Make(const Route& route, grpc::CallbackServerContext& context) {
    switch (route.kind) {
      case Kind::kUnary: return std::make_shared<UnaryReceiver>(context, api_, std::string(route.method));
      case Kind::kHandshake: return std::make_shared<HandshakeReceiver>(context, api_);
      case Kind::kChannel: return std::make_shared<ChannelReceiver>(context, api_, limits_);
      case Kind::kForward: return std::make_shared<ForwardReceiver>(context, api_, limits_);
      case Kind::kCalls: return std::make_shared<CallStreamReceiver>(context, api_, limits_);
    }
    LOG(FATAL) << "a route without a kind: " << route.method;
  }

  broker::PeerApi& api_;
  PeerGuard& guard_;
  const PeerLimits limits_;
  const std::shared_ptr<LiveStreams> live_;
  HandOver ready_;
};

}  // namespace

class PeerServer::Running {
 public:
  Running(broker::PeerApi& api, const PeerServerOptions& options)
      : api_(api), guard_(options.check, options.limits), service_(api, options.limits, guard_) {}

  Status Listen(const PeerServerOptions& options) {
    grpc::ServerBuilder builder;
    Result<std::unique_ptr<ServerPort>> port = ServerPort::Open({.address = options.address,
                                                                 .connections_max = kPeerConnectionsMax,
                                                                 .advice = "this is the peer port, for nodes only",
                                                                 .tls = options.tls,
                                                                 .silence_max = std::chrono::seconds(10),
                                                                 .reads = guard_.reads()},
                                                                options.credentials, &builder);
    if (!port.ok()) {
      return WrongField(options.address, "cannot listen for peers on " + options.address + ": " + std::string(port.status().message()) +
                                             "; the port is taken, or the address is not one of this machine: stop what "
                                             "listens there or choose another one");
    }
    port_ = *std::move(port);
    guard_.Begin(port_->connections());
    Intake::Guard(guard_.connections(), kPeerBurstCallsMax, &builder, [this](auto* context) { return service_.Start(context); });
    builder.SetResourceQuota(grpc::ResourceQuota("peers").Resize(kPeerReceivedBytesMax));
    builder.SetMaxReceiveMessageSize(static_cast<int>(kReceivedMessageBytesMax));
    // Peers ask after 5 seconds of silence whether we are there.
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, 1000);
    builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PING_STRIKES, 0);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, 10000);
    builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 5000);
    service_.BeforeStart();
    server_ = builder.BuildAndStart();
    if (server_ == nullptr) return Refuse(Refusal::kInternal, "the gRPC server failed to start; see gRPC's log messages");
    port_->Start();
    keeper_ = std::thread([this] { Keep(); });
    return {};
  }

  int port() const { return port_->port(); }
  ConnectionCounters connections() const { return port_->counters(); }

  void Stop() {
    if (server_ == nullptr) return;
    {
      const MutexLock lock(mutex_);
      stopping_ = true;
      stop_.NotifyAll();
    }
    keeper_.join();
    port_->Stop();
    service_.live().Abort(NodeStopping());
    // Calls that do not end, because their caller does not read, are cut off.
    server_->Shutdown(std::chrono::system_clock::now() + std::chrono::milliseconds(200));
    service_.live().WaitUntilEmpty();
    RunOn(api_.executor(), [] {});  // what was posted before has run
    server_ = nullptr;
    guard_.End();
  }

 private:
  void Keep() {
    while (true) {
      guard_.Look();
      service_.live().LookAfterAll();
      const MutexLock lock(mutex_);
      if (!stopping_) stop_.WaitFor(mutex_, std::chrono::seconds(1));
      if (stopping_) return;
    }
  }

  broker::PeerApi& api_;
  PeerGuard guard_;
  PeerService service_;
  std::unique_ptr<ServerPort> port_;
  std::unique_ptr<grpc::Server> server_;

  Mutex mutex_;
  ConditionVariable stop_;
  bool stopping_ FLOTILLA_GUARDED_BY(mutex_) = false;
  std::thread keeper_;
};

PeerServer::PeerServer(std::unique_ptr<Running> running) : running_(std::move(running)) {}

PeerServer::~PeerServer() { Stop(); }

Result<std::unique_ptr<PeerServer>> PeerServer::Start(PeerServerOptions options, broker::PeerApi& api) {
  auto running = std::make_unique<Running>(api, options);
  FLOTILLA_RETURN_IF_ERROR(running->Listen(options));
  return std::unique_ptr<PeerServer>(new PeerServer(std::move(running)));
}

int PeerServer::port() const { return running_->port(); }

ConnectionCounters PeerServer::connections() const { return running_->connections(); }

void PeerServer::Stop() { running_->Stop(); }

}  // namespace flotilla::rpc
