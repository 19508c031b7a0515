// The syntax of paths, and the validation of requests. No state is needed, so the node that the client called validates.
// Errors: INVALID_ARGUMENT and LIMIT_EXCEEDED, with the field.
#pragma once

#include <string>
#include <string_view>

#include "flotilla/v1/coordination.pb.h"
#include "server/coordinator/locks/limits.h"
#include "storage/base/status.h"

namespace flotilla::locks {

// "/billing" of "/billing/nightly".
inline std::string_view RootOf(std::string_view path) { return path.substr(0, path.find('/', 1)); }
// The path begins with the prefix and has the same root.
inline bool IsUnder(std::string_view path, std::string_view prefix) { return path.starts_with(prefix) && RootOf(path) == RootOf(prefix); }
inline bool IsEveryRoot(std::string_view prefix) { return prefix.empty() || prefix == "/"; }
// The key or the prefix.
inline const std::string& WatchedBy(const v1::WatchRequest& watch) { return watch.key().empty() ? watch.prefix() : watch.key(); }
template <typename Request>
int32_t PageSizeOf(const Request& request) {
  return request.page_size() == 0 ? limits::kPageSizeMax : request.page_size();
}

// LIMIT_EXCEEDED when `value` is above `limit`. `what` is counted: "keys of one session".
Status CheckLimit(std::string_view field, std::string_view what, size_t value, size_t limit);
Status CheckPath(std::string_view field, std::string_view path);
Status CheckFence(std::string_view name, int64_t token);

Status Check(const v1::OpenSessionRequest& request);
Status Check(const v1::KeepAliveRequest& request);
Status Check(const v1::CloseSessionRequest& request);
Status Check(const v1::LockRequest& request);
Status Check(const v1::UnlockRequest& request);
Status Check(const v1::ForceUnlockRequest& request);
Status Check(const v1::DescribeLockRequest& request);
Status Check(const v1::ListLocksRequest& request);
Status Check(const v1::GetRequest& request);
Status Check(const v1::RangeRequest& request);
Status Check(const v1::ListRootsRequest& request);
Status Check(const v1::TransactRequest& request);
Status Check(const v1::WatchRequest& request);

}  // namespace flotilla::locks
