// The notices about what holds a queue back, for Take and GetQueue.
#pragma once

#include "flotilla/v1/queue.pb.h"

namespace flotilla::queues {
class Queue;
}

namespace flotilla::broker {

class DeadLetterWriter;

// Adds FULL and DEAD_LETTERS_BLOCKED if they apply. Cheap if they do not.
void AddQueueConditions(const queues::Queue& queue, const DeadLetterWriter& dead_letters,
                        google::protobuf::RepeatedPtrField<v1::QueueNotice>* notices);

}  // namespace flotilla::broker
