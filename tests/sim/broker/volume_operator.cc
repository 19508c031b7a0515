#include "tests/sim/broker/volume_operator.h"

#include <algorithm>
#include <utility>

#include "tests/sim/broker/volume_workload.h"

namespace flotilla::sim::broker {
namespace {

constexpr Time kOperatorPoll = 500 * kMillisecond;
constexpr Time kOperatorTimeout = 4 * kSecond;
// Long enough for a node to be replaced.
constexpr Time kLongAbsence = 12 * kSecond;
// A cluster that need not heal gets this long to destroy something.
constexpr Time kWatchFor = 20 * kSecond;
// Without network faults, the survivors of a cluster contact every address within this time.
constexpr Time kContactedWithin = 15 * kSecond;

// The volume of a machine in a second cluster with the same name and addresses.
Volume ForeignVolume(Swarm swarm, size_t machine) {
  swarm.seed = ~swarm.seed;
  World world(swarm, {}, Trace::Mode::kHashOnly, nullptr);
  world.wires().SetConditions({});
  VolumeWorkload workload(world);
  for (uint32_t i = 0; i < swarm.founders; ++i) world.machines()[i]->Boot();
  workload.Start();
  while (world.now() < 5 * kSecond) world.events().RunOne();
  return world.machines()[machine % swarm.founders]->Snapshot();
}

}  // namespace

void VolumeOperator::Start() {
  auditor_.Start();
  PlanFault();
  Continue(0);
  Supervise();
}

// --- Faults

void VolumeOperator::PlanFault() {
  const Swarm& swarm = world_.swarm();
  Machines machines;
  for (const auto& machine : world_.machines()) {
    machines.push_back(machine.get());
    if (machine->life() == 0) StartUp({machine.get()}, random_.OneIn(2) ? kSecond : kLongAbsence);
  }
  for (size_t i = 1; i < swarm.founders; ++i) std::swap(machines[i], machines[random_.Below(i + 1)]);
  Await([this] { return world_.cluster_made; });
  Sleep(About(4 * kSecond));
  switch (swarm.volume_fault) {
    case VolumeFault::kNone: return;
    case VolumeFault::kOneRollback: return PlanRollback({machines[0]}, {machines.begin() + 1, machines.end()});
    case VolumeFault::kTwoRollbacks: return PlanRollback({machines[0], machines[1]}, {machines.begin() + 2, machines.end()});
    case VolumeFault::kEmpty: return PlanWrongVolume(machines[0], false);
    case VolumeFault::kForeign: return PlanWrongVolume(machines[0], true);
    case VolumeFault::kSwap: return PlanSwap(machines[0], machines[1]);
    case VolumeFault::kLostSeeds: return PlanLostSeeds();
  }
}

void VolumeOperator::PlanRollback(const Machines& restored, const Machines& others) {
  heals_ = restored.size() == 1;
  Machines away;
  for (Machine* machine : others) {
    if (random_.OneIn(others.size() + (heals_ ? 2 : 0)) || (!heals_ && random_.OneIn(4))) away.push_back(machine);
  }
  Machines all = restored;
  all.insert(all.end(), away.begin(), away.end());
  Do([this, restored] {
    snapshot_time_ = world_.now();
    for (Machine* machine : restored) volumes_.push_back(machine->Snapshot());
  });
  Sleep(About(random_.OneIn(2) ? kSecond : 4 * kSecond));
  ShutDown(all);
  Do([this, restored] {
    for (size_t i = 0; i < restored.size(); ++i) auditor_.Attach(*restored[i], volumes_[i], snapshot_time_);
  });
  StartUp(restored, kSecond);
  StartUp(away, random_.OneIn(2) ? 2 * kSecond : kLongAbsence);
}

void VolumeOperator::PlanWrongVolume(Machine* machine, bool foreign) {
  ShutDown({machine});
  Do([this, machine, foreign] {
    volumes_.push_back(machine->Snapshot());
    const Volume wrong = foreign ? ForeignVolume(world_.swarm(), random_.Next()) : Volume{.node = {.uuid = Uuid::Random(random_)}};
    auditor_.AllowCluster(wrong.node.state.cluster_id());
    auditor_.Attach(*machine, wrong, world_.now());
  });
  StartUp({machine}, kSecond);
  Sleep(2 * kSecond + About(kLongAbsence));
  ShutDown({machine});
  if (foreign && random_.OneIn(2)) {
    heals_ = false;  // health reports the other cluster's data for good
    Do([machine] { machine->MarkForSetAside(); });
  } else {
    Do([this, machine] { auditor_.Attach(*machine, volumes_[0], world_.now()); });
  }
  StartUp({machine}, kSecond);
}

void VolumeOperator::PlanSwap(Machine* first, Machine* second) {
  heals_ = random_.OneIn(2);
  for (int swaps = heals_ ? 2 : 1; swaps > 0; --swaps) {
    ShutDown({first, second});
    Do([this, first, second] {
      const Volume volume = first->Snapshot();
      auditor_.Attach(*first, second->Snapshot(), world_.now());
      auditor_.Attach(*second, volume, world_.now());
    });
    StartUp({first, second}, kSecond);
    Sleep(2 * kSecond + About(kLongAbsence));
  }
}

void VolumeOperator::PlanLostSeeds() {
  heals_ = false;
  Machines seeds;
  for (uint32_t i = 0; i < world_.swarm().founders; ++i) seeds.push_back(world_.machines()[i].get());
  Await([this] { return AllAreMembers(); });
  Sleep(About(4 * kSecond));
  ShutDown(seeds);
  Do([this, seeds] {
    for (Machine* seed : seeds) auditor_.Attach(*seed, {.node = {.uuid = Uuid::Random(random_)}}, world_.now());
  });
  StartUp(seeds, kSecond);
  Await([this] { return world_.healed; });
  Sleep(kContactedWithin);
  // The seeds remember the contact across a restart.
  if (random_.OneIn(2)) {
    ShutDown(seeds);
    StartUp(seeds, kMillisecond);
  }
  for (Machine* seed : seeds) {
    Sleep(About(kOperatorPoll));
    Do([this, seed] {
      if (HasSurvivor()) InitCluster(*seed);
    });
  }
}

// The others may have been removed just before the seeds were lost, or have joined. Only Raft's messages count as a contact, and a node
// sends none before the metadata with its own registration has reached it.
bool VolumeOperator::HasSurvivor() const {
  return std::any_of(world_.machines().begin() + world_.swarm().founders, world_.machines().end(), [](const auto& machine) {
    const metadata::Shared<metadata::Image> image = machine->up() ? machine->broker().metadata() : nullptr;
    return image != nullptr && image->FindNode(NodeId{machine->remembered().node_id()}) != nullptr;
  });
}

void VolumeOperator::InitCluster(Machine& machine) {
  world_.connections().Call(place_, machine, "/flotilla.v1.ClusterService/InitCluster", "", kOperatorTimeout,
                            [this](const CallOutcome& outcome) { world_.Tell(place_, "InitCluster: ", outcome.ToString()); });
}

// --- Steps

void VolumeOperator::Continue(Time delay) {
  world_.events().After(delay, [this] {
    if (step_++ < steps_.size()) steps_[step_ - 1]();
  });
}

void VolumeOperator::Do(const Step& action) {
  steps_.emplace_back([this, action] {
    action();
    Continue(0);
  });
}

void VolumeOperator::Sleep(Time duration) {
  steps_.emplace_back([this, duration] { Continue(duration); });
}

void VolumeOperator::Await(const std::function<bool()>& condition) {
  steps_.emplace_back([this, condition] {
    if (!condition()) --step_;
    Continue(20 * kMillisecond);
  });
}

void VolumeOperator::ShutDown(const Machines& machines) {
  const bool orderly = random_.OneIn(2);
  const auto survive_percent = static_cast<uint32_t>(random_.Below(3) * 50);
  Await([machines, orderly, survive_percent] {
    for (Machine* machine : machines) {
      machine->KeepDown(true);
      orderly ? machine->StopOrderly() : machine->PowerCut(survive_percent, "the operator turns it off");
    }
    return std::ranges::all_of(machines, &Machine::down);
  });
}

void VolumeOperator::StartUp(const Machines& machines, Time mean_delay) {
  for (Machine* machine : machines) {
    const Step boot = [machine] {
      machine->KeepDown(false);
      if (machine->down()) machine->Boot();
    };
    Do([this, boot, delay = About(mean_delay)] { world_.events().After(delay, boot); });
  }
}

// --- After the fault

void VolumeOperator::Supervise() {
  world_.events().After(kOperatorPoll, [this] { Supervise(); });
  const bool absent = std::ranges::any_of(world_.machines(), &Machine::kept_down);
  if (!world_.healed || step_ <= steps_.size() || absent) {
    quiet_since_ = world_.now();
    return;
  }
  if (!world_.swarm().self_healing) RemoveLostNodes();
  world_.connections().Call(place_, AnyMachine(), "/flotilla.v1.ClusterService/GetHealth", "", kOperatorTimeout,
                            [this](const CallOutcome& outcome) { OnHealth(outcome); });
}

void VolumeOperator::RemoveLostNodes() {
  Machine& machine = AnyMachine();
  const metadata::Shared<metadata::Image> image = machine.up() ? machine.broker().metadata() : nullptr;
  if (image == nullptr) return;
  std::vector<NodeId> lost;
  image->nodes.ForEach([&](NodeId id, const metadata::Shared<metadata::Node>& node) {
    if (std::ranges::count(world_.machines(), node->description.uuid, &Machine::uuid) == 0) lost.push_back(id);
  });
  for (const NodeId id : lost) {
    v1::RemoveNodeRequest request;
    request.set_node_id(static_cast<int32_t>(id.value()));
    world_.connections().Call(place_, machine, "/flotilla.v1.ClusterService/RemoveNode", request.SerializeAsString(), kOperatorTimeout,
                              [this, id](const CallOutcome& outcome) { world_.Tell(place_, "RemoveNode ", id, ": ", outcome.ToString()); });
  }
}

bool VolumeOperator::AllAreMembers() const {
  return std::ranges::all_of(world_.machines(),
                             [](const auto& machine) { return machine->serving() && machine->broker().state().metadata_known; });
}

void VolumeOperator::OnHealth(const CallOutcome& outcome) {
  auditor_.Audit();
  v1::GetHealthResponse health;
  const bool answered = outcome.ok() && health.ParseFromString(outcome.response);
  if (answered && health.status() == v1::HEALTH_STATUS_OK && AllAreMembers() && health.nodes() == std::ssize(world_.machines())) {
    const std::string missing = auditor_.MissingAtLeaders();
    waiting_ = missing.empty() ? "" : "health is OK, but no leader has " + missing;
    for (const auto& machine : world_.machines()) {
      if (!machine->set_aside().copies().empty()) waiting_ = "health is OK, but data is set aside";
    }
    if (waiting_.empty()) world_.tally().Add("healthy after a volume fault");
    return;
  }
  const bool must_heal = heals_ && !auditor_.diverged();
  waiting_ = must_heal || world_.now() < quiet_since_ + kWatchFor ? "the cluster has not healed: " + outcome.ToString() : "";
  if (waiting_.empty())
    return world_.tally().Add(heals_ ? "logs diverged after the fault of one volume" : "needs repair after a volume fault");
  for (const v1::HealthProblem& problem : health.problems()) waiting_ += "; " + problem.kind() + ": " + problem.message();
}

}  // namespace flotilla::sim::broker
