#include "client/copy/commit_markers.h"

#include <algorithm>
#include <chrono>
#include <string>

namespace flotilla::copy {
namespace {

constexpr Duration kCommitMarkerPollPause = std::chrono::milliseconds(100);

}  // namespace

Error AwaitCommitMarkers(const CommittingTransactions& list, const Clock& clock, Duration timeout,
                         const std::function<Error(Duration)>& pause) {
  const MonotonicTime deadline = clock.Now() + timeout;
  FLOTILLA_ASSIGN_OR_RETURN_ERROR(auto waiting, list());
  while (!waiting.empty()) {
    if (clock.Now() > deadline) {
      return Error(
          client::ErrorCode::kFailedPrecondition, "OPEN_TRANSACTIONS", client::Retry::kNever,
          "transaction " + std::to_string(waiting.front()) + " is committed and still lacks markers; check `flotilla cluster health`");
    }
    if (Error interrupted = pause(kCommitMarkerPollPause); !interrupted.ok()) return interrupted;
    const auto now = list();
    if (!now.ok()) return now.error();
    std::erase_if(waiting, [&now](int64_t id) { return std::find(now->begin(), now->end(), id) == now->end(); });
  }
  return {};
}

}  // namespace flotilla::copy
