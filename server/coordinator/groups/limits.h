// Limits of consumer groups, each with its reason.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "server/metadata/limits.h"

namespace flotilla::groups::limits {

// Group names appear beside topic names in metrics and commands.
inline constexpr size_t kGroupNameBytesMax = flotilla::limits::kTopicNameBytesMax;
// A UUID in any notation fits.
inline constexpr size_t kMemberIdBytesMax = 64;
// Each partition has one owner, so more members than this would mostly be idle.
inline constexpr size_t kMembersMax = 1000;
inline constexpr size_t kTopicsPerMemberMax = 100;

// A group is written as one record of the coordinators' topic. The limits below keep all its rows within that.
inline constexpr size_t kRecordBytesMax = size_t{8} << 20;
inline constexpr size_t kPartitionsMax = 10'000;
// The topic names in all members' subscriptions together.
inline constexpr size_t kSubscriptionBytesMax = size_t{2} << 20;
// Further departed members are not written. After a failover, a delayed call of such a member costs one session timeout.
inline constexpr size_t kDepartedWrittenMax = 5000;
// Includes the row of the partition's topic.
inline constexpr size_t kPartitionRowBytesMax = 200;
// Excludes the bytes of the subscribed topic names.
inline constexpr size_t kMemberRowBytesMax = 2 * kMemberIdBytesMax + flotilla::limits::kRackBytesMax + 3 * kTopicsPerMemberMax + 192;
inline constexpr size_t kDepartedRowBytesMax = 2 * kMemberIdBytesMax + 32;

inline constexpr std::chrono::milliseconds kSessionTimeoutDefault{60'000};
// Twice the duration of an election, so a deposed coordinator steps down before it expires a session.
inline constexpr std::chrono::milliseconds kSessionTimeoutMin{5'000};
inline constexpr std::chrono::milliseconds kSessionTimeoutMax{3'600'000};
// A member that left or was replaced cannot rejoin for this long, which is longer than a call can be delayed.
inline constexpr std::chrono::milliseconds kDepartedRetention{120'000};
// Offsets are kept for 30 days after the last member or the last commit.
inline constexpr int64_t kOffsetRetentionMillis = int64_t{30} * 24 * 60 * 60 * 1000;

static_assert(kSessionTimeoutMin < kSessionTimeoutDefault && kSessionTimeoutDefault < kSessionTimeoutMax);
static_assert(kPartitionsMax * kPartitionRowBytesMax + kMembersMax * kMemberRowBytesMax + kSubscriptionBytesMax +
                      kDepartedWrittenMax * kDepartedRowBytesMax <
                  kRecordBytesMax * 3 / 4,
              "other groups are written in the same batch");

}  // namespace flotilla::groups::limits
