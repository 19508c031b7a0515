#include "client/gateway/kafka/transactions/transaction_calls.h"

#include "client/cpp/client.h"
#include "client/gateway/kafka/limits.h"
#include "flotilla/v1/admin.pb.h"
#include "flotilla/v1/transaction.pb.h"
#include "storage/base/utf8.h"

namespace flotilla::gateway::kafka {
namespace {

client::Error Rejected(std::string_view reason, const TransactionalRequest& request, const std::string& problem) {
  return {client::ErrorCode::kFailedPrecondition, reason, client::Retry::kNever,
          "transactional id " + Escaped(request.transactional_id) + " " + problem};
}

client::Error CheckProducer(const TransactionalRequest& request, const v1::TransactionalProducer& current) {
  if (request.step == TransactionStep::kInit) return {};
  if (current.producer_id() == 0 || current.producer_id() != request.producer_id) {
    return Rejected(gateway_reasons::kUnmappedProducer, request, "has expired, or has another producer id; initialize the producer again");
  }
  if (current.awaits_init()) return Rejected(client::reasons::kFenced, request, "had a transaction aborted by a timeout or an operator");
  if (current.producer_epoch() != request.producer_epoch) return Rejected(client::reasons::kFenced, request, "has a newer producer");
  const bool writes = request.step == TransactionStep::kWrite || request.step == TransactionStep::kFirstWrite;
  if ((writes && current.state() != v1::TRANSACTION_STATE_ONGOING) ||
      (request.step == TransactionStep::kEnd && current.transaction_id() == 0)) {
    return Rejected(gateway_reasons::kNoOpenTransaction, request, "has no open transaction");
  }
  return {};
}

// librdkafka neither sends nor purges a refused batch once it aborts, and waits for the transaction timeout. KafkaJS fails the request.
bool RetriesRefusal(Context& context) {
  const ConnectionState& connection = context.connection();
  if (connection.is_kafkajs()) return false;
  const std::string& software = connection.client_software;
  const bool is_librdkafka = software.contains("rdkafka") || software.contains("confluent-kafka");
  return !is_librdkafka || context.header().api_key != wire::ApiKey::kProduce;
}

// The close of a connection follows its delayed requests.
Task<bool> StaysConnected(Context& context) {
  ConnectionState& connection = context.connection();
  const bool open = co_await Sleep(context.loop(), kDelayedRequestHold, connection.closing);
  if (!open) co_return false;
  co_return connection.awaits_request;
}

}  // namespace

bool IsValidTransactionalId(std::string_view id) { return !id.empty() && id.size() <= kTransactionalIdBytesMax && IsUtf8(id); }

ProducerState ToProducerState(const v1::TransactionalProducer& producer) {
  return {.producer_id = producer.producer_id(),
          .epoch = producer.producer_epoch(),
          .transaction_id = producer.transaction_id(),
          .open = producer.state() == v1::TRANSACTION_STATE_ONGOING,
          .transaction_count = producer.transaction_count(),
          .abort_count = producer.abort_count()};
}

Task<client::Result<ProducerState>> AdmitTransactionalRequest(Context& context, const TransactionalRequest& request) {
  v1::GetTransactionResponse found;
  if (IsValidTransactionalId(request.transactional_id)) {
    v1::GetTransactionRequest call;
    call.set_transactional_id(request.transactional_id);
    const client::Error error = co_await context.Call(call, found);
    if (!error.ok() && error.reason() != "TRANSACTION_NOT_FOUND") co_return error;
  }
  const client::Error rejection = CheckProducer(request, found.producer());
  if (!rejection.ok()) co_return rejection;
  const ProducerState current = ToProducerState(found.producer());
  DelayedRequestFilter& filter = context.connection().delayed_requests;
  if (filter.Admit(request.transactional_id, request.step, request.items, current)) co_return current;
  bool is_awaited = false;
  if (!RetriesRefusal(context)) is_awaited = co_await StaysConnected(context);
  if (is_awaited) {
    filter.Advance(request.transactional_id, current);
    co_return current;
  }
  co_return Rejected(gateway_reasons::kPossiblyDelayed, request, "may have had another transaction since this request was sent; retry it");
}

Task<client::Error> EnableTransactions(Context& context, const std::string& name) {
  std::vector<v1::TopicRef> topics(1);
  topics.front().set_name(name);
  const client::Result<std::vector<TopicPointer>> found = co_await context.metadata().Describe(context.caller(), topics);
  if (!found.ok() || found->empty()) co_return found.error();
  const v1::TopicMetadata& topic = *found->front();
  if (HasSetting(topic, "transactions", "true")) co_return client::Error();
  if (topic.topic().config().contains("cleanup") && !HasSetting(topic, "cleanup", "delete")) {
    co_return client::Error(client::ErrorCode::kFailedPrecondition, "TRANSACTIONS_DISABLED", client::Retry::kNever,
                            "a compacted topic would refuse conditional writes by key for good");
  }
  v1::UpdateConfigRequest call;
  *call.mutable_resource()->mutable_topic() = topic.topic().topic();
  (*call.mutable_set_values())["transactions"] = "true";
  call.set_expected_version(topic.topic().config_version());
  v1::UpdateConfigResponse result;
  const client::Error error = co_await context.Call(call, result);
  if (error.ok()) context.metadata().Invalidate(name, result.metadata_version());
  co_return error.reason() == "VERSION_MISMATCH" ? client::Error() : error;
}

}  // namespace flotilla::gateway::kafka
