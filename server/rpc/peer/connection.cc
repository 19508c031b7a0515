#include "server/rpc/peer/connection.h"

#include <grpcpp/create_channel.h>
#include <grpcpp/security/credentials.h>
#include <grpcpp/support/channel_arguments.h>

#include <algorithm>

#include "server/partition/limits.h"
#include "server/rpc/peer/peer_limits.h"
#include "storage/tls/certificate.h"

namespace flotilla::rpc {
namespace {

// A forwarded Take or Poll can return the largest record, uncompressed.
constexpr size_t kResponseBytesMax = std::max(kReceivedMessageBytesMax, partition::limits::kRecordBytesMax + limits::kMiB);

}  // namespace

std::shared_ptr<grpc::Channel> OpenConnection(const std::string& address, const std::shared_ptr<grpc::ChannelCredentials>& credentials) {
  grpc::ChannelArguments arguments;
  arguments.SetMaxReceiveMessageSize(static_cast<int>(kResponseBytesMax));
  arguments.SetMaxSendMessageSize(-1);
  arguments.SetInt(GRPC_ARG_USE_LOCAL_SUBCHANNEL_POOL, 1);
  // Our own backoff decides when to call again; the channel should have tried by then.
  arguments.SetInt(GRPC_ARG_INITIAL_RECONNECT_BACKOFF_MS, 20);
  arguments.SetInt(GRPC_ARG_MAX_RECONNECT_BACKOFF_MS, 200);
  arguments.SetInt(GRPC_ARG_MIN_RECONNECT_BACKOFF_MS,
                   2000);  // despite its name: how long an attempt may take
  arguments.SetInt(GRPC_ARG_DNS_MIN_TIME_BETWEEN_RESOLUTIONS_MS, 1000);
  // A host that is gone without a word is noticed after at most 8 seconds, so that a healed network is used
  // again soon.
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIME_MS, 5000);
  arguments.SetInt(GRPC_ARG_KEEPALIVE_TIMEOUT_MS, 3000);
  arguments.SetInt(GRPC_ARG_HTTP2_MAX_PINGS_WITHOUT_DATA, 0);
  // What was sent and what was not has to be known: nothing is repeated behind our back.
  arguments.SetInt(GRPC_ARG_ENABLE_RETRIES, 0);
  // Nodes reach each other without detours, whatever the environment says about proxies.
  arguments.SetInt(GRPC_ARG_ENABLE_HTTP_PROXY, 0);
  arguments.SetInt(GRPC_ARG_SERVICE_CONFIG_DISABLE_RESOLUTION, 1);
  // With TLS: what the other side's certificate has to carry, whatever the address.
  arguments.SetSslTargetNameOverride(std::string(tls::kNodeName));
  return grpc::CreateCustomChannel(address, credentials, arguments);
}

std::shared_ptr<grpc::Channel> Connection::ForCall() {
  std::shared_ptr<grpc::ChannelCredentials> credentials = security_->For(address_);
  const MutexLock lock(mutex_);
  if (channel_ == nullptr || credentials != credentials_) {
    channel_ = OpenConnection(address_, credentials);
    credentials_ = std::move(credentials);
  }
  return channel_;
}

void Connection::NotTaken() {
  std::shared_ptr<grpc::ChannelCredentials> used;
  {
    const MutexLock lock(mutex_);
    used = credentials_;
  }
  security_->NotTaken(address_, used);
}

bool Connection::IsOutdated() {
  const std::shared_ptr<grpc::ChannelCredentials> credentials = security_->For(address_);
  const MutexLock lock(mutex_);
  return credentials != credentials_;
}

Status Connection::CheckCallee(const grpc::AuthContext& callee) {
  Status counts = security_->CheckCallee(callee);
  if (counts.ok()) return counts;
  const MutexLock lock(mutex_);
  channel_ = nullptr;
  return counts;
}

}  // namespace flotilla::rpc
