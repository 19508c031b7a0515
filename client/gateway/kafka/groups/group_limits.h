// The limits of the group handlers.
#pragma once

#include <cstddef>
#include <cstdint>

#include "storage/base/clock.h"

namespace flotilla::gateway::kafka {

// The nodes' limits (flotilla/v1/group.proto). A node rejects a whole call for one bad item, and Kafka reports errors per item.
inline constexpr size_t kGroupIdBytesMax = 255;
inline constexpr size_t kMemberIdBytesMax = 64;
inline constexpr size_t kInstanceIdBytesMax = 249;
inline constexpr size_t kClientIdBytesMax = 255;
inline constexpr size_t kOffsetMetadataBytesMax = 4'096;
inline constexpr size_t kSubscribedTopicsMax = 10'000;
inline constexpr size_t kGroupPartitionsMax = 10'000;
// The metadata and the assignments of all members.
inline constexpr size_t kGroupMemberDataBytesMax = size_t{2} << 20;
// The offsets of a commit, the members of a leave, and the groups of a page.
inline constexpr size_t kGroupCallItemsMax = 1'000;

// How long one JoinClassic or SyncClassic call waits. The handler repeats the call, so a lost call delays a rebalance only briefly.
inline constexpr std::chrono::milliseconds kRebalanceCallWait = std::chrono::seconds(5);

// A request for many groups has this many calls in flight.
inline constexpr size_t kConcurrentGroupCallsMax = 8;

}  // namespace flotilla::gateway::kafka
