#include "server/rpc/client/client_server.h"

#include <glog/logging.h>
#include <grpc/grpc.h>
#include <grpcpp/resource_quota.h>
#include <grpcpp/security/server_credentials.h>
#include <grpcpp/server.h>
#include <grpcpp/server_builder.h>

#include <chrono>
#include <thread>
#include <utility>
#include <vector>

#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/cluster.pb.h"
#include "flotilla/v1/consume.pb.h"
#include "flotilla/v1/coordination.pb.h"
#include "flotilla/v1/group.pb.h"
#include "flotilla/v1/produce.pb.h"
#include "flotilla/v1/queue.pb.h"
#include "flotilla/v1/security.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "grpc/health/v1/health.pb.h"
#include "grpc/reflection/v1/reflection.pb.h"
#include "grpc/reflection/v1alpha/reflection.pb.h"
#include "server/errors/refusal.h"
#include "server/rpc/client/edge.h"
#include "server/rpc/client/method_table.h"
#include "server/rpc/guard/intake.h"
#include "server/rpc/server_port.h"

namespace flotilla::rpc::client {
namespace {

std::vector<const google::protobuf::ServiceDescriptor*> AllServices() {
  std::vector<const google::protobuf::ServiceDescriptor*> services;
  for (const google::protobuf::Descriptor* message :
       {v1::ProduceRequest::descriptor(), v1::FetchRequest::descriptor(), v1::PollRequest::descriptor(), v1::LockRequest::descriptor(),
        v1::LoginRequest::descriptor(), v1::CreateTopicRequest::descriptor(), v1::InitClusterRequest::descriptor(),
        v1::CommitRequest::descriptor(), v1::TakeRequest::descriptor(), grpc::health::v1::HealthCheckRequest::descriptor(),
        grpc::reflection::v1::ServerReflectionRequest::descriptor(), grpc::reflection::v1alpha::ServerReflectionRequest::descriptor()}) {
    const google::protobuf::FileDescriptor* file = message->file();
    for (int i = 0; i < file->service_count(); ++i) services.push_back(file->service(i));
  }
  return services;
}

int Millis(Duration duration) { return static_cast<int>(std::chrono::duration_cast<std::chrono::milliseconds>(duration).count()); }

class ClientServerImpl final : public ClientServer {
 public:
  ClientServerImpl(const ClientServerOptions& options, broker::ClientApi& api, raft::Executor& workers, const Clock& clock)
      : edge_(options, api, workers, clock) {
    for (const auto* service : AllServices()) {
      edge_.services.insert(service->full_name());
      methods_.Add(*service);
    }
  }
  ~ClientServerImpl() override { Stop(Duration{}); }

  Status Listen();

  int port() const override { return server_port_->port(); }
  std::shared_ptr<grpc::Channel> ConnectInside() override { return server_->InProcessChannel({}); }
  ClientCounters counters() const override;
  void BeginShutdown() override;
  void Stop(Duration grace) override;

 private:
  void Run();
  // On the executor. Stop waits for it as for a call.
  void PostForStop(void (ClientServerImpl::*work)());
  // Executor.
  void LookAround();
  void EndStreams();

  Edge edge_;
  MethodTable methods_{edge_};
  std::unique_ptr<grpc::Server> server_;
  std::unique_ptr<ServerPort> server_port_;

