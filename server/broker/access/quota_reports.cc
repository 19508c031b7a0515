#include <algorithm>
#include <utility>

#include "flotilla/internal/v1/access.pb.h"
#include "server/broker/access/other_nodes.h"
#include "server/broker/access/services.h"
#include "server/security/gate.h"
#include "server/security/limits.h"

namespace flotilla::broker {
namespace {

constexpr std::string_view kReportQuotas = "/flotilla.internal.v1.AccessService/ReportQuotas";

class QuotaReports final : public CallService {
 public:
  explicit QuotaReports(const AccessContext& context) : member_(context.member), quotas_(context.gate.quotas()) {
    member_.board.Register(this, &QuotaReports::OnReport, {.name = kReportQuotas});
  }

  void Tick() override {
    if (report_at_ > member_.time.now()) return;
    report_at_ = member_.time.In(security::limits::kQuotaReportEvery);
    const security::Uses uses = quotas_.Report(member_.image());
    if (std::exchange(idle_, uses.empty()) && uses.empty()) return;
    internal::v1::QuotaReport report;
    report.set_node_id(member_.self.value());
    for (const auto& [user, use] : uses) {
      internal::v1::QuotaUse& told = *report.add_uses();
      told.set_user(user);
      told.mutable_rates()->Add(use.rates.begin(), use.rates.end());
      told.set_connections(use.connections);
    }
    CallOtherNodes(member_, kReportQuotas, report, [](const auto&) {});
  }

 private:
  void OnReport(PendingCall call, const internal::v1::QuotaReport& report) {
    security::Uses uses;
    for (const internal::v1::QuotaUse& told : report.uses()) {
      security::Use& use = uses[told.user()];
      std::copy_n(told.rates().begin(), std::min(static_cast<size_t>(told.rates_size()), use.rates.size()), use.rates.begin());
      use.connections = told.connections();
    }
    quotas_.OnReport(NodeId{report.node_id()}, std::move(uses));
    call.RespondWith(internal::v1::Noted());
  }

  const MemberContext member_;
  security::Quotas& quotas_;
  raft::Tick report_at_ = 0;
  bool idle_ = true;  // as last reported to the other nodes
};

}  // namespace

std::unique_ptr<CallService> MakeQuotaReports(const AccessContext& context) { return std::make_unique<QuotaReports>(context); }

}  // namespace flotilla::broker
