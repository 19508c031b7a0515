#include "server/errors/refusal.h"

#include <array>

#include "storage/base/text.h"

namespace flotilla {
namespace {

constexpr char kDetail[] = "refusal";

struct RefusalRow {
  Refusal refusal;
  std::string_view name;
};

constexpr std::array kRefusals = {
    RefusalRow{Refusal::kNone, "NONE"},
    RefusalRow{Refusal::kRequestIdReused, "REQUEST_ID_REUSED"},
    RefusalRow{Refusal::kUnknownConfig, "UNKNOWN_CONFIG"},
    RefusalRow{Refusal::kNotInitialized, "NOT_INITIALIZED"},
    RefusalRow{Refusal::kAlreadyInitialized, "ALREADY_INITIALIZED"},
    RefusalRow{Refusal::kTopicExists, "TOPIC_EXISTS"},
    RefusalRow{Refusal::kTopicNotFound, "TOPIC_NOT_FOUND"},
    RefusalRow{Refusal::kPartitionNotFound, "PARTITION_NOT_FOUND"},
    RefusalRow{Refusal::kNodeNotFound, "NODE_NOT_FOUND"},
    RefusalRow{Refusal::kVersionMismatch, "VERSION_MISMATCH"},
    RefusalRow{Refusal::kNotEnoughNodes, "NOT_ENOUGH_NODES"},
    RefusalRow{Refusal::kClusterMismatch, "CLUSTER_MISMATCH"},
    RefusalRow{Refusal::kNodeMismatch, "NODE_MISMATCH"},
    RefusalRow{Refusal::kProtocolMismatch, "PROTOCOL_MISMATCH"},
    RefusalRow{Refusal::kRecordTooLarge, "RECORD_TOO_LARGE"},
    RefusalRow{Refusal::kCorruptRecords, "CORRUPT_RECORDS"},
    RefusalRow{Refusal::kCrcMismatch, "CRC_MISMATCH"},
    RefusalRow{Refusal::kUnknownCodec, "UNKNOWN_CODEC"},
    RefusalRow{Refusal::kTimestampOutOfRange, "TIMESTAMP_OUT_OF_RANGE"},
    RefusalRow{Refusal::kOutOfOrder, "OUT_OF_ORDER"},
    RefusalRow{Refusal::kFenced, "FENCED"},
    RefusalRow{Refusal::kUnknownProducer, "UNKNOWN_PRODUCER"},
    RefusalRow{Refusal::kOffsetMismatch, "OFFSET_MISMATCH"},
    RefusalRow{Refusal::kUnsupported, "UNSUPPORTED"},
    RefusalRow{Refusal::kDraining, "DRAINING"},
    RefusalRow{Refusal::kSubscriptionNotFound, "SUBSCRIPTION_NOT_FOUND"},
    RefusalRow{Refusal::kDeadlineExceeded, "DEADLINE_EXCEEDED"},
    RefusalRow{Refusal::kInternal, "INTERNAL"},
    RefusalRow{Refusal::kSlowConsumer, "SLOW_CONSUMER"},
    RefusalRow{Refusal::kTooManyStreams, "TOO_MANY_STREAMS"},
    RefusalRow{Refusal::kUnauthenticated, "UNAUTHENTICATED"},
    RefusalRow{Refusal::kPermissionDenied, "PERMISSION_DENIED"},
    RefusalRow{Refusal::kQuorumAtRisk, "QUORUM_AT_RISK"},
    RefusalRow{Refusal::kNodeAlive, "NODE_ALIVE"},
    RefusalRow{Refusal::kNodeDecommissioning, "NODE_DECOMMISSIONING"},
    RefusalRow{Refusal::kMoveUnderWay, "MOVE_UNDER_WAY"},
    RefusalRow{Refusal::kMoveNotFound, "MOVE_NOT_FOUND"},
    RefusalRow{Refusal::kReplicaExists, "REPLICA_EXISTS"},
    RefusalRow{Refusal::kReplicaNotFound, "REPLICA_NOT_FOUND"},
    RefusalRow{Refusal::kBalanceUnderWay, "BALANCE_UNDER_WAY"},
    RefusalRow{Refusal::kNodeRemoved, "NODE_REMOVED"},
    RefusalRow{Refusal::kQuorumAlive, "QUORUM_ALIVE"},
    RefusalRow{Refusal::kSequenceReused, "SEQUENCE_REUSED"},
    RefusalRow{Refusal::kRecordNotReceivable, "RECORD_NOT_RECEIVABLE"},
    RefusalRow{Refusal::kCoordinatorsMissing, "COORDINATORS_MISSING"},
    RefusalRow{Refusal::kConsumerGroupNotFound, "CONSUMER_GROUP_NOT_FOUND"},
    RefusalRow{Refusal::kConsumerGroupActive, "CONSUMER_GROUP_ACTIVE"},
    RefusalRow{Refusal::kMemberReplaced, "MEMBER_REPLACED"},
    RefusalRow{Refusal::kUserExists, "USER_EXISTS"},
    RefusalRow{Refusal::kUserNotFound, "USER_NOT_FOUND"},
    RefusalRow{Refusal::kGrantNotFound, "GRANT_NOT_FOUND"},
    RefusalRow{Refusal::kApiKeyNotFound, "API_KEY_NOT_FOUND"},
    RefusalRow{Refusal::kNoAdministrator, "NO_ADMINISTRATOR"},
    RefusalRow{Refusal::kQuotaExceeded, "QUOTA_EXCEEDED"},
    RefusalRow{Refusal::kSessionNotFound, "SESSION_NOT_FOUND"},
    RefusalRow{Refusal::kLockHeld, "LOCK_HELD"},
    RefusalRow{Refusal::kLockFenced, "LOCK_FENCED"},
    RefusalRow{Refusal::kRevisionMismatch, "REVISION_MISMATCH"},
    RefusalRow{Refusal::kKeyChanged, "KEY_CHANGED"},
    RefusalRow{Refusal::kReadTooLong, "READ_TOO_LONG"},
    RefusalRow{Refusal::kUnknownMember, "UNKNOWN_MEMBER"},
    RefusalRow{Refusal::kIllegalGeneration, "ILLEGAL_GENERATION"},
    RefusalRow{Refusal::kRebalanceInProgress, "REBALANCE_IN_PROGRESS"},
    RefusalRow{Refusal::kInconsistentGroupProtocol, "INCONSISTENT_GROUP_PROTOCOL"},
    RefusalRow{Refusal::kStaleMemberEpoch, "STALE_MEMBER_EPOCH"},
    RefusalRow{Refusal::kUnreleasedInstance, "UNRELEASED_INSTANCE"},
    RefusalRow{Refusal::kTransactionEnded, "TRANSACTION_ENDED"},
    RefusalRow{Refusal::kTransactionNotFound, "TRANSACTION_NOT_FOUND"},
    RefusalRow{Refusal::kTransactionsDisabled, "TRANSACTIONS_DISABLED"},
    RefusalRow{Refusal::kConcurrentTransactions, "CONCURRENT_TRANSACTIONS"},
    RefusalRow{Refusal::kTopicIsCopy, "TOPIC_IS_COPY"},
    RefusalRow{Refusal::kTopicReadOnly, "TOPIC_READ_ONLY"},
    RefusalRow{Refusal::kModeChanged, "MODE_CHANGED"},
    RefusalRow{Refusal::kQueueNotFound, "QUEUE_NOT_FOUND"},
    RefusalRow{Refusal::kQueueExists, "QUEUE_EXISTS"},
    RefusalRow{Refusal::kQueueActive, "QUEUE_ACTIVE"},
};

constexpr bool RowsStandAtTheirRefusal() {
  for (size_t i = 0; i < kRefusals.size(); ++i) {
    if (static_cast<size_t>(kRefusals[i].refusal) != i) return false;
  }
  return kRefusals.back().refusal == kLastRefusal;
}
static_assert(RowsStandAtTheirRefusal());

const RefusalRow& Row(Refusal refusal) {
  const auto at = static_cast<size_t>(refusal);
  CHECK_LT(at, kRefusals.size());
  return kRefusals[at];
}

}  // namespace

std::string_view RefusalName(Refusal refusal) { return Row(refusal).name; }

Status Refuse(Refusal refusal, std::string message) {
  CHECK(refusal != Refusal::kNone);
  return Status(Reason::kInvalidArgument, std::move(message)).With(kDetail, std::string(RefusalName(refusal)));
}

Refusal RefusalOf(const Status& status) {
  const std::optional<std::string> name = status.Detail(kDetail);
  if (!name) return Refusal::kNone;
  return RefusalByName(*name).value_or(Refusal::kNone);
}

std::optional<Refusal> RefusalByName(std::string_view name) {
  for (size_t i = 1; i < kRefusals.size(); ++i) {
    if (kRefusals[i].name == name) return kRefusals[i].refusal;
  }
  return std::nullopt;
}

Status WrongField(std::string_view field, std::string message) {
  return Status(Reason::kInvalidArgument, std::move(message)).With("field", std::string(field));
}
Status InvalidField(std::string_view field, const std::string& problem) { return WrongField(field, std::string(field) + " " + problem); }
Status NodeStopping() { return Status(Reason::kShuttingDown, "this node is about to stop; use another node"); }

std::string Quoted(std::string_view text) {
  static constexpr size_t kShownMax = 64;
  std::string quoted = "\"";
  for (const char c : text.substr(0, kShownMax)) {
    const auto byte = static_cast<unsigned char>(c);
    if (c == '"' || c == '\\') {
      quoted += '\\';
      quoted += c;
    } else if (byte < 0x20 || byte >= 0x7F) {
      quoted += "\\x" + ToHex(c);
    } else {
      quoted += c;
    }
  }
  quoted += text.size() > kShownMax ? "\"..." : "\"";
  return quoted;
}

}  // namespace flotilla
