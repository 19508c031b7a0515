#include "tests/sim/broker/transaction_client.h"

namespace flotilla::sim::broker {

void TransactionClient::Retry(const CallOutcome& outcome, std::function<void()> again) {
  if (Is(outcome, v1::ERROR_REASON_COORDINATORS_MISSING)) {
    // A cluster that has lost a node for good may be too small to create them.
    if (stopped_ && world_.harmed != nullptr) facts_.finished = true;
  } else if (outcome.error && outcome.error->retry() == v1::RETRY_NEVER) {
    world_.verdict().Violated("no error stops a transactional client", "client ", number(), ": ", outcome.ToString());
  }
  if (!facts_.finished) Soon(std::move(again));
}

// --- Writes

v1::ProduceRequest TransactionClient::Write(uint64_t transaction, const TransactionLedger::Record& record) {
  const uint64_t written = ledger_.Write(transaction, record);
  world_.Tell(place_, "transaction ", transaction, " has record ", written, " for ", record.partition.first, '/', record.partition.second,
              ' ', record.key, record.tombstone ? " (tombstone)" : "");
  v1::ProduceRequest request;
  request.mutable_topic()->set_name(record.partition.first);
  v1::ProduceItem& item = *request.add_items();
  if (record.key.empty()) item.set_partition(record.partition.second);
  v1::Record& added = *item.mutable_batch()->mutable_records()->add_records();
  if (!record.tombstone) added = MakeRecord(written, random_.Below(100));
  if (!record.key.empty()) added.set_key(record.key);
  return request;
}

v1::ProduceRequest TransactionClient::WriteOutput(uint64_t transaction, const std::string& group, uint64_t input) {
  return Write(transaction, {.partition = {kOutputTopic, AnyPartition()}, .group = group, .input = input});
}

v1::ProduceRequest TransactionClient::WriteOwnKey(uint64_t transaction) {
  return Write(transaction, {.partition = {kCompactedTopic, 0}, .key = AnyOwnKey(), .tombstone = random_.OneIn(4)});
}

std::string TransactionClient::AnyOwnKey() {
  return *facts_.keys.insert("key-" + std::to_string(number()) + "-" + std::to_string(random_.Below(kKeysPerWriter))).first;
}

void TransactionClient::Produce(const v1::ProduceRequest& request, std::function<void(const CallOutcome&)> then) {
  const uint64_t stream = world_.connections().OpenProduce(place_, AnyMachine(), *this);
  in_flight_[stream] = std::move(then);
  world_.connections().Produce(stream, 1, request, kCallTimeout);
  world_.events().After(kCallTimeout + kSecond, [this, stream] { OnBroken(stream); });
}

void TransactionClient::OnAnswer(uint64_t stream, v1::ProduceStreamResponse answer) {
  CallOutcome outcome;
  if (answer.has_error()) {
    outcome.error = answer.error();
  } else if (answer.response().results(0).has_error()) {
    outcome.error = answer.response().results(0).error();
  }
  EndProduce(stream, outcome);
}

void TransactionClient::EndProduce(uint64_t stream, const CallOutcome& outcome) {
  const auto call = in_flight_.extract(stream);
  if (call.empty()) return;
  world_.connections().Close(stream);
  world_.Tell(place_, "Produce: ", outcome.ToString());
  call.mapped()(outcome);
}

// --- Reads

void TransactionClient::Fetch(const TransactionLedger::TopicPartition& partition, int64_t offset,
                              std::function<void(const std::optional<Fetched>&)> then) {
  v1::FetchRequest request;
  v1::FetchPartition& asked = *request.add_partitions();
  asked.mutable_topic()->set_name(partition.first);
  asked.set_partition(partition.second);
  asked.mutable_start()->set_offset(offset);
  request.set_max_wait_ms(static_cast<int32_t>(random_.Below(stopped_ ? 50 : 500)));
  if (!stopped_) request.set_max_bytes(static_cast<int32_t>(1 + random_.Below(3000)));
  const auto on_response = [this, partition, offset, done = std::move(then)](const FetchOutcome& outcome) {
    if (outcome.answer.partitions.empty() || !outcome.answer.partitions[0].status.ok()) return done(std::nullopt);
    const flotilla::broker::FetchedPartition& response = outcome.answer.partitions[0];
    Fetched fetched;
    fetched.next_offset = static_cast<int64_t>(response.next_offset.value());
    fetched.high_watermark = static_cast<int64_t>(response.high_watermark.value());
    for (const partition::FetchedBatch& batch : response.batches) {
      const v1::RecordSet set = RecordsIn(batch.header, batch.records.view()).value_or(v1::RecordSet());
      for (int i = 0; i < set.records_size(); ++i) {
        const int64_t at = static_cast<int64_t>(batch.base_offset.value()) + i;
        if (at < offset) continue;
        if (set.records(i).has_value()) fetched.records[at] = NumberIn(set.records(i));
        fetched.values[set.records(i).key()] = NumberIn(set.records(i));
      }
    }
    world_.Tell(place_, "fetched ", fetched.records.size(), " records of ", partition.first, '/', partition.second, " from ", offset,
                " to ", fetched.next_offset);
    if (response.last_stable_offset) world_.tally().Add("fetch held back by a transaction");
    if (partition.first == kCompactedTopic) {
      for (const auto& [at, record] : fetched.records) ledger_.Saw(partition, at, record);
    } else {
      ledger_.Fetched(partition, offset, fetched.next_offset, fetched.records);
    }
    done(fetched);
  };
  world_.connections().Fetch(place_, AnyMachine(), request, kCallTimeout, on_response);
}

void TransactionClient::Lookup(const std::string& key, std::function<void(bool)> then) {
  v1::LookupRequest request;
  request.mutable_topic()->set_name(kCompactedTopic);
  request.add_keys(key);
  Call<v1::LookupResponse>(
      "ConsumeService/Lookup", request,
      [this, key, floor = ledger_.LatestCommitted(key), done = std::move(then)](const auto& outcome, const auto& response) {
        if (!outcome.ok() || response.results(0).has_error()) return done(false);
        world_.tally().Add("transactional key looked up");
        ledger_.LookedUp(key, floor, NumberIn(response.results(0).record().record()));
        done(true);
      });
}

}  // namespace flotilla::sim::broker
