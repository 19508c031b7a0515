// Enforces user quotas at this node. Any thread.
//
// Usage accumulates as a debt, which drains at this node's share of the user's rate. The share is what the other nodes leave unused, and at
// least an equal part among the nodes where the user is active.
#pragma once

#include <array>
#include <cstdint>
#include <functional>
#include <map>
#include <string>
#include <string_view>
#include <vector>

#include "server/metadata/image.h"
#include "storage/base/clock.h"
#include "storage/base/mutex.h"

namespace flotilla::security {

// Indexes into Subject.limits. The first three are rates.
enum Limit : uint8_t { kBytesIn, kBytesOut, kCalls, kConnections };
inline constexpr int kLimits = 4;
inline constexpr size_t kRates = 3;
inline constexpr int64_t kNotSet = -1;

// A user's effective limits: its own, or else the defaults. 0: unlimited.
struct UserQuota {
  std::string_view user;
  std::array<int64_t, kLimits> limits = {};
};
UserQuota UserQuotaOf(const metadata::Image& image, std::string_view user);

// A user's usage at one node.
struct Use {
  std::array<double, kRates> rates = {};
  uint64_t connections = 0;
};
using Uses = std::map<std::string, Use, std::less<>>;

// Counted since the node started.
struct UserTotals {
  std::array<uint64_t, kRates> taken = {};
  Duration slowed{};
  uint64_t refused = 0;
};

class Quotas {
 public:
  // `clock` outlives this.
  explicit Quotas(const Clock& clock) : clock_(clock), reported_at_(clock.Now()) {}

  // A call on this connection begins; Leave follows. QUOTA_EXCEEDED: it would be one connection too many.
  Status Enter(const UserQuota& who, const std::string& connection);
  void Leave(std::string_view user, const std::string& connection);

  // The throttle time before the user may use more of `rate`.
  Duration Wait(const UserQuota& who, Limit rate);
  void Take(const UserQuota& who, Limit rate, uint64_t amount);
  void RecordThrottleTime(std::string_view user, Duration pause);
  // QUOTA_EXCEEDED, for a request that would have to wait so long.
  Status RateExceeded(const UserQuota& who, Limit rate, Duration wait);

  // The usage of users with quotas at this node since the last report, to be sent to the other nodes.
  Uses Report(const metadata::Image& image);
  void OnReport(NodeId node, Uses uses);
  // Of the first limits::kUsersInMetricsMax users, and of kOthers.
  std::map<std::string, UserTotals, std::less<>> totals() const;

 private:
  struct Debt {
    double amount = 0;
    double paid = 0;  // since the last report
    MonotonicTime as_of;
  };
  struct Account {
    std::array<Debt, kRates> debts;
    std::map<std::string, size_t> calls;  // open calls, by connection
  };
  struct PeerReport {
    MonotonicTime at;
    Uses uses;
  };

  Account& AccountOf(std::string_view user) FLOTILLA_REQUIRES(mutex_);
  UserTotals& TotalsOf(std::string_view user) FLOTILLA_REQUIRES(mutex_);
  double Share(const UserQuota& who, Limit rate) const FLOTILLA_REQUIRES(mutex_);
  // As of now.
  Debt& DebtOf(const UserQuota& who, Limit rate) FLOTILLA_REQUIRES(mutex_);

  const Clock& clock_;
  mutable Mutex mutex_;
  std::map<std::string, Account, std::less<>> accounts_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<std::string, UserTotals, std::less<>> totals_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<NodeId, PeerReport> others_ FLOTILLA_GUARDED_BY(mutex_);
  MonotonicTime reported_at_ FLOTILLA_GUARDED_BY(mutex_);
};

}  // namespace flotilla::security
