// The small workload of runs with volume faults: it initializes the cluster, creates topics, produces records and moves replicas.
// It checks no response, because a cluster whose majority was rolled back contradicts itself.
#pragma once

#include <functional>
#include <string>

#include "tests/sim/broker/producers.h"
#include "tests/sim/recurring.h"

namespace flotilla::sim::broker {

class VolumeWorkload final : public Client, private ProduceListener {
 public:
  explicit VolumeWorkload(World& world) : Client(world), recurring_(world.events(), world.parts(), world.Fork(), random_) {}
  void Start() override;
  void Stop() override { recurring_.Stop(); }

 private:
  void Call(const char* method, const std::string& request);
  // Repeats the call through the first machine until it succeeds.
  void Retry(const char* method, const std::string& request, const std::function<void()>& then);
  void Configure();
  void Run();
  std::string NextTopicRequest();
  void Produce();
  void Move();

  void OnAnswer(uint64_t stream, v1::ProduceStreamResponse /*answer*/) override { world_.connections().Close(stream); }
  void OnBroken(uint64_t /*stream*/) override {}

  Recurring recurring_;
  uint32_t topics_ = 0;
};

}  // namespace flotilla::sim::broker
