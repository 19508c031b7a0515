// Decides when a partition leader reports a transaction that stays open. The report lets the coordinator abort a transaction that it does
// not know, such as a Commit whose coordinator failed. Executor only.
#pragma once

#include <compare>
#include <map>
#include <vector>

#include "server/broker/tick_clock.h"
#include "server/transaction_types.h"
#include "storage/base/ids.h"

namespace flotilla::broker {

class OpenTransactionReporter {
 public:
  struct Open {
    GroupId group;
    TransactionId id;
    auto operator<=>(const Open&) const = default;
  };

  // `time` outlives this.
  explicit OpenTransactionReporter(const TickClock& time) : time_(time) {}

  // Call periodically with all transactions that are open now. Returns, sorted, those that were first seen or last returned at least
  // limits::kOpenTransactionReportInterval ago.
  std::vector<Open> Due(const std::vector<Open>& open);

 private:
  const TickClock& time_;
  std::map<Open, raft::Tick> report_at_;
};

}  // namespace flotilla::broker
