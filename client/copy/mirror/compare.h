// `mirror verify`: reads the records and the committed offsets at both clusters, and compares them. It changes nothing.
#pragma once

#include <cstdint>
#include <functional>
#include <string>
#include <vector>

#include "client/copy/mirror/site.h"

namespace flotilla::copy {

struct CompareOptions {
  std::vector<std::string> topics;  // with patterns, a source topic without a copy is a difference
  std::vector<std::string> groups;
  Duration timeout{};  // without progress
  std::function<void(int64_t offsets_done, int64_t offsets_total)> on_progress;
};

// Lag is no difference. A promoted topic is compared up to the end offsets of its promotion.
Result<mirror::v1::TopicComparisons> CompareSites(const Link& link, const CompareOptions& options);

}  // namespace flotilla::copy
