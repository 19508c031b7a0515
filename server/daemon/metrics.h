// The node in numbers, for /metrics; and whether it is ready, for /readyz.
#pragma once

#include <atomic>
#include <optional>
#include <string>

#include "deploy/service/metrics.h"
#include "deploy/service/readiness.h"
#include "server/broker/wiring/broker.h"
#include "server/daemon/last_failure.h"
#include "server/rpc/client/client_server.h"
#include "server/rpc/peer/peer_server.h"
#include "storage/rocks/rocks_store.h"

namespace flotilla {

class NodeMetrics final : public http::MetricSource, public http::ReadinessSource {
 public:
  // References outlive this.
  NodeMetrics(const broker::Broker& broker, const storage::RocksStore& store, const rpc::client::ClientServer& clients,
              const rpc::PeerServer& peers, std::string version, std::optional<Failure> last_failure)
      : broker_(broker),
        store_(store),
        clients_(clients),
        peers_(peers),
        version_(std::move(version)),
        last_failure_(std::move(last_failure)) {}

  void Collect(http::MetricWriter& writer) override;
  // Any thread.
  void ShowReload(bool ok) { reload_ok_.store(ok); }
  std::vector<http::ReadinessCheck> Checks() override;
  std::vector<http::ReadinessCheck> CatchUpChecks() override;

 private:
  void CollectBroker(http::MetricWriter& writer) const;
  static void CollectGroups(const broker::GroupLags& lags, http::MetricWriter& writer);
  void CollectUsers(http::MetricWriter& writer) const;
  void CollectStore(http::MetricWriter& writer) const;
  void CollectConnections(http::MetricWriter& writer) const;
  void CollectClients(http::MetricWriter& writer) const;

  const broker::Broker& broker_;
  const storage::RocksStore& store_;
  const rpc::client::ClientServer& clients_;
  const rpc::PeerServer& peers_;
  const std::string version_;
  const std::optional<Failure> last_failure_;
  std::atomic<bool> reload_ok_{true};
};

}  // namespace flotilla
