#include "tests/sim/broker/transactional_producer.h"

#include <utility>

namespace flotilla::sim::broker {
namespace {

constexpr Time kTransactionTimeout = 4 * kSecond;
// On a slow disk, a transaction of many writes takes longer.
constexpr Time kTransactionTimeoutAfterFaults = 60 * kSecond;

}  // namespace

void TransactionalProducer::Start() {
  if (role_ == Role::kWritesInput) ++facts_.input_writers;
  Restart();
}

bool TransactionalProducer::Finishes() {
  if (role_ == Role::kCopiesInput) return facts_.input_processed || facts_.finished;
  if (stopped_) --facts_.input_writers;
  return stopped_;
}

// --- Epochs

void TransactionalProducer::Restart() {
  if (Finishes()) return;
  if (!facts_.topics_exist) return Soon([this] { Restart(); });
  v1::InitTransactionsRequest request;
  request.set_transactional_id("producer-" + std::to_string(number()));
  request.set_timeout_ms(static_cast<int32_t>((stopped_ ? kTransactionTimeoutAfterFaults : kTransactionTimeout) / kMillisecond));
  request.set_request_id("restart-" + std::to_string(++restarts_));
  Init(request);
}

void TransactionalProducer::Init(const v1::InitTransactionsRequest& request) {
  Call<v1::InitTransactionsResponse>("TransactionService/InitTransactions", request,
                                     [this, request](const auto& outcome, const auto& response) {
                                       if (!outcome.ok())
                                         return Retry(outcome, std::bind_front(&TransactionalProducer::Init, this, request));
                                       const auto epoch = std::make_shared<Epoch>();
                                       epoch->producer = response.producer();
                                       Begin(epoch);
                                     });
}

void TransactionalProducer::Replace(const EpochPtr& epoch) {
  if (!std::exchange(epoch->zombie, true)) Soon([this] { Restart(); });
}

// --- One transaction

void TransactionalProducer::Begin(const EpochPtr& epoch) {
  v1::BeginRequest request;
  request.set_transactional_id(epoch->producer.transactional_id());
  request.set_producer_id(epoch->producer.producer_id());
  request.set_producer_epoch(epoch->producer.producer_epoch());
  request.set_previous_transaction_id(epoch->producer.transaction_id());
  Call<v1::BeginResponse>("TransactionService/Begin", request, [this, epoch](const auto& outcome, const auto& response) {
    if (Is(outcome, v1::ERROR_REASON_FENCED)) return Replace(epoch);
    if (!outcome.ok()) return Retry(outcome, std::bind_front(&TransactionalProducer::Begin, this, epoch));
    epoch->producer = response.producer();
    epoch->transaction = ledger_.Begin();
    epoch->offsets.Clear();
    world_.Tell(place_, "transaction ", epoch->transaction, " has id ", epoch->producer.transaction_id());
    if (!stopped_ && random_.OneIn(12)) Replace(epoch);
    if (!stopped_) Queue(epoch, WriteOwnKey(epoch->transaction));
    if (role_ == Role::kCopiesInput) return ReadOffset(epoch);
    for (uint64_t count = random_.Between(1, 3); count > 0; --count) {
      Queue(epoch, Write(epoch->transaction, {.partition = {kInputTopic, AnyPartition()}}));
    }
    SendWrites(epoch);
  });
}

void TransactionalProducer::ReadOffset(const EpochPtr& epoch) {
  v1::GetOffsetsRequest request;
  request.set_group(kProducerGroup);
  Call<v1::GetOffsetsResponse>("GroupService/GetOffsets", request, [this, epoch](const auto& outcome, const auto& response) {
    if (!response.pending().empty()) world_.tally().Add("offsets were pending");
    if ((!outcome.ok() && !Is(outcome, v1::ERROR_REASON_CONSUMER_GROUP_NOT_FOUND)) || !response.pending().empty()) {
      return Retry(outcome, std::bind_front(&TransactionalProducer::ReadOffset, this, epoch));
    }
    const int32_t partition = AnyPartition();
    int64_t offset = 0;
    for (const v1::GroupOffset& committed : response.offsets()) {
      if (committed.partition() == partition) offset = committed.offset();
    }
    Copy(epoch, partition, offset);
  });
}

void TransactionalProducer::Copy(const EpochPtr& epoch, int32_t partition, int64_t offset) {
  Fetch({kInputTopic, partition}, offset, [this, epoch, partition, offset](const std::optional<Fetched>& fetched) {
    if (!fetched || fetched->next_offset == offset) return SendWrites(epoch);
    // One batch for each output partition.
    std::map<int32_t, v1::ProduceRequest> writes;
    for (const auto& [at, input] : fetched->records) {
      const v1::ProduceRequest write = WriteOutput(epoch->transaction, kProducerGroup, input);
      const auto [batch, first] = writes.emplace(write.items(0).partition(), write);
      if (!first) batch->second.mutable_items(0)->mutable_batch()->MergeFrom(write.items(0).batch());
    }
    for (const auto& [output_partition, write] : writes) Queue(epoch, write);
    epoch->offsets.set_group(kProducerGroup);
    epoch->offsets.set_transaction_id(epoch->producer.transaction_id());
    v1::GroupOffset& next = *epoch->offsets.add_offsets();
    next.mutable_topic()->set_name(kInputTopic);
    next.set_partition(partition);
    next.set_offset(fetched->next_offset);
    SendWrites(epoch);
  });
}

void TransactionalProducer::Queue(const EpochPtr& epoch, v1::ProduceRequest request) {
  request.set_transaction_id(epoch->producer.transaction_id());
  v1::ProduceItem& item = *request.mutable_items(0);
  if (!item.has_partition()) item.set_partition(0);
  v1::RecordBatch& batch = *item.mutable_batch();
  int64_t& sequence = epoch->sequences[{request.topic().name(), item.partition()}];
  batch.set_producer_id(epoch->producer.producer_id());
  batch.set_producer_epoch(epoch->producer.producer_epoch());
  batch.set_base_sequence(sequence);
  sequence += batch.records().records_size();
  epoch->writes.push_back(std::move(request));
}

void TransactionalProducer::SendWrites(const EpochPtr& epoch) {
  if (epoch->writes.empty()) return SendOffsets(epoch);
  if (!stopped_ && random_.OneIn(25)) {
    // The write races with the abort marker. Its sequence is in doubt then, so the epoch ends.
    Produce(epoch->writes.front(), [](const CallOutcome&) {});
    return End(epoch, false);
  }
  Produce(epoch->writes.front(), [this, epoch](const CallOutcome& outcome) {
    if (!outcome.ok()) return OnWriteFailed(epoch, outcome, std::bind_front(&TransactionalProducer::SendWrites, this, epoch));
    epoch->writes.pop_front();
    SendWrites(epoch);
  });
}

void TransactionalProducer::SendOffsets(const EpochPtr& epoch) {
  if (epoch->offsets.offsets().empty()) return Decide(epoch);
  Call<v1::CommitOffsetsResponse>("GroupService/CommitOffsets", epoch->offsets, [this, epoch](const auto& outcome, const auto&) {
    outcome.ok() ? Decide(epoch) : OnWriteFailed(epoch, outcome, std::bind_front(&TransactionalProducer::SendOffsets, this, epoch));
  });
}

void TransactionalProducer::OnWriteFailed(const EpochPtr& epoch, const CallOutcome& outcome, std::function<void()> again) {
  if (!Is(outcome, v1::ERROR_REASON_TRANSACTION_ENDED) && !Is(outcome, v1::ERROR_REASON_FENCED)) return Retry(outcome, std::move(again));
  world_.tally().Add("write of an ended transaction rejected");
  ledger_.Aborted(epoch->transaction);
  Replace(epoch);
}

void TransactionalProducer::Decide(const EpochPtr& epoch) {
  const Time stall = !stopped_ && random_.OneIn(25) ? About(kTransactionTimeout) : 1;
  world_.events().After(stall, [this, epoch] { End(epoch, stopped_ || !random_.OneIn(4)); });
}

void TransactionalProducer::End(const EpochPtr& epoch, bool commit) {
  if (commit) ledger_.CommitRequested(epoch->transaction);
  v1::EndRequest request;
  request.set_transactional_id(epoch->producer.transactional_id());
  request.set_transaction_id(epoch->producer.transaction_id());
  request.set_commit(commit);
  Call<v1::EndResponse>("TransactionService/End", request, [this, epoch, commit](const auto& outcome, const auto&) {
    const bool too_late = commit && Is(outcome, v1::ERROR_REASON_TRANSACTION_ENDED);
    if (!outcome.ok() && !too_late) return Retry(outcome, std::bind_front(&TransactionalProducer::End, this, epoch, commit));
    world_.tally().Add(too_late ? "commit of an aborted transaction rejected" : commit ? "transaction committed" : "transaction aborted");
    commit && !too_late ? ledger_.Committed(epoch->transaction) : ledger_.Aborted(epoch->transaction);
    if (random_.OneIn(3)) Lookup(AnyOwnKey(), [](bool) {});
    if (epoch->zombie || too_late || !epoch->writes.empty()) return Replace(epoch);
    if (!Finishes()) Soon([this, epoch] { Begin(epoch); });
  });
}

}  // namespace flotilla::sim::broker
