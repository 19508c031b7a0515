// Arbitrary bytes as a consumer's subscription and assignment: whatever decodes can be encoded and decoded again.
#include "client/gateway/kafka/wire/consumer_protocol.h"
#include "tests/fuzz/fuzz.h"

using namespace flotilla;
using namespace flotilla::gateway::wire;

FLOTILLA_FUZZ(input) {
  const Bytes bytes(nullptr, input);
  if (const auto subscription = DecodeSubscription(bytes); subscription.ok()) {
    CHECK(DecodeSubscription(EncodeSubscription(*subscription, 0))->topics == subscription->topics);
  }
  if (const auto assignment = DecodeAssignment(bytes); assignment.ok()) {
    CHECK_EQ(DecodeAssignment(EncodeAssignment(*assignment, 0))->assigned_partitions.size(), assignment->assigned_partitions.size());
  }
}
