// Decides what a queue's dead-letter topic needs before it takes some letters. Pure.
#pragma once

#include <cstddef>
#include <set>
#include <variant>

#include "flotilla/v1/admin.pb.h"
#include "server/coordinator/queues/queue.h"
#include "server/metadata/image.h"

namespace flotilla::broker {

// A topic that takes the letters as it is. They go to its partition 0.
struct DeadLetterTarget {
  Uuid topic;
  std::string name;
  size_t record_bytes_max = 0;  // a record of this size also fits a batch
  size_t batch_bytes_max = 0;
};

struct DeadLetterNeeds {
  std::set<Uuid> source_topics;  // at least one, and none is deleted
  size_t record_bytes = 0;       // of the largest original record
};

// INVALID_ARGUMENT: the topic exists, and cannot take dead letters. An empty name is valid.
Status CheckNamedDeadLetterTopic(const std::string& name, const metadata::Image& image);

// After a request has succeeded, the caller plans again. An error says why the topic must not be used, and what to do.
using DeadLetterTopicPlan = std::variant<DeadLetterTarget, v1::CreateTopicRequest, v1::UpdateConfigRequest>;
Result<DeadLetterTopicPlan> PlanDeadLetterTopic(const queues::Queue& queue, const DeadLetterNeeds& needs, const metadata::Image& image);

}  // namespace flotilla::broker
