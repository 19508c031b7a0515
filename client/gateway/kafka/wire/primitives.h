// The protocol's primitive types are those of its record batches. Internal to this folder.
#pragma once

#include "storage/kafka/primitives.h"

namespace flotilla::gateway::wire {

using kafka_batch::OutputBuffer;
using kafka_batch::PutInt;
using kafka_batch::PutRaw;
using kafka_batch::Reader;

}  // namespace flotilla::gateway::wire
