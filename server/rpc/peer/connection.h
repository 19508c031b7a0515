// A connection to a peer.
#pragma once

#include <memory>
#include <string>

#include "server/rpc/credentials.h"
#include "storage/base/mutex.h"

namespace grpc {
class Channel;
class ChannelCredentials;
}  // namespace grpc

namespace flotilla::rpc {

// A TCP connection of its own, shared with no other channel; made when the first call wants it. gRPC tries
// again on its own, often: how often a call tries is for the caller.
std::shared_ptr<grpc::Channel> OpenConnection(const std::string& address, const std::shared_ptr<grpc::ChannelCredentials>& credentials);

// The way to an address, for one call after the other. Any thread.
class Connection {
 public:
  Connection(std::string address, std::shared_ptr<ChannelSecurity> security)
      : address_(std::move(address)), security_(std::move(security)) {}

  // Another channel than for the last call only if what it is made with has changed.
  std::shared_ptr<grpc::Channel> ForCall();
  // The last call was not taken by the other side.
  void NotTaken();
  // The next call would get another channel, because certificates have changed.
  bool IsOutdated();
  // UNAUTHENTICATED: the certificate that the other side has shown no longer counts. It may have a new one, so the next call connects anew.
  Status CheckCallee(const grpc::AuthContext& callee);

 private:
  const std::string address_;
  const std::shared_ptr<ChannelSecurity> security_;
  Mutex mutex_;
  std::shared_ptr<grpc::ChannelCredentials> credentials_ FLOTILLA_GUARDED_BY(mutex_);
  std::shared_ptr<grpc::Channel> channel_ FLOTILLA_GUARDED_BY(mutex_);
};

}  // namespace flotilla::rpc
