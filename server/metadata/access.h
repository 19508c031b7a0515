// Changes of users, grants and quotas. The metadata stores them and deduplicates requests; server/security interprets them.
#pragma once

#include <cstdint>
#include <functional>
#include <vector>

#include "server/metadata/decision.h"

namespace flotilla::metadata {

struct ChangeAccess {
  // Pure.
  std::function<Result<std::vector<Record>>(const Image& image, const Context& context)> decide;
  RequestTag tag = {};
  // The fingerprint is stored, so it covers the request without its secrets.
  uint64_t fingerprint = 0;
};
// UNSUPPORTED below the level of feature::kAccessControl; otherwise the errors of `decide`.
Result<Decision> DecideAccessChange(const ChangeAccess& request, const Image& image, const Context& context);

Record RecordOf(record::Subject subject);
Record RecordOf(record::AccessSettings settings);

}  // namespace flotilla::metadata
