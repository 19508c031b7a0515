// The error codes of the Kafka protocol.
#pragma once

#include <cstdint>
#include <iosfwd>
#include <string_view>

#define FLOTILLA_KAFKA_ERROR_CODES(ROW)                                                 \
  ROW(kUnknownServerError, -1, "UNKNOWN_SERVER_ERROR")                                  \
  ROW(kNone, 0, "NONE")                                                                 \
  ROW(kOffsetOutOfRange, 1, "OFFSET_OUT_OF_RANGE")                                      \
  ROW(kCorruptMessage, 2, "CORRUPT_MESSAGE")                                            \
  ROW(kUnknownTopicOrPartition, 3, "UNKNOWN_TOPIC_OR_PARTITION")                        \
  ROW(kInvalidFetchSize, 4, "INVALID_FETCH_SIZE")                                       \
  ROW(kLeaderNotAvailable, 5, "LEADER_NOT_AVAILABLE")                                   \
  ROW(kNotLeaderOrFollower, 6, "NOT_LEADER_OR_FOLLOWER")                                \
  ROW(kRequestTimedOut, 7, "REQUEST_TIMED_OUT")                                         \
  ROW(kBrokerNotAvailable, 8, "BROKER_NOT_AVAILABLE")                                   \
  ROW(kReplicaNotAvailable, 9, "REPLICA_NOT_AVAILABLE")                                 \
  ROW(kMessageTooLarge, 10, "MESSAGE_TOO_LARGE")                                        \
  ROW(kStaleControllerEpoch, 11, "STALE_CONTROLLER_EPOCH")                              \
  ROW(kOffsetMetadataTooLarge, 12, "OFFSET_METADATA_TOO_LARGE")                         \
  ROW(kNetworkException, 13, "NETWORK_EXCEPTION")                                       \
  ROW(kCoordinatorLoadInProgress, 14, "COORDINATOR_LOAD_IN_PROGRESS")                   \
  ROW(kCoordinatorNotAvailable, 15, "COORDINATOR_NOT_AVAILABLE")                        \
  ROW(kNotCoordinator, 16, "NOT_COORDINATOR")                                           \
  ROW(kInvalidTopicException, 17, "INVALID_TOPIC_EXCEPTION")                            \
  ROW(kRecordListTooLarge, 18, "RECORD_LIST_TOO_LARGE")                                 \
  ROW(kNotEnoughReplicas, 19, "NOT_ENOUGH_REPLICAS")                                    \
  ROW(kNotEnoughReplicasAfterAppend, 20, "NOT_ENOUGH_REPLICAS_AFTER_APPEND")            \
  ROW(kInvalidRequiredAcks, 21, "INVALID_REQUIRED_ACKS")                                \
  ROW(kIllegalGeneration, 22, "ILLEGAL_GENERATION")                                     \
  ROW(kInconsistentGroupProtocol, 23, "INCONSISTENT_GROUP_PROTOCOL")                    \
  ROW(kInvalidGroupId, 24, "INVALID_GROUP_ID")                                          \
  ROW(kUnknownMemberId, 25, "UNKNOWN_MEMBER_ID")                                        \
  ROW(kInvalidSessionTimeout, 26, "INVALID_SESSION_TIMEOUT")                            \
  ROW(kRebalanceInProgress, 27, "REBALANCE_IN_PROGRESS")                                \
  ROW(kInvalidCommitOffsetSize, 28, "INVALID_COMMIT_OFFSET_SIZE")                       \
  ROW(kTopicAuthorizationFailed, 29, "TOPIC_AUTHORIZATION_FAILED")                      \
  ROW(kGroupAuthorizationFailed, 30, "GROUP_AUTHORIZATION_FAILED")                      \
  ROW(kClusterAuthorizationFailed, 31, "CLUSTER_AUTHORIZATION_FAILED")                  \
  ROW(kInvalidTimestamp, 32, "INVALID_TIMESTAMP")                                       \
  ROW(kUnsupportedSaslMechanism, 33, "UNSUPPORTED_SASL_MECHANISM")                      \
  ROW(kIllegalSaslState, 34, "ILLEGAL_SASL_STATE")                                      \
  ROW(kUnsupportedVersion, 35, "UNSUPPORTED_VERSION")                                   \
  ROW(kTopicAlreadyExists, 36, "TOPIC_ALREADY_EXISTS")                                  \
  ROW(kInvalidPartitions, 37, "INVALID_PARTITIONS")                                     \
  ROW(kInvalidReplicationFactor, 38, "INVALID_REPLICATION_FACTOR")                      \
  ROW(kInvalidReplicaAssignment, 39, "INVALID_REPLICA_ASSIGNMENT")                      \
  ROW(kInvalidConfig, 40, "INVALID_CONFIG")                                             \
  ROW(kNotController, 41, "NOT_CONTROLLER")                                             \
  ROW(kInvalidRequest, 42, "INVALID_REQUEST")                                           \
  ROW(kUnsupportedForMessageFormat, 43, "UNSUPPORTED_FOR_MESSAGE_FORMAT")               \
  ROW(kPolicyViolation, 44, "POLICY_VIOLATION")                                         \
  ROW(kOutOfOrderSequenceNumber, 45, "OUT_OF_ORDER_SEQUENCE_NUMBER")                    \
  ROW(kDuplicateSequenceNumber, 46, "DUPLICATE_SEQUENCE_NUMBER")                        \
  ROW(kInvalidProducerEpoch, 47, "INVALID_PRODUCER_EPOCH")                              \
  ROW(kInvalidTxnState, 48, "INVALID_TXN_STATE")                                        \
  ROW(kInvalidProducerIdMapping, 49, "INVALID_PRODUCER_ID_MAPPING")                     \
  ROW(kInvalidTransactionTimeout, 50, "INVALID_TRANSACTION_TIMEOUT")                    \
  ROW(kConcurrentTransactions, 51, "CONCURRENT_TRANSACTIONS")                           \
  ROW(kTransactionCoordinatorFenced, 52, "TRANSACTION_COORDINATOR_FENCED")              \
  ROW(kTransactionalIdAuthorizationFailed, 53, "TRANSACTIONAL_ID_AUTHORIZATION_FAILED") \
  ROW(kSecurityDisabled, 54, "SECURITY_DISABLED")                                       \
  ROW(kOperationNotAttempted, 55, "OPERATION_NOT_ATTEMPTED")                            \
  ROW(kKafkaStorageError, 56, "KAFKA_STORAGE_ERROR")                                    \
  ROW(kLogDirNotFound, 57, "LOG_DIR_NOT_FOUND")                                         \
  ROW(kSaslAuthenticationFailed, 58, "SASL_AUTHENTICATION_FAILED")                      \
  ROW(kUnknownProducerId, 59, "UNKNOWN_PRODUCER_ID")                                    \
  ROW(kReassignmentInProgress, 60, "REASSIGNMENT_IN_PROGRESS")                          \
  ROW(kDelegationTokenAuthDisabled, 61, "DELEGATION_TOKEN_AUTH_DISABLED")               \
  ROW(kDelegationTokenNotFound, 62, "DELEGATION_TOKEN_NOT_FOUND")                       \
  ROW(kDelegationTokenOwnerMismatch, 63, "DELEGATION_TOKEN_OWNER_MISMATCH")             \
  ROW(kDelegationTokenRequestNotAllowed, 64, "DELEGATION_TOKEN_REQUEST_NOT_ALLOWED")    \
  ROW(kDelegationTokenAuthorizationFailed, 65, "DELEGATION_TOKEN_AUTHORIZATION_FAILED") \
  ROW(kDelegationTokenExpired, 66, "DELEGATION_TOKEN_EXPIRED")                          \
  ROW(kInvalidPrincipalType, 67, "INVALID_PRINCIPAL_TYPE")                              \
  ROW(kNonEmptyGroup, 68, "NON_EMPTY_GROUP")                                            \
  ROW(kGroupIdNotFound, 69, "GROUP_ID_NOT_FOUND")                                       \
  ROW(kFetchSessionIdNotFound, 70, "FETCH_SESSION_ID_NOT_FOUND")                        \
  ROW(kInvalidFetchSessionEpoch, 71, "INVALID_FETCH_SESSION_EPOCH")                     \
  ROW(kListenerNotFound, 72, "LISTENER_NOT_FOUND")                                      \
  ROW(kTopicDeletionDisabled, 73, "TOPIC_DELETION_DISABLED")                            \
  ROW(kFencedLeaderEpoch, 74, "FENCED_LEADER_EPOCH")                                    \
  ROW(kUnknownLeaderEpoch, 75, "UNKNOWN_LEADER_EPOCH")                                  \
  ROW(kUnsupportedCompressionType, 76, "UNSUPPORTED_COMPRESSION_TYPE")                  \
  ROW(kStaleBrokerEpoch, 77, "STALE_BROKER_EPOCH")                                      \
  ROW(kOffsetNotAvailable, 78, "OFFSET_NOT_AVAILABLE")                                  \
  ROW(kMemberIdRequired, 79, "MEMBER_ID_REQUIRED")                                      \
  ROW(kPreferredLeaderNotAvailable, 80, "PREFERRED_LEADER_NOT_AVAILABLE")               \
  ROW(kGroupMaxSizeReached, 81, "GROUP_MAX_SIZE_REACHED")                               \
  ROW(kFencedInstanceId, 82, "FENCED_INSTANCE_ID")                                      \
  ROW(kEligibleLeadersNotAvailable, 83, "ELIGIBLE_LEADERS_NOT_AVAILABLE")               \
  ROW(kElectionNotNeeded, 84, "ELECTION_NOT_NEEDED")                                    \
  ROW(kNoReassignmentInProgress, 85, "NO_REASSIGNMENT_IN_PROGRESS")                     \
  ROW(kGroupSubscribedToTopic, 86, "GROUP_SUBSCRIBED_TO_TOPIC")                         \
  ROW(kInvalidRecord, 87, "INVALID_RECORD")                                             \
  ROW(kUnstableOffsetCommit, 88, "UNSTABLE_OFFSET_COMMIT")                              \
  ROW(kThrottlingQuotaExceeded, 89, "THROTTLING_QUOTA_EXCEEDED")                        \
  ROW(kProducerFenced, 90, "PRODUCER_FENCED")                                           \
  ROW(kResourceNotFound, 91, "RESOURCE_NOT_FOUND")                                      \
  ROW(kDuplicateResource, 92, "DUPLICATE_RESOURCE")                                     \
  ROW(kUnacceptableCredential, 93, "UNACCEPTABLE_CREDENTIAL")                           \
  ROW(kInconsistentVoterSet, 94, "INCONSISTENT_VOTER_SET")                              \
  ROW(kInvalidUpdateVersion, 95, "INVALID_UPDATE_VERSION")                              \
  ROW(kFeatureUpdateFailed, 96, "FEATURE_UPDATE_FAILED")                                \
  ROW(kPrincipalDeserializationFailure, 97, "PRINCIPAL_DESERIALIZATION_FAILURE")        \
  ROW(kSnapshotNotFound, 98, "SNAPSHOT_NOT_FOUND")                                      \
  ROW(kPositionOutOfRange, 99, "POSITION_OUT_OF_RANGE")                                 \
  ROW(kUnknownTopicId, 100, "UNKNOWN_TOPIC_ID")                                         \
  ROW(kDuplicateBrokerRegistration, 101, "DUPLICATE_BROKER_REGISTRATION")               \
  ROW(kBrokerIdNotRegistered, 102, "BROKER_ID_NOT_REGISTERED")                          \
  ROW(kInconsistentTopicId, 103, "INCONSISTENT_TOPIC_ID")                               \
  ROW(kInconsistentClusterId, 104, "INCONSISTENT_CLUSTER_ID")                           \
  ROW(kTransactionalIdNotFound, 105, "TRANSACTIONAL_ID_NOT_FOUND")                      \
  ROW(kFetchSessionTopicIdError, 106, "FETCH_SESSION_TOPIC_ID_ERROR")                   \
  ROW(kIneligibleReplica, 107, "INELIGIBLE_REPLICA")                                    \
  ROW(kNewLeaderElected, 108, "NEW_LEADER_ELECTED")                                     \
  ROW(kOffsetMovedToTieredStorage, 109, "OFFSET_MOVED_TO_TIERED_STORAGE")               \
  ROW(kFencedMemberEpoch, 110, "FENCED_MEMBER_EPOCH")                                   \
  ROW(kUnreleasedInstanceId, 111, "UNRELEASED_INSTANCE_ID")                             \
  ROW(kUnsupportedAssignor, 112, "UNSUPPORTED_ASSIGNOR")                                \
  ROW(kStaleMemberEpoch, 113, "STALE_MEMBER_EPOCH")                                     \
  ROW(kMismatchedEndpointType, 114, "MISMATCHED_ENDPOINT_TYPE")                         \
  ROW(kUnsupportedEndpointType, 115, "UNSUPPORTED_ENDPOINT_TYPE")                       \
  ROW(kUnknownControllerId, 116, "UNKNOWN_CONTROLLER_ID")                               \
  ROW(kUnknownSubscriptionId, 117, "UNKNOWN_SUBSCRIPTION_ID")                           \
  ROW(kTelemetryTooLarge, 118, "TELEMETRY_TOO_LARGE")                                   \
  ROW(kInvalidRegistration, 119, "INVALID_REGISTRATION")                                \
  ROW(kTransactionAbortable, 120, "TRANSACTION_ABORTABLE")                              \
  ROW(kInvalidRecordState, 121, "INVALID_RECORD_STATE")                                 \
  ROW(kShareSessionNotFound, 122, "SHARE_SESSION_NOT_FOUND")                            \
  ROW(kInvalidShareSessionEpoch, 123, "INVALID_SHARE_SESSION_EPOCH")                    \
  ROW(kFencedStateEpoch, 124, "FENCED_STATE_EPOCH")                                     \
  ROW(kInvalidVoterKey, 125, "INVALID_VOTER_KEY")                                       \
  ROW(kDuplicateVoter, 126, "DUPLICATE_VOTER")                                          \
  ROW(kVoterNotFound, 127, "VOTER_NOT_FOUND")                                           \
  ROW(kInvalidRegularExpression, 128, "INVALID_REGULAR_EXPRESSION")                     \
  ROW(kRebootstrapRequired, 129, "REBOOTSTRAP_REQUIRED")                                \
  ROW(kStreamsInvalidTopology, 130, "STREAMS_INVALID_TOPOLOGY")                         \
  ROW(kStreamsInvalidTopologyEpoch, 131, "STREAMS_INVALID_TOPOLOGY_EPOCH")              \
  ROW(kStreamsTopologyFenced, 132, "STREAMS_TOPOLOGY_FENCED")                           \
  ROW(kShareSessionLimitReached, 133, "SHARE_SESSION_LIMIT_REACHED")

namespace flotilla::gateway::wire {

// A decoded response may hold any other value.
enum class ErrorCode : int16_t {
#define FLOTILLA_KAFKA_ERROR_VALUE(constant, code, name) constant = (code),  // NOLINT(bugprone-macro-parentheses): an enumerator
  FLOTILLA_KAFKA_ERROR_CODES(FLOTILLA_KAFKA_ERROR_VALUE)
#undef FLOTILLA_KAFKA_ERROR_VALUE
};

// "NOT_LEADER_OR_FOLLOWER" and the like. "UNKNOWN" for a code that is not listed.
std::string_view ErrorName(ErrorCode code);
std::ostream& operator<<(std::ostream& out, ErrorCode code);

}  // namespace flotilla::gateway::wire
