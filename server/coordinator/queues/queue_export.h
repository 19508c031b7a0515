// A queue's state as it travels to another cluster: with topic names instead of ids, and without leases. Pure.
#pragma once

#include <functional>
#include <optional>
#include <string>

#include "server/coordinator/queues/queue_table.h"
#include "server/metadata/uuid.h"

namespace flotilla::queues {

// `name_of` returns nothing for a topic that the export leaves out. A redriven source needs the names of both its topics.
v1::QueueState Export(const Queue& queue, const std::function<std::optional<std::string>(const Uuid&)>& name_of);

struct ImportedPartition {
  Uuid topic;
  uint64_t recovery = 0;
};
// Returns TOPIC_NOT_FOUND or PARTITION_NOT_FOUND.
using PartitionResolver = std::function<Result<ImportedPartition>(const std::string& topic, uint32_t partition)>;

// Creates the queue, or replaces its settings and its state in the topics of `state`. An error changes nothing. Call it within
// WriteAtomically.
Status Import(const v1::QueueState& state, const PartitionResolver& resolve, QueueTable& table);

}  // namespace flotilla::queues
