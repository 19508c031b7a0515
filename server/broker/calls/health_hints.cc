#include "server/broker/calls/health_hints.h"

#include <algorithm>
#include <set>
#include <string>
#include <utility>

#include "server/metadata/failure_domains.h"
#include "server/metadata/leader_racks.h"
#include "server/metadata/replication.h"
#include "server/metadata/survivors.h"
#include "server/metadata/topic_rules.h"

namespace flotilla::broker {
namespace {

v1::HealthProblem Hint(v1::HealthStatus severity, const char* kind, std::string message) {
  v1::HealthProblem hint;
  hint.set_severity(severity);
  hint.set_kind(kind);
  hint.set_message(std::move(message));
  return hint;
}

// The level that every registered node knows; 0: there is none.
uint32_t PossibleLevel(const metadata::Image& image) {
  uint32_t possible = 0;
  image.nodes.ForEach([&](NodeId, const metadata::Shared<metadata::Node>& node) {
    const uint32_t known = node->description.features.max;
    possible = possible == 0 ? known : std::min(possible, known);
  });
  return possible;
}

// The first of `racks` whose loss may leave `replicas` without a majority. Null: there is none.
const std::string* CriticalRack(const metadata::Image& image, const std::set<std::string>& racks, const std::vector<ReplicaId>& replicas) {
  if (replicas.size() < 3) return nullptr;
  std::vector<const std::string*> placed;
  for (const ReplicaId& replica : replicas) {
    if (const metadata::Node* node = image.FindNode(replica.node)) placed.push_back(&node->description.rack);
  }
  for (const std::string& rack : racks) {
    const auto lost = std::ranges::count_if(placed, [&rack](const std::string* one) { return one->empty() || *one == rack; });
    if (2 * lost >= std::ssize(replicas)) return &rack;
  }
  return nullptr;
}

}  // namespace

std::string RackRisk(const metadata::Image& image, const std::vector<ReplicaId>& voters) {
  std::set<std::string> racks;
  std::vector<std::string> without_rack;
  image.nodes.ForEach([&](NodeId id, const metadata::Shared<metadata::Node>& node) {
    if (node->description.rack.empty()) return without_rack.push_back("node " + std::to_string(id.value()));
    racks.insert(node->description.rack);
  });
  if (racks.size() < 2) return "";
  std::vector<std::string> at_risk;
  if (const std::string* rack = CriticalRack(image, racks, voters)) at_risk.push_back("the metadata (rack " + *rack + ")");
  image.topics.ForEach([&](const Uuid&, const metadata::Shared<metadata::Topic>& topic) {
    if (topic->shelved) return;
    for (const metadata::Shared<metadata::Partition>& partition : topic->partitions) {
      const std::string* rack = CriticalRack(image, racks, partition->replicas);
      if (rack != nullptr) at_risk.push_back(metadata::PartitionName(*topic, *partition) + " (rack " + *rack + ")");
    }
  });
  if (at_risk.empty()) return "";
  const std::string advice = without_rack.empty()
                                 ? "spread the nodes evenly over at least three racks"
                                 : "a node without a rack may be in any, so set node.rack on " + metadata::NamesOf(without_rack);
  return "the loss of one rack would cost the majority of " + metadata::NamesOf(at_risk) + "; " + advice +
         ", then run flotilla cluster balance --apply";
}

std::string MachineRisk(const metadata::Image& image, const std::vector<ReplicaId>& voters) {
  if (metadata::MachinesInUse(image) == image.NodesInUse()) return "";
  std::vector<std::string> at_risk;
  const auto check = [&](const std::vector<ReplicaId>& replicas, size_t shared_max, const auto& name) {
    const auto shared = std::ranges::find_if(replicas, [&](const ReplicaId& replica) {
      return metadata::Crowding(image, replicas, replica.node) / metadata::kSharedMachine >= shared_max;
    });
    if (shared != replicas.end()) at_risk.push_back(name() + " (machine " + image.FindNode(shared->node)->description.machine + ")");
  };
  // Five voters on three machines survive the loss of any.
  check(voters, std::max<size_t>((voters.size() - 1) / 2, 1), [] { return std::string("the metadata"); });
  image.topics.ForEach([&](const Uuid&, const metadata::Shared<metadata::Topic>& topic) {
    if (topic->shelved) return;
    for (const metadata::Shared<metadata::Partition>& partition : topic->partitions) {
      check(partition->replicas, 1, [&] { return metadata::PartitionName(*topic, *partition); });
    }
  });
  if (at_risk.empty()) return "";
  return "one machine has several replicas of " + metadata::NamesOf(at_risk) +
         "; spread the nodes evenly over at least as many machines as there are replicas, then run flotilla cluster balance --apply";
}

std::vector<v1::HealthProblem> HealthHints(const metadata::Image& image) {
  std::vector<v1::HealthProblem> hints;
  if (!image.cluster) return hints;
  if (const uint32_t possible = PossibleLevel(image); possible > image.feature_level()) {
    const char* lacking = image.feature_level() == 1 ? "; it has no coordinators for consumer groups yet" : "";
    hints.push_back(Hint(v1::HEALTH_STATUS_OK, "FEATURE_LEVEL",
                         "the cluster is at feature level " + std::to_string(image.feature_level()) + ", and all its nodes support " +
                             std::to_string(possible) + lacking +
                             "; once you no longer need to downgrade a node, run: flotilla cluster upgrade"));
  }
  if (std::string obstacle = metadata::SystemGrowthObstacle(image); !obstacle.empty()) {
    hints.push_back(Hint(v1::HEALTH_STATUS_OK, "FEW_COORDINATORS", std::move(obstacle)));
  }
  if (std::string problem = metadata::LeaderRacksProblem(image); !problem.empty()) {
    hints.push_back(Hint(v1::HEALTH_STATUS_WARNING, "LEADERS_OUTSIDE_RACKS", std::move(problem)));
  }
  std::vector<std::string> obstacles = metadata::PlanResizing(image, {}, {}).obstacles;
  metadata::PlanRegrowth(image, {}, &obstacles);
  if (!obstacles.empty()) {
    hints.push_back(Hint(v1::HEALTH_STATUS_WARNING, "REPLICATION_STALLED",
                         std::to_string(obstacles.size()) +
                             " partitions cannot reach the replication factor of their topics: " + metadata::NamesOf(obstacles)));
  }
  return hints;
}

}  // namespace flotilla::broker
