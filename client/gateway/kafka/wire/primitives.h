// The protocol's primitive types are those of its record batches. Internal to this folder.
#pragma once

#include "storage/kafka/primitives.h"

namespace flotilla::gateway::wire {

using kafka_batch::kVarintBytesMax;
using kafka_batch::OutputBuffer;
using kafka_batch::PutInt;
using kafka_batch::PutRaw;
using kafka_batch::PutVarint;
using kafka_batch::Reader;
using kafka_batch::VarintSize;
using kafka_batch::ZigZag;

}  // namespace flotilla::gateway::wire
