// What the requests of a transactional producer share: finding their transaction, and fencing. Event loop thread only.
// All reference parameters outlive the task.
#pragma once

#include <cstdint>
#include <string>
#include <string_view>
#include <vector>

#include "client/gateway/kafka/context.h"
#include "client/gateway/kafka/errors.h"

namespace flotilla::v1 {
class TransactionalProducer;
}

namespace flotilla::gateway::kafka {

// Whether the nodes accept the id. A valid id may be put in a protobuf string.
bool IsValidTransactionalId(std::string_view id);

ProducerState ToProducerState(const v1::TransactionalProducer& producer);

struct TransactionalRequest {
  std::string transactional_id;  // as the client sent it
  int64_t producer_id = -1;
  int32_t producer_epoch = -1;
  TransactionStep step = TransactionStep::kWrite;
  std::vector<Fingerprint> items;
};

// Reads the request's transactional id from its coordinator, with the client's grants. Fails if the producer is fenced, if the request may
// be delayed (delayed_request_filter.h), or if a write has no open transaction. ToKafkaError maps the errors.
Task<client::Result<ProducerState>> AdmitTransactionalRequest(Context& context, const TransactionalRequest& request);

// Sets `transactions=true` on a topic, with the client's grants, because every Kafka topic accepts transactions. OK: the write can be
// retried. Otherwise the message says why not. `name` is a legal topic name.
Task<client::Error> EnableTransactions(Context& context, const std::string& name);

}  // namespace flotilla::gateway::kafka
