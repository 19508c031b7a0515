#include "tests/sim/broker/queue_ledger.h"

#include <algorithm>
#include <iterator>

namespace flotilla::sim::broker {

uint64_t QueueLedger::Write(const Input& input) {
  const uint64_t number = records_.size() + 1;
  records_.emplace(number, Record{.input = input});
  return number;
}

QueueLedger::Record* QueueLedger::Find(uint64_t record) {
  const auto found = records_.find(record);
  if (found != records_.end()) return &found->second;
  verdict_.Violated("a job is a committed record", "nobody has written record ", record);
  return nullptr;
}

// --- Workers

bool QueueLedger::Delivered(const DeliveryId& id, const Delivery& delivery) {
  Record* record = Find(id.record);
  if (record == nullptr) return false;
  record->claimed.insert(delivery.position);
  Round& round = record->rounds.try_emplace(id.round, Round{.redriven = delivery.redriven}).first->second;
  if (!round.leases.emplace(id.delivery, Lease{.delivery = delivery}).second) {
    verdict_.Violated("a job has one holder", "two workers have delivery ", id.delivery, " of record ", id.record);
  }
  if (!delivery.redriven && (record->input.bad_header || delivery.wall_ms < record->input.not_before_ms)) {
    verdict_.Violated("no job is early", "record ", id.record, " is delivered against its header");
  }
  if (delivery.attempt < 1 || delivery.attempt > std::min(id.delivery, kDeliveriesMax)) {
    verdict_.Violated("attempts are counted", "delivery ", id.delivery, " of record ", id.record, " is attempt ", delivery.attempt);
  }
  CheckRounds(id.record);
  return true;
}

void QueueLedger::GivesBack(const DeliveryId& id, Time now) {
  Time& held_until = LeaseOf(id).delivery.held_until;
  held_until = std::min(held_until, now);
}

void QueueLedger::SendsDone(const DeliveryId& id, Time now) {
  GivesBack(id, now);
  Time& sent = records_.at(id.record).rounds.at(id.round).done_sent;
  sent = std::min(sent, now);
}

void QueueLedger::SendsReject(const DeliveryId& id, Time now) {
  GivesBack(id, now);
  records_.at(id.record).reject_sent = true;
}

void QueueLedger::Done(const DeliveryId& id) {
  LeaseOf(id).done = true;
  CheckRounds(id.record);
}

void QueueLedger::Retried(const DeliveryId& id, int64_t not_before_ms) {
  LeaseOf(id).retry_not_before_ms = not_before_ms;
  CheckRounds(id.record);
}

void QueueLedger::Extended(const DeliveryId& id, Time held_until) {
  Delivery& delivery = LeaseOf(id).delivery;
  delivery.held_until = std::max(delivery.held_until, held_until);
  CheckRounds(id.record);
}

void QueueLedger::ExtensionRefused(const DeliveryId& id, Time now) {
  if (now < LeaseOf(id).delivery.held_until) verdict_.Violated("a lease lasts", "that of record ", id.record, " has ended early");
}

void QueueLedger::CheckRounds(uint64_t number) {
  const std::map<uint64_t, Round>& rounds = records_.at(number).rounds;
  for (auto round = rounds.begin(); round != rounds.end(); ++round) {
    CheckLeases(number, round->second);
    const auto later = std::next(round);
    if (later == rounds.end()) break;
    if (!later->second.redriven) verdict_.Violated("a record is one job", "record ", number, " is read twice");
    if (std::ranges::any_of(round->second.leases, [](const auto& lease) { return lease.second.done; })) {
      verdict_.Violated("a job is done or dead", "record ", number, " is done, and is redriven");
    }
  }
}

void QueueLedger::CheckLeases(uint64_t number, const Round& round) {
  for (auto first = round.leases.begin(); first != round.leases.end(); ++first) {
    const auto& [delivery, earlier] = *first;
    for (auto second = std::next(first); second != round.leases.end(); ++second) {
      const Delivery& later = second->second.delivery;
      if (earlier.done) verdict_.Violated("a done job never comes again", "record ", number, " after delivery ", delivery);
      if (later.received < earlier.delivery.held_until) {
        verdict_.Violated("a job has one holder", "record ", number, " is redelivered during the lease of delivery ", delivery);
      }
      if (later.wall_ms < earlier.retry_not_before_ms) {
        verdict_.Violated("no job is early", "record ", number, " is retried before the delay of delivery ", delivery);
      }
      if (later.attempt < earlier.delivery.attempt) verdict_.Violated("attempts are counted", "those of record ", number, " decrease");
    }
  }
}

// --- Readers

void QueueLedger::SawInput(Position position, uint64_t record) {
  if (Record* found = Find(record)) found->committed.insert(position);
}

void QueueLedger::SawLetter(int64_t offset, const Letter& letter) {
  Record* record = Find(letter.record);
  if (record == nullptr) return;
  record->claimed.insert(letter.origin);
  record->letters.insert(offset);
  if (letter.attempts != kDeliveriesMax && !record->reject_sent && !record->input.bad_header) {
    verdict_.Violated("attempts are counted", "record ", letter.record, " is dead after ", letter.attempts);
  }
}

void QueueLedger::SawOutput(int64_t offset, uint64_t record) {
  Record* found = Find(record);
  if (found == nullptr) return;
  found->outputs.insert(offset);
  if (found->outputs.size() > 1) verdict_.Violated("a job has one output", "record ", record, " has a second one at ", offset);
}

// --- The end

std::string QueueLedger::Missing(const Totals& totals) const {
  Totals seen;
  for (const auto& [number, record] : records_) {
    const std::string name = "record " + std::to_string(number);
    if (record.committed.empty()) {
      if (record.acknowledged || !record.claimed.empty()) return name + " is acknowledged or delivered, and not committed";
      continue;
    }
    if (record.rounds.empty() || record.rounds.rbegin()->second.done_sent == kNever) return name + " is neither done nor dead";
    if (record.input.has_output && record.outputs.empty()) return name + " has no output";
    const auto redriven = std::ranges::count_if(record.rounds, [](const auto& round) { return round.second.redriven; });
    if (std::ssize(record.letters) < redriven) return name + " is redriven more often than it has dead letters";
    ++seen.done;
    seen.dead += std::ssize(record.letters);
  }
  if (seen.done == totals.done && seen.dead == totals.dead) return "";
  return "the queue counts " + std::to_string(totals.done) + " done and " + std::to_string(totals.dead) + " dead, and the topics have " +
         std::to_string(seen.done) + " jobs and " + std::to_string(seen.dead) + " dead letters";
}

void QueueLedger::CheckEnd() {
  std::map<std::string, std::set<uint64_t>> by_key;
  for (const auto& [number, record] : records_) {
    if (record.committed.empty()) continue;
    if (record.claimed != record.committed) verdict_.Violated("a job is a committed record", "record ", number, " has another offset");
    if (!record.letters.empty() && !record.rounds.rbegin()->second.redriven) {
      verdict_.Violated("a job is done or dead", "record ", number, " has a dead letter that was never redriven");
    }
    if (order_by_key_ && !record.input.key.empty()) by_key[record.input.key].insert(number);
  }
  for (const auto& [key, numbers] : by_key) {
    for (const uint64_t first : numbers) {
      for (const uint64_t second : numbers) CheckKeyOrder(first, second);
    }
  }
}

// The rounds of `first` that precede rounds of `second` must have ended when those are delivered. A redriven job takes its place when the
// queue reads its letter.
void QueueLedger::CheckKeyOrder(uint64_t first, uint64_t second) {
  const Record& before = records_.at(first);
  const Record& after = records_.at(second);
  for (const auto& [before_id, earlier] : before.rounds) {
    Time ends_after = before_id == before.rounds.rbegin()->first ? earlier.done_sent : 0;
    for (const auto& [delivery, lease] : earlier.leases)
      ends_after = std::max({ends_after, lease.delivery.asked, lease.delivery.held_until});
    for (const auto& [after_id, later] : after.rounds) {
      const bool precedes = earlier.redriven || later.redriven ? before_id < after_id : before.committed < after.committed;
      const auto overtakes = [&](const auto& lease) { return lease.second.delivery.received < ends_after; };
      if (precedes && std::ranges::any_of(later.leases, overtakes)) {
        verdict_.Violated("the jobs of a key are in order", "record ", second, " is delivered before record ", first, " has ended");
      }
    }
  }
}

}  // namespace flotilla::sim::broker
