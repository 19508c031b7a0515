// The state of copies, as seen from outside the mirror's process.
#pragma once

#include <cstdint>
#include <optional>
#include <string>
#include <vector>

#include "client/copy/account.h"
#include "client/copy/mirror/site.h"

namespace flotilla::copy {

// A running mirror reports at least every 30 s, and a round may wait for a timeout.
inline constexpr int64_t kReportStaleAfterMs = 120'000;
// The source may have accepted records since it was last asked. From this age of a report, the lag includes that time.
inline constexpr int64_t kLagOutdatedAfterMs = 5'000;

// The state, the problem and the CopyInfo. Absent: the topic is no concern of a mirror.
std::optional<CopyStatus> ClassifyTopic(const v1::Topic& topic, const std::optional<TopicStatus>& report, int64_t now_ms);
// Whether an operator has to act.
bool NeedsAttention(const CopyStatus& status);
// `account` with the holes of these copies.
Account AccountOf(const std::vector<CopyStatus>& topics, Account account = {});

// The copies that match. The lag is against the source's high watermarks in the mirror's last report.
Result<std::vector<CopyStatus>> ReadStatus(Site& site, const std::vector<std::string>& patterns, const Clock& clock);
// The same, with the lag against the source's present high watermarks. With patterns, source topics without a copy are listed too.
Result<std::vector<CopyStatus>> ReadStatus(const Link& link, const std::vector<std::string>& patterns);

}  // namespace flotilla::copy
