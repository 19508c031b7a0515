// A cluster of one node in the test's thread, with a clock and a disk that the test controls.
#pragma once

#include <gtest/gtest.h>

#include <memory>
#include <optional>
#include <string>

#include "server/broker/wiring/broker.h"
#include "storage/memory/memory_store.h"
#include "tests/raft_node/host_cluster.h"
#include "tests/unit/broker/scripted_node.h"
#include "tests/unit/metadata/scene.h"

namespace flotilla::broker {

class SingleNodeTest : public testing::Test {
 protected:
  using Pending = std::shared_ptr<std::optional<Result<std::string>>>;

  ~SingleNodeTest() override {
    broker_.reset();
    Settle();
    store_.reset();
  }

  void StartAtLevel(uint32_t level) {
    BrokerOptions options;
    options.description = metadata::NodeCalled(1);
    options.description.features = {.min = 1, .max = level};
    options.cluster_name = "test";
    options.bootstrap_single = true;
    broker_ = std::make_unique<Broker>(
        options,
        BrokerSurroundings{
            .executor = executor_, .readers = readers_, .store = *store_, .file = file_, .network = network_, .clock = clock_},
        Random(1));
    ASSERT_TRUE(broker_->Start().ok());
    Ticks(5);
    ASSERT_EQ(broker_->metadata()->feature_level(), level);
  }
  void RunWithoutDisk() {
    while (executor_.RunOne() || readers_.RunOne()) {
    }
  }
  void Settle() {
    for (RunWithoutDisk(); store_->SyncOnce(); RunWithoutDisk()) {
    }
  }
  void Ticks(int count) {
    for (; count > 0; --count) {
      clock_.now += std::chrono::milliseconds(50);
      broker_->Tick();
      Settle();
    }
  }
  void OneDiskRound() {
    RunWithoutDisk();
    store_->SyncOnce();
    RunWithoutDisk();
  }

  Pending Call(const std::string& method, const google::protobuf::MessageLite& request, const std::string& principal = {}) {
    Pending pending = std::make_shared<std::optional<Result<std::string>>>();
    broker_->Call("/flotilla.v1." + method, request.SerializeAsString(),
                  {.principal = principal, .address = "", .deadline = clock_.now + std::chrono::seconds(30)},
                  [pending](Result<std::string> result) { pending->emplace(std::move(result)); });
    return pending;
  }
  Result<std::string> Await(const Pending& pending) {
    for (Settle(); !pending->has_value(); Ticks(1)) {
    }
    return **pending;
  }

  ManualClock clock_;
  RememberedFile file_;
  ScriptedNetwork network_;
  raft::ManualExecutor executor_;
  raft::ManualExecutor readers_;
  storage::MemoryDisk disk_;
  std::unique_ptr<storage::MemoryStore> store_ = *storage::MemoryStore::Open(disk_);
  std::unique_ptr<Broker> broker_;
};

}  // namespace flotilla::broker
