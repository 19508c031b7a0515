#include "server/broker/transactions/request_checks.h"

#include <algorithm>
#include <string>

#include "server/broker/groups/group_rules.h"
#include "server/coordinator/groups/poll_token.h"
#include "server/coordinator/queues/limits.h"
#include "server/coordinator/queues/settings.h"
#include "server/coordinator/transactions/limits.h"
#include "server/coordinator/transactions/transaction.h"
#include "server/errors/refusal.h"
#include "server/metadata/image.h"

namespace flotilla::broker {
namespace {

constexpr size_t kInitRequestIdBytesMax = 64;
constexpr size_t kListedProducerIdsMax = 10'000;

Status CheckFieldAtLeast(const std::string& field, int64_t value, int64_t least) {
  return value >= least ? Status() : InvalidField(field, "is " + std::to_string(value) + "; use " + std::to_string(least) + " or more");
}

Status CheckFieldSize(const std::string& field, size_t size, size_t limit, const std::string& unit) {
  if (size <= limit) return {};
  return OverLimit(field, field + " has " + std::to_string(size) + " " + unit + "; use at most " + std::to_string(limit), size, limit);
}

Status CheckTransactionalIdField(const std::string& transactional_id) {
  if (transactional_id.empty()) return InvalidField("transactional_id", "is empty; use 1 to 255 bytes of UTF-8");
  return CheckFieldSize("transactional_id", transactional_id.size(), transactions::limits::kTransactionalIdBytesMax, "bytes");
}

template <typename Request>
Status CheckEitherId(const Request& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckFieldAtLeast("transaction_id", request.transaction_id(), 0));
  if (!request.transactional_id().empty()) return CheckTransactionalIdField(request.transactional_id());
  if (request.transaction_id() == 0) return InvalidField("transactional_id", "and transaction_id are both missing; give one of them");
  const TransactionId id = RequestedTransaction(request);
  return CoordinatorPartitionOf(id) < metadata::kCoordinatorPartitions ? Status() : transactions::TransactionNotFound({}, id);
}

Status CheckCommitWithGroup(const internal::v1::RawCommitRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckGroupName(request.group()));
  FLOTILLA_RETURN_IF_ERROR(CheckMemberId(request.member(), "member"));
  if (!request.transactional_id().empty() || request.sequence() != 0) {
    return InvalidField(request.transactional_id().empty() ? "sequence" : "transactional_id",
                        "cannot be used with group; leave it out, because the token makes a retry safe");
  }
  FLOTILLA_ASSIGN_OR_RETURN(const groups::PollToken token, groups::DecodePollToken(request.done()));
  if (!token.transactional) return InvalidField("done", "is not a transactional token; pass the token of a Poll with `transactional`");
  if (token.offsets.empty() && !request.writes().empty()) {
    return InvalidField("done", "is the token of a response without records, so it cannot have writes; poll again");
  }
  return {};
}

Status CheckCommitWithoutGroup(const internal::v1::RawCommitRequest& request) {
  if (!request.member().empty() || !request.done().empty()) return InvalidField("group", "is missing; member and done require it");
  if (request.transactional_id().empty() && request.sequence() == 0) return {};
  FLOTILLA_RETURN_IF_ERROR(CheckTransactionalIdField(request.transactional_id()));
  return CheckFieldAtLeast("sequence", request.sequence(), 1);
}

Status CheckCommitWithQueue(const internal::v1::RawCommitRequest& request) {
  if (request.queue().empty()) return InvalidField("queue", "is missing; receipts require it");
  FLOTILLA_RETURN_IF_ERROR(queues::CheckQueueName(request.queue()));
  if (!request.group().empty() || !request.member().empty() || !request.done().empty()) {
    return InvalidField("queue", "cannot be used with group, member or done; commit either jobs or offsets");
  }
  if (!request.transactional_id().empty() || request.sequence() != 0) {
    return InvalidField(request.transactional_id().empty() ? "sequence" : "transactional_id",
                        "cannot be used with queue; leave it out, because the receipts make a retry safe");
  }
  return ReceiptsOf(request).status();
}

}  // namespace

Result<std::vector<queues::Receipt>> ReceiptsOf(const internal::v1::RawCommitRequest& request) {
  if (request.receipts().empty()) return InvalidField("receipts", "is empty; give the receipts of the jobs that the transaction finishes");
  const auto count = static_cast<size_t>(request.receipts_size());
  FLOTILLA_RETURN_IF_ERROR(CheckFieldSize("receipts", count, queues::limits::kCallJobsMax, "receipts"));
  std::vector<queues::Receipt> receipts;
  receipts.reserve(count);
  for (const std::string& bytes : request.receipts()) {
    FLOTILLA_ASSIGN_OR_RETURN(const queues::Receipt receipt, queues::DecodeReceipt(bytes));
    receipts.push_back(receipt);
  }
  std::sort(receipts.begin(), receipts.end());
  const auto same_job = [](const queues::Receipt& a, const queues::Receipt& b) { return a.incarnation == b.incarnation && a.job == b.job; };
  if (std::adjacent_find(receipts.begin(), receipts.end(), same_job) != receipts.end()) {
    return InvalidField("receipts", "names a job twice; give one receipt for each job");
  }
  return receipts;
}

