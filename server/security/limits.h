// The limits of users, grants, quotas and the audit log, each with its reason.
#pragma once

#include <chrono>
#include <cstddef>
#include <cstdint>

#include "storage/base/clock.h"
#include "storage/base/limits.h"

namespace flotilla::security::limits {

// Every node keeps all subjects in memory, and each change scans them to check that an administrator remains.
inline constexpr size_t kSubjectsMax = 10'000;
// A name travels in keys and tokens, and is a label of metrics.
inline constexpr size_t kNameBytesMax = 128;
// A decision goes through the grants of a user and of its roles one by one.
inline constexpr size_t kGrantsMax = 500;
inline constexpr size_t kRolesMax = 32;
inline constexpr size_t kResourceBytesMax = 256;
// Enough to replace the keys of several deployments one after the other.
inline constexpr size_t kKeysMax = 16;
inline constexpr size_t kCertificateRulesMax = 16;
static_assert(kGrantsMax * (kResourceBytesMax + 32) + 32 * flotilla::limits::kKiB <= flotilla::limits::kSnapshotChunkBytes,
              "a subject is one record");
// Distinct resources in one request. This is above the limit of every call.
inline constexpr size_t kNeedsMax = 10'000;

inline constexpr size_t kPasswordBytesMin = 8;
inline constexpr size_t kPasswordBytesMax = 1'024;
// Within what clients of Kafka's SCRAM accept (4,096 to 16,384); a login takes some milliseconds.
inline constexpr uint32_t kPasswordIterations = 8'192;
// The credentials that an import accepts. A larger iteration count would make every login of that user slow.
inline constexpr int32_t kImportedIterationsMin = 4'096;
inline constexpr int32_t kImportedIterationsMax = 16'384;
inline constexpr size_t kImportedSaltBytesMax = 64;
// One import is one entry of the metadata log.
inline constexpr size_t kImportSubjectsMax = 100;
inline constexpr size_t kImportBytesMax = flotilla::limits::kMiB;
inline constexpr size_t kOriginClusterIdBytesMax = 255;
// Logins queued at a node: a few seconds of work.
inline constexpr size_t kLoginsWaitingMax = 512;
// The response to a wrong password is delayed by this long. While the maximum of such responses is pending for one user name and host,
// further logins of that pair are rejected unchecked. The per-host limit stops guessing across names; workers with an outdated password do
// not reach it.
inline constexpr Duration kFailedLoginPause = std::chrono::seconds(1);
inline constexpr size_t kFailedLoginsPerUserMax = 8;
inline constexpr size_t kFailedLoginsPerHostMax = 64;
static_assert(kFailedLoginsPerUserMax < kFailedLoginsPerHostMax, "one user cannot lock out the others at its address");
// An AuthenticateRequest may hold the names of a certificate with many of them.
inline constexpr size_t kAuthenticateBytesMax = 16 * flotilla::limits::kKiB;
// A credential id is sent with each call of a gateway's client.
inline constexpr size_t kCredentialIdBytesMax = 64;
// Clients send SCRAM nonces of about 32 bytes, and messages of about 200.
inline constexpr size_t kScramMessageBytesMax = 2'048;
inline constexpr size_t kScramNonceBytesMax = 512;
static_assert(2 * kScramNonceBytesMax + 512 <= kScramMessageBytesMax, "a final message may repeat the client's nonce");
// The time between the rounds of SCRAM. Two nodes may serve them, so this also bounds the clock skew that is tolerated.
inline constexpr int64_t kScramExchangeMsMax = int64_t{5} * 60 * 1000;
// Renewed sessions that a node remembers: about 100 bytes each.
inline constexpr size_t kRenewalsMax = 100'000;

inline constexpr int64_t kDayMs = int64_t{24} * 60 * 60 * 1000;
inline constexpr int64_t kTokenLifetimeMsMin = 1'000;
inline constexpr int64_t kTokenLifetimeMsDefault = kDayMs / 24;
inline constexpr int64_t kTokenLifetimeMsMax = 7 * kDayMs;

// All providers are in one record.
inline constexpr size_t kProvidersMax = 8;
inline constexpr size_t kAccessSettingsBytesMax = 192 * flotilla::limits::kKiB;
static_assert(kAccessSettingsBytesMax + 32 * flotilla::limits::kKiB <= flotilla::limits::kSnapshotChunkBytes);
inline constexpr size_t kProviderNameBytesMax = 32;
inline constexpr size_t kProviderSettingBytesMax = 512;
inline constexpr size_t kRoleRulesMax = 200;
inline constexpr size_t kRequiredClaimsMax = 200;
inline constexpr size_t kOtherAudiencesMax = 16;
// The roles of all tokens of one user: the bits of a RoleSet. A login that exceeds it ends the user's other sessions.
inline constexpr size_t kTokenRolesMax = 64;
static_assert(kRolesMax <= kTokenRolesMax);
// Beyond this a first login evicts other users of providers, so that an administrator can still create users and roles.
inline constexpr size_t kSubjectsByLoginMax = kSubjectsMax - 1'000;
// An eviction scans all subjects, so it frees several rows.
inline constexpr size_t kEvictedUsers = 100;
// A provider's user without grants or a quota is deleted this long after its last login, which is recorded once a day.
inline constexpr int64_t kProviderUserIdleMs = 30 * kDayMs;
static_assert(kProviderUserIdleMs > kTokenLifetimeMsMax + kDayMs, "no valid token loses its user");
// How far a provider's clock may be ahead. A token's expiry has no such leeway.
inline constexpr int64_t kNotBeforeLeewayMs = 60'000;
// The intervals between fetches of a provider's keys: normally, after a failure, and while tokens with unknown keys wait.
inline constexpr Duration kKeyRefreshEvery = std::chrono::minutes(5);
inline constexpr Duration kKeyRetryEvery = std::chrono::seconds(10);
inline constexpr Duration kKeyDemandEvery = std::chrono::seconds(3);
// Authorization codes and refresh tokens that a node has in flight at one provider.
inline constexpr size_t kProviderGrantsMax = 8;
// Each provider may also have a fetch of its keys and a SetProvider in flight.
inline constexpr size_t kProviderRequestsMax = kProvidersMax * (kProviderGrantsMax + 2);

// A user may exceed its rate by kBurst before it is throttled, and by kPauseMax more before its requests are rejected.
inline constexpr Duration kBurst = std::chrono::seconds(1);
inline constexpr Duration kPauseMax = std::chrono::seconds(5);
// How often nodes exchange usage reports, and how long a report stays valid.
inline constexpr Duration kQuotaReportEvery = std::chrono::seconds(1);
inline constexpr Duration kQuotaReportKept = 3 * kQuotaReportEvery;
// Users with metrics of their own; the others are summed up.
inline constexpr size_t kUsersInMetricsMax = 100;
// The same for pairs of a user and a client rack.
inline constexpr size_t kRackUsersMax = 300;

inline constexpr int64_t kAuditRetentionMsDefault = 90 * kDayMs;
inline constexpr int64_t kAuditRetentionMsMax = 36'500 * kDayMs;
// The events that a node buffers while the audit log cannot be written, and the request text of each: 40 MiB at most.
inline constexpr size_t kAuditQueueMax = 10'000;
inline constexpr size_t kAuditDetailBytesMax = 4 * flotilla::limits::kKiB;
// Distinct denials that a node records per minute, so that unauthenticated callers cannot fill the disk through the audit log.
inline constexpr size_t kRefusalKindsMax = 200;
// Distinct combinations of topic, user, group and host that a node records per hour.
inline constexpr size_t kUsageRowsMax = 20'000;

}  // namespace flotilla::security::limits
