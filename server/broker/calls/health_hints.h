// Health findings of a working cluster: a feature level that can be raised, and replicas that are still missing. Pure.
#pragma once

#include <vector>

#include "flotilla/v1/cluster.pb.h"
#include "server/metadata/image.h"

namespace flotilla::broker {

// The severity is OK, except for topics that cannot reach their requested replication factor.
std::vector<v1::HealthProblem> HealthHints(const metadata::Image& image);

}  // namespace flotilla::broker
