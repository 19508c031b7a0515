// Events on their way to the audit log. Nobody ever waits for that log: what does not fit here is counted and dropped. Any thread.
#pragma once

#include <cstddef>
#include <cstdint>
#include <deque>
#include <map>
#include <string>
#include <vector>

#include "flotilla/v1/security.pb.h"
#include "storage/base/clock.h"
#include "storage/base/mutex.h"

namespace flotilla::security {

class AuditQueue {
 public:
  struct Totals {
    uint64_t refused = 0;
    uint64_t would_refuse = 0;
    uint64_t lost = 0;
  };

  // `clock` outlives this.
  explicit AuditQueue(const Clock& clock) : clock_(clock) {}

  // The event gets its time and count here. Of equal refusals the first one is queued at once, and the others of its minute as one.
  void Add(v1::AuditEvent event);
  // The oldest events, and one for those that were lost. `hurry`: the minute is over now.
  std::vector<v1::AuditEvent> Take(size_t count_max, bool hurry);
  Totals totals() const;

 private:
  // True: it is the first of its kind in this minute.
  bool CountRefusal(v1::AuditEvent* event) FLOTILLA_REQUIRES(mutex_);
  void Push(v1::AuditEvent event) FLOTILLA_REQUIRES(mutex_);

  const Clock& clock_;
  mutable Mutex mutex_;
  std::deque<v1::AuditEvent> events_ FLOTILLA_GUARDED_BY(mutex_);
  std::map<std::string, v1::AuditEvent> repeats_ FLOTILLA_GUARDED_BY(mutex_);  // by all that they say
  MonotonicTime minute_ends_ FLOTILLA_GUARDED_BY(mutex_);
  int64_t lost_ FLOTILLA_GUARDED_BY(mutex_) = 0;  // and not told yet
  Totals totals_ FLOTILLA_GUARDED_BY(mutex_);
};

}  // namespace flotilla::security
