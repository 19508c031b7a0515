#include "server/broker/transactions/transaction_driver.h"

#include <glog/logging.h>

#include <algorithm>
#include <cctype>
#include <chrono>
#include <memory>
#include <tuple>

#include "server/broker/coordinators/request_rules.h"
#include "server/broker/transactions/participants.h"
#include "server/errors/refusal.h"
#include "server/security/permission.h"

namespace flotilla::broker {
namespace {

// The transactions that get a metric of their own; see TransactionCounters::oldest.
constexpr size_t kOldestTransactionsMax = 10;
constexpr int64_t kOldTransactionAgeMillis = 10'000;
constexpr Duration kFindOldestInterval = std::chrono::seconds(1);

std::string AbortReasonLabel(v1::AbortReason reason) {
  std::string label = transactions::AbortReasonName(reason);
  for (char& letter : label) letter = static_cast<char>(std::tolower(static_cast<unsigned char>(letter)));
  return label;
}

}  // namespace

// --- Calls

void TransactionDriver::WhenReady(PendingCall call, const Result<GroupId>& group, std::function<void(Coordinator&)> then) {
  coordinators_.WhenReady(call, group, [this, call, serve = std::move(then)](Coordinator& coordinator) {
    Resume(coordinator);
    if (!call.cancelled()) serve(coordinator);
  });
}

void TransactionDriver::WhenDurable(Coordinator& coordinator, Then then) {
  coordinator.WhenWritten([this, &coordinator, generation = coordinator.generation(),
                           decided = coordinator.transactions().store().TakeDecided(), done = std::move(then)](const Status& written) {
    done(written);
    if (written.ok()) SendMarkers(coordinator, generation, decided, Decided::kNow);
  });
}

void TransactionDriver::CommitAtomically(Coordinator& coordinator, const std::function<void()>& change, Then then) {
  const auto decided = std::make_shared<std::vector<TransactionId>>();  // known only after `change`
  coordinator.WriteAtomically(
      change, [this, &coordinator, generation = coordinator.generation(), decided, done = std::move(then)](const Status& written) {
        done(written);
        if (written.ok()) SendMarkers(coordinator, generation, *decided, Decided::kNow);
      });
  *decided = coordinator.transactions().store().TakeDecided();
}

// An append that starts after this call also proves the leadership, whichever call made the change.
void TransactionDriver::WhenSafe(Coordinator& coordinator, Then then) {
  if (coordinator.transactions().store().changed()) return WhenDurable(coordinator, std::move(then));
  coordinator.WhenConfirmed(std::move(then));
}

transactions::Client TransactionDriver::ClientOf(PendingCall call) const {
  const std::string user = call.user();
  return {.user = user == security::kNobody ? std::string() : user, .address = AddressText(call.caller())};
}

// --- Markers

void TransactionDriver::SendMarkers(Coordinator& coordinator, uint64_t generation, const std::vector<TransactionId>& ids, Decided decided) {
  for (const TransactionId id : ids) {
    if (coordinator.generation() != generation) return;  // the next load sends them
    const transactions::Transaction& transaction = *coordinator.transactions().store().Find(id);
    if (decided == Decided::kNow) Count(transaction);
    markers_.Send(coordinator, transaction);
  }
}

// --- Recovery and time

TransactionDriver::Load& TransactionDriver::Resume(Coordinator& coordinator) {
  const auto [entry, first] = loads_.try_emplace(coordinator.group());
  Load& load = entry->second;
  if (!first && load.generation == coordinator.generation()) return load;
  load = {.generation = coordinator.generation(), .recoveries_checked_at = {}};
  coordinator.transactions().OnLoaded(now());
  const transactions::TransactionStore& store = coordinator.transactions().store();
  if (!store.changed()) return load;
  const std::vector<TransactionId> decided(store.awaiting_markers().begin(), store.awaiting_markers().end());
  coordinator.WhenWritten([this, &coordinator, generation = load.generation, decided](const Status& written) {
    if (written.ok()) SendMarkers(coordinator, generation, decided, Decided::kBeforeLoad);
  });
  return load;
}

void TransactionDriver::AbortIfRecovered(Coordinator& coordinator, TransactionId id) {
  const transactions::Transaction* transaction = coordinator.transactions().store().Find(id);
  if (transaction == nullptr || !transaction->open() || !HasRecoveredParticipant(member_.image(), *transaction)) return;
  coordinator.transactions().Abort(id, v1::ABORT_REASON_UNSAFE_RECOVERY, now());
}

void TransactionDriver::Maintain(Coordinator& coordinator) {
  Load& load = Resume(coordinator);
  transactions::TransactionTable& table = coordinator.transactions();
  const metadata::Image& image = member_.image();
  if (std::exchange(load.recoveries_checked_at, image.version) != image.version && !image.survivals.empty()) {
    for (const auto& [deadline_ms, id] : std::vector(table.store().open().begin(), table.store().open().end())) {
      AbortIfRecovered(coordinator, id);
    }
  }
  table.Tick(now());
  if (table.store().changed()) WhenDurable(coordinator, [](const Status&) {});
}

void TransactionDriver::Tick() {
  for (Coordinator* coordinator : coordinators_.Ready()) Maintain(*coordinator);
  if (find_oldest_at_ > member_.time.now()) return;
  find_oldest_at_ = member_.time.In(kFindOldestInterval);
  counters_.oldest = FindOldest();
}

// --- Metrics

void TransactionDriver::Count(const transactions::Transaction& decided) {
  if (decided.committed()) {
    ++counters_.committed;
    return;
  }
  const v1::AbortReason reason = decided.row.abort_reason();
  ++counters_.aborted[AbortReasonLabel(reason)];
  const bool unusual = reason == v1::ABORT_REASON_TIMEOUT || reason == v1::ABORT_REASON_UNSAFE_RECOVERY;
  LOG_IF(WARNING, unusual) << "event=transaction_aborted transaction_id=" << decided.id().value()
                           << " transactional_id=" << Quoted(decided.row.transactional_id()) << " reason=" << AbortReasonLabel(reason);
}

std::vector<TransactionCounters::Unfinished> TransactionDriver::FindOldest() const {
  const int64_t wall_ms = now().wall_ms;
  std::map<std::tuple<std::string, std::string, std::string>, int64_t> age_by_labels;
  for (Coordinator* coordinator : coordinators_.Ready()) {
    for (const transactions::Transaction* transaction : coordinator->transactions().store().Unfinished()) {
      const int64_t age_ms = transaction->AgeMillis(wall_ms);
      if (age_ms < kOldTransactionAgeMillis) continue;
      int64_t& oldest_ms = age_by_labels[{transaction->row.transactional_id(), transaction->row.group(), transaction->row.user()}];
      oldest_ms = std::max(oldest_ms, age_ms);
    }
  }
  std::vector<TransactionCounters::Unfinished> oldest;
  for (const auto& [labels, age_ms] : age_by_labels) {
    const auto& [transactional_id, group, user] = labels;
    oldest.push_back({.transactional_id = transactional_id, .group = group, .user = user, .age_ms = age_ms});
  }
  std::ranges::stable_sort(oldest, std::greater<>(), &TransactionCounters::Unfinished::age_ms);
  oldest.resize(std::min(oldest.size(), kOldestTransactionsMax));
  return oldest;
}

TransactionCounters TransactionDriver::counters() const {
  TransactionCounters counters = counters_;
  for (Coordinator* coordinator : coordinators_.Ready()) {
    const transactions::TransactionStore& store = coordinator->transactions().store();
    counters.open += store.open().size();
    counters.awaiting_markers += store.awaiting_markers().size();
    counters.transactional_ids += store.transactional_ids().size();
  }
  return counters;
}

}  // namespace flotilla::broker
