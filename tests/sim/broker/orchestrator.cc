#include "tests/sim/broker/orchestrator.h"

#include <algorithm>
#include <vector>

#include "flotilla/v1/admin.pb.h"

namespace flotilla::sim::broker {
namespace {

constexpr Time kSuperviseEvery = 500 * kMillisecond;
constexpr Time kConfigureTimeout = 4 * kSecond;
constexpr Time kReplaceDeadAfter = 4 * kSecond;

}  // namespace

void Orchestrator::Start() {
  Configure();
  Supervise();
  recurring_.Every("lose-disk", 4 * kSecond, [this] { LoseDisk(); });
  recurring_.Every("scale-up", 15 * kSecond, [this] {
    const auto& machines = world_.machines();
    const auto unused = std::ranges::find_if(machines, [](const auto& machine) { return machine->life() == 0; });
    if (configured_ && unused != machines.end()) (*unused)->Boot();
  });
}

void Orchestrator::Stop() {
  stopped_ = true;
  recurring_.Stop();
  for (const auto& machine : world_.machines()) machine->KeepDown(false);
}

void Orchestrator::Configure() {
  v1::UpdateConfigRequest request;
  request.mutable_resource()->set_cluster(true);
  auto& settings = *request.mutable_set_values();
  settings["replace_wiped_nodes"] = settings["balance_on_join"] = "true";
  settings["replace_dead_nodes_ms"] = std::to_string(kReplaceDeadAfter / kMillisecond);
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.AdminService/UpdateConfig", request.SerializeAsString(), kConfigureTimeout,
                            [this](const CallOutcome& outcome) {
                              configured_ = outcome.ok();
                              if (!configured_) world_.events().After(kSuperviseEvery, [this] { Configure(); });
                            });
}

void Orchestrator::Supervise() {
  if (!world_.verdict().ok()) return;
  world_.events().After(kSuperviseEvery, [this] { Supervise(); });
  CheckMajorities();
  for (const auto& machine : world_.machines()) {
    if (!machine->removed() || !machine->down()) continue;
    world_.tally().Add("dead node replaced while it was only away");
    machine->Wipe();
    machine->Boot();
  }
}

void Orchestrator::LoseDisk() {
  Machine& machine = AnyMachine();
  if (!configured_ || !machine.up() || !CatchUpObstacle().empty()) return;
  const NodeId node{machine.remembered().node_id()};
  world_.ghosts.insert(node);
  world_.tally().Add(world_.ghosts.size() == 1 ? "disk wiped" : "another disk wiped after the repair");
  machine.PowerCut(0, "its disk is lost");
  world_.witness().OnWiped(machine);
  machine.Wipe();
  machine.KeepDown(true);
  world_.events().After(About(random_.OneIn(3) ? 20 * kSecond : kSecond), [this, &machine, node] {
    if (world_.moves().newest()->WasRemoved(node)) world_.tally().Add("lost node replaced on the others");
    machine.KeepDown(false);
    if (machine.down()) machine.Boot();
  });
}

void Orchestrator::CheckMajorities() {
  for (const auto& machine : world_.machines()) {
    if (!machine->serving() || world_.moves().newest() == nullptr) continue;
    const auto check = [&](GroupId group) {
      const raft::RaftCore* core = machine->broker().Replica(group);
      if (core == nullptr || !core->leads_surely()) return;
      for (const std::vector<ReplicaId>* voters : {&core->configuration().voters, &core->configuration().outgoing}) {
        const auto lost = std::ranges::count_if(*voters, [this](const ReplicaId& voter) { return world_.IsGhost(voter.node); });
        if (lost == 0 || 2 * lost < std::ssize(*voters)) continue;
        world_.verdict().Violated("healing never costs a majority", "group ", group, " has ", core->configuration(), ", and ", lost,
                                  " of these have lost their disks");
      }
    };
    check(metadata::kMetadataGroup);
    world_.moves().newest()->groups.ForEach([&check](GroupId group, const metadata::PartitionKey&) { check(group); });
  }
}

std::string Orchestrator::CatchUpObstacle() const {
  for (const auto& machine : world_.machines()) {
    if (machine->life() == 0) continue;
    const std::string obstacle = machine->serving() && !machine->stopping() ? machine->broker().state().catch_up_obstacle : "it is down";
    if (!obstacle.empty()) return "machine " + std::to_string(machine->place().value()) + " has not caught up: " + obstacle;
  }
  return "";
}

std::string Orchestrator::Waiting() const {
  if (!configured_) return "self-healing is not on";
  const metadata::Image& image = *world_.moves().newest();
  std::string waiting = CatchUpObstacle();
  if (image.balancing || !image.moving.empty()) waiting += " replicas are moving";
  image.nodes.ForEach([&](NodeId id, const metadata::Shared<metadata::Node>& node) {
    if (world_.IsGhost(id) || !node->in_use()) waiting += " node " + std::to_string(id.value()) + " is not replaced";
  });
  return waiting;
}

}  // namespace flotilla::sim::broker
