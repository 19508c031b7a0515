// The coordinator of one partition of system/coordinators: the runtime with this broker's kinds of state. A new kind is added here.
#pragma once

#include <memory>
#include <utility>

#include "server/broker/coordinators/coordinator_log.h"
#include "server/coordinator/groups/group_table.h"
#include "server/coordinator/locks/store.h"
#include "server/coordinator/runtime/runtime.h"
#include "server/feature_levels.h"

namespace flotilla::broker {

class Coordinator final : public coordinator::Runtime {
 public:
  Coordinator(const MemberContext& member, LeadershipChecks& leadership, GroupId id, const coordinator::Slack& slack, Random random,
              Then on_dropped)
      : Runtime(std::make_unique<CoordinatorLog>(member, leadership, id), {.group = id,
                                                                           .trim_interval_bytes = slack.bytes / 4,
                                                                           .on_loaded = [this] { groups_.BeginSessions(now()); },
                                                                           .on_dropped = std::move(on_dropped)}),
        member_(member),
        groups_(random, slack.bytes),
        store_(slack) {
    AddKind(groups_);
    AddKind(store_);
  }

  // Require ready().
  groups::GroupTable& groups() { return groups_; }
  locks::Store& store() { return store_; }

  groups::Now now() const {
    return {.monotonic = member_.time.clock().Now(),
            .wall_ms = member_.time.clock().WallMillis(),
            .epochs = member_.image().feature_level() >= feature::kSelfFetchingMembers.level};
  }

 private:
  const MemberContext member_;
  groups::GroupTable groups_;
  locks::Store store_;
};

}  // namespace flotilla::broker
