#include "server/broker/calls/health_hints.h"

#include <algorithm>
#include <string>
#include <utility>

#include "server/metadata/replication.h"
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

}  // namespace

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
  const std::vector<std::string> obstacles = metadata::PlanResizing(image, {}, {}).obstacles;
  if (!obstacles.empty()) {
    hints.push_back(Hint(v1::HEALTH_STATUS_WARNING, "REPLICATION_STALLED",
                         std::to_string(obstacles.size()) +
                             " partitions cannot reach the replication factor of their topics: " + metadata::NamesOf(obstacles)));
  }
  return hints;
}

}  // namespace flotilla::broker
