// The requests that a producer sends to its transaction coordinator: InitProducerId, AddPartitionsToTxn, AddOffsetsToTxn and EndTxn.
#include <cstdint>
#include <optional>
#include <string>
#include <utility>

#include "client/cpp/client.h"
#include "client/gateway/kafka/groups/group_calls.h"
#include "client/gateway/kafka/handlers.h"
#include "client/gateway/kafka/limits.h"
#include "client/gateway/kafka/transactions/transaction_calls.h"
#include "client/gateway/kafka/wire/record_messages.h"
#include "client/gateway/kafka/wire/transaction_messages.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::gateway::kafka {
namespace {

// Earlier versions do not know PRODUCER_FENCED.
constexpr int16_t kInitProducerFencedSinceVersion = 4;
constexpr int16_t kProducerFencedSinceVersion = 2;

wire::ErrorCode ToCoordinatorError(Context& context, const client::Error& error, int16_t producer_fenced_since_version) {
  const wire::ErrorCode code = ToGroupError(context, error, ErrorScope::kTransaction);
  const bool unknown = code == wire::ErrorCode::kProducerFenced && context.version() < producer_fenced_since_version;
  return unknown ? wire::ErrorCode::kInvalidProducerEpoch : code;
}

template <typename Request>
TransactionalRequest ToTransactionalRequest(const Request& request, TransactionStep step) {
  return {.transactional_id = request.transactional_id,
          .producer_id = request.producer_id,
          .producer_epoch = request.producer_epoch,
          .step = step};
}

// The state that the connection's client has reached, if that is of the request's producer. The request belongs to no earlier transaction.
// A call on condition of this state therefore needs no read before it.
std::optional<ProducerState> ReachedState(Context& context, const TransactionalRequest& request) {
  if (!IsValidTransactionalId(request.transactional_id)) return std::nullopt;
  const ProducerState& reached = context.connection().delayed_requests.Reached(request.transactional_id);
  const bool is_same_producer =
      reached.producer_id > 0 && reached.producer_id == request.producer_id && reached.epoch == request.producer_epoch;
  return is_same_producer ? std::optional(reached) : std::nullopt;
}

// Another attempt would take as long again.
bool IsTransient(const client::Error& error) { return !error.ok() && error.retry() != client::Retry::kNever; }

// ---- InitProducerId

wire::InitProducerIdResponse InitFailure(wire::ErrorCode code) { return {.error_code = code, .producer_epoch = -1}; }

// As in Kafka, a producer without a transactional id always gets a new producer id.
Task<wire::InitProducerIdResponse> InitIdempotentProducer(Context& context) {
  const v1::InitProducerRequest call;
  v1::InitProducerResponse producer;
  const client::Error error = co_await context.Call(call, producer);
  if (error.code() == client::ErrorCode::kPermissionDenied) co_return InitFailure(wire::ErrorCode::kClusterAuthorizationFailed);
  if (!error.ok()) {
    // After COORDINATOR_NOT_AVAILABLE the Java client would look for a transaction coordinator.
    const bool transient = error.retry() != client::Retry::kNever;
    co_return InitFailure(transient ? wire::ErrorCode::kCoordinatorLoadInProgress : wire::ErrorCode::kUnknownServerError);
  }
  wire::InitProducerIdResponse response;
  response.producer_id = producer.producer_id();
  response.producer_epoch = static_cast<int16_t>(producer.producer_epoch());
  co_return response;
}

// Makes the call fail if it is delayed, or if the request was. The arguments outlive the task.
Task<client::Error> AddInitCondition(Context& context, const wire::InitProducerIdRequest& request, v1::InitTransactionsRequest& call) {
  if (request.producer_id > 0) {
    call.set_producer_id(request.producer_id);
    call.set_producer_epoch(request.producer_epoch);
    co_return client::Error();
  }
  TransactionalRequest init;
  init.transactional_id = call.transactional_id();
  init.step = TransactionStep::kInit;
  init.items.push_back(FingerprintOf("InitProducerId"));
  const client::Result<ProducerState> current = co_await AdmitTransactionalRequest(context, init);
  if (!current.ok()) co_return current.error();
  if (current->producer_id == 0) call.set_expected_absent(true);
  else call.set_expected_epoch(current->epoch);
  co_return client::Error();
}

Task<wire::InitProducerIdResponse> HandleInitProducerId(Context& context, const wire::InitProducerIdRequest& request) {
  const std::string id = request.transactional_id.value_or("");
  if (id.empty()) co_return co_await InitIdempotentProducer(context);
  if (!IsValidTransactionalId(id)) {
    context.LogUnsupported("a transactional id that is not UTF-8 or has more than " + std::to_string(kTransactionalIdBytesMax) + " bytes");
    co_return InitFailure(wire::ErrorCode::kInvalidRequest);
  }
  if (request.transaction_timeout_ms <= 0) co_return InitFailure(wire::ErrorCode::kInvalidTransactionTimeout);

  v1::InitTransactionsRequest call;
  call.set_transactional_id(id);
  call.set_timeout_ms(request.transaction_timeout_ms);
  call.set_request_id(client::NewRequestId());
  const client::Error rejection = co_await AddInitCondition(context, request, call);
  if (!rejection.ok()) co_return InitFailure(ToCoordinatorError(context, rejection, kInitProducerFencedSinceVersion));
  v1::InitTransactionsResponse initialized;
  const client::Error error = co_await context.Call(call, initialized);
  if (!error.ok()) co_return InitFailure(ToCoordinatorError(context, error, kInitProducerFencedSinceVersion));

  const ProducerState state = ToProducerState(initialized.producer());
  // An epoch with transactions is the result of an earlier request, so this one was delayed.
  if (state.transaction_count == 0) context.connection().delayed_requests.Advance(id, state);
  wire::InitProducerIdResponse response;
  response.producer_id = state.producer_id;
  response.producer_epoch = static_cast<int16_t>(state.epoch);
  co_return response;
}

// ---- AddPartitionsToTxn and AddOffsetsToTxn

// The arguments outlive the task.
Task<client::Result<ProducerState>> BeginAfter(Context& context, const std::string& transactional_id, const ProducerState& previous) {
  v1::BeginRequest call;
  call.set_transactional_id(transactional_id);
  call.set_producer_id(previous.producer_id);
  call.set_producer_epoch(previous.epoch);
  call.set_previous_transaction_id(previous.transaction_id);
  v1::BeginResponse begun;
  const client::Error error = co_await context.Call(call, begun);
  if (!error.ok()) co_return error;
  co_return ToProducerState(begun.producer());
}

// Partitions and groups enlist themselves at their first write, so these requests only have to begin the transaction. The arguments
// outlive the task.
Task<client::Error> BeginUnlessOpen(Context& context, const TransactionalRequest& request) {
  if (const std::optional<ProducerState> reached = ReachedState(context, request); reached && !reached->open) {
    const ProducerState& previous = *reached;
    const client::Result<ProducerState> begun = co_await BeginAfter(context, request.transactional_id, previous);
    const bool is_next = begun.ok() && begun->open && begun->transaction_count == previous.transaction_count + 1;
    if (is_next) context.connection().delayed_requests.Advance(request.transactional_id, *begun);
    if (is_next || IsTransient(begun.error())) co_return begun.error();
  }
  const client::Result<ProducerState> current = co_await AdmitTransactionalRequest(context, request);
  if (!current.ok()) co_return current.error();
  ProducerState state = *current;
  if (!state.open) {
    const client::Result<ProducerState> begun = co_await BeginAfter(context, request.transactional_id, state);
    if (!begun.ok()) co_return begun.error();
    state = *begun;
  }
  context.connection().delayed_requests.Advance(request.transactional_id, state);
  co_return client::Error();
}

Task<wire::AddPartitionsToTxnResponse> HandleAddPartitionsToTxn(Context& context, const wire::AddPartitionsToTxnRequest& request) {
  TransactionalRequest begin = ToTransactionalRequest(request, TransactionStep::kBegin);
  for (const wire::TransactionTopic& topic : request.topics) {
    for (const int32_t partition : topic.partitions) begin.items.push_back(FingerprintOf("AddPartitionsToTxn", topic.name, partition));
  }
  const client::Error error = co_await BeginUnlessOpen(context, begin);
  const wire::ErrorCode code = ToCoordinatorError(context, error, kProducerFencedSinceVersion);
  wire::AddPartitionsToTxnResponse response;
  for (const wire::TransactionTopic& topic : request.topics) {
    wire::AddPartitionsToTxnResponseTopic& results = response.results.emplace_back();
    results.name = topic.name;
    for (const int32_t partition : topic.partitions) results.results.push_back({.partition_index = partition, .error_code = code});
  }
  co_return std::move(response);
}

Task<wire::AddOffsetsToTxnResponse> HandleAddOffsetsToTxn(Context& context, const wire::AddOffsetsToTxnRequest& request) {
  TransactionalRequest begin = ToTransactionalRequest(request, TransactionStep::kBegin);
  begin.items.push_back(FingerprintOf("AddOffsetsToTxn", request.group_id));
  const client::Error error = co_await BeginUnlessOpen(context, begin);
  wire::AddOffsetsToTxnResponse response;
  response.error_code = ToCoordinatorError(context, error, kProducerFencedSinceVersion);
  co_return response;
}

// ---- EndTxn

// True: it has the requested outcome, and is still the producer's last transaction. The arguments outlive the task.
Task<client::Result<bool>> EndTransactionOf(Context& context, const wire::EndTxnRequest& request, const ProducerState& state) {
  v1::EndRequest call;
  call.set_transactional_id(request.transactional_id);
  call.set_transaction_id(state.transaction_id);
  call.set_commit(request.committed);
  v1::EndResponse ended;
  const client::Error error = co_await context.Call(call, ended);
  if (!error.ok()) co_return error;
  const bool is_last = ended.producer().transaction_id() == state.transaction_id && ended.producer().producer_epoch() == state.epoch;
  if (is_last) context.connection().delayed_requests.Advance(request.transactional_id, ToProducerState(ended.producer()));
  co_return is_last;
}

// The transaction may have ended already: Flink repeats a commit after it has restored a checkpoint. The arguments outlive the task.
Task<client::Error> EndLastTransaction(Context& context, const wire::EndTxnRequest& request) {
  TransactionalRequest end = ToTransactionalRequest(request, TransactionStep::kEnd);
  end.items.push_back(FingerprintOf("EndTxn", request.committed ? "commit" : "abort"));
  if (const std::optional<ProducerState> reached = ReachedState(context, end); reached && reached->open) {
    const ProducerState& open = *reached;
    const client::Result<bool> is_last = co_await EndTransactionOf(context, request, open);
    if ((is_last.ok() && *is_last) || IsTransient(is_last.error())) co_return is_last.error();
  }
  const client::Result<ProducerState> current = co_await AdmitTransactionalRequest(context, end);
  if (!current.ok()) co_return current.error();
  const ProducerState& state = *current;
  const client::Result<bool> ended = co_await EndTransactionOf(context, request, state);
  const client::Error& error = ended.error();
  // The transaction timed out, or a new producer aborted it, between the two calls.
  if (current->open && error.reason() == "TRANSACTION_ENDED" && error.Metadata("abort_reason").value_or("REQUESTED") != "REQUESTED") {
    co_return client::Error(error.code(), client::reasons::kFenced, client::Retry::kNever, std::string(error.message()));
  }
  co_return error;
}

Task<wire::EndTxnResponse> HandleEndTxn(Context& context, const wire::EndTxnRequest& request) {
  const client::Error error = co_await EndLastTransaction(context, request);
  wire::EndTxnResponse response;
  response.error_code = ToCoordinatorError(context, error, kProducerFencedSinceVersion);
  co_return response;
}

}  // namespace

void RegisterTransactionHandlers(DispatchTable& table) {
  table.Add(&HandleInitProducerId);
  table.Add(&HandleAddPartitionsToTxn);
  table.Add(&HandleAddOffsetsToTxn);
  table.Add(&HandleEndTxn);
}

}  // namespace flotilla::gateway::kafka
