// Limits that the protos state in words, and that both nodes and clients rely on.
#pragma once

namespace flotilla {

// Of QueueSummary.topics. A summary with this many may omit some.
inline constexpr int kQueueSummaryTopicsMax = 100;

}  // namespace flotilla
