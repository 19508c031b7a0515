#include "server/broker/data/open_transaction_reporter.h"

#include <utility>

#include "server/broker/limits.h"

namespace flotilla::broker {

std::vector<OpenTransactionReporter::Open> OpenTransactionReporter::Due(const std::vector<Open>& open) {
  const raft::Tick next = time_.In(limits::kOpenTransactionReportInterval);
  const std::map<Open, raft::Tick> before = std::exchange(report_at_, {});
  for (const Open& transaction : open) {
    const auto known = before.find(transaction);
    report_at_.emplace(transaction, known == before.end() ? next : known->second);
  }
  std::vector<Open> due;
  for (auto& [transaction, report_at] : report_at_) {
    if (report_at > time_.now()) continue;
    report_at = next;
    due.push_back(transaction);
  }
  return due;
}

}  // namespace flotilla::broker
