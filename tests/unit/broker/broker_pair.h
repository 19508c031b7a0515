// Two brokers in one process, with a perfect network, and time that the test advances.
#pragma once

#include <array>
#include <functional>
#include <memory>
#include <optional>
#include <string>

#include "server/broker/wiring/broker.h"

namespace flotilla::broker {

class BrokerPair {
 public:
  struct Pending {
    NodeId node;
    uint64_t ticket = 0;
    std::shared_ptr<std::optional<Result<std::string>>> result = std::make_shared<std::optional<Result<std::string>>>();

    bool done() const { return result->has_value(); }
  };

  // Returns when node 2 has joined the cluster of node 1.
  BrokerPair();
  ~BrokerPair();

  Broker& node(NodeId id);
  int64_t wall_ms() const { return clock_.WallMillis(); }

  // From now on, reads and appends that a node forwards to the other one are lost.
  void LoseForwardedParts(bool lose = true);
  // Node 2 gets no Raft messages for so long, so its metadata is stale.
  void LoseRaftMessagesToSecondNode(Duration duration);

  // Runs all tasks and disk writes. No time passes.
  void Run();
  void Ticks(int count);
  // `method`: "QueueService/Take".
  Pending Begin(NodeId id, const std::string& method, const google::protobuf::MessageLite& request);
  // Ticks until the call is done.
  Result<std::string> Await(const Pending& pending);
  // Appends through node 1, and waits for the result.
  v1::ProduceResult Append(const std::string& topic, ProducePart part);
  // The same for records that must be acknowledged.
  void Produce(const std::string& topic, uint32_t partition, const v1::RecordSet& records,
               partition::Codec codec = partition::Codec::kNone);

 private:
  class Node;
  class PairClock final : public Clock {
   public:
    Duration elapsed{};
    MonotonicTime Now() const override { return MonotonicTime{std::chrono::hours(1)} + elapsed; }
    int64_t WallMillis() const override { return 1'700'000'000'000 + elapsed / std::chrono::milliseconds(1); }
  };

  PairClock clock_;
  std::array<std::unique_ptr<Node>, 2> nodes_;
};

}  // namespace flotilla::broker
