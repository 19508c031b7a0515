// A machine's life under an orchestrator such as Kubernetes, with self-healing on. Nobody gives a repair command.
//
// It adds machines, gives a removed one an empty disk, and destroys a disk whenever all machines report that they have caught up, as a
// disruption budget allows. Some machines then stay away for longer than replace_dead_nodes_ms.
//
//   healing never costs a majority    a majority of every committed configuration is on disks that still exist
//   the cluster heals by itself       in the end no lost node is left, no replica moves, and every node has caught up
#pragma once

#include <string>

#include "tests/sim/broker/producers.h"
#include "tests/sim/recurring.h"

namespace flotilla::sim::broker {

class Orchestrator final : public Client {
 public:
  explicit Orchestrator(World& world) : Client(world), recurring_(world.events(), world.parts(), world.Fork(), random_) {}
  void Start() override;
  void Stop() override;
  std::string Waiting() const override;

 private:
  void Configure();
  void Supervise();
  void LoseDisk();
  void CheckMajorities();
  // Empty: all that were ever started have caught up.
  std::string CatchUpObstacle() const;

  Recurring recurring_;
  bool configured_ = false;
};

}  // namespace flotilla::sim::broker
