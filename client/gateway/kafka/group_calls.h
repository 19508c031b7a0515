// What the group handlers share when they call a group's coordinator. Event loop thread only.
#pragma once

#include <cstddef>
#include <deque>
#include <functional>
#include <string>
#include <utility>
#include <vector>

#include "client/gateway/kafka/context.h"
#include "client/gateway/kafka/errors.h"
#include "client/gateway/kafka/group_limits.h"

namespace flotilla::gateway::kafka {

// ToKafkaError, and a log line if the nodes rejected an argument. These responses have no error message that could name the limit.
inline wire::ErrorCode ToGroupError(Context& context, const client::Error& error, ErrorScope scope) {
  if (error.code() == client::ErrorCode::kInvalidArgument) context.LogUnsupported(Escaped(error.message()));
  return ToKafkaError(error, scope);
}

// Counts the data in a response for many groups. Once it is exhausted, the remaining groups get INVALID_REQUEST.
class GroupResponseBudget {
 public:
  void Add(size_t bytes) { bytes_ += bytes; }
  // kNone while another group may be added.
  wire::ErrorCode Admit(Context& context) const {
    if (bytes_ < kGroupResponseBytesMax) return wire::ErrorCode::kNone;
    context.LogUnsupported("a response with more than " + std::to_string(kGroupResponseBytesMax) +
                           " bytes of groups; ask for fewer groups");
    return wire::ErrorCode::kInvalidRequest;
  }

 private:
  size_t bytes_ = 0;
};

// Runs serve(0) to serve(count - 1), a few at a time, and returns their results in that order. `serve` outlives the task.
template <typename T>
Task<std::vector<T>> ForEachGroup(size_t count, const std::function<Task<T>(size_t)>& serve) {
  std::vector<T> results;
  std::deque<Task<T>> in_flight;
  while (results.size() < count) {
    while (in_flight.size() < kConcurrentGroupCallsMax && results.size() + in_flight.size() < count) {
      in_flight.push_back(serve(results.size() + in_flight.size()));
      in_flight.back().Start();
    }
    const Task<T>& oldest = in_flight.front();
    T result = co_await oldest;
    results.push_back(std::move(result));
    in_flight.pop_front();
  }
  co_return std::move(results);
}

}  // namespace flotilla::gateway::kafka
