// The notices about what holds a queue back, for Take and GetQueue.
#pragma once

#include <cstdint>
#include <string>

#include "flotilla/v1/queue.pb.h"

namespace flotilla::queues {
class Queue;
}

namespace flotilla::broker {

class DeadLetterWriter;

// Adds FULL and DEAD_LETTERS_BLOCKED if they apply. Cheap if they do not.
void AddQueueConditions(const queues::Queue& queue, const DeadLetterWriter& dead_letters,
                        google::protobuf::RepeatedPtrField<v1::QueueNotice>* notices);

std::string MissingTopicText(const std::string& name_or_prefix);

// Adds nothing if `offsets` is 0.
void AddOpenTransactionNotice(const std::string& topic, uint64_t offsets, google::protobuf::RepeatedPtrField<v1::QueueNotice>* notices);

}  // namespace flotilla::broker
