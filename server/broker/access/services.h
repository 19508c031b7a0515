// The parts of a member that serve users, grants, quotas and the audit log. Each registers its calls with the board. Executor only.
#pragma once

#include <memory>
#include <optional>
#include <string>
#include <string_view>
#include <vector>

#include "server/broker/access/access_options.h"
#include "server/broker/routing/authorizer.h"
#include "server/broker/service/decisions.h"
#include "server/broker/service/member_context.h"

namespace flotilla::broker {

// References outlive the services.
struct AccessContext {
  MemberContext member;
  Decisions& decisions;
  security::Gate& gate;
  const AccessOptions& options;
  // Derives keys from passwords, which takes milliseconds, and verifies signatures.
  raft::Executor& passwords;
  // Blocks on requests to identity providers. It runs them concurrently, so that a provider that hangs delays no other.
  raft::Executor& providers;
};

// LoginService.
std::unique_ptr<CallService> MakeLoginCalls(const AccessContext& context);
// SecurityService, except its audit calls and SetProvider. Also submits the key of `flotillad reset-admin`.
std::unique_ptr<CallService> MakeSecurityCalls(const AccessContext& context);
// The controller's part of identity providers: their settings, their keys, and storing their users.
class ProviderCalls : public CallService {
 public:
  static constexpr std::string_view kRefreshKeys = "/flotilla.internal.v1.AccessService/RefreshKeys";
  static constexpr std::string_view kEnrollUser = "/flotilla.internal.v1.AccessService/EnrollUser";

  // "PROVIDER_UNREACHABLE: ...", for each provider whose last fetch has failed; also PROVIDER_WITHOUT_KEYS and TOO_MANY_USERS.
  virtual std::vector<std::string> Warnings() const = 0;
};
std::unique_ptr<ProviderCalls> MakeProviderCalls(const AccessContext& context);
// Exchanges the usage of users with quotas with the other nodes.
std::unique_ptr<CallService> MakeQuotaReports(const AccessContext& context);

// The partitions of system/audit. The value of a record is a v1::AuditEvent in the first. In the second it is a v1::TopicUsage
// of one node and one hour, and its key is the topic's id.
inline constexpr uint32_t kAuditEvents = 0;
inline constexpr uint32_t kAuditUsage = 1;

// Creates the audit topic, and appends this node's events and usage.
class AuditWriter : public CallService {
 public:
  // "AUDIT_UNWRITTEN: ...", once writes have been failing for ten seconds.
  virtual std::optional<std::string> Warning() const = 0;
  // Flushes the aggregated events and usage, because the node is about to stop.
  virtual void Hurry() = 0;
  // Whether a write is pending and is still expected to succeed.
  virtual bool busy() const = 0;
};
std::unique_ptr<AuditWriter> MakeAuditWriter(const AccessContext& context);
// ListAuditEvents and GetTopicUsage.
std::unique_ptr<CallService> MakeAuditCalls(const AccessContext& context);
// GetRackTraffic.
std::unique_ptr<CallService> MakeRackTrafficCalls(const AccessContext& context);

}  // namespace flotilla::broker
