// Soft-deleted topics (Topic::shelved): how they are undeleted, and when they are purged.
//
//   const UndeleteTopic request{.topic = {.name = "orders"}};
//   Result<Decision> decided = DecideUndeletion(request, image, context);
//
// A soft-deleted topic keeps its id, settings and groups. Its replicas are moved, drained and repaired like any others. Its name can be
// reused.
#pragma once

#include <map>
#include <set>
#include <string>
#include <vector>

#include "server/metadata/decision.h"
#include "server/metadata/topic_rules.h"
#include "storage/base/clock.h"

namespace flotilla::metadata {

struct UndeleteTopic {
  TopicSelector topic;
  std::string new_name = {};  // empty: the original name
  RequestTag tag = {};
};
// Outcome::topic. TOPIC_NOT_FOUND, TOPIC_EXISTS, INVALID_ARGUMENT, LIMIT_EXCEEDED. Idempotent if the topic is selected by id.
Result<Decision> DecideUndeletion(const UndeleteTopic& request, const Image& image, const Context& context);

// Ordered by id.
std::vector<const Topic*> SoftDeletedTopics(const Image& image);
// Finds a soft-deleted topic by id, or the most recently deleted topic of that name. Null: there is none.
const Topic* FindSoftDeleted(const TopicSelector& selector, const Image& image);

// Decides when soft-deleted topics are purged. Used by the metadata leader.
class PurgeScheduler {
 public:
  struct View {
    const Image& image;
    MonotonicTime now;
    int64_t wall_ms = 0;
    // Whether the nodes' clocks agree. If not, the grace period is measured on the monotonic clock, from when this object first saw the
    // topic.
    bool clock_is_sure = true;
    std::set<NodeId> nearly_full = {};  // nodes that are low on disk space
  };
  // Returns the topics whose grace period is over, plus the earliest deleted topic with a replica on a nearly full node. The next such
  // topic follows after a delay, once the space is reclaimed. A tiered topic is evicted instead.
  std::vector<Uuid> Due(const View& view);

 private:
  std::map<Uuid, MonotonicTime> seen_;
  MonotonicTime next_early_purge_at_;
};
Record PurgeOf(const Uuid& topic);

}  // namespace flotilla::metadata
