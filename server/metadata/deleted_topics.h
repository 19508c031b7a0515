// Topics that were deleted and are kept for a while (Topic::shelved): how they come back, and when they go for good.
//
//   const UndeleteTopic request{.topic = {.name = "orders"}};
//   Result<Decision> decided = DecideUndeletion(request, image, context);
//
// A shelved topic keeps its id, its settings and its groups; its replicas are moved, drained and repaired as all others. Its name is free.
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
  std::string new_name = {};  // empty: its own
  RequestTag tag = {};
};
// Outcome::topic. TOPIC_NOT_FOUND, TOPIC_EXISTS, INVALID_ARGUMENT, LIMIT_EXCEEDED. Done twice by its id is done once.
Result<Decision> DecideUndeletion(const UndeleteTopic& request, const Image& image, const Context& context);

// All of them, by id.
std::vector<const Topic*> SoftDeletedTopics(const Image& image);
// By its id, or the one of that name that was deleted last. Null: there is none.
const Topic* FindSoftDeleted(const TopicSelector& selector, const Image& image);

// Which of them go for good, by and by. One decides while it leads the metadata.
class PurgeScheduler {
 public:
  struct View {
    const Image& image;
    MonotonicTime now;
    int64_t wall_ms = 0;
    // Clocks agree. Else a topic stays for as long as it should by the monotonic clock, counted from when this object saw it first.
    bool clock_is_sure = true;
    std::set<NodeId> nearly_full = {};  // nodes that need room
  };
  // Those whose time is over, and one of those with replicas on a node that needs room, the one deleted longest ago; the next one a little
  // later, when its space is free.
  std::vector<Uuid> Due(const View& view);

 private:
  std::map<Uuid, MonotonicTime> seen_;
  MonotonicTime make_room_at_;
};
Record PurgeOf(const Uuid& topic);

}  // namespace flotilla::metadata
