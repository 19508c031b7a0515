#include "tests/sim/broker/transaction_ledger.h"

#include <algorithm>

namespace flotilla::sim::broker {
namespace {

constexpr char kOutcomeRule[] = "a transaction has one outcome";
constexpr char kReadCommittedRule[] = "only committed records are read";
constexpr char kReadersAgreeRule[] = "committed readers agree";

}  // namespace

// --- Writers

uint64_t TransactionLedger::Begin() {
  states_.push_back(State::kOpen);
  return states_.size();
}

uint64_t TransactionLedger::Write(uint64_t transaction, Record record) {
  if (!record.key.empty()) records_by_key_[record.key].push_back(records_.size() + 1);
  records_.push_back({.record = std::move(record), .transaction = transaction});
  return records_.size();
}

void TransactionLedger::CommitRequested(uint64_t transaction) {
  if (states_[transaction - 1] == State::kOpen) states_[transaction - 1] = State::kCommitRequested;
}

void TransactionLedger::Committed(uint64_t transaction) {
  if (std::exchange(states_[transaction - 1], State::kCommitted) != State::kAborted) return;
  verdict_.Violated(kOutcomeRule, "transaction ", transaction, " was aborted, and is committed");
}

void TransactionLedger::Aborted(uint64_t transaction) {
  if (std::exchange(states_[transaction - 1], State::kAborted) != State::kCommitted) return;
  verdict_.Violated(kOutcomeRule, "transaction ", transaction, " was committed or read, and is aborted");
}

// --- Readers

bool TransactionLedger::MarkVisible(uint64_t record) {
  if (record == 0 || record > records_.size()) {
    verdict_.Violated(kReadCommittedRule, "nobody wrote record ", record);
    return false;
  }
  const uint64_t transaction = records_[record - 1].transaction;
  const State state = StateOf(record);
  if (state == State::kOpen || state == State::kAborted) {
    verdict_.Violated(kReadCommittedRule, "record ", record, " is of transaction ", transaction, ", which is ",
                      state == State::kOpen ? "open" : "aborted");
    return false;
  }
  Committed(transaction);
  return true;
}

void TransactionLedger::Saw(const TopicPartition& partition, int64_t offset, uint64_t record) {
  if (!MarkVisible(record)) return;
  Written& written = records_[record - 1];
  if (written.record.partition != partition || written.offset.value_or(offset) != offset) {
    return verdict_.Violated("a transaction is visible once", "record ", record, " is at ", partition.first, '/', partition.second,
                             " offset ", offset, ", and also at offset ", written.offset.value_or(-1));
  }
  written.offset = offset;
  Log& log = logs_[partition];
  const auto [known, added] = log.visible.emplace(offset, record);
  if (known->second != record || (added && offset < log.fetched_to)) {
    return verdict_.Violated(kReadersAgreeRule, "an earlier reader did not find record ", record, " at ", partition.first, '/',
                             partition.second, " offset ", offset);
  }
  if (written.record.input == 0) return;
  const uint64_t output = outputs_.try_emplace({written.record.group, written.record.input}, record).first->second;
  if (output == record) return;
  verdict_.Violated("each input is processed once", "group ", written.record.group, " made records ", output, " and ", record,
                    " from record ", written.record.input);
}

void TransactionLedger::Fetched(const TopicPartition& partition, int64_t first, int64_t end, const RecordsByOffset& records) {
  for (const auto& [offset, record] : records) Saw(partition, offset, record);
  Log& log = logs_[partition];
  for (auto known = log.visible.lower_bound(first); known != log.visible.end() && known->first < end; ++known) {
    if (records.contains(known->first)) continue;
    verdict_.Violated(kReadersAgreeRule, "a fetch skipped record ", known->second, " at ", partition.first, '/', partition.second,
                      " offset ", known->first);
  }
  if (first <= log.fetched_to) log.fetched_to = std::max(log.fetched_to, end);
}

uint64_t TransactionLedger::LatestCommitted(const std::string& key) const {
  const auto written = records_by_key_.find(key);
  if (written == records_by_key_.end()) return 0;
  uint64_t latest = 0;
  for (const uint64_t record : written->second) {
    if (StateOf(record) == State::kCommitted) latest = record;
  }
  return latest;
}

void TransactionLedger::LookedUp(const std::string& key, uint64_t floor, uint64_t record) {
  if (record != 0 && !MarkVisible(record)) return;
  const auto may_have_deleted = [this, floor](uint64_t other) {
    const State state = StateOf(other);
    return other >= floor && records_[other - 1].record.tombstone && (state == State::kCommitted || state == State::kCommitRequested);
  };
  if (record >= floor || (record == 0 && std::ranges::any_of(records_by_key_[key], may_have_deleted))) return;
  verdict_.Violated("a key has its latest committed value", key, " has record ", record, " after record ", floor, " was committed");
}

// --- The end of a run

std::string TransactionLedger::MissingRecord() const {
  for (uint64_t record = 1; record <= records_.size(); ++record) {
    const Written& written = records_[record - 1];
    // Compaction may have removed a record with a key.
    if (written.offset || !written.record.key.empty() || StateOf(record) != State::kCommitted) continue;
    return "record " + std::to_string(record) + " of committed transaction " + std::to_string(written.transaction) + " is not visible";
  }
  return "";
}

std::string TransactionLedger::MissingOutput(const std::string& group, const TopicPartition& input, int64_t committed_offset) const {
  const auto log = logs_.find(input);
  if (log == logs_.end()) return "";
  for (const auto& [offset, record] : log->second.visible) {
    const bool has_output = outputs_.contains({group, record});
    if (has_output && offset < committed_offset) continue;
    return "group " + group + " has committed offset " + std::to_string(committed_offset) + " in partition " +
           std::to_string(input.second) + ", and " + (has_output ? "an" : "no") + " output for offset " + std::to_string(offset);
  }
  return "";
}

}  // namespace flotilla::sim::broker
