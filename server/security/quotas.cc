#include "server/security/quotas.h"

#include <algorithm>
#include <chrono>
#include <utility>

#include "server/errors/refusal.h"
#include "server/security/limits.h"
#include "server/security/permission.h"

namespace flotilla::security {
namespace {

using Seconds = std::chrono::duration<double>;

constexpr std::array<std::string_view, kLimits> kLimitNames = {"in_bytes_per_second", "out_bytes_per_second", "calls_per_second",
                                                               "connections"};
// A debt at a tiny rate must not overflow a Duration.
constexpr Seconds kWaitMax = std::chrono::hours(24);

Status Exceeded(const UserQuota& who, Limit limit, Duration retry_after) {
  const std::string name(kLimitNames.at(limit));
  return Refuse(Refusal::kQuotaExceeded, "user " + Quoted(who.user) + " is over its quota " + name + " of " +
                                             std::to_string(who.limits.at(limit)) +
                                             "; nothing was done: retry later, or have it raised with `flotilla quota set`")
      .With("quota", name)
      .With("limit", static_cast<uint64_t>(who.limits.at(limit)))
      .With("retry_after_ms", static_cast<uint64_t>(std::chrono::ceil<std::chrono::milliseconds>(retry_after).count()));
}

}  // namespace

UserQuota UserQuotaOf(const metadata::Image& image, std::string_view user) {
  UserQuota allowance{.user = user};
  for (const Subject* subject : {FindSubject(image, kEverybody), FindUser(image, user)}) {
    for (int i = 0; subject != nullptr && i < std::min(subject->limits_size(), kLimits); ++i) {
      if (subject->limits(i) != kNotSet) allowance.limits.at(static_cast<size_t>(i)) = subject->limits(i);
    }
  }
  return allowance;
}

Status Quotas::Enter(const UserQuota& who, const std::string& connection) {
  const MutexLock lock(mutex_);
  Account& account = AccountOf(who.user);
  if (who.limits[kConnections] > 0 && !account.calls.contains(connection)) {
    uint64_t open = account.calls.size();
    for (const auto& [node, heard] : others_) {
      if (const auto use = heard.uses.find(who.user); use != heard.uses.end()) open += use->second.connections;
    }
    if (open >= static_cast<uint64_t>(who.limits[kConnections])) {
      ++TotalsOf(who.user).refused;
      return Exceeded(who, kConnections, limits::kQuotaReportEvery);
    }
  }
  ++account.calls[connection];
  return {};
}

void Quotas::Leave(std::string_view user, const std::string& connection) {
  const MutexLock lock(mutex_);
  Account& account = AccountOf(user);
  if (--account.calls.at(connection) == 0) account.calls.erase(connection);
}

Duration Quotas::Wait(const UserQuota& who, Limit rate) {
  if (who.limits.at(rate) <= 0) return Duration::zero();
  const MutexLock lock(mutex_);
  const Seconds paid_in = std::min(Seconds(DebtOf(who, rate).amount / Share(who, rate)), kWaitMax);
  return std::max(std::chrono::duration_cast<Duration>(paid_in) - limits::kBurst, Duration::zero());
}

void Quotas::Take(const UserQuota& who, Limit rate, uint64_t amount) {
  const MutexLock lock(mutex_);
  TotalsOf(who.user).taken.at(rate) += amount;
  if (who.limits.at(rate) > 0) DebtOf(who, rate).amount += static_cast<double>(amount);
}

void Quotas::RecordThrottleTime(std::string_view user, Duration pause) {
  const MutexLock lock(mutex_);
  TotalsOf(user).slowed += pause;
}

Status Quotas::RateExceeded(const UserQuota& who, Limit rate, Duration wait) {
  const MutexLock lock(mutex_);
  ++TotalsOf(who.user).refused;
  return Exceeded(who, rate, wait - limits::kPauseMax);
}

Uses Quotas::Report(const metadata::Image& image) {
  const MutexLock lock(mutex_);
  const MonotonicTime now = clock_.Now();
  const double seconds = std::max<Seconds>(now - std::exchange(reported_at_, now), std::chrono::milliseconds(1)).count();
  std::erase_if(others_, [now](const auto& other) { return now - other.second.at > limits::kQuotaReportKept; });
  Uses uses;
  for (auto at = accounts_.begin(); at != accounts_.end();) {
    auto& [user, account] = *at;
    const UserQuota who = UserQuotaOf(image, user);
    Use use{.connections = who.limits[kConnections] > 0 ? account.calls.size() : 0};
    bool busy = use.connections > 0;
    for (const Limit rate : {kBytesIn, kBytesOut, kCalls}) {
      if (who.limits.at(rate) <= 0) account.debts.at(rate) = {};
      Debt& debt = DebtOf(who, rate);
      busy |= debt.paid > 0 || debt.amount > 0;
      use.rates.at(rate) = std::exchange(debt.paid, 0) / seconds;
    }
    if (busy) uses.emplace(user, use);
    at = busy || !account.calls.empty() ? std::next(at) : accounts_.erase(at);
  }
  return uses;
}

void Quotas::OnReport(NodeId node, Uses uses) {
  const MutexLock lock(mutex_);
  others_[node] = {.at = clock_.Now(), .uses = std::move(uses)};
}

std::map<std::string, UserTotals, std::less<>> Quotas::totals() const {
  const MutexLock lock(mutex_);
  return totals_;
}

Quotas::Account& Quotas::AccountOf(std::string_view user) {
  const auto found = accounts_.find(user);
  return found != accounts_.end() ? found->second : accounts_[std::string(user)];
}

UserTotals& Quotas::TotalsOf(std::string_view user) {
  if (const auto found = totals_.find(user); found != totals_.end()) return found->second;
  return totals_[std::string(totals_.size() < limits::kUsersInMetricsMax ? user : kOthers)];
}

double Quotas::Share(const UserQuota& who, Limit rate) const {
  const auto limit = static_cast<double>(who.limits.at(rate));
  double elsewhere = 0;
  double busy_nodes = 1;
  for (const auto& [node, heard] : others_) {
    const auto use = heard.uses.find(who.user);
    if (use == heard.uses.end() || !(use->second.rates.at(rate) > 0)) continue;
    elsewhere += use->second.rates.at(rate);
    ++busy_nodes;
  }
  return std::max(limit - elsewhere, limit / busy_nodes);
}

Quotas::Debt& Quotas::DebtOf(const UserQuota& who, Limit rate) {
  Debt& debt = AccountOf(who.user).debts.at(rate);
  const MonotonicTime now = clock_.Now();
  const double paid = std::min(debt.amount, Share(who, rate) * Seconds(now - std::exchange(debt.as_of, now)).count());
  debt.amount -= paid;
  debt.paid += paid;
  return debt;
}

}  // namespace flotilla::security
