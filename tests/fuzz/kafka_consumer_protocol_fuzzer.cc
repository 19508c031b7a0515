// Arbitrary bytes as a consumer's subscription and assignment: what decodes has no more elements than the input has bytes.
#include "client/gateway/kafka/wire/consumer_protocol.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;
using namespace flotilla::gateway::wire;

FLOTILLA_FUZZ(input) {
  const Bytes bytes(nullptr, input);
  if (const auto subscription = DecodeSubscription(bytes); subscription.ok()) {
    CHECK_LE(subscription->topics.size(), input.size());
  }
  if (const auto assignment = DecodeAssignment(bytes); assignment.ok()) {
    CHECK_LE(assignment->assigned_partitions.size(), input.size());
  }
}
