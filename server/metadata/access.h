// Changes of users, grants and quotas. The metadata keeps their rows and does each request once; server/security knows what they mean.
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
  // Of the request without its secrets: it is stored.
  uint64_t fingerprint = 0;
};
// UNSUPPORTED below feature::kAccessControl.level; what `decide` says.
Result<Decision> DecideAccessChange(const ChangeAccess& request, const Image& image, const Context& context);

Record RecordOf(record::Subject subject);
Record RecordOf(record::AccessSettings settings);

}  // namespace flotilla::metadata