  // Looks after streams from time to time.
  Mutex mutex_;
  ConditionVariable stop_;
  bool stopping_ FLOTILLA_GUARDED_BY(mutex_) = false;
  std::thread keeper_;
};

// When the last object of gRPC goes, the library shuts down, and waits up to 10 seconds for a poller of its own that nobody wakes.
// This reference stays until the process ends.
void KeepLibrary() {
  [[maybe_unused]] static const bool kept = [] {
    grpc_init();
    return true;
  }();
}

Status ClientServerImpl::Listen() {
  KeepLibrary();
  const ClientServerOptions& options = edge_.options;
  grpc::ServerBuilder builder;
  Result<std::unique_ptr<ServerPort>> port = ServerPort::Open({.address = options.listen_address,
                                                               .connections_max = options.connections_max,
                                                               .advice = "close some, or use another node",
                                                               .tls = options.tls,
                                                               .handshake_max = options.handshake_max,
                                                               .reads = edge_.incomplete},
                                                              options.credentials, &builder);
  if (!port.ok()) {
    return WrongField("listen_address", "cannot listen for clients on " + Quoted(options.listen_address) + ": " +
                                            std::string(port.status().message()) +
                                            "; is the port taken by another process, or the address not one of this machine?");
  }
  server_port_ = *std::move(port);
  edge_.connections.SetPort(server_port_->connections());
  edge_.incomplete->Begin(server_port_->connections());
  builder.SetMaxReceiveMessageSize(static_cast<int>(limits::kReceiveBytesMax));
  builder.SetMaxSendMessageSize(-1);  // what is sent was asked for
  builder.AddChannelArgument(GRPC_ARG_MAX_CONCURRENT_STREAMS, static_cast<int>(limits::kConnectionCallsMax));
  builder.AddChannelArgument(GRPC_ARG_MAX_METADATA_SIZE, static_cast<int>(limits::kMetadataBytesMax));
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MIN_RECV_PING_INTERVAL_WITHOUT_DATA_MS, Millis(limits::kPingEveryMin));
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_PERMIT_WITHOUT_CALLS, 1);
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIME_MS, Millis(limits::kAskAfter));
  builder.AddChannelArgument(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, Millis(limits::kAskPatience));
  builder.AddChannelArgument(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);  // or idle connections would be asked twice only
  builder.SetResourceQuota(grpc::ResourceQuota("clients").Resize(options.received_bytes_max));
  Intake::Guard(edge_.connections, limits::kConnectionCallsMax, &builder, [this](auto* context) { return methods_.Start(context); });
  edge_.ready.Give();
  server_ = builder.BuildAndStart();
  if (server_ == nullptr) return Refuse(Refusal::kInternal, "the gRPC server failed to start; see gRPC's log messages");
  server_port_->Start();
  keeper_ = std::thread([this] { Run(); });
  return {};
}

void ClientServerImpl::Run() {
  while (true) {
    PostForStop(&ClientServerImpl::LookAround);
    edge_.incomplete->Look();
    const MutexLock lock(mutex_);
    if (!stopping_) stop_.WaitFor(mutex_, edge_.options.look_after_every);
    if (stopping_) return;
  }
}

void ClientServerImpl::PostForStop(void (ClientServerImpl::*work)()) {
  edge_.EnterWork();
  edge_.executor.Post([this, work] {
    (this->*work)();
    edge_.LeaveWork();
  });
}

void ClientServerImpl::LookAround() {
  edge_.serving = edge_.open() && edge_.api.Available().ok();
  edge_.LookAfterAll();
}

void ClientServerImpl::EndStreams() {
  edge_.serving = false;
  edge_.EndAllForShutdown();
}

ClientCounters ClientServerImpl::counters() const {
  ClientCounters counters = edge_.ReadCounters();
  counters.connections = server_port_->counters();
  methods_.ReadCounters(&counters.methods);
  return counters;
}

void ClientServerImpl::BeginShutdown() {
  if (edge_.CloseDoor() && server_ != nullptr) PostForStop(&ClientServerImpl::EndStreams);
}

void ClientServerImpl::Stop(Duration grace) {
  BeginShutdown();
  if (server_ == nullptr) return;
  server_port_->Stop();
  server_->Shutdown(std::chrono::system_clock::now() + grace);  // gRPC's deadlines are of that clock
  {
    const MutexLock lock(mutex_);
    stopping_ = true;
    stop_.NotifyAll();
  }
  if (keeper_.joinable()) keeper_.join();
  edge_.WaitUntilNoCalls();
  server_.reset();
  edge_.incomplete->End();  // gRPC may be about to read a connection that it has closed
}

}  // namespace

Result<std::unique_ptr<ClientServer>> ClientServer::Start(const ClientServerOptions& options, broker::ClientApi& api,
                                                          raft::Executor& workers, const Clock& clock) {
  auto server = std::make_unique<ClientServerImpl>(options, api, workers, clock);
  FLOTILLA_RETURN_IF_ERROR(server->Listen());
  LOG(INFO) << "event=client_port_open address=" << options.listen_address << " port=" << server->port();
  return std::unique_ptr<ClientServer>(std::move(server));
}

}  // namespace flotilla::rpc::client