Status CheckCommitRequest(const internal::v1::RawCommitRequest& request) {
  size_t items = 0;
  for (const internal::v1::RawProduceRequest& write : request.writes()) items += static_cast<size_t>(write.items_size());
  constexpr size_t kLimit = transactions::limits::kCommitItemsMax;
  FLOTILLA_RETURN_IF_ERROR(CheckFieldSize("writes", static_cast<size_t>(request.writes_size()), kLimit, "requests"));
  FLOTILLA_RETURN_IF_ERROR(CheckFieldSize("writes", items, kLimit, "items"));
  if (!request.queue().empty() || !request.receipts().empty()) return CheckCommitWithQueue(request);
  return request.group().empty() ? CheckCommitWithoutGroup(request) : CheckCommitWithGroup(request);
}

Status CheckInitRequest(const v1::InitTransactionsRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckTransactionalIdField(request.transactional_id()));
  FLOTILLA_RETURN_IF_ERROR(CheckFieldAtLeast("timeout_ms", request.timeout_ms(), 0));
  FLOTILLA_RETURN_IF_ERROR(CheckFieldAtLeast("producer_id", request.producer_id(), 0));
  FLOTILLA_RETURN_IF_ERROR(CheckFieldAtLeast("producer_epoch", request.producer_epoch(), 0));
  FLOTILLA_RETURN_IF_ERROR(CheckFieldAtLeast("expected_epoch", request.expected_epoch(), 0));
  FLOTILLA_RETURN_IF_ERROR(CheckFieldSize("request_id", request.request_id().size(), kInitRequestIdBytesMax, "bytes"));
  if (request.producer_id() == 0 && request.producer_epoch() != 0) {
    return InvalidField("producer_epoch", "requires a producer_id; leave it out to take over the transactional id");
  }
  if (request.expected_absent() && request.has_expected_epoch()) {
    return InvalidField("expected_absent", "contradicts expected_epoch; give at most one condition");
  }
  if (!std::ranges::all_of(request.request_id(), [](char letter) { return letter > ' ' && letter <= '~'; })) {
    return InvalidField("request_id", Quoted(request.request_id()) + " is not printable ASCII without space; a UUID is a good choice");
  }
  return {};
}

Status CheckBeginRequest(const v1::BeginRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckTransactionalIdField(request.transactional_id()));
  FLOTILLA_RETURN_IF_ERROR(CheckFieldAtLeast("producer_id", request.producer_id(), 1));
  FLOTILLA_RETURN_IF_ERROR(CheckFieldAtLeast("producer_epoch", request.producer_epoch(), 0));
  return CheckFieldAtLeast("previous_transaction_id", request.previous_transaction_id(), 0);
}

Status CheckEndRequest(const v1::EndRequest& request) {
  FLOTILLA_RETURN_IF_ERROR(CheckTransactionalIdField(request.transactional_id()));
  return CheckFieldAtLeast("transaction_id", request.transaction_id(), 1);
}

Status CheckGetRequest(const v1::GetTransactionRequest& request) { return CheckEitherId(request); }

Status CheckAbortRequest(const v1::AbortTransactionRequest& request) { return CheckEitherId(request); }

Status CheckListRequest(const v1::ListTransactionsRequest& request) {
  for (const int state : request.states()) {
    if (state == v1::TRANSACTION_STATE_UNSPECIFIED || !v1::TransactionState_IsValid(state)) {
      return InvalidField("states", "has " + std::to_string(state) + ", which is not a transaction state; see TransactionState");
    }
  }
  FLOTILLA_RETURN_IF_ERROR(CheckFieldSize("producer_ids", static_cast<size_t>(request.producer_ids_size()), kListedProducerIdsMax, "ids"));
  return CheckFieldAtLeast("min_age_ms", request.min_age_ms(), 0);
}

Result<int32_t> TransactionTimeoutOf(const v1::InitTransactionsRequest& request, int64_t timeout_ms_max) {
  if (request.timeout_ms() == 0) {
    return static_cast<int32_t>(std::min<int64_t>(transactions::limits::kTimeoutDefault.count(), timeout_ms_max));
  }
  if (request.timeout_ms() <= timeout_ms_max) return request.timeout_ms();
  return OverLimit("timeout_ms",
                   "timeout_ms is " + std::to_string(request.timeout_ms()) + "; use at most " + std::to_string(timeout_ms_max) +
                       ", or raise the cluster setting transaction_timeout_ms_max",
                   request.timeout_ms(), timeout_ms_max);
}

}  // namespace flotilla::broker
