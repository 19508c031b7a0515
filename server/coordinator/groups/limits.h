// Limits of consumer groups, each with its reason.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "server/metadata/limits.h"

namespace flotilla::groups::limits {

// Group names appear in metrics and commands. Below feature level 6 they follow the rules of topic names.
inline constexpr size_t kGroupNameBytesMax = 255;
// A UUID in any notation fits.
inline constexpr size_t kMemberIdBytesMax = 64;
// Kafka's limit for group.instance.id. Below feature level 6 an instance id has the limit of a member id.
inline constexpr size_t kInstanceIdBytesMax = 249;
// Client ids, protocol types and protocol names are for display and comparison.
inline constexpr size_t kLabelBytesMax = 255;
// Kafka's clients offer up to five protocols. Selecting one compares each member's list with the leader's.
inline constexpr size_t kProtocolsPerMemberMax = 32;
// Each partition has one owner, so more members than this would mostly be idle.
inline constexpr size_t kMembersMax = 1000;
inline constexpr size_t kTopicsPerMemberMax = 100;
// A subscription's regular expression, and the memory of its compiled form. The coordinator matches it with every topic name.
inline constexpr size_t kTopicRegexBytesMax = 4096;
inline constexpr int64_t kTopicRegexMemoryBytesMax = int64_t{256} << 10;

// A group is written as one record of the coordinators' topic. The limits below keep all its rows within that.
inline constexpr size_t kRecordBytesMax = size_t{8} << 20;
inline constexpr size_t kPartitionsMax = 10'000;
// All members together: their topic names and long instance ids, and the whole rows of members of Kafka's protocols.
inline constexpr size_t kMemberDataBytesMax = size_t{2} << 20;
// The metadata of one committed offset, as Kafka's offset.metadata.max.bytes, and of all committed offsets of a group.
inline constexpr size_t kOffsetMetadataBytesMax = 4096;
inline constexpr size_t kGroupOffsetMetadataBytesMax = size_t{512} << 10;
// The pending offsets of all open transactions of a group, as rows with their metadata.
inline constexpr size_t kPendingOffsetsBytesMax = size_t{1} << 20;
// Further departed members are not written. After a failover, a delayed call of such a member costs one session timeout.
inline constexpr size_t kDepartedWrittenMax = 5000;
// Includes the row of the partition's topic, and excludes the offset metadata.
inline constexpr size_t kPartitionRowBytesMax = 206;
// Excludes what counts against kMemberDataBytesMax.
inline constexpr size_t kMemberRowBytesMax = 2 * kMemberIdBytesMax + flotilla::limits::kRackBytesMax + 3 * kTopicsPerMemberMax + 201;
// A PendingOffsetsRow without its offsets, and one of those without its metadata.
inline constexpr size_t kPendingTransactionRowBytesMax = 32;
inline constexpr size_t kPendingOffsetRowBytesMax = 54;
inline constexpr size_t kDepartedRowBytesMax = 2 * kMemberIdBytesMax + 32;

inline constexpr std::chrono::milliseconds kSessionTimeoutDefault{60'000};
// Twice the duration of an election, so a deposed coordinator steps down before it expires a session.
inline constexpr std::chrono::milliseconds kSessionTimeoutMin{5'000};
inline constexpr std::chrono::milliseconds kSessionTimeoutMax{3'600'000};
// The default of Kafka's max.poll.interval.ms, which its clients send as their rebalance timeout.
inline constexpr std::chrono::milliseconds kRebalanceTimeoutDefault{300'000};
// A member that left or was replaced cannot rejoin for this long, which is longer than a call can be delayed.
inline constexpr std::chrono::milliseconds kDepartedRetention{120'000};
// Offsets are kept for 30 days after the last member or the last commit.
inline constexpr int64_t kOffsetRetentionMillis = int64_t{30} * 24 * 60 * 60 * 1000;
// A classic group without members and offsets is listed for at least this long, so that tools see it become empty.
inline constexpr int64_t kEmptyClassicRetentionMillis = int64_t{10} * 60 * 1000;
// The first members of a classic group wait this long at most for further ones.
inline constexpr std::chrono::milliseconds kInitialRebalanceDelayMax{60'000};

static_assert(kSessionTimeoutMin < kSessionTimeoutDefault && kSessionTimeoutDefault < kSessionTimeoutMax);
static_assert(kPartitionsMax * kPartitionRowBytesMax + kMembersMax * kMemberRowBytesMax + kMemberDataBytesMax +
                      kGroupOffsetMetadataBytesMax + kDepartedWrittenMax * kDepartedRowBytesMax <
                  kRecordBytesMax * 3 / 4,
              "other groups are written in the same batch");
static_assert(kPendingOffsetsBytesMax <= kRecordBytesMax / 8, "they use half of what the other rows leave");

}  // namespace flotilla::groups::limits
