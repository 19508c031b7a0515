#include "server/rpc/server_port.h"

#include <functional>
#include <utility>

#include "server/errors/refusal.h"
#include "server/rpc/refused_connection.h"

namespace flotilla::rpc {

namespace {

// What connections get that do not speak TLS where nothing else is spoken.
std::string TlsRefusalTrailers() {
  return RefusalTrailers(Refuse(Refusal::kUnauthenticated,
                                "this port speaks TLS, and the connection is in plain text; give the client the cluster's CA certificate "
                                "(flotilla --ca FILE, or FLOTILLA_CA)"));
}

std::function<void(int)> HandTo(grpc::experimental::ExternalConnectionAcceptor* acceptor) {
  if (acceptor == nullptr) return nullptr;
  return [acceptor](int connection) {
    grpc::experimental::ExternalConnectionAcceptor::NewConnectionParameters given;
    given.fd = connection;
    acceptor->HandleNewConnection(&given);
  };
}

}  // namespace

Result<std::unique_ptr<ServerPort>> ServerPort::Open(const ServerPortOptions& options, std::shared_ptr<grpc::ServerCredentials> credentials,
                                                     grpc::ServerBuilder* builder) {
  const Status refusal = Status(Reason::kOverloaded, "this node has " + std::to_string(options.connections_max) +
                                                         " connections open, its limit; " + options.advice)
                             .With("limit", options.connections_max);
  // A client that speaks TLS would take the answer in plain text for something else.
  Result<std::unique_ptr<Listener>> listener = Listener::Open({.address = options.address,
                                                               .connections_max = options.connections_max,
                                                               .refusal_trailers = options.tls == nullptr ? RefusalTrailers(refusal) : "",
                                                               .plain_trailers = TlsRefusalTrailers(),
                                                               .first_byte_max = options.handshake_max,
                                                               .handshakes = {.time_max = options.handshake_max},
                                                               .silence_max = options.silence_max,
                                                               .reads = options.reads});
  if (!listener.ok()) return listener.status();
  builder->AddChannelArgument(GRPC_ARG_SERVER_HANDSHAKE_TIMEOUT_MS, static_cast<int>(options.handshake_max / std::chrono::milliseconds(1)));
  const auto accept = [builder](const std::shared_ptr<grpc::ServerCredentials>& with) -> Acceptor {
    using ConnectionType = grpc::ServerBuilder::experimental_type::ExternalConnectionType;
    return with == nullptr ? nullptr : builder->experimental().AddExternalConnectionAcceptor(ConnectionType::FROM_FD, with);
  };
  return std::unique_ptr<ServerPort>(new ServerPort(options.tls, accept(credentials), accept(options.tls), *std::move(listener)));
}

void ServerPort::Start() { listener_->Start(HandTo(plain_acceptor_.get()), HandTo(tls_acceptor_.get())); }

}  // namespace flotilla::rpc
