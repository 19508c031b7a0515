// Encodes the dead letters of one transaction. Pure, any thread.
#pragma once

#include <cstdint>
#include <string>
#include <vector>

#include "flotilla/internal/v1/raw.pb.h"
#include "server/broker/queues/dead_letter_topic.h"
#include "server/coordinator/queues/dead_letter.h"

namespace flotilla::broker {

struct DeadJob {
  queues::JobId id;
  queues::Source source;
  Offset offset;  // in `source`
  // Its `record` is not used.
  queues::DeadLetter letter = {};
  std::string serialized_record = {};
};

struct DeadLetterBatches {
  internal::v1::RawCommitRequest request;  // has no write if `encoded` is empty
  std::vector<queues::JobId> encoded;
  std::vector<queues::JobId> refused;
  Status refusal;  // of the first of `refused`
};

DeadLetterBatches EncodeDeadLetterBatches(const std::vector<DeadJob>& jobs, const DeadLetterTarget& target);

}  // namespace flotilla::broker
