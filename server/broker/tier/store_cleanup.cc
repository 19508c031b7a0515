#include "server/broker/tier/store_cleanup.h"

#include <glog/logging.h>

#include <algorithm>
#include <functional>
#include <utility>

#include "storage/tier/partition_objects.h"

namespace flotilla::broker {
namespace {

// An hour with the default delay. A node that has not heard of the purge loses its leaderships long before.
constexpr int kDelaysUntilLastSweep = 6;
constexpr Duration kSweepRetryAfter = std::chrono::seconds(5);

}  // namespace

void StoreCleanup::Tick() {
  const MonotonicTime now = member_.time.clock().Now();
  const std::map<Uuid, Sweeps> before = std::exchange(sweeps_, {});
  member_.image().store_cleanups.ForEach([&](const Uuid& topic, bool) {
    const Sweeps first{.next_at = now, .last_from = now + kDelaysUntilLastSweep * remote_.options().delete_delay};
    sweeps_.emplace(topic, before.contains(topic) ? before.at(topic) : first);
  });
  if (sweeps_.empty() || !member_.controller.leading()) {
    problem_ = {};
    return;
  }
  const auto due = std::ranges::min_element(sweeps_, {}, [](const auto& row) { return row.second.next_at; });
  if (busy_ || now < due->second.next_at || !remote_.store().leased()) return;
  CHECK(!member_.image().topics.Contains(due->first)) << due->first.ToString();  // a topic id is never reused
  busy_ = true;
  const std::string folder = tier::TopicFolder(member_.image().cluster->id.ToString(), due->first.ToString());
  remote_.Maintain([store = &remote_.store(), folder] { return tier::EmptyFolder(*store, folder); },
                   std::bind_front(&StoreCleanup::OnSwept, this, due->first, now));
}

void StoreCleanup::OnSwept(const Uuid& topic, MonotonicTime began, const Result<bool>& emptied) {
  busy_ = false;
  problem_ = emptied.status();
  const auto row = sweeps_.find(topic);
  if (row == sweeps_.end() || (emptied.ok() && !*emptied)) return;
  Sweeps& sweeps = row->second;
  sweeps.next_at = member_.time.clock().Now() + kSweepRetryAfter;
  if (!emptied.ok()) return;
  if (began >= sweeps.last_from) return decisions_.Submit(metadata::EndStoreCleanup{.topic = topic}, [](const metadata::Answer&) {});
  sweeps.next_at = sweeps.last_from;
}

}  // namespace flotilla::broker
