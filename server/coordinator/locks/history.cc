#include "server/coordinator/locks/history.h"

#include <algorithm>
#include <utility>

#include "server/coordinator/locks/checks.h"
#include "server/coordinator/locks/limits.h"

namespace flotilla::locks {
namespace {

constexpr size_t kChangeOverheadBytes = 256;

size_t MemoryOf(const v1::KeyValue& change) {
  return kChangeOverheadBytes + change.key().size() + change.value().size() + change.owner().size();
}

}  // namespace

void History::StartAt(int64_t revision) {
  changes_.clear();
  bytes_ = 0;
  first_ = next_ = revision;
}

void History::Add(std::shared_ptr<const v1::KeyValue> change) {
  bytes_ += MemoryOf(*change);
  changes_.push_back(std::move(change));
  for (; bytes_ > bytes_max_; changes_.pop_front()) {
    bytes_ -= MemoryOf(*changes_.front());
    first_ = changes_.front()->revision() + 1;
  }
}

v1::WatchResponse History::Read(const v1::WatchRequest& watch) const {
  const int64_t start = watch.start_revision();
  CHECK_GE(start, first_);
  v1::WatchResponse page;
  page.set_next_revision(std::max(start, next_));
  size_t bytes = 0;
  const auto is_earlier = [start](const auto& change) { return change->revision() < start; };
  for (auto at = std::partition_point(changes_.begin(), changes_.end(), is_earlier); at != changes_.end(); ++at) {
    const v1::KeyValue& change = **at;
    if (watch.key().empty() ? !IsUnder(change.key(), watch.prefix()) : change.key() != watch.key()) continue;
    if (bytes >= limits::kPageBytes && change.revision() != page.changes().rbegin()->revision()) {
      page.set_next_revision(change.revision());
      break;
    }
    bytes += MemoryOf(change);
    *page.add_changes() = change;
  }
  return page;
}

}  // namespace flotilla::locks
