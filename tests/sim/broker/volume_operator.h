// An operator who makes one mistake with volumes (Swarm::volume_fault), and then waits for the cluster.
//
//   the cluster heals      after a fault of one volume, or a swap that is undone: health is OK, and nothing stays set aside
//   health names a loss    health is not OK while every machine runs and a leader lacks a protected record
//
// With self-healing on, the operator gives no repair command. With it off, the operator removes the nodes whose volumes are gone.
#pragma once

#include <functional>
#include <string>
#include <vector>

#include "tests/sim/broker/producers.h"
#include "tests/sim/broker/volume_auditor.h"

namespace flotilla::sim::broker {

class VolumeOperator final : public Client {
 public:
  explicit VolumeOperator(World& world) : Client(world), auditor_(world) {}
  void Start() override;
  std::string Waiting() const override { return waiting_; }

 private:
  using Machines = std::vector<Machine*>;
  using Step = std::function<void()>;

  // Each fault is a list of steps. A step starts the next one with Continue.
  void PlanFault();
  void PlanRollback(const Machines& restored, const Machines& others);
  void PlanWrongVolume(Machine* machine, bool foreign);
  void PlanSwap(Machine* first, Machine* second);
  void PlanLostSeeds();
  void Do(const Step& action);
  void Sleep(Time duration);
  void Await(const std::function<bool()>& condition);
  void ShutDown(const Machines& machines);
  // Each machine starts after a delay of its own.
  void StartUp(const Machines& machines, Time mean_delay);
  void Continue(Time delay);

  bool HasSurvivor() const;
  void InitCluster(Machine& machine);
  void Supervise();
  void RemoveLostNodes();
  void OnHealth(const CallOutcome& outcome);
  bool AllAreMembers() const;

  VolumeAuditor auditor_;
  std::vector<Step> steps_;
  size_t step_ = 0;
  std::vector<Volume> volumes_;  // snapshots, or detached
  Time snapshot_time_ = 0;
  bool heals_ = true;
  Time quiet_since_ = 0;
  std::string waiting_ = "the volume fault is not over";
};

}  // namespace flotilla::sim::broker
