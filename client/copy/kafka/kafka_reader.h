// Reads the committed records of a Kafka cluster, with librdkafka's consumer of single partitions.
#pragma once

#include <memory>

#include "client/copy/clusters.h"

namespace flotilla::copy {

// Connects with the first cursor. `clock` outlives the result.
std::unique_ptr<Reader> NewKafkaReader(const KafkaOptions& options, const Clock& clock);

}  // namespace flotilla::copy
