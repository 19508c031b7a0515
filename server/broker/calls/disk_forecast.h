// Predicts which disks will be full within a week at the current growth rate, and which topics fill them. Uses the reports of nodes and
// partition leaders. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <string>
#include <vector>

#include "server/metadata/image.h"
#include "server/metadata/metadata_controller.h"

namespace flotilla::broker {

struct DiskForecast {
  NodeId node;
  int64_t full_in_ms = 0;
  // The topics with replicas on the node, fastest growing first; at most 3.
  struct Filler {
    Uuid topic;
    uint64_t bytes_per_day = 0;  // on this disk, net of retention
    bool operator==(const Filler&) const = default;
  };
  std::vector<Filler> fillers;
};

// By node.
std::vector<DiskForecast> ForecastDisks(const metadata::Image& image, const std::map<NodeId, metadata::NodeReport>& reports,
                                        const std::map<GroupId, metadata::GroupGrowth>& growth);
// The health message, with the command that fixes the problem.
std::string TextOf(const DiskForecast& forecast, const metadata::Image& image);

}  // namespace flotilla::broker
