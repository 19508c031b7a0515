// Transaction administration: ListTransactions, DescribeTransactions and DescribeProducers.
#include <algorithm>
#include <cstdint>
#include <iterator>
#include <map>
#include <set>
#include <string>
#include <string_view>
#include <utility>
#include <vector>

#include "client/gateway/cluster/limits.h"
#include "client/gateway/kafka/admin/topic_creation.h"
#include "client/gateway/kafka/handlers.h"
#include "client/gateway/kafka/limits.h"
#include "client/gateway/kafka/transactions/transaction_calls.h"
#include "client/gateway/kafka/wire/transaction_messages.h"
#include "flotilla/v1/transaction.pb.h"

namespace flotilla::gateway::kafka {
namespace {

struct TransactionStateName {
  v1::TransactionState state;
  std::string_view name;
};

constexpr TransactionStateName kTransactionStateNames[] = {
    {v1::TRANSACTION_STATE_EMPTY, "Empty"},
    {v1::TRANSACTION_STATE_ONGOING, "Ongoing"},
    {v1::TRANSACTION_STATE_PREPARE_COMMIT, "PrepareCommit"},
    {v1::TRANSACTION_STATE_PREPARE_ABORT, "PrepareAbort"},
    {v1::TRANSACTION_STATE_COMPLETE_COMMIT, "CompleteCommit"},
    {v1::TRANSACTION_STATE_COMPLETE_ABORT, "CompleteAbort"},
};

std::string ToKafkaTransactionState(v1::TransactionState state) {
  for (const TransactionStateName& row : kTransactionStateNames) {
    if (row.state == state) return std::string(row.name);
  }
  return "Unknown";
}

// ---- ListTransactions

// Kafka has two more states, which no transaction has here.
bool IsKafkaTransactionState(std::string_view name) {
  const auto has_name = [name](const TransactionStateName& row) { return row.name == name; };
  return name == "Dead" || name == "PrepareEpochFence" ||
         std::any_of(std::begin(kTransactionStateNames), std::end(kTransactionStateNames), has_name);
}

// The call has no states if the request's filter matches none.
v1::ListTransactionsRequest ToListTransactionsCall(const wire::ListTransactionsRequest& request) {
  const std::vector<std::string>& states = request.state_filters;
  v1::ListTransactionsRequest call;
  for (const TransactionStateName& row : kTransactionStateNames) {
    if (states.empty() || std::find(states.begin(), states.end(), row.name) != states.end()) call.add_states(row.state);
  }
  if (request.producer_id_filters.size() <= kListedProducerIdsMax) {
    call.mutable_producer_ids()->Add(request.producer_id_filters.begin(), request.producer_id_filters.end());
  }
  call.set_min_age_ms(std::max<int64_t>(request.duration_filter, 0));
  call.set_page_size(static_cast<int32_t>(kCallItemsMax));
  return call;
}

// Kafka lists a transactional id once. The nodes also list an earlier transaction that waits for its markers.
void AddListedTransaction(Context& context, const v1::TransactionDescription& transaction, wire::ListTransactionsResponse& response) {
  std::vector<wire::ListTransactionsResponseState>& listed = response.transaction_states;
  if (listed.empty() || listed.back().transactional_id != transaction.transactional_id()) {
    listed.emplace_back();
    context.AddResponseBytes(sizeof(wire::ListTransactionsResponseState) + transaction.transactional_id().size());
  } else if (transaction.state() != v1::TRANSACTION_STATE_ONGOING) {
    return;
  }
  listed.back() = {.transactional_id = transaction.transactional_id(),
                   .producer_id = transaction.producer_id(),
                   .transaction_state = ToKafkaTransactionState(transaction.state())};
}

Task<wire::ListTransactionsResponse> HandleListTransactions(Context& context, const wire::ListTransactionsRequest& request) {
  wire::ListTransactionsResponse response;
  for (const std::string& name : request.state_filters) {
    if (!IsKafkaTransactionState(name)) response.unknown_state_filters.push_back(name);
  }
  const std::set<int64_t> producer_ids(request.producer_id_filters.begin(), request.producer_id_filters.end());
  v1::ListTransactionsRequest call = ToListTransactionsCall(request);
  if (call.states().empty()) co_return std::move(response);
  do {
    v1::ListTransactionsResponse page;
    const client::Error error = co_await context.Call(call, page);
    response.error_code =
        error.ok() ? context.AdmitResponseItem(wire::ErrorCode::kCoordinatorLoadInProgress) : ToKafkaError(error, ErrorScope::kGroup);
    if (response.error_code != wire::ErrorCode::kNone) {
      response.transaction_states.clear();
      break;
    }
    for (const v1::TransactionDescription& transaction : page.transactions()) {
      // The transaction of a Commit call has no producer.
      if (transaction.producer_id() == 0 || (!producer_ids.empty() && !producer_ids.contains(transaction.producer_id()))) continue;
      // A gateway lists the ids for which FindCoordinator names it, because clients ask every broker.
      if (context.gateways().Pick(transaction.transactional_id(), 0).broker_id != context.gateways().self().broker_id) continue;
      AddListedTransaction(context, transaction, response);
    }
    call.set_page_token(page.next_page_token());
  } while (!call.page_token().empty());
  co_return std::move(response);
}

// ---- DescribeTransactions

// The arguments outlive the task.
Task<wire::DescribeTransactionsResponseState> DescribeTransactionalId(Context& context, const std::string& id) {
  wire::DescribeTransactionsResponseState result;
  result.transactional_id = id;
  result.error_code = IsValidTransactionalId(id) ? context.AdmitResponseItem(wire::ErrorCode::kCoordinatorLoadInProgress)
                                                 : wire::ErrorCode::kTransactionalIdNotFound;
  if (result.error_code != wire::ErrorCode::kNone) co_return std::move(result);
  v1::GetTransactionRequest call;
  call.set_transactional_id(id);
  call.set_with_participants(true);
  v1::GetTransactionResponse found;
  const client::Error error = co_await context.Call(call, found);
  const v1::TransactionalProducer& producer = found.producer();
  const bool missing = error.ok() ? producer.producer_id() == 0 : error.reason() == "TRANSACTION_NOT_FOUND";
  result.error_code = missing ? wire::ErrorCode::kTransactionalIdNotFound : ToKafkaError(error, ErrorScope::kTransaction);
  if (result.error_code != wire::ErrorCode::kNone) co_return std::move(result);

  const v1::TransactionDescription& transaction = found.transaction();
  context.AddResponseBytes(found.ByteSizeLong());
  result.transaction_state = ToKafkaTransactionState(transaction.state());
  result.transaction_timeout_ms = producer.timeout_ms();
  if (transaction.start_time_ms() != 0) result.transaction_start_time_ms = transaction.start_time_ms();
  result.producer_id = producer.producer_id();
  result.producer_epoch = static_cast<int16_t>(producer.producer_epoch());
  for (const v1::TopicPartitions& topic : transaction.topics()) {
    wire::TransactionTopic& added = result.topics.emplace_back();
    added.name = topic.topic().name();
    added.partitions.assign(topic.partitions().begin(), topic.partitions().end());
  }
  co_return std::move(result);
}

Task<wire::DescribeTransactionsResponse> HandleDescribeTransactions(Context& context, const wire::DescribeTransactionsRequest& request) {
  const auto describe = [&](size_t i) { return DescribeTransactionalId(context, request.transactional_ids[i]); };
  const auto all =
      MapConcurrently<wire::DescribeTransactionsResponseState>(request.transactional_ids.size(), kConcurrentCallsMax, describe);
  std::vector<wire::DescribeTransactionsResponseState> states = co_await all;
  wire::DescribeTransactionsResponse response;
  response.transaction_states = std::move(states);
  co_return std::move(response);
}

// ---- DescribeProducers

std::vector<wire::DescribeProducersResponseProducer> ToActiveProducers(const v1::DescribeProducersResponse& described) {
  std::map<int64_t, int64_t> first_offsets;  // by producer id
  for (const v1::OpenTransaction& open : described.open_transactions()) first_offsets.emplace(open.producer_id(), open.first_offset());
  std::vector<wire::DescribeProducersResponseProducer> producers;
  for (const v1::ActiveProducer& producer : described.producers()) {
    const auto open = first_offsets.find(producer.producer_id());
    producers.push_back({.producer_id = producer.producer_id(),
                         .producer_epoch = producer.producer_epoch(),
                         .last_sequence = static_cast<int32_t>(producer.last_sequence() & INT32_MAX),  // Kafka's sequences wrap
                         .last_timestamp = producer.last_timestamp_ms(),
                         .current_txn_start_offset = open == first_offsets.end() ? -1 : open->second});
  }
  return producers;
}

// The arguments outlive the task.
Task<void> DescribePartitionProducers(Context& context, const std::string& topic, wire::DescribeProducersResponsePartition& result) {
  const bool valid = IsLegalTopicName(topic) && result.partition_index >= 0;
  result.error_code = valid ? context.AdmitResponseItem(wire::ErrorCode::kNotLeaderOrFollower) : wire::ErrorCode::kUnknownTopicOrPartition;
  if (result.error_code != wire::ErrorCode::kNone) co_return;
  v1::DescribeProducersRequest call;
  call.mutable_partition()->mutable_topic()->set_name(topic);
  call.mutable_partition()->set_partition(result.partition_index);
  v1::DescribeProducersResponse described;
  const client::Error error = co_await context.Call(call, described);
  result.error_code = ToKafkaError(error, ErrorScope::kFetch);
  if (error.ok()) result.active_producers = ToActiveProducers(described);
  context.AddResponseBytes(result.active_producers.size() * sizeof(wire::DescribeProducersResponseProducer));
}

Task<wire::DescribeProducersResponse> HandleDescribeProducers(Context& context, const wire::DescribeProducersRequest& request) {
  wire::DescribeProducersResponse response;
  for (const wire::TransactionTopic& topic : request.topics) {
    wire::DescribeProducersResponseTopic& results = response.topics.emplace_back();
    results.name = topic.name;
    for (const int32_t partition : topic.partitions) results.partitions.emplace_back().partition_index = partition;
    const auto describe = [&](size_t i) { return DescribePartitionProducers(context, results.name, results.partitions[i]); };
    const Task<void> all = ForEachConcurrently(results.partitions.size(), kConcurrentCallsMax, describe);
    co_await all;
  }
  co_return std::move(response);
}

}  // namespace

void RegisterTransactionAdminHandlers(DispatchTable& table) {
  table.Add(&HandleListTransactions);
  table.Add(&HandleDescribeTransactions);
  table.Add(&HandleDescribeProducers);
}

}  // namespace flotilla::gateway::kafka
