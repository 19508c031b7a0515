// The feature levels of a cluster, and what each one enables.
//
//   if (image.feature_level() >= feature::kAccessControl.level) ...
//
// `flotilla cluster upgrade` raises the level once every node supports it. Until then nodes do not use the features of that level, so old
// and new versions can run side by side. The level of a released feature never changes: the replay of replicated logs depends on it.
#pragma once

#include <array>
#include <cstdint>
#include <string_view>

namespace flotilla::feature {

struct Feature {
  uint32_t level = 0;  // the lowest feature level of the cluster at which the feature is enabled
  std::string_view description;
};

inline constexpr Feature kBase{1, "Topics, producing and consuming."};

inline constexpr Feature kProduceConditions{2, "A broker rejects a produce request with a condition that it does not know."};
inline constexpr Feature kConsumerGroups{2, "Consumer groups and their coordinators."};

inline constexpr Feature kSelfFetchingMembers{3, "Group members that fetch by themselves (JoinGroup), and assignment epochs."};
inline constexpr Feature kCompactedTopics{3, "Compacted topics and their settings."};
inline constexpr Feature kSoftDelete{3, "A deleted topic can be undeleted for delete_grace_ms."};
inline constexpr Feature kReplicationFactorChange{3, "The replication factor of a topic can be changed."};
inline constexpr Feature kPartitionReset{3, "A partition of a system topic that lost all replicas can be reset to empty."};

inline constexpr Feature kAccessControl{4, "Users, grants, quotas and the audit log."};
inline constexpr Feature kLocks{4, "Sessions, locks, fencing tokens and the key-value store."};
inline constexpr Feature kOffsetCalls{4, "The calls GetOffsets and DeleteOffsets."};
inline constexpr Feature kGroupDetails{4, "Groups record their members' racks, the duration of a rebalance and the last request."};
inline constexpr Feature kStorageSettings{4, "The settings compression, cleanup=delete,compact, topic.cleanup and disk_warn_percent."};
inline constexpr Feature kResetKeepsIncarnations{4, "Replica incarnations keep counting when a partition is reset."};
inline constexpr Feature kWriteOnce{4, "Data directory format 2, in which large batches are written to disk only once."};

inline constexpr Feature kSegmentedCompaction{5, "Compaction in segments, turning compaction on and off, compression in compacted topics."};

inline constexpr Feature kKafkaGroups{6, "Classic groups, ConsumerHeartbeat, offset metadata, and wider group names and instance ids."};
inline constexpr Feature kKafkaTopics{6, "The settings key_placement, node_replicas_max and kafka.*, and reading keys by partition."};
inline constexpr Feature kWrappingSequences{6, "Producer sequences that wrap at 2^31."};
inline constexpr Feature kImpersonation{6, "Gateways authenticate their clients and call on their behalf."};
inline constexpr Feature kTransactions{6, "Transactions, their settings, and grants on transactional ids."};

inline constexpr Feature kCopies{7, "Topics that are copies or read-only, and gaps in a log."};
inline constexpr Feature kAccessExport{7, "Exporting and importing users with their hashed secrets."};

inline constexpr Feature kQueues{8, "Work queues, grants on them, and the setting dead_letters_of."};

inline constexpr Feature kKafkaAcls{9, "Grants with the meaning of Kafka's ACLs, and authorized operations."};
inline constexpr Feature kScramCredentials{9, "SCRAM-SHA-512, and altering SCRAM credentials through Kafka's API."};
inline constexpr Feature kCompactionLag{9, "The settings compaction_lag_ms_min, compaction_lag_ms_max and timestamp_behind_ms_max."};
inline constexpr Feature kRangeAssignor{9, "The assignor range for members of ConsumerHeartbeat."};
inline constexpr Feature kOffsetLeaderEpochs{9, "Committed offsets have a leader epoch."};
inline constexpr Feature kPurgedTopics{9, "A new coordinator of a group or a queue never reads a purged topic again."};
inline constexpr Feature kKeyOrderAcrossPartitions{9, "A queue keeps the order per key when partitions are added to a topic."};
inline constexpr Feature kRevisionMin{9, "The setting revision_min: fencing tokens and revisions grow across a restore or a promotion."};
inline constexpr Feature kSelfHealing{9, "The settings replace_wiped_nodes, replace_dead_nodes_ms and balance_on_join."};
inline constexpr Feature kTieredStorage{9, "Tiered storage and its settings."};
inline constexpr Feature kIdentityProviders{9, "Identity providers and their users."};
inline constexpr Feature kSchemaValidation{9, "The setting schema_validation."};
inline constexpr Feature kKafkaBatches{9, "Compressed Kafka batches are stored as their producers sent them."};

inline constexpr Feature kTokenRoles{10, "Each token of an identity provider has its own roles."};
inline constexpr Feature kProviderClaims{10, "Required claims, and the other provider settings that came after 1.0.0."};
inline constexpr Feature kStoredDescriptions{10, "The object store has the current name, partitions and settings of each tiered topic."};
inline constexpr Feature kNegativeTimestamps{10, "Records with timestamps before 1970."};
inline constexpr Feature kMachines{10, "The setting node.machine, and clusters of more than 32 nodes."};
inline constexpr Feature kDefaultTiering{10, "The setting topic.tiering."};
inline constexpr Feature kShareGroups{10, "Kafka's share groups, and resetting a queue's offsets."};
inline constexpr Feature kGroupMigration{10, "A consumer group changes between the classic protocol and KIP-848 while it has members."};
inline constexpr Feature kLeaderRacks{10, "The setting leader_racks."};

// Every feature, ordered by level.
inline constexpr std::array kAll = {kBase,
                                    kProduceConditions,
                                    kConsumerGroups,
                                    kSelfFetchingMembers,
                                    kCompactedTopics,
                                    kSoftDelete,
                                    kReplicationFactorChange,
                                    kPartitionReset,
                                    kAccessControl,
                                    kLocks,
                                    kOffsetCalls,
                                    kGroupDetails,
                                    kStorageSettings,
                                    kResetKeepsIncarnations,
                                    kWriteOnce,
                                    kSegmentedCompaction,
                                    kKafkaGroups,
                                    kKafkaTopics,
                                    kWrappingSequences,
                                    kImpersonation,
                                    kTransactions,
                                    kCopies,
                                    kAccessExport,
                                    kQueues,
                                    kKafkaAcls,
                                    kScramCredentials,
                                    kCompactionLag,
                                    kRangeAssignor,
                                    kOffsetLeaderEpochs,
                                    kPurgedTopics,
                                    kKeyOrderAcrossPartitions,
                                    kRevisionMin,
                                    kSelfHealing,
                                    kTieredStorage,
                                    kIdentityProviders,
                                    kSchemaValidation,
                                    kKafkaBatches,
                                    kTokenRoles,
                                    kProviderClaims,
                                    kStoredDescriptions,
                                    kNegativeTimestamps,
                                    kMachines,
                                    kDefaultTiering,
                                    kShareGroups,
                                    kGroupMigration,
                                    kLeaderRacks};

inline constexpr uint32_t kLowestLevel = kAll.front().level;
inline constexpr uint32_t kHighestLevel = kAll.back().level;

constexpr bool LevelsAreConsecutive() {
  uint32_t previous = kLowestLevel;
  for (const Feature& entry : kAll) {
    if (entry.level != previous && entry.level != previous + 1) return false;
    previous = entry.level;
  }
  return true;
}
static_assert(LevelsAreConsecutive(), "kAll is ordered by level and skips none");

}  // namespace flotilla::feature
