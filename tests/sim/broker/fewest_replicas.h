// The minimum number of voters of a topic's partitions, according to the metadata. During a change of the replication factor it is the
// minimum since the change began. The replication invariants may demand this many copies.
#pragma once

#include <algorithm>
#include <map>

#include "server/metadata/image.h"

namespace flotilla::sim::broker {

class FewestReplicas {
 public:
  // In the order of their versions.
  void OnImage(const metadata::Image& image) {
    std::map<Uuid, size_t> now;
    image.topics.ForEach([&](const Uuid& id, const metadata::Shared<metadata::Topic>& topic) {
      size_t fewest = topic->replication_factor;
      bool follows = false;
      for (const auto& partition : topic->partitions) {
        if (image.survivals.Contains(partition->group)) continue;  // these have rules of their own
        const size_t before = partition->movement ? partition->movement->settled.size() : partition->replicas.size();
        fewest = std::min({fewest, partition->replicas.size(), before});
        follows |= partition->movement.has_value() || partition->replicas.size() != topic->replication_factor;
      }
      const auto known = fewest_.find(id);
      now[id] = follows && known != fewest_.end() ? std::min(known->second, fewest) : fewest;
    });
    fewest_ = std::move(now);
  }
  size_t Of(const Uuid& topic) const {
    const auto at = fewest_.find(topic);
    return at == fewest_.end() ? 1 : at->second;
  }

 private:
  std::map<Uuid, size_t> fewest_;
};

}  // namespace flotilla::sim::broker
