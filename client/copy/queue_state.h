// Fits a queue's exported state to the topics that are copied. Pure.
#pragma once

#include <cstdint>
#include <map>
#include <optional>
#include <string>
#include <vector>

#include "flotilla/v1/queue.pb.h"

namespace flotilla::copy {

// What a copy has of a topic.
struct CopiedQueueTopic {
  std::string new_name = {};  // empty: its own
  // By partition. Positions are cut to these, and later jobs are left out. Empty: the copy has all that the state refers to.
  std::vector<int64_t> end_offsets = {};
  // The state in the topic is left as it is. The topic still counts as a dead-letter topic that is copied.
  bool promoted = false;
};
// By the name in the state.
using CopiedQueueTopics = std::map<std::string, CopiedQueueTopic>;

struct SelectedQueue {
  v1::QueueState state;
  // What the state lacks, as lines for the operator.
  std::vector<std::string> warnings = {};
};

// The patterns (patterns.h) of the topics that a copy covers, including future ones. Absent: only the listed topics.
using TopicScope = std::optional<std::vector<std::string>>;

// The state in `topics`. Nothing: the queue reads none of them, and waits for no topic in `scope`.
std::optional<SelectedQueue> SelectQueueState(const v1::QueueState& state, const CopiedQueueTopics& topics, const TopicScope& scope = {});

// Whether `held` has the positions and unfinished jobs of `state`, in the partitions of `state`.
bool HasSameJobs(const v1::QueueState& state, const v1::QueueState& held);

}  // namespace flotilla::copy
