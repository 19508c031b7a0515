#include "server/security/audit_queue.h"

#include <glog/logging.h>

#include <chrono>
#include <utility>

#include "server/errors/refusal.h"
#include "server/security/limits.h"
#include "server/security/permission.h"

namespace flotilla::security {

std::string OutcomeOf(const Status& status) {
  if (status.ok()) return "OK";
  const Refusal refusal = RefusalOf(status);
  return std::string(refusal == Refusal::kNone ? ReasonName(status.reason()) : RefusalName(refusal));
}

void AuditQueue::Add(v1::AuditEvent event) {
  {
    const MutexLock lock(mutex_);
    if (event.kind() != v1::AUDIT_KIND_CHANGE && !CountRefusal(&event)) return;
    event.set_count(1);
    Push(event);
  }
  LOG_IF(WARNING, event.kind() == v1::AUDIT_KIND_WOULD_REFUSE) << "event=would_refuse " << event.ShortDebugString();
}

std::vector<v1::AuditEvent> AuditQueue::Take(size_t count_max, bool hurry) {
  const MutexLock lock(mutex_);
  if (hurry || minute_ends_ <= clock_.Now()) {
    for (auto& [key, event] : std::exchange(repeats_, {})) {
      if (event.count() > 0) Push(std::move(event));
    }
  }
  std::vector<v1::AuditEvent> taken;
  for (; !events_.empty() && taken.size() < count_max; events_.pop_front()) taken.push_back(std::move(events_.front()));
  if (lost_ > 0) {
    v1::AuditEvent& lost = taken.emplace_back();
    lost.set_time_ms(clock_.WallMillis());
    lost.set_kind(v1::AUDIT_KIND_LOST);
    lost.set_count(std::exchange(lost_, 0));
  }
  return taken;
}

AuditQueue::Totals AuditQueue::totals() const {
  const MutexLock lock(mutex_);
  return totals_;
}

bool AuditQueue::CountRefusal(v1::AuditEvent* event) {
  ++(event->kind() == v1::AUDIT_KIND_REFUSED ? totals_.refused : totals_.would_refuse);
  if (repeats_.empty()) minute_ends_ = clock_.Now() + std::chrono::minutes(1);
  if (repeats_.size() >= limits::kRefusalKindsMax && !repeats_.contains(event->SerializeAsString())) {
    event->set_user(std::string(kOthers));
    event->clear_address();
    event->clear_call();
    event->clear_detail();
  }
  const auto [at, first] = repeats_.try_emplace(event->SerializeAsString(), *event);
  if (!first) at->second.set_count(at->second.count() + 1);
  return first;
}

void AuditQueue::Push(v1::AuditEvent event) {
  if (events_.size() >= limits::kAuditQueueMax) {
    ++lost_;
    ++totals_.lost;
    return;
  }
  event.set_time_ms(clock_.WallMillis());
  events_.push_back(std::move(event));
}

}  // namespace flotilla::security
