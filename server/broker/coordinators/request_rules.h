// The checks and helpers that the requests of groups, queues and transactions share. Pure.
#pragma once

#include <algorithm>
#include <chrono>
#include <string>
#include <string_view>

#include "flotilla/v1/common.pb.h"
#include "server/broker/caller.h"
#include "server/errors/refusal.h"
#include "server/metadata/image.h"
#include "storage/base/clock.h"
#include "storage/base/status.h"

namespace flotilla::broker {

// INVALID_ARGUMENT, LIMIT_EXCEEDED.
Status FieldOverLimit(const char* field, int64_t value, int64_t limit);
Status CheckAtMost(const char* field, size_t value, size_t limit);
Status CheckNotNegative(const char* field, int32_t value);
// Applies the rules of topic names, with a different message.
Status CheckSubscribedName(std::string_view name);
// Topic names, or prefixes followed by "*".
Status CheckTopicList(const google::protobuf::RepeatedPtrField<std::string>& topics);
// Returns "10.0.0.1:4711" for "ipv4:10.0.0.1:4711", for display.
std::string AddressText(const Caller* caller);
// Checks that the start position applies to several partitions at once. An absolute offset does not.
Status CheckGroupStart(const v1::StartPosition& start, const char* field);

// The wait that a long poll asks for.
template <typename Request>
Duration RequestedWaitOf(const Request& request) {
  constexpr int32_t kDefaultMillis = 5000;
  constexpr int32_t kMostMillis = 60'000;
  return std::chrono::milliseconds(request.has_max_wait_ms() ? std::clamp(request.max_wait_ms(), 0, kMostMillis) : kDefaultMillis);
}

Status NoSuchTopic(const std::string& name);

// Null: the topic does not exist, or is deleted and can still be restored. No group reads such a topic.
const metadata::Topic* TopicInUse(const metadata::Image& image, const Uuid& id);

}  // namespace flotilla::broker
